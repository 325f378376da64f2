//! The program behind `cargo demo`. It builds everything that the demonstration needs with one call of cargo, and then
//! runs the harness. In separate calls, cargo would select other features for shared dependencies and build them twice.

use std::{
    env,
    io::{self, Write},
    os::unix::{fs::MetadataExt, process::CommandExt},
    path::PathBuf,
    process::{Command, ExitCode},
};

use reckon_e2e_launcher::{BUILD_AS_TESTED, CONTEXT_VARIABLE, cargo};

/// The harness and the programs for three processes on loopback. Without the default features, they do not depend on a
/// client of Kubernetes.
const FOR_LOOPBACK: [&str; 7] = [
    "--no-default-features",
    "--package=reckon-e2e",
    "--package=reckon-node",
    "--package=reckon-cli",
    "--bin=demo",
    "--bin=reckon-node",
    "--bin=reckon",
];

/// The harness and the programs for a cluster. They are built as for tests, so that `cargo test` does not build them
/// again.
const FOR_KUBERNETES: [&str; 4] =
    ["--bin=demo", "--bin=reckon-node", "--bin=reckon", "--bin=reckon-operator"];

fn main() -> ExitCode {
    match start() {
        Ok(code) => code,
        Err(error) => {
            print(&format!("failed: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Returns only if cargo fails, because the harness replaces this process.
fn start() -> io::Result<ExitCode> {
    let mut arguments: Vec<String> = env::args().skip(1).collect();
    let context = env::var(CONTEXT_VARIABLE).unwrap_or_default();
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    let place = Place::of(&arguments, &context, is_root);
    if place == Place::LoopbackWithoutRoot {
        print(
            "a cluster on this machine needs root: starting three processes on loopback instead \
             (use --context for an existing cluster)",
        );
        arguments.push("--loopback".into());
    }
    print("step 1 of 3: building Reckon (takes minutes the first time)");
    let mut build = cargo();
    if place == Place::Kubernetes {
        build.args(BUILD_AS_TESTED).args(FOR_KUBERNETES);
    } else {
        build.arg("build").args(FOR_LOOPBACK);
    }
    if !build.status()?.success() {
        return Ok(ExitCode::FAILURE);
    }
    let mut harness = Command::new(harness()?);
    if place != Place::Kubernetes {
        // The harness would refuse a context together with `--loopback`.
        harness.env_remove(CONTEXT_VARIABLE);
    }
    Err(harness.args(arguments).exec())
}

/// Where the demonstration runs the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Kubernetes,
    Loopback,
    /// On loopback, because no cluster was selected and this user cannot start one.
    LoopbackWithoutRoot,
}

impl Place {
    fn of(arguments: &[String], context: &str, is_root: bool) -> Self {
        let has = |names: &[&str]| arguments.iter().any(|it| names.contains(&it.as_str()));
        let selects_context = !context.is_empty()
            || arguments.iter().any(|it| it == "--context" || it.starts_with("--context="));
        if has(&["--loopback", "--help", "-h", "--version", "-V", "help"]) {
            Self::Loopback
        } else if selects_context || is_root {
            Self::Kubernetes
        } else {
            Self::LoopbackWithoutRoot
        }
    }
}

/// Cargo builds the harness into the folder of this program, because both have the same profile.
fn harness() -> io::Result<PathBuf> {
    Ok(env::current_exe()?.with_file_name("demo"))
}

/// Prints a line to standard error. Ignores errors, because a closed terminal must not stop the work.
fn print(line: &str) {
    // Not `eprintln!`, which panics if standard error is closed.
    drop(writeln!(io::stderr(), "{line}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(arguments: &[&str], context: &str, is_root: bool, expected: Place) {
        let arguments: Vec<String> = arguments.iter().map(|&it| it.to_owned()).collect();
        assert_eq!(Place::of(&arguments, context, is_root), expected, "{arguments:?}");
    }

    #[test]
    fn only_demonstrations_in_kubernetes_build_its_client() {
        check(&[], "", true, Place::Kubernetes);
        check(&["down"], "", true, Place::Kubernetes);
        check(&["--context", "kind"], "", false, Place::Kubernetes);
        check(&["--context=kind"], "", false, Place::Kubernetes);
        check(&[], "kind", false, Place::Kubernetes);
        check(&["--loopback"], "", true, Place::Loopback);
        check(&["--loopback", "down"], "", true, Place::Loopback);
        check(&["--help"], "", true, Place::Loopback);
        check(&[], "", false, Place::LoopbackWithoutRoot);
        check(&["down"], "", false, Place::LoopbackWithoutRoot);
    }
}

//! Finds, builds and runs the programs of the workspace.

use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::Once;

use reckon_e2e_launcher::{BUILD_AS_TESTED, cargo};

use crate::NodeProcess;

/// The program `reckon`, built from the current sources. `demo` and `reckon-connect` beside it are current too.
pub fn command_line() -> PathBuf {
    static BUILT: Once = Once::new();
    BUILT.call_once(|| {
        let folder = programs_folder();
        let profile = folder.file_name().filter(|name| *name != "debug").unwrap_or("dev".as_ref());
        let built = cargo()
            .args(BUILD_AS_TESTED)
            .args(["--quiet", "--bin=reckon", "--bin=demo", "--bin=reckon-connect", "--profile"])
            .arg(profile)
            .arg("--target-dir")
            .arg(folder.parent().expect("a profile's folder is in the target folder"))
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .status();
        assert!(built.expect("cargo runs").success(), "the programs can be built");
    });
    programs_folder().join("reckon")
}

/// Runs a command that must succeed. Returns its standard output.
pub fn reckon(node: &NodeProcess, arguments: &[&str]) -> String {
    let ran = run(node, arguments);
    assert!(ran.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).expect("text")
}

/// Runs a command that must succeed. Returns its standard error.
pub fn reckon_notices(node: &NodeProcess, arguments: &[&str]) -> String {
    let ran = run(node, arguments);
    assert!(ran.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stderr).expect("text")
}

/// Runs a command that must fail. Returns its standard error.
pub fn reckon_fails(node: &NodeProcess, arguments: &[&str]) -> String {
    let ran = run(node, arguments);
    assert!(!ran.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&ran.stdout));
    String::from_utf8(ran.stderr).expect("text")
}

fn run(node: &NodeProcess, arguments: &[&str]) -> Output {
    Command::new(command_line())
        .args(arguments)
        .args(["--endpoint", &node.endpoint()])
        .env_remove("RECKON_CONTEXT")
        .stdin(Stdio::null())
        .output()
        .expect("the command line starts")
}

/// The program `reckon-node`. Cargo builds it for the tests of its package.
pub fn node_program() -> PathBuf {
    programs_folder().join("reckon-node")
}

/// Cargo puts the programs of a profile into one folder, and a test program into its subfolder `build/PACKAGE/HASH/out`.
fn programs_folder() -> PathBuf {
    let test = std::env::current_exe().expect("the path of this test program");
    test.ancestors().nth(5).expect("a test program is in a target folder").to_owned()
}

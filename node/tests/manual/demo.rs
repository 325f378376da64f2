//! Runs the program behind `cargo demo --loopback`, which `cargo test --workspace` builds beside the node.

use std::process::Command;

use tempfile::TempDir;

use crate::page::assert_contains;
use crate::processes::command_line;

#[test]
#[allow(clippy::print_stderr, reason = "a skipped test prints the reason")]
fn loopback_demo_succeeds_and_is_removed() {
    let program = command_line().with_file_name("demo");
    if !program.exists() {
        let required = std::env::var("RECKON_E2E").is_ok_and(|value| value == "require");
        assert!(!required, "RECKON_E2E is require, but `demo` is not built: add --workspace");
        eprintln!("skipped: only `cargo test --workspace` builds the program `demo`");
        return;
    }
    // With its own cache folder, the test does not remove a demonstration of the user.
    let cache = TempDir::new().expect("a temporary folder");
    let run = |arguments: &[&str]| {
        Command::new(&program)
            .args(arguments)
            .env("RECKON_E2E_CACHE", cache.path())
            .env_remove("RECKON_E2E_CONTEXT")
            .output()
            .expect("the demonstration starts")
    };
    // The nodes keep running, so they are removed before an assertion can fail.
    let (shown, removed) = (run(&["--loopback"]), run(&["--loopback", "down"]));
    for (finished, expected) in [(shown, "killed the leader"), (removed, "removed")] {
        let output = [finished.stdout, finished.stderr].concat();
        let printed = String::from_utf8_lossy(&output);
        assert!(finished.status.success(), "{printed}");
        assert_contains(&printed, &[expected]);
    }
}

//! Runs the program behind `cargo demo --loopback`.

use std::process::Command;

use reckon_testkit::command_line;
use tempfile::TempDir;

use super::page::assert_contains;

#[test]
fn loopback_demo_succeeds_and_is_removed() {
    let program = command_line().with_file_name("demo");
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

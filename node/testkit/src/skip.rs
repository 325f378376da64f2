//! Tests that lack a program or a privilege.

use std::io::{self, Write as _};

/// Says that the running test is skipped, and why. With `RECKON_E2E=require` the test fails instead.
#[track_caller]
pub fn report_skip(reason: &str) {
    let is_required = std::env::var_os("RECKON_E2E").is_some_and(|value| value == "require");
    assert!(!is_required, "RECKON_E2E is require, but {reason}");
    let thread = std::thread::current();
    // The harness would hide the output of `eprintln!`, because the test passes.
    drop(writeln!(io::stderr(), "SKIPPED {}: {reason}", thread.name().unwrap_or("a test")));
}

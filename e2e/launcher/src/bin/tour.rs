//! The program behind `cargo tour`: builds the node and the command line with one call of cargo, and runs the tour.

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::{env, process};

use reckon_e2e_launcher::{cargo, tour};

const USAGE: &str = "`cargo tour` takes no arguments. It builds reckon-node and reckon, starts three nodes, appends an \
    event, kills the leader, and reads the event. Then it removes the store.";

fn main() -> ExitCode {
    let outcome = match env::args_os().nth(1) {
        None => build_and_run(),
        Some(flag) if flag == "--help" || flag == "-h" => writeln!(io::stdout(), "{USAGE}"),
        Some(_) => Err(io::Error::other(USAGE)),
    };
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    drop(writeln!(io::stderr(), "error: {error}"));
    ExitCode::FAILURE
}

fn build_and_run() -> io::Result<()> {
    let mut build = cargo();
    build.args(["build", "--locked", "--profile=quick", "--no-default-features"]);
    build.args(["--package=reckon-node", "--package=reckon-cli"]);
    if !build.status()?.success() {
        return Err(io::Error::other("the build has failed"));
    }
    // This program has the same profile, so it is in the same folder.
    let mut programs = env::current_exe()?;
    programs.pop();
    let mut output = io::stdout();
    tour::run(&programs, &programs.join(format!("tour-{}", process::id())), &mut output)?;
    let node = programs.join("reckon-node");
    writeln!(output, "The store is removed. Start your own with: {} dev", node.display())
}

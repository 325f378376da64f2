//! `reckon-connect`: keeps the events of a subscription in another system, and imports those of such a system.
//!
//! It is a program of its own, so that node and command line do not depend on the clients of these systems.

mod backlog;
mod import;
mod inbox;
mod limits;
mod notices;
mod options;
mod postgres;
mod problem;
mod status;

use std::process::ExitCode;

use clap::Parser as _;
use mimalloc::MiMalloc;

use crate::options::{Command, Options};

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    reckon_nss::use_built_in_services();
    let Options { command, store, process } = Options::parse();
    reckon_program::logging::init(process.log_json, process.log_level);
    let sink = match command {
        Command::Postgres(sink) => sink,
        Command::Import(options) => return import::run(&options, &store).await,
    };
    match Box::pin(postgres::run(&sink, &store, &process)).await {
        Ok(()) => ExitCode::SUCCESS,
        #[allow(clippy::print_stderr, reason = "the operator reads this line")]
        Err(problem) => {
            eprintln!("error: {problem}");
            ExitCode::from(problem.cause.exit_code())
        }
    }
}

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
use reckon_program::process::hide_secrets;
use tokio::runtime::Builder;

use crate::options::{Command, Options, PostgresOptions, ProcessOptions, StoreOptions};

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    reckon_nss::use_built_in_services();
    let Options { command, store, process } = match Options::try_parse() {
        Ok(options) => options,
        Err(error) => return refuse_arguments(&error),
    };
    reckon_program::logging::init(process.log_json, process.log_level);
    let runtime = |builder: &mut Builder| builder.enable_all().build().expect("a runtime starts");
    match command {
        Command::Postgres(sink) => {
            runtime(&mut Builder::new_current_thread()).block_on(run_sink(&sink, &store, &process))
        }
        // The worker serves both connections while this thread converts rows.
        Command::Import(options) => runtime(Builder::new_multi_thread().worker_threads(1))
            .block_on(import::run(&options, &store)),
    }
}

#[allow(clippy::print_stderr, reason = "logging is not set up yet")]
fn refuse_arguments(error: &clap::Error) -> ExitCode {
    let text = error.to_string();
    let shown = hide_secrets(&text);
    if shown == text || !error.use_stderr() {
        error.exit();
    }
    eprint!("{shown}");
    ExitCode::from(2)
}

async fn run_sink(
    sink: &PostgresOptions,
    store: &StoreOptions,
    process: &ProcessOptions,
) -> ExitCode {
    match Box::pin(postgres::run(sink, store, process)).await {
        Ok(()) => ExitCode::SUCCESS,
        #[allow(clippy::print_stderr, reason = "the operator reads this line")]
        Err(problem) => {
            eprintln!("error: {}", hide_secrets(&problem.to_string()));
            ExitCode::from(problem.cause.exit_code())
        }
    }
}

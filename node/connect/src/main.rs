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
use tokio::runtime::Builder;

use crate::options::{Command, Options, PostgresOptions, ProcessOptions, StoreOptions};

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    reckon_nss::use_built_in_services();
    let Options { command, store, process } = Options::parse();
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

async fn run_sink(
    sink: &PostgresOptions,
    store: &StoreOptions,
    process: &ProcessOptions,
) -> ExitCode {
    match Box::pin(postgres::run(sink, store, process)).await {
        Ok(()) => ExitCode::SUCCESS,
        #[allow(clippy::print_stderr, reason = "the operator reads this line")]
        Err(problem) => {
            eprintln!("error: {problem}");
            ExitCode::from(problem.cause.exit_code())
        }
    }
}

//! The program behind `cargo demo`: see [`reckon_e2e::demo`].

use std::process::ExitCode;

use clap::Parser;
use reckon_e2e::{
    demo::{self, Arguments},
    logging,
    progress::Progress,
};

fn main() -> ExitCode {
    #[cfg(feature = "kubernetes")]
    if let Some(code) = reckon_e2e::cluster::roles::run_role() {
        return code;
    }
    let arguments = Arguments::parse();
    logging::start();
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => {
            Progress::start().print(format_args!("cannot start the async runtime: {error}"));
            return ExitCode::FAILURE;
        }
    };
    match runtime.block_on(demo::run(arguments)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            Progress::start().print(format_args!("failed: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

//! The commands of `reckon` and `kubectl reckon`.
//!
//! `command_line` and `kubectl` parse the arguments and run one of the `commands`, which share the other modules.

mod arguments;
mod command_line;
mod commands;
mod contexts;
mod decision;
mod event_ids;
mod event_json;
mod failure;
mod format;
mod help;
mod input;
mod invocation;
#[cfg(feature = "kubectl")]
mod kubectl;
#[cfg(test)]
mod manual;
mod output;
mod process;

use std::process::ExitCode;

use crate::command_line::Args;
use crate::failure::Failure;
use crate::format::Format;
use crate::output::Output;

/// Runs the command in the arguments of this process, and reports its failure.
pub fn run() -> ExitCode {
    #[cfg(feature = "kubectl")]
    if let Some(plugin) = kubectl::Plugin::from_invocation() {
        return end(plugin.output, |output| plugin.run(output));
    }
    let args = Args::from_invocation();
    end(args.output, |output| args.run(output))
}

fn end(format: Format, run: impl FnOnce(&mut Output) -> Result<(), Failure>) -> ExitCode {
    let mut output = Output::to_stdout(format);
    match run(&mut output).and_then(|()| output.finish()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(output.format()),
    }
}

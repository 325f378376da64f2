//! `reckon`: the command line of a store, also installed as `kubectl reckon`.

mod aggregate;
mod append;
mod append_file;
mod archive;
mod args;
mod aside;
mod backup;
mod bench;
mod cause;
mod check;
mod cluster;
mod consistency;
mod consume;
mod count;
mod credentials;
mod decision;
mod discover;
mod erase;
mod event;
mod event_json;
mod events;
mod exec;
mod export;
mod expression;
mod failure;
mod filter;
mod follow;
mod health;
mod import;
mod key;
#[cfg(feature = "kubectl")]
mod kubectl;
mod life;
mod lines;
mod link;
mod logging;
#[cfg(test)]
mod manual;
mod memory;
mod output;
mod progress;
mod query;
mod raise_feature_level;
mod read;
mod recover;
mod retention;
mod run;
mod scavenge;
mod schema;
mod security;
mod selector;
mod signal;
mod sink;
mod snapshot;
mod streams;
mod subscription;
mod time;
mod token;
mod transfer_leader;
mod watch;

use std::num::NonZeroUsize;
use std::process::ExitCode;

use args::{Args, Command, Format};
use failure::Failure;
use mimalloc::MiMalloc;
use output::Output;
use tokio::runtime::{Builder, Runtime};

/// The same allocator as in the node, so that `reckon bench` measures the store and not the system's allocator.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    #[cfg(feature = "kubectl")]
    if let Some(plugin) = kubectl::Plugin::from_invocation() {
        return end(plugin.output, |output| run_plugin(plugin, output));
    }
    let args = Args::from_invocation();
    end(args.output, |output| run(args, output))
}

fn end(format: Format, run: impl FnOnce(&mut Output) -> Result<(), Failure>) -> ExitCode {
    let mut output = Output::to_stdout(format);
    match run(&mut output).and_then(|()| output.finish()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(output.format()),
    }
}

fn run(args: Args, output: &mut Output) -> Result<(), Failure> {
    if let Command::Completions { shell } = args.command {
        return args::completions(shell, output);
    }
    runtime(matches!(args.command, Command::Bench(_)))?
        .block_on(args.command.run(|| args.connection.client(), output))
}

#[cfg(feature = "kubectl")]
fn run_plugin(plugin: kubectl::Plugin, output: &mut Output) -> Result<(), Failure> {
    if let Some(shell) = plugin.completions() {
        return kubectl::completions(shell, output);
    }
    runtime(plugin.is_bench())?.block_on(plugin.run(output))
}

fn runtime(is_bench: bool) -> Result<Runtime, Failure> {
    let built = if is_bench {
        // The store may run on the same machine as the many clients of a benchmark, so use half of the processors.
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        Builder::new_multi_thread().worker_threads((processors / 2).max(1)).enable_all().build()
    } else {
        Builder::new_current_thread().enable_all().build()
    };
    built.map_err(Failure::Runtime)
}

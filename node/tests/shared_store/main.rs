//! The tests that need their own `main`: those of a service share a node, and those of clients can be skipped at run
//! time. All run at the same time, up to `--test-threads`.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod clients;
mod messages;
mod streams;
mod subscriptions;
mod suite;

use std::process::ExitCode;
use std::time::Duration;

use libtest_mimic::Arguments;
use tokio::runtime::Builder;

use crate::suite::Suite;

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let suite = |name, minutes| Suite::new(name, runtime.handle(), Duration::from_mins(minutes));
    let (of_streams, of_subscriptions) = (suite("streams", 10), suite("subscriptions", 2));
    let streams = streams::trials(&of_streams);
    let skips = |trial| arguments.is_filtered_out(trial) || arguments.is_ignored(trial);
    let checks_coverage = !arguments.list && !streams.iter().any(skips);
    // The clients come first, because their installation takes longest.
    let trials = [clients::trials(), streams, subscriptions::trials(&of_subscriptions)];
    let conclusion = libtest_mimic::run(&arguments, trials.into_iter().flatten().collect());
    if checks_coverage && !streams::coverage::is_complete() {
        return ExitCode::FAILURE;
    }
    conclusion.exit_code()
}

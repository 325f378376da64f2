//! The runtime and the name of this process, and the signals that end it.

use std::num::NonZeroUsize;

use reckon_api::trace::TraceParent;
pub use reckon_program::process::consumer_name;
use tokio::runtime::{Builder, Runtime};

use crate::failure::Failure;

/// Completes when the process receives SIGINT or SIGTERM.
pub fn termination_signal() -> Result<impl Future<Output = ()>, Failure> {
    reckon_program::process::termination_signal().map_err(Failure::Runtime)
}

/// The runtime for a command.
pub fn runtime(is_bench: bool) -> Result<Runtime, Failure> {
    let built = if is_bench {
        // The store may run on the same machine as the many clients of a benchmark, so use half of the processors.
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        Builder::new_multi_thread().worker_threads((processors / 2).max(1)).enable_all().build()
    } else {
        Builder::new_current_thread().enable_all().build()
    };
    built.map_err(Failure::Runtime)
}

/// Runs a command in the trace that the variable `TRACEPARENT` names, if it is valid.
pub fn in_callers_trace<F: Future>(command: F) -> impl Future<Output = F::Output> {
    let context = std::env::var(TRACE_VARIABLE).ok().and_then(|text| text.trim().parse().ok());
    TraceParent::scope(context, Box::pin(command))
}

/// The variable in which OpenTelemetry passes a trace context to a child process.
pub const TRACE_VARIABLE: &str = "TRACEPARENT";

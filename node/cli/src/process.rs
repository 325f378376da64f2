//! The runtime and the name of this process, and the signals that end it.

use std::num::NonZeroUsize;

use reckon_api::trace::TraceParent;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use crate::failure::Failure;

/// The consumer's name in the store's status: the name of the pod or machine if it is known, otherwise the process id.
pub fn consumer_name() -> String {
    std::env::var("HOSTNAME").unwrap_or_else(|_| format!("reckon-{}", std::process::id()))
}

/// Completes when the process receives SIGINT (Ctrl-C) or SIGTERM (from Kubernetes). From this call on, the signals do
/// not end the process by themselves, so that it can complete work in progress.
pub fn termination_signal() -> Result<impl Future<Output = ()>, Failure> {
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::Runtime)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::Runtime)?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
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

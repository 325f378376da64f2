//! Logging to standard error, for commands that run until interrupted.

use std::io::{self, IsTerminal as _};

use reckon_security::secrets::{Hiding, hide};
use reckon_telemetry::LogExport;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer as _, fmt};

/// Initialises logging for the process. Further calls have no effect.
pub fn init(is_json: bool, level: Level) {
    let lines = fmt::layer()
        .with_target(false)
        .with_writer(|| Hiding(io::stderr()))
        .with_ansi(io::stderr().is_terminal());
    let lines = if is_json { lines.json().flatten_event(true).boxed() } else { lines.boxed() };
    // The library of OTLP reports each start and end at `info`, and that of PostgreSQL notices with data of events.
    let levels = Targets::new()
        .with_default(level)
        .with_target("opentelemetry", level.min(Level::WARN))
        .with_target("tokio_postgres", level.min(Level::WARN))
        // h2 warns of the answer to a ping of `KeepAlive` if it arrives in two pieces.
        .with_target("h2::proto::ping_pong", Level::ERROR);
    // Fails only if logging is initialised already.
    let _ =
        tracing_subscriber::registry().with(levels).with(lines).with(LogExport(hide)).try_init();
}

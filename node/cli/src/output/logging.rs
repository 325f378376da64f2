//! Logging to standard error, for commands that run until interrupted.

use std::io::{self, IsTerminal as _};

use tracing::Level;

use crate::format::Format;

/// Initialises logging for the process. Further calls have no effect.
pub fn init(format: Format, level: Level) {
    let builder = tracing_subscriber::fmt()
        .with_max_level(level)
        .with_target(false)
        .with_writer(io::stderr)
        .with_ansi(io::stderr().is_terminal());
    // Fails only if logging is initialised already.
    let _ = match format {
        Format::Json => builder.json().flatten_event(true).try_init(),
        Format::Text | Format::Dot | Format::Mermaid => builder.try_init(),
    };
}

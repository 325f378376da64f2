//! Shows the progress of an export or import on a terminal.

use std::time::{Duration, Instant};

use crate::output::print_status_line;

/// The time between two status lines.
const INTERVAL: Duration = Duration::from_secs(2);

/// Limits how often a status line is printed.
#[derive(Debug)]
pub struct ProgressLine {
    shown: Instant,
}

impl ProgressLine {
    pub fn start() -> Self {
        Self { shown: Instant::now() }
    }

    /// Prints the line if the interval has passed.
    pub fn show(&mut self, line: impl FnOnce() -> String) {
        if self.shown.elapsed() >= INTERVAL {
            self.shown = Instant::now();
            print_status_line(&line());
        }
    }
}

//! Shows the progress of long work on a terminal.

use std::time::{Duration, Instant};

use reckon_api::v1;

use crate::output::print_status_line;
use crate::output::words::count;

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

/// Shows the parts of a count.
pub fn show_count() -> impl FnMut(&v1::CountResponse) {
    let mut progress = ProgressLine::start();
    move |part| {
        progress.show(|| {
            format!(
                "{}; {} so far",
                examined(part.continue_at, part.next_position),
                count(part.events, "event")
            )
        });
    }
}

/// How far a scan has come.
pub fn examined(position: Option<u64>, end: u64) -> String {
    format!("at position {} of {end}", position.unwrap_or(end))
}

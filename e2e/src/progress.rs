//! The progress output of the harness: one line for each step, on standard error, with the time since the start.

use std::{
    fmt,
    io::Write,
    time::{Duration, Instant},
};

/// The interval at which a long step reports that it is still running.
pub const REMINDER_INTERVAL: Duration = Duration::from_secs(15);

/// Prints progress lines with the seconds since [`Self::start`]. Cheap to copy.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    started: Instant,
    /// The source of the lines, if several print at the same time.
    label: Option<&'static str>,
}

impl Progress {
    /// Starts the clock.
    #[must_use]
    pub fn start() -> Self {
        Self { started: Instant::now(), label: None }
    }

    /// The same clock, for lines that begin with `label`.
    #[must_use]
    pub const fn labelled(self, label: &'static str) -> Self {
        Self { label: Some(label), ..self }
    }

    /// Prints a message. Each of its lines has the label.
    pub fn print(&self, message: impl fmt::Display) {
        let seconds = self.started.elapsed().as_secs_f64();
        let label = self.label.map_or_default(|label| format!("[{label}] "));
        let message = message.to_string().trim_end().replace('\n', &format!("\n{:10}{label}", ""));
        print_line(format_args!("{seconds:7.1}s  {label}{message}"));
    }

    /// The time since the start.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Awaits `work`. Prints every [`REMINDER_INTERVAL`] that it is still running.
    pub async fn during<T>(&self, what: &str, work: impl Future<Output = T>) -> T {
        let begun = Instant::now();
        let mut reminder = tokio::time::interval(REMINDER_INTERVAL);
        reminder.tick().await; // the first tick is immediate
        tokio::pin!(work);
        loop {
            tokio::select! {
                outcome = &mut work => return outcome,
                _ = reminder.tick() => {
                    self.print(format_args!("  still {what}, {} s so far", begun.elapsed().as_secs()));
                }
            }
        }
    }
}

/// Prints a line to standard error with one write, so that other output cannot split it. Ignores errors, because a
/// closed terminal must not stop the work.
pub fn print_line(line: impl fmt::Display) {
    drop(std::io::stderr().write_all(format!("{line}\n").as_bytes()));
}

/// A number of bytes, shown in MiB with one decimal.
#[derive(Clone, Copy, Debug)]
pub struct Size(pub u64);

impl fmt::Display for Size {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tenths = (self.0 * 10 + (1 << 19)) >> 20;
        write!(formatter, "{}.{} MiB", tenths / 10, tenths % 10)
    }
}

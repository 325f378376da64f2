//! Shows the progress of long work on a terminal.

use std::fmt;
use std::io::{self, IsTerminal as _};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use reckon_api::v1;
use rustix::fs::{FileType, fstat};
use tracing::field::Field;
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

use crate::output::print_status_line;
use crate::output::words::count;

/// The time between two status lines.
const INTERVAL: Duration = Duration::from_secs(2);
/// The silence after which a wait is shown. Longer than `INTERVAL`, so that a more specific line comes first.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The number of lines on standard output.
static LINES: AtomicU64 = AtomicU64::new(0);
static HAS_INTERACTED: AtomicBool = AtomicBool::new(false);

pub fn record_line() {
    LINES.fetch_add(1, Relaxed);
}

/// Records that the user has seen a status line or given input.
pub fn record_interaction() {
    HAS_INTERACTED.store(true, Relaxed);
}

/// Runs work. While it shows nothing itself, shows that it waits for `server`, or how much it has written to a file.
pub async fn show_wait<T>(server: &str, mut work: impl Future<Output = T> + Unpin) -> T {
    let started = Instant::now();
    let writes_file =
        fstat(io::stdout()).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_file());
    loop {
        let before = LINES.load(Relaxed);
        if let Ok(done) = tokio::time::timeout(SILENCE_MAX, &mut work).await {
            return done;
        }
        let (lines, seconds) = (LINES.load(Relaxed), started.elapsed().as_secs());
        if !HAS_INTERACTED.load(Relaxed) {
            if lines == before {
                print_status_line(&format!("waiting for {server}: {seconds} s"));
            } else if writes_file {
                print_status_line(&format!("{} written", count(lines, "line")));
            }
        }
        HAS_INTERACTED.store(false, Relaxed);
    }
}

/// Shows why the client repeats calls on this thread, until the result is dropped.
pub fn show_retries() -> Option<DefaultGuard> {
    io::stderr().is_terminal().then(|| {
        let calls = Targets::new().with_target("reckon_api::client::call", tracing::Level::DEBUG);
        let lines = RetryLines(Mutex::new(ProgressLine::start()));
        tracing::subscriber::set_default(tracing_subscriber::registry().with(calls).with(lines))
    })
}

/// Prints failed attempts, which the client reports only to the log.
struct RetryLines(Mutex<ProgressLine>);

impl<S: tracing::Subscriber> Layer<S> for RetryLines {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            if field.name() == "error" {
                let mut line = self.0.lock().unwrap_or_else(PoisonError::into_inner);
                line.show(|| format!("waiting for the store: {value:?}"));
            }
        });
    }
}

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

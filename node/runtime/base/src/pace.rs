//! Lets other work go first: limits the rate of background transfers, and defers a task.

use std::time::Duration;

use tokio::time::Instant;

const TIMER_STEP: Duration = Duration::from_millis(1);

/// Limits a transfer to a number of bytes per second.
#[derive(Debug)]
pub struct Pace {
    bytes_per_second_max: u64,
    free_at: Instant,
}

impl Pace {
    pub fn new(bytes_per_second_max: u64) -> Self {
        Self { bytes_per_second_max: bytes_per_second_max.max(1), free_at: Instant::now() }
    }

    /// Waits until the chunks before this one are within the limit, and counts `bytes` for the next call.
    pub async fn wait(&mut self, bytes: usize) {
        // The timer rounds up to a millisecond, which alone would limit the rate.
        if self.free_at > Instant::now() + TIMER_STEP {
            tokio::time::sleep_until(self.free_at).await;
        }
        let micros = (bytes as u64).saturating_mul(1_000_000) / self.bytes_per_second_max;
        // Unused time is not saved: it would allow a burst, which this limit must prevent.
        self.free_at = self.free_at.max(Instant::now()) + Duration::from_micros(micros);
    }
}

/// Lets all other tasks run that are ready. Unlike `yield_now`, it does not wait for a poll of the sockets.
pub async fn after_ready_tasks() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return std::task::Poll::Ready(());
        }
        // Tokio runs a task that wakes itself after all other tasks that are ready.
        context.waker().wake_by_ref();
        std::task::Poll::Pending
    })
    .await;
}

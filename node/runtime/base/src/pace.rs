//! Limits the rate of background transfers.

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

//! The time that update triggers get for an erasure. Pure.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::{
    ERASURE_RETRY_ROWS_MAX, ERASURE_ROWS_MAX, ERASURE_TIME_PER_ROW, STATEMENT_TIMEOUT_MIN,
};

/// Cleared rows refill it, so a large key gets more time, and a hanging trigger does not.
#[derive(Debug)]
pub struct TimeBudget {
    /// Rows of one update.
    pub rows_max: usize,
    full: Duration,
    per_row: Duration,
    deadline: Cell<Instant>,
}

impl TimeBudget {
    pub fn new(now: Instant, full: Duration) -> Self {
        Self {
            rows_max: ERASURE_ROWS_MAX,
            full,
            per_row: ERASURE_TIME_PER_ROW,
            deadline: Cell::new(now + full),
        }
    }

    /// Each update gets the full time.
    pub fn for_retry(now: Instant, full: Duration) -> Self {
        Self { rows_max: ERASURE_RETRY_ROWS_MAX, per_row: full, ..Self::new(now, full) }
    }

    pub fn is_spent(&self, now: Instant) -> bool {
        now >= self.deadline.get()
    }

    pub fn statement_timeout(&self, now: Instant) -> Duration {
        (self.deadline.get() - now).max(STATEMENT_TIMEOUT_MIN)
    }

    pub fn credit_rows(&self, now: Instant, rows: usize) {
        self.credit(now, self.per_row * rows as u32);
    }

    pub fn credit(&self, now: Instant, time: Duration) {
        self.deadline.update(|it| (it + time).min(now + self.full));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_refill_the_budget_up_to_its_size() {
        let (start, full) = (Instant::now(), Duration::from_secs(2));
        for (elapsed_ms, rows, expected_ms) in [
            (1_500, 0, [500, 500]),
            (1_500, 300, [800, 2_000]),
            (10, 1_000, [2_000, 2_000]),
            (2_050, 1, [100, 1_950]),
        ] {
            let now = start + Duration::from_millis(elapsed_ms);
            let timeouts =
                [TimeBudget::new(start, full), TimeBudget::for_retry(start, full)].map(|budget| {
                    budget.credit_rows(now, rows);
                    budget.statement_timeout(now).as_millis()
                });
            assert_eq!(timeouts, expected_ms);
        }
    }
}

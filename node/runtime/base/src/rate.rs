//! Limits how often an action happens in each second.

/// Counts the attempts of the current second.
#[derive(Debug, Default)]
pub struct Rate {
    second: u64,
    attempts: u32,
}

impl Rate {
    /// Counts an attempt, and returns whether it is within the limit. `now_us` is in microseconds since 1970 UTC.
    pub fn admit(&mut self, now_us: u64, per_second_max: u32) -> bool {
        let second = now_us / 1_000_000;
        if second != self.second {
            *self = Self { second, attempts: 0 };
        }
        self.attempts = self.attempts.saturating_add(1);
        self.attempts <= per_second_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_are_limited_in_each_second() {
        let mut rate = Rate::default();
        for start_us in [5_000_000_u64, 6_000_000, 2_000_000] {
            let admitted = (0..1_000).filter(|offset_us| rate.admit(start_us + offset_us, 100));
            assert_eq!(admitted.count(), 100);
        }
    }
}

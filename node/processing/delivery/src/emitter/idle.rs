//! The idle timeout of an emitter.

use reckon_base::limits;
use tokio::time::Instant;

/// Determines when an emitter without consumers ends.
#[derive(Debug, Default)]
pub(super) struct IdleTimeout {
    since: Option<Instant>,
}

impl IdleTimeout {
    /// Records whether a consumer or a caller uses the emitter.
    pub fn set_used(&mut self, is_used: bool, now: Instant) {
        self.since = (!is_used).then(|| self.since.unwrap_or(now));
    }

    /// When the emitter ends; `None` while it is used or has progress to write. Without a quorum, that write outlasts
    /// the timeout, and waiting for a time in the past would be a busy loop.
    pub fn ends_at(&self, has_unreported: bool) -> Option<Instant> {
        self.since.filter(|_| !has_unreported).map(|since| since + limits::SUBSCRIPTION_IDLE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unwritten_progress_suspends_the_timeout() {
        let (mut timeout, start) = (IdleTimeout::default(), Instant::now());
        timeout.set_used(false, start);
        timeout.set_used(false, start + limits::SUBSCRIPTION_IDLE * 2);
        assert_eq!(timeout.ends_at(true), None);
        assert_eq!(timeout.ends_at(false), Some(start + limits::SUBSCRIPTION_IDLE));
        timeout.set_used(true, start + limits::SUBSCRIPTION_IDLE * 3);
        assert_eq!(timeout.ends_at(false), None);
    }
}

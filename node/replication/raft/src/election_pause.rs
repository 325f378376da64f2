//! Gives a running election the time that it needs. openraft's timeout is constant, and runs during the sync of a vote:
//! with slow disks or networks, each election would interrupt the one before it.

use std::ops::RangeInclusive;
use std::time::Duration;

use openraft::AsyncRuntime as _;
use parking_lot::Mutex;
use rand::RngExt as _;
use reckon_base::limits;
use reckon_log::runtime::Runtime;
use tokio::time::Instant;

/// The time after its last vote in which a member requests no pre-votes. It ends early if the election succeeds.
#[derive(Debug)]
pub struct ElectionPause {
    period: Duration,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    voted_term: u64,
    committed_term: u64,
    until: Option<Instant>,
}

impl ElectionPause {
    /// `period` is the longest election timeout.
    pub fn new(period: Duration) -> Self {
        Self { period, state: Mutex::default() }
    }

    /// Records a vote whose sync has just ended.
    pub fn record_vote(&self, term: u64, sync: Duration) {
        let mut state = self.state.lock();
        let failures = term.saturating_sub(state.committed_term + 1);
        let pause = Runtime::thread_rng().random_range(self.pauses(failures, sync));
        state.voted_term = term;
        state.until = Some(Instant::now() + pause);
    }

    /// Records the term of the last committed entry.
    pub fn record_commit(&self, term: u64) {
        self.state.lock().committed_term = term;
    }

    pub fn is_active(&self) -> bool {
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::ElectionInterrupted) {
            return false;
        }
        let state = self.state.lock();
        state.committed_term < state.voted_term
            && state.until.is_some_and(|until| Instant::now() < until)
    }

    /// The next message needs up to two syncs of another member. Each failed election doubles the rest of the pause.
    fn pauses(&self, failures: u64, sync: Duration) -> RangeInclusive<Duration> {
        let most = self.period * limits::ELECTION_PAUSE_PERIODS_MAX;
        let doublings = u32::try_from(failures).unwrap_or(u32::MAX);
        let backoff = self.period.saturating_mul(2_u32.saturating_pow(doublings) - 1);
        let longest = (sync * 4).saturating_add(backoff).min(most);
        longest / 2..=longest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_grows_with_syncs_and_failures() {
        let millis = Duration::from_millis;
        let pause = ElectionPause::new(millis(1_000));
        for (failures, sync, longest) in
            [(0, 1, 4), (0, 600, 2_400), (1, 0, 1_000), (2, 0, 3_000), (u64::MAX, 0, 8_000)]
        {
            assert_eq!(pause.pauses(failures, millis(sync)), millis(longest / 2)..=millis(longest));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn commit_of_the_term_ends_the_pause() {
        let pause = ElectionPause::new(Duration::from_secs(1));
        pause.record_vote(5, Duration::from_secs(1));
        pause.record_commit(4);
        assert!(pause.is_active());
        pause.record_commit(5);
        assert!(!pause.is_active());
    }
}

//! Numbers the histories of a store. A restore, a promotion and a recovery may assign positions again.

use reckon_api::Reason;
use reckon_engine::engine::FeatureLevel;
use reckon_member::node::FIRST_EPOCH;
use reckon_raft::Member;
use tonic::Status;

/// Exceeds the positions that the recovery of a lost quorum can lose.
const EPOCH_STEP: u64 = 1 << 32;

/// The number of the member's history. `None` below the level at which all members check it.
pub fn current(member: &Member) -> Option<u64> {
    let summary = member.engine_summary();
    (summary.level >= FeatureLevel::NUMBERED_HISTORIES)
        .then(|| number(member.identity().epoch, summary.last_loss_us))
}

/// Refuses an append that expects another history.
pub(crate) fn check(member: &Member, expected: u64) -> Result<(), Status> {
    let Some(history) = current(member).filter(|history| *history != expected) else {
        return Ok(());
    };
    Err(Reason::HistoryChanged.status(
        format!(
            "the append expects the history {expected}, but a restore, promotion or recovery has begun the history \
             {history}"
        ),
        [("history", history.to_string())],
    ))
}

/// Two restores of one backup have the same epoch. Their times differ by more microseconds than the first has events.
const fn number(epoch: u64, last_loss_us: u64) -> u64 {
    epoch.saturating_sub(FIRST_EPOCH) * EPOCH_STEP + last_loss_us
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_later_history_has_higher_number() {
        let restored_us = 1_800_000_000_000_000;
        let first = number(FIRST_EPOCH, 0);
        let recovered = number(2, 0);
        let restored = number(2, restored_us);
        let restored_again = number(2, restored_us + 5_000_000);
        let promoted = number(3, restored_us + 5_000_000);
        assert_eq!(first, 0);
        let numbers = [first, recovered, restored, restored_again, promoted];
        assert!(numbers.is_sorted_by(|earlier, later| earlier + 1_000_000 < *later), "{numbers:?}");
    }
}

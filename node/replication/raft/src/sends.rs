//! Records the checkpoints that are being sent to other members. The log behind them must stay until they arrive:
//! otherwise the member would need another checkpoint at once. The space of the disk takes precedence.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use reckon_base::limits;
use reckon_engine::storage::{Checkpoint, Store};

use super::intake::{DiskLevel, Intake};

/// The checkpoints that this member is sending. Clones share the list.
#[derive(Debug, Clone, Default)]
pub struct SnapshotSends {
    sends: Arc<Mutex<Sends>>,
}

#[derive(Debug, Default)]
struct Sends {
    next: u64,
    /// The last log index of each checkpoint, by the number of its transfer.
    indexes: BTreeMap<u64, u64>,
}

impl SnapshotSends {
    /// Records a transfer while the returned guard lives. `index` is the last log index of the checkpoint.
    pub fn begin(&self, index: u64) -> Sending {
        let mut sends = self.sends.lock();
        let number = sends.next;
        sends.next += 1;
        sends.indexes.insert(number, index);
        Sending { sends: Arc::clone(&self.sends), number }
    }

    /// The index after which the log has to stay for the transfers; `u64::MAX` without any, or if the disk needs the
    /// space.
    pub fn kept_from(&self, level: DiskLevel) -> u64 {
        let oldest = self.sends.lock().indexes.values().copied().min();
        oldest.filter(|_| level == DiskLevel::Enough).unwrap_or(u64::MAX)
    }
}

/// Returns when the disk is short of space, and the transfer of this checkpoint keeps files that were replaced since:
/// at least as many bytes as the margin of the disk.
pub async fn wait_until_space_is_needed(store: &Store, sent: &Checkpoint, intake: &Intake) {
    loop {
        tokio::time::sleep(limits::TRANSFER_SPACE_LOOK_INTERVAL).await;
        let replaced_bytes =
            || store.missing_files(sent).iter().map(|file| file.bytes).sum::<u64>();
        let is_short = *intake.disk_level().borrow() > DiskLevel::Enough;
        if is_short && replaced_bytes() >= intake.options().disk_margin_bytes {
            return;
        }
    }
}

/// A transfer in progress.
#[derive(Debug)]
pub struct Sending {
    sends: Arc<Mutex<Sends>>,
    number: u64,
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.sends.lock().indexes.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_stays_until_oldest_transfer_ends() {
        let sends = SnapshotSends::default();
        assert_eq!(sends.kept_from(DiskLevel::Enough), u64::MAX);
        let old = sends.begin(7);
        let same = sends.begin(7);
        let new = sends.begin(9);
        assert_eq!(sends.kept_from(DiskLevel::Enough), 7);
        drop(old);
        assert_eq!(sends.kept_from(DiskLevel::Enough), 7);
        drop(same);
        assert_eq!(sends.kept_from(DiskLevel::Enough), 9);
        drop(new);
        assert_eq!(sends.kept_from(DiskLevel::Enough), u64::MAX);
    }

    #[test]
    fn short_disk_keeps_no_log_for_transfers() {
        let sends = SnapshotSends::default();
        let _sending = sends.begin(7);
        let levels = [DiskLevel::Enough, DiskLevel::Short, DiskLevel::Full];
        assert_eq!(levels.map(|level| sends.kept_from(level)), [7, u64::MAX, u64::MAX]);
    }
}

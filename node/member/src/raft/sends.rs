//! Records the checkpoints that are being sent to other members. The log behind them must stay until they arrive:
//! otherwise the member would need another checkpoint at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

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

    /// Returns the lowest last index of all transfers; `u64::MAX` without any.
    pub fn oldest_index(&self) -> u64 {
        self.sends.lock().indexes.values().copied().min().unwrap_or(u64::MAX)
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
        assert_eq!(sends.oldest_index(), u64::MAX);
        let old = sends.begin(7);
        let same = sends.begin(7);
        let new = sends.begin(9);
        assert_eq!(sends.oldest_index(), 7);
        drop(old);
        assert_eq!(sends.oldest_index(), 7);
        drop(same);
        assert_eq!(sends.oldest_index(), 9);
        drop(new);
        assert_eq!(sends.oldest_index(), u64::MAX);
    }
}

//! Detects whether commands recently had to wait for the disk. If nearly all blocks are in memory, reading
//! ahead and changing threads cost more than they save.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::limits;

/// Counts blocks that were not in memory.
#[derive(Debug, Default)]
pub struct RecentMisses {
    blocks_read: AtomicU64,
    groups_left: AtomicU64,
}

impl RecentMisses {
    /// Whether the next group probably needs blocks that are not in memory. Call it once per group, with the number of
    /// blocks that were read since the start, and the number of the group's commands.
    pub fn are_likely(&self, blocks_read: u64, commands: u64) -> bool {
        let missing =
            blocks_read.saturating_sub(self.blocks_read.swap(blocks_read, Ordering::Relaxed));
        if missing > 0 && missing * limits::PREFETCH_COMMANDS_PER_BLOCK >= commands {
            self.groups_left.store(limits::PREFETCHED_GROUPS, Ordering::Relaxed);
            return true;
        }
        let less = |left: u64| left.checked_sub(1);
        self.groups_left.try_update(Ordering::Relaxed, Ordering::Relaxed, less).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_block_enables_prefetch_for_some_groups() {
        let misses = RecentMisses::default();
        assert!(!misses.are_likely(0, 1), "no block was missing yet");
        assert!(misses.are_likely(3, 1));
        for group in 0..limits::PREFETCHED_GROUPS {
            assert!(misses.are_likely(3, 1), "group {group}");
        }
        assert!(!misses.are_likely(3, 1));
        assert!(misses.are_likely(4, 1));
    }

    #[test]
    fn few_missing_blocks_do_not_enable_prefetch() {
        let misses = RecentMisses::default();
        let commands = 2 * limits::PREFETCH_COMMANDS_PER_BLOCK;
        assert!(!misses.are_likely(1, commands));
        assert!(!misses.are_likely(2, commands));
        assert!(misses.are_likely(4, commands));
    }
}

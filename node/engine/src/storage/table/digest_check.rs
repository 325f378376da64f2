//! Compares a file of release 0.2.4 or older with the digest in its name: a large record file in the background, any
//! other file before its first use.
//!
//! | the file | later reads |
//! |---|---|
//! | has the digest | accept only the blocks that it had then |
//! | is intact, with another digest | fail |
//! | has a damaged or unreadable block | get the other blocks of a record file; those of a run only during a salvage |

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;

use super::super::error::ReadError;
use super::file::{End, TableFile};
use super::footer::Kind;
use super::saved_checksums::SavedChecksums;
use super::scan::Scan;
use crate::limits::{
    DIGEST_CHECK_QUICK_ATTEMPTS, DIGEST_CHECK_READ_ATTEMPTS, DIGEST_CHECK_STEP_BYTES,
    KEPT_CHECKSUMS_MAX,
};

/// The lower half of a block's offset, and its checksum. Among millions of blocks, a checksum alone would match by chance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PlacedChecksum(pub u64);

impl PlacedChecksum {
    pub fn new(offset: u64, checksum: u32) -> Self {
        Self((offset << u32::BITS) | u64::from(checksum))
    }
}

/// What the digest has shown about a file.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Held during the check on first use. Further readers wait for its result.
    checking: Mutex<()>,
    /// A check has ended, with any result.
    is_checked: AtomicBool,
    has_digest: AtomicBool,
    is_other_file: AtomicBool,
    /// Those of all blocks, sorted.
    checksums: OnceLock<Box<[PlacedChecksum]>>,
}

/// The files of a store that wait for their check.
#[derive(Debug, Default)]
pub struct DigestChecks {
    waiting: Mutex<VecDeque<Weak<TableFile>>>,
    /// The number of checksums in all [`Findings`].
    kept: AtomicUsize,
    salvages_runs: AtomicBool,
    has_salvaged: AtomicBool,
}

/// The check of one file. It reports damage as a read does.
#[derive(Debug)]
pub struct DigestCheck {
    scan: Scan,
    checksums: Vec<PlacedChecksum>,
    /// Since the last block that was read.
    failed_reads: u32,
}

impl Findings {
    pub fn is_checked(&self) -> bool {
        self.is_checked.load(Ordering::Acquire)
    }

    /// Whether a check has read the whole file, and found its digest.
    pub fn has_digest(&self) -> bool {
        self.has_digest.load(Ordering::Acquire)
    }

    pub fn is_other_file(&self) -> bool {
        self.is_other_file.load(Ordering::Relaxed)
    }

    pub fn set_other_file(&self) {
        self.is_other_file.store(true, Ordering::Relaxed);
    }

    pub fn has_checksums(&self) -> bool {
        self.checksums.get().is_some()
    }

    /// Whether the file may have a block with this checksum. `false` is certain.
    pub fn may_have(&self, checksum: PlacedChecksum) -> bool {
        self.checksums.get().is_none_or(|known| known.binary_search(&checksum).is_ok())
    }
}

impl DigestChecks {
    /// Whether no file waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.lock().is_empty()
    }

    /// Opens the next file. `None`: none waits, or it cannot be opened now.
    pub fn begin_next(&self) -> Option<DigestCheck> {
        let mut waiting = std::iter::from_fn(|| self.waiting.lock().pop_front());
        let table = waiting.find_map(|table| table.upgrade())?;
        let check = table.end_for_check().and_then(|end| DigestCheck::new(&table, end));
        if check.as_ref().is_err_and(ReadError::retryable) {
            self.waiting.lock().push_back(Arc::downgrade(&table));
        }
        check.ok()
    }

    /// Lets reads use the intact blocks of runs that cannot be compared. These may be the blocks of another file.
    pub fn salvage_runs(&self) {
        self.salvages_runs.store(true, Ordering::Relaxed);
    }

    /// Whether [`Self::salvage_runs`] was called.
    pub fn salvages_runs(&self) -> bool {
        self.salvages_runs.load(Ordering::Relaxed)
    }

    /// Whether a read has used such a run. The state in memory may be wrong then, also after a repair.
    pub fn has_salvaged(&self) -> bool {
        self.has_salvaged.load(Ordering::Relaxed)
    }

    /// Records a read of such a run. Returns `false` if it is not allowed.
    pub(super) fn try_salvage(&self) -> bool {
        let is_allowed = self.salvages_runs();
        self.has_salvaged.fetch_or(is_allowed, Ordering::Relaxed);
        is_allowed
    }

    /// A file whose check has failed on first use comes first.
    pub(super) fn request(&self, table: &Arc<TableFile>) {
        let mut waiting = self.waiting.lock();
        let place = if table.is_checked_on_first_use() { 0 } else { waiting.len() };
        waiting.insert(place, Arc::downgrade(table));
    }

    pub(super) fn release(&self, findings: &Findings) {
        self.kept.fetch_sub(findings.checksums.get().map_or(0, |it| it.len()), Ordering::Relaxed);
    }

    /// Keeps the checksums of a file, if all kept ones are then at most `kept_max`.
    fn keep(&self, findings: &Findings, mut checksums: Vec<PlacedChecksum>, kept_max: usize) {
        checksums.sort_unstable();
        let count = checksums.len();
        let has_room = self.kept.fetch_add(count, Ordering::Relaxed) + count <= kept_max;
        if !has_room || findings.checksums.set(checksums.into()).is_err() {
            self.kept.fetch_sub(count, Ordering::Relaxed);
        }
    }
}

impl DigestCheck {
    /// Checks a file before its first use, or loads the checksums that an earlier check has saved.
    pub(super) fn finish_now(table: &Arc<TableFile>, end: &End) -> Result<(), ReadError> {
        let _one_at_a_time = table.findings.checking.lock();
        if table.findings.is_checked() {
            return Ok(());
        }
        let saved = SavedChecksums::of(table, end);
        if let Some(saved) = &saved {
            if let Some(checksums) = saved.load() {
                accept(table, checksums);
                return Ok(());
            }
            tracing::info!(
                target: crate::LOG_TARGET,
                file = table.path,
                bytes = table.bytes,
                "comparing an index of an older release with its digest"
            );
        }
        if !Self::new(table, end)?.try_to_finish() {
            table.request_digest_check();
            if table.kind == Kind::Run {
                // Nothing identifies its blocks, so a start fetches it from another member.
                table.report();
            }
        }
        if let Some(saved) = saved
            && let Some(checksums) = table.findings.checksums.get()
        {
            saved.save(checksums);
        }
        Ok(())
    }

    fn new(table: &Arc<TableFile>, end: &End) -> Result<Self, ReadError> {
        Ok(Self { scan: Scan::new(table, end)?, checksums: Vec::new(), failed_reads: 0 })
    }

    /// Reads the next [`DIGEST_CHECK_STEP_BYTES`]. Returns `false` if the check has ended, or the file has no reader any more.
    pub fn advance(&mut self) -> bool {
        let table = self.scan.table();
        let is_needed = Arc::strong_count(table) > 1 && !table.is_retired();
        is_needed && !table.findings.is_checked() && self.attempt_step()
    }

    fn attempt_step(&mut self) -> bool {
        let continues = self.read_step().unwrap_or_else(|error| {
            self.failed_reads += 1;
            let tries_again = error.retryable() && self.failed_reads < DIGEST_CHECK_READ_ATTEMPTS;
            if !tries_again {
                tracing::warn!(target: crate::LOG_TARGET, %error, "a sealed file fails its check");
                self.scan.table().report();
            }
            tries_again
        });
        if !continues {
            self.scan.table().findings.is_checked.store(true, Ordering::Release);
        }
        continues
    }

    /// Runs the check without pauses. Returns `false` if the disk does not deliver a block now.
    fn try_to_finish(&mut self) -> bool {
        while self.attempt_step() {
            if self.failed_reads == DIGEST_CHECK_QUICK_ATTEMPTS {
                return false;
            }
        }
        true
    }

    fn read_step(&mut self) -> Result<bool, ReadError> {
        let mut bytes = 0;
        while let Some(block) = self.scan.next_block()? {
            self.failed_reads = 0;
            self.checksums.push(PlacedChecksum::new(block.at.offset, block.header.crc));
            bytes += block.stored.len();
            if bytes >= DIGEST_CHECK_STEP_BYTES {
                return Ok(true);
            }
        }
        accept(self.scan.table(), std::mem::take(&mut self.checksums));
        Ok(false)
    }
}

/// Ends the check of a file that has its digest.
fn accept(table: &TableFile, checksums: Vec<PlacedChecksum>) {
    let kept_max = if table.kind == Kind::Run { usize::MAX } else { KEPT_CHECKSUMS_MAX };
    table.files.digest_checks().keep(&table.findings, checksums, kept_max);
    table.findings.has_digest.store(true, Ordering::Release);
    table.findings.is_checked.store(true, Ordering::Release);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_are_kept_within_the_limit() {
        let checks = DigestChecks::default();
        let [first, second]: [Findings; 2] = Default::default();
        checks.keep(&first, [9, 4].map(PlacedChecksum).into(), 3);
        checks.keep(&second, [1, 2].map(PlacedChecksum).into(), 3);
        assert_eq!([4, 5, 9].map(|it| first.may_have(PlacedChecksum(it))), [true, false, true]);
        assert!(!second.has_checksums() && second.may_have(PlacedChecksum(5)));
        checks.release(&first);
        checks.keep(&second, [1, 2, 3].map(PlacedChecksum).into(), 3);
        assert!(second.has_checksums());
    }
}

//! Decides whether this member, and the store, can accept more entries.
//!
//! A disk that becomes full during a write ends a node, and full disks on a majority of members end a store. So memory
//! and free disk space are checked before an entry is proposed or accepted. Each kind of write stops at its own level
//! of free space: see [`Options`].
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files. The small state is the part of
//! the state that is not events, such as subscriptions.

mod full;
mod memory;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub use full::Full;
pub use memory::MemoryGate;
use parking_lot::Mutex;
use reckon_base::memory::Pressure;
use reckon_base::slices::Load;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::storage::{Checkpoint, blocking};
use reckon_log::files::Space;
use tokio::sync::{Notify, watch};

use super::state_machine::SharedEngine;

/// The limits of memory and disk space.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Memory for applied events that are not sealed yet, in bytes.
    pub unsealed_bytes_max: u64,
    /// Size of a log file, in bytes.
    pub log_file_bytes: u64,
    /// Size of the largest sealed file that one seal may write, in bytes.
    pub sealed_file_bytes: u64,
    /// Disk space that stays free besides the next log file, in bytes.
    pub disk_margin_bytes: u64,
}

/// The levels of free disk space, from the lowest up. Each leaves space for the next log file and a part of the margin,
/// since even a vote may need a new log file.
impl Options {
    /// The free space that a seal leaves, in bytes. Only the log and the catalogue write below it.
    pub const fn seal_reserve_bytes(self) -> u64 {
        self.log_file_bytes.saturating_add(self.disk_margin_bytes / 4)
    }

    /// The free space below which a follower refuses all entries, in bytes.
    const fn entry_reserve_bytes(self) -> u64 {
        self.log_file_bytes.saturating_add(self.disk_margin_bytes / 2)
    }

    /// The free space below which the leader refuses removals and consumers' progress, in bytes. It is higher than the
    /// limit of followers, so that with equal disks the leader refuses first.
    pub const fn removal_reserve_bytes(self) -> u64 {
        self.log_file_bytes.saturating_add(self.disk_margin_bytes)
    }

    /// The free space that appends leave, in bytes, besides the space to seal the overlay. It suffices for the next log
    /// file and the one that is made ahead, or to rewrite a sealed file without its removed events.
    fn append_reserve_bytes(self) -> u64 {
        let rewrite = self.disk_margin_bytes.saturating_mul(2).max(self.sealed_file_bytes);
        let two_log_files = self.log_file_bytes.saturating_mul(2);
        let removals = self.removal_reserve_bytes();
        removals.saturating_add(removals.max(rewrite).max(two_log_files))
    }
}

/// How much space the disk has for appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskLevel {
    Enough,
    /// Appends are still accepted.
    Short,
    /// Appends are refused.
    Full,
}

/// The free space before the disk is first sampled.
const UNKNOWN: u64 = u64::MAX;

/// Memory of applied events that are not sealed yet, in bytes.
#[derive(Debug, Clone, Copy)]
struct Unsealed {
    /// The active overlay, which the next seal freezes. It stays until the log has a seal.
    active: u64,
    /// The frozen overlays, which this member's sealer writes and then frees.
    frozen: u64,
}

impl Unsealed {
    const fn total(self) -> u64 {
        self.active.saturating_add(self.frozen)
    }
}

/// A member's memory and disk space, and that of the followers. Shared by the proposer, the peer service, the network
/// and all writers of files.
#[derive(Debug)]
pub struct Intake {
    engine: SharedEngine,
    options: Options,
    /// The size of the active overlay when the engine's lock was last free.
    active_bytes: AtomicU64,
    /// The size of the frozen overlays at the same time.
    frozen_bytes: AtomicU64,
    /// Appends that are queued or in flight.
    under_way_bytes: AtomicU64,
    /// The small state, which each seal writes besides events: subscriptions, members, streams' settings.
    state_bytes: AtomicU64,
    disk_total: AtomicU64,
    disk_available: AtomicU64,
    /// Entries that were accepted since the disk was last sampled.
    taken_bytes: AtomicU64,
    /// The size of the last append that did not fit on the disk. A disk stops filling while smaller ones still fit.
    refused_bytes: AtomicU64,
    /// Followers without free space for appends, each with whether it still accepts other entries.
    full_followers: Mutex<BTreeMap<u64, bool>>,
    disk_level: watch::Sender<DiskLevel>,
    refused: Notify,
    memory: MemoryGate,
}

/// Reserves memory and disk space for an append while it is queued or in flight.
#[derive(Debug)]
pub struct Admitted {
    intake: Arc<Intake>,
    bytes: u64,
}

impl Drop for Admitted {
    /// The append counts as applied until the engine's size is read again.
    fn drop(&mut self) {
        self.intake.active_bytes.fetch_add(self.bytes, Ordering::Relaxed);
        self.intake.under_way_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Intake {
    /// Assumes free space until the disk is sampled.
    pub fn new(engine: SharedEngine, options: Options) -> Arc<Self> {
        Arc::new(Self {
            engine,
            options,
            active_bytes: AtomicU64::new(0),
            frozen_bytes: AtomicU64::new(0),
            under_way_bytes: AtomicU64::new(0),
            state_bytes: AtomicU64::new(0),
            disk_total: AtomicU64::new(UNKNOWN),
            disk_available: AtomicU64::new(UNKNOWN),
            taken_bytes: AtomicU64::new(0),
            refused_bytes: AtomicU64::new(0),
            full_followers: Mutex::default(),
            disk_level: watch::Sender::new(DiskLevel::Enough),
            refused: Notify::new(),
            memory: MemoryGate::default(),
        })
    }

    /// The feature level of the store.
    pub fn level(&self) -> FeatureLevel {
        blocking::read(&self.engine).level()
    }

    /// The load for seals and merges. A backlog begins while there is still room for the appends during a seal.
    pub fn load(&self) -> Load {
        let unsealed = self.unsealed();
        let has_backlog = unsealed.active + unsealed.frozen >= self.options.unsealed_bytes_max / 2
            || self.memory.pressure() > Pressure::Normal
            || *self.disk_level.borrow() > DiskLevel::Enough;
        Load { appended: unsealed.active, has_backlog }
    }

    pub const fn options(&self) -> &Options {
        &self.options
    }

    /// The memory pressure of this member and its followers.
    pub const fn memory(&self) -> &MemoryGate {
        &self.memory
    }

    /// Sets the size of the disk and its free space.
    pub fn set_disk(&self, space: Space) {
        self.disk_total.store(space.total_bytes, Ordering::Relaxed);
        self.disk_available.store(space.available_bytes, Ordering::Relaxed);
        self.taken_bytes.store(0, Ordering::Relaxed);
        let needed = self.min_free_for_appends();
        let level = if space.available_bytes < self.min_free_for_refused() {
            DiskLevel::Full
        } else if space.available_bytes < needed.saturating_add(self.options.append_reserve_bytes())
        {
            DiskLevel::Short
        } else {
            self.refused_bytes.store(0, Ordering::Relaxed);
            DiskLevel::Enough
        };
        self.disk_level.send_if_modified(|before| std::mem::replace(before, level) != level);
    }

    /// Sets how many bytes a seal has to write besides events.
    pub fn set_state_bytes(&self, bytes: u64) {
        self.state_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Size of the small state in the last seal, in bytes.
    pub fn state_bytes(&self) -> u64 {
        self.state_bytes.load(Ordering::Relaxed)
    }

    /// Size of the disk at the last sample, in bytes; `None`: not sampled yet.
    pub fn disk_total(&self) -> Option<u64> {
        Some(self.disk_total.load(Ordering::Relaxed)).filter(|&bytes| bytes != UNKNOWN)
    }

    /// Free space of the disk at the last sample, in bytes; `None`: not sampled yet.
    pub fn disk_available(&self) -> Option<u64> {
        Some(self.disk_available.load(Ordering::Relaxed)).filter(|&bytes| bytes != UNKNOWN)
    }

    /// Notifies when the level of free space changes.
    pub fn disk_level(&self) -> watch::Receiver<DiskLevel> {
        self.disk_level.subscribe()
    }

    /// Records the last answer of a follower: whether it has no free space for appends, and whether it still accepts
    /// other entries.
    pub fn set_follower(&self, node_id: u64, full: bool, takes_entries: bool) {
        let mut followers = self.full_followers.lock();
        let before = if full {
            followers.insert(node_id, takes_entries)
        } else {
            followers.remove(&node_id)
        };
        if before.is_some() != full {
            tracing::warn!(node_id, full, "a follower's free space for appends has changed");
        }
    }

    /// The followers that have no free space for appends, by their last answers.
    pub fn full_followers(&self) -> Vec<u64> {
        self.full_followers.lock().keys().copied().collect()
    }

    /// Accepts entries of `bytes` bytes from the leader, or refuses them. Full memory is a reason only while this
    /// member can free a part of it by itself, which is the frozen overlays: the active overlay is freed only by a
    /// seal, which is an entry too.
    pub fn accept_entries(&self, bytes: u64) -> Result<(), Full> {
        self.check_frozen()?;
        self.check_disk(self.options.entry_reserve_bytes())?;
        self.taken_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.memory.count_taken(bytes);
        Ok(())
    }

    /// Why this member, as a follower, asks for no more appends. It still accepts entries: the leader stops in time.
    pub fn follower_refusal(&self) -> Option<Full> {
        self.check_frozen().and_then(|()| self.check_disk(self.min_free_for_appends())).err()
    }

    /// Waits for the turn of an append of `bytes` bytes while memory is short, or refuses it if too many are waiting.
    pub async fn wait_for_turn(
        &self,
        bytes: u64,
        voters: impl FnOnce() -> BTreeSet<u64>,
    ) -> Result<(), Full> {
        self.memory.pass(bytes, voters).await.inspect_err(|_full| self.refused.notify_one())
    }

    /// Admits an append of `bytes` bytes on the leader. `voters` returns the ids of all voters, with this member, and
    /// is called only when a follower is full. An append of any size is admitted when no other append takes memory.
    pub fn admit(
        self: &Arc<Self>,
        bytes: u64,
        voters: impl Fn() -> BTreeSet<u64>,
    ) -> Result<Admitted, Full> {
        let admitted = self
            .memory
            .check(&voters)
            .and_then(|()| self.check_followers(|_| true, &voters))
            .and_then(|()| self.reserve_bytes(bytes));
        match &admitted {
            Ok(_) => {
                self.taken_bytes.fetch_add(bytes, Ordering::Relaxed);
                self.memory.count_taken(bytes);
            }
            Err(_) => self.refused.notify_one(),
        }
        admitted
    }

    fn reserve_bytes(self: &Arc<Self>, bytes: u64) -> Result<Admitted, Full> {
        let (unsealed, order) = (self.unsealed(), Ordering::Relaxed);
        let mut before = self.under_way_bytes.load(order);
        loop {
            self.check_append(unsealed, before, bytes).inspect_err(|full| {
                if matches!(full, Full::Disk { .. }) {
                    self.refused_bytes.store(bytes, order);
                }
            })?;
            let after = before.saturating_add(bytes);
            match self.under_way_bytes.compare_exchange_weak(before, after, order, order) {
                Ok(_) => return Ok(Admitted { intake: Arc::clone(self), bytes }),
                Err(now) => before = now,
            }
        }
    }

    /// Whether the leader may propose a command that frees space or needs none.
    pub fn admit_removal(&self, voters: impl FnOnce() -> BTreeSet<u64>) -> Result<(), Full> {
        self.check_disk(self.options.removal_reserve_bytes())?;
        self.check_followers(|takes_entries| !takes_entries, voters)
    }

    /// Why the leader refuses the smallest append now, or the last one that did not fit on its disk. `None`: neither.
    pub fn refusal(&self, voters: impl Fn() -> BTreeSet<u64>) -> Option<Full> {
        let here = self.check_append(self.unsealed(), 0, 1);
        here.and_then(|()| self.check_disk(self.min_free_for_refused()))
            .and_then(|()| self.check_followers(|_| true, &voters))
            .and_then(|()| self.memory.check(&voters))
            .err()
    }

    /// Returns when an append was refused since the last call.
    pub async fn wait_for_refusal(&self) {
        self.refused.notified().await;
    }

    /// The size of the active overlay at which the leader seals, in bytes: `seal_bytes`, or less if a limit would stop
    /// appends before, or if a member is short of memory. Each seal writes the whole small state again. If that is
    /// larger than `seal_bytes`, a seal waits until the events take as much memory: otherwise members would seal more
    /// slowly than appends arrive.
    pub fn seal_threshold_bytes(&self, seal_bytes: u64) -> u64 {
        let seal_bytes = self.memory.highest().seal_bytes(seal_bytes);
        let seal_bytes = seal_bytes.max(self.state_bytes());
        let memory = self.options.unsealed_bytes_max / 2;
        // An append takes disk space in the log, and again when it is sealed.
        let disk = self.available().saturating_sub(self.options.append_reserve_bytes()) / 3;
        seal_bytes.min(memory).min(disk.max(self.options.disk_margin_bytes / 32))
    }

    /// The free space that a merge of `bytes` bytes must leave. A large merge leaves the space of appends. A small one
    /// may use it, so that the number of runs stays low while the disk is full.
    pub fn merge_reserve_bytes(&self, bytes: u64) -> u64 {
        if bytes <= self.options.disk_margin_bytes / 8 {
            self.options.removal_reserve_bytes()
        } else {
            self.min_free_for_appends()
        }
    }

    /// The free space below which appends are refused, in bytes. It covers a seal of the whole overlay.
    pub fn min_free_for_appends(&self) -> u64 {
        let under_way = self.under_way_bytes.load(Ordering::Relaxed);
        self.min_free_with_unsealed(self.unsealed().total().saturating_add(under_way))
    }

    fn min_free_for_refused(&self) -> u64 {
        self.min_free_for_appends().saturating_add(self.refused_bytes.load(Ordering::Relaxed))
    }

    fn min_free_with_unsealed(&self, held: u64) -> u64 {
        let state = Checkpoint::catalogue_bytes(self.state_bytes());
        self.options.append_reserve_bytes().saturating_add(held).saturating_add(state)
    }

    fn check_append(&self, unsealed: Unsealed, under_way: u64, bytes: u64) -> Result<(), Full> {
        let held = unsealed.total().saturating_add(under_way);
        let (unsealed_bytes, maximum) =
            (held.saturating_add(bytes), self.options.unsealed_bytes_max);
        if held > 0 && unsealed_bytes > maximum {
            return Err(Full::Memory { unsealed_bytes, maximum });
        }
        self.check_disk(self.min_free_with_unsealed(unsealed_bytes))
    }

    fn check_frozen(&self) -> Result<(), Full> {
        let (unsealed, maximum) = (self.unsealed(), self.options.unsealed_bytes_max);
        let frees_itself = unsealed.frozen > 0;
        #[cfg(feature = "planted-bugs")]
        let frees_itself =
            frees_itself || reckon_base::planted::has(reckon_base::planted::Planted::SealRefused);
        if frees_itself && unsealed.total() > maximum {
            return Err(Full::Memory { unsealed_bytes: unsealed.total(), maximum });
        }
        Ok(())
    }

    fn check_disk(&self, reserve: u64) -> Result<(), Full> {
        let available = self.available();
        if available < reserve {
            return Err(Full::Disk { available, reserve });
        }
        Ok(())
    }

    fn check_followers(
        &self,
        counts: impl Fn(bool) -> bool,
        voters: impl FnOnce() -> BTreeSet<u64>,
    ) -> Result<(), Full> {
        let followers = self.full_followers.lock();
        let full = followers.iter().filter(|(_, takes_entries)| counts(**takes_entries));
        let full: BTreeSet<u64> = full.map(|(node_id, _)| *node_id).collect();
        match prevents_majority(&full, voters) {
            Some((full, voters)) => Err(Full::Followers { full, voters }),
            None => Ok(()),
        }
    }

    /// The free space at the last sample, less all entries since.
    fn available(&self) -> u64 {
        let taken = self.taken_bytes.load(Ordering::Relaxed);
        self.disk_available.load(Ordering::Relaxed).saturating_sub(taken)
    }

    /// The size of the overlays when the engine's lock was last free: an append must not wait while a group is applied.
    fn unsealed(&self) -> Unsealed {
        if let Some(engine) = self.engine.try_read() {
            let active = engine.active_bytes();
            self.active_bytes.store(active, Ordering::Relaxed);
            let frozen = engine.overlay_bytes().saturating_sub(active);
            self.frozen_bytes.store(frozen, Ordering::Relaxed);
        }
        Unsealed {
            active: self.active_bytes.load(Ordering::Relaxed),
            frozen: self.frozen_bytes.load(Ordering::Relaxed),
        }
    }
}

/// The number of full voters and of all voters, if the others are no majority. `voters` is called only if a member is
/// full.
fn prevents_majority(
    full: &BTreeSet<u64>,
    voters: impl FnOnce() -> BTreeSet<u64>,
) -> Option<(usize, usize)> {
    if full.is_empty() {
        return None;
    }
    let voters = voters();
    let full = voters.intersection(full).count();
    (full > voters.len().saturating_sub(1) / 2).then_some((full, voters.len()))
}

#[cfg(test)]
mod tests;

//! Memory pressure of this member and of its followers. While memory is short, the leader lets appends pass in their
//! order at a limited rate, and refuses them before the kernel would end a node.
//!
//! Only appends are affected. Entries of the leader, votes, heartbeats, seals and removals always pass.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use reckon_base::limits;
use reckon_base::memory::{MemoryUsage, Pressure};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::Full;

/// Decides about appends while memory is short.
#[derive(Debug, Default)]
pub struct MemoryGate {
    pressure: watch::Sender<Pressure>,
    last: Mutex<Last>,
    /// Followers under pressure, each with the time of its last report.
    followers: Mutex<BTreeMap<u64, (Pressure, Instant)>>,
    line: Line,
    /// Bytes of entries since the last check.
    taken_bytes: AtomicU64,
    /// The next check is due after this many of them. 0: there was no check yet.
    check_after_bytes: AtomicU64,
    check_due: Notify,
}

/// The last check of this member's memory.
#[derive(Debug, Default)]
struct Last {
    usage: Option<MemoryUsage>,
    /// Since when background work pauses.
    paused_since: Option<Instant>,
}

impl MemoryGate {
    /// Sets the result of the last check of this member's memory.
    pub fn set(&self, pressure: Pressure, usage: MemoryUsage) {
        let mut last = self.last.lock();
        last.usage = Some(usage);
        last.paused_since = if pressure.pauses_background() {
            last.paused_since.or_else(|| Some(Instant::now()))
        } else {
            None
        };
        drop(last);
        let part = usage.total / limits::MEMORY_CHECK_PART;
        self.check_after_bytes.store(part, Ordering::Relaxed);
        self.taken_bytes.store(0, Ordering::Relaxed);
        self.pressure.send_if_modified(|before| std::mem::replace(before, pressure) != pressure);
    }

    /// Counts the bytes of entries, which take memory for a while. Requests a check after many of them,
    /// because the memory could otherwise fill up between two checks.
    pub fn count_taken(&self, bytes: u64) {
        let due = self.check_after_bytes.load(Ordering::Relaxed);
        let before = self.taken_bytes.fetch_add(bytes, Ordering::Relaxed);
        if before < due && before.saturating_add(bytes) >= due {
            self.check_due.notify_one();
        }
    }

    /// Returns when a check is due because of the bytes since the last one.
    pub async fn wait_for_due_check(&self) {
        self.check_due.notified().await;
    }

    /// The pressure of this member.
    pub fn pressure(&self) -> Pressure {
        *self.pressure.borrow()
    }

    /// Notifies when the pressure of this member changes.
    pub fn watch(&self) -> watch::Receiver<Pressure> {
        self.pressure.subscribe()
    }

    /// Returns once catch-up reads may continue.
    pub async fn wait_for_relief(&self) {
        let mut pressure = self.watch();
        // The sender lives as long as `self`, so waiting cannot fail.
        let _ = pressure.wait_for(|pressure| !pressure.pauses_background()).await;
    }

    /// Pauses a read or an aggregation between two pages while memory is critical, at most for
    /// [`limits::MEMORY_READ_PAUSE_MAX`].
    pub async fn pause_read(&self) {
        if self.pressure().pauses_background() {
            let _ =
                tokio::time::timeout(limits::MEMORY_READ_PAUSE_MAX, self.wait_for_relief()).await;
        }
    }

    /// Whether merges and reclaiming have to wait. They continue after [`limits::MEMORY_PAUSE_MAX`], because each
    /// further run takes memory too.
    pub fn pauses_background(&self) -> bool {
        let since = self.last.lock().paused_since;
        since.is_some_and(|since| since.elapsed() < limits::MEMORY_PAUSE_MAX)
    }

    /// Records the pressure that a follower has reported.
    pub fn set_follower(&self, node_id: u64, pressure: Pressure) {
        let mut followers = self.followers.lock();
        let before = if pressure == Pressure::Normal {
            followers.remove(&node_id)
        } else {
            followers.insert(node_id, (pressure, Instant::now()))
        };
        let before = before.map_or(Pressure::Normal, |(before, _)| before);
        if before != pressure {
            tracing::info!(node_id, ?pressure, "the memory pressure of a follower has changed");
        }
    }

    /// The highest pressure of this member and its followers. The leader seals for all members, so it seals earlier if
    /// one of them is short of memory.
    pub fn highest(&self) -> Pressure {
        let followers = self.followers.lock();
        let reported = followers.values().filter(|(_, at)| is_recent(*at));
        reported.map(|(pressure, _)| *pressure).max().unwrap_or_default().max(self.pressure())
    }

    /// Refuses appends while the memory of this member, or of too many voters, is almost full.
    pub fn check(&self, voters: impl FnOnce() -> BTreeSet<u64>) -> Result<(), Full> {
        if self.pressure().refuses_appends()
            && let Some(MemoryUsage { used, total }) = self.last.lock().usage
        {
            return Err(Full::Pressure { used, total });
        }
        let pressed: BTreeSet<u64> = {
            let followers = self.followers.lock();
            let pressed =
                followers.iter().filter(|(_, (it, at))| it.refuses_appends() && is_recent(*at));
            pressed.map(|(node_id, _)| *node_id).collect()
        };
        match super::prevents_majority(&pressed, voters) {
            Some((full, voters)) => Err(Full::PressedVoters { full, voters }),
            None => Ok(()),
        }
    }

    /// Waits for the turn of an append of `bytes` bytes while appends are slowed down. Refuses it if appends are
    /// refused anyway, or if too many are waiting. Returns at once without pressure.
    pub async fn pass(
        &self,
        bytes: u64,
        voters: impl FnOnce() -> BTreeSet<u64>,
    ) -> Result<(), Full> {
        let is_slowed = || self.highest().slows_appends();
        if self.line.is_empty() && !is_slowed() {
            return Ok(());
        }
        self.check(voters)?;
        self.line.pass(bytes, is_slowed).await
    }
}

/// Whether a report of a follower counts. After an old one, the follower has stopped or left the store.
fn is_recent(reported: Instant) -> bool {
    reported.elapsed() < limits::FOLLOWER_PRESSURE_AGE_MAX
}

/// Lets appends pass one after the other, at [`limits::SLOWED_BYTES_PER_SECOND`].
#[derive(Debug, Default)]
struct Line {
    waiting_bytes: AtomicU64,
    /// When the next append may pass. The lock is fair, so appends keep their order.
    free_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Line {
    fn is_empty(&self) -> bool {
        self.waiting_bytes.load(Ordering::Relaxed) == 0
    }

    async fn pass(&self, bytes: u64, is_slowed: impl Fn() -> bool) -> Result<(), Full> {
        let bytes = bytes.max(limits::SLOWED_BYTES_MIN);
        let place = Place::join(self, bytes);
        let maximum = limits::SLOWED_BYTES_WAITING_MAX;
        if place.bytes_before > 0 && place.bytes_before + bytes > maximum && is_slowed() {
            return Err(Full::Slowed { waiting_bytes: place.bytes_before + bytes, maximum });
        }
        let mut free_at = self.free_at.lock().await;
        if is_slowed() {
            if let Some(free_at) = *free_at {
                tokio::time::sleep_until(free_at).await;
            }
            let micros = bytes.saturating_mul(1_000_000) / limits::SLOWED_BYTES_PER_SECOND;
            let pause = Duration::from_micros(micros).min(limits::SLOWED_PAUSE_MAX);
            *free_at = Some(Instant::now() + pause);
        }
        Ok(())
    }
}

/// The place of one append in the line. Dropping it leaves the line.
struct Place<'a> {
    line: &'a Line,
    bytes: u64,
    bytes_before: u64,
}

impl<'a> Place<'a> {
    fn join(line: &'a Line, bytes: u64) -> Self {
        let bytes_before = line.waiting_bytes.fetch_add(bytes, Ordering::Relaxed);
        Self { line, bytes, bytes_before }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.line.waiting_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    const USAGE: MemoryUsage = MemoryUsage { used: 95, total: 100 };

    fn voters() -> BTreeSet<u64> {
        BTreeSet::from([1, 2, 3])
    }

    #[test]
    fn appends_are_refused_only_while_memory_is_exhausted() {
        let gate = MemoryGate::default();
        for (pressure, expected) in [
            (Pressure::Critical, Ok(())),
            (Pressure::Exhausted, Err(Full::Pressure { used: 95, total: 100 })),
            (Pressure::Elevated, Ok(())),
        ] {
            gate.set(pressure, USAGE);
            assert_eq!(gate.check(voters), expected, "{pressure:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn followers_slow_appends_and_majority_refuses_them() {
        let gate = MemoryGate::default();
        gate.set_follower(2, Pressure::Exhausted);
        assert_eq!((gate.highest(), gate.check(voters)), (Pressure::Exhausted, Ok(())));
        gate.set_follower(3, Pressure::Exhausted);
        assert_eq!(gate.check(voters), Err(Full::PressedVoters { full: 2, voters: 3 }));
        gate.set_follower(3, Pressure::Elevated);
        assert_eq!(gate.check(voters), Ok(()));
        gate.set_follower(2, Pressure::Normal);
        assert_eq!(gate.highest(), Pressure::Elevated);
        tokio::time::advance(limits::FOLLOWER_PRESSURE_AGE_MAX).await;
        assert_eq!(gate.highest(), Pressure::Normal, "the follower has stopped reporting");
    }

    /// The paused clock advances to the next timer immediately.
    #[tokio::test(start_paused = true)]
    async fn slowed_appends_pass_in_order_or_are_refused() {
        let gate = MemoryGate::default();
        gate.set(Pressure::Critical, USAGE);
        let began = Instant::now();
        let passed = Mutex::new(Vec::new());
        let share = limits::SLOWED_BYTES_WAITING_MAX / 4;
        let answers = join_all((0..7).map(|number| {
            let (gate, passed) = (&gate, &passed);
            async move {
                let answer = gate.pass(share, voters).await;
                if answer.is_ok() {
                    passed.lock().push(number);
                }
                answer.is_ok()
            }
        }));
        assert_eq!(answers.await, [true, true, true, true, true, false, false]);
        assert_eq!(*passed.lock(), [0, 1, 2, 3, 4]);
        assert!(began.elapsed() > Duration::ZERO, "the later appends have waited");
        gate.set(Pressure::Normal, USAGE);
        assert!(gate.line.is_empty());
        assert_eq!(gate.pass(u64::MAX, voters).await, Ok(()));
    }

    #[tokio::test]
    async fn many_bytes_cause_an_early_check() {
        let gate = MemoryGate::default();
        gate.count_taken(u64::MAX / 2);
        gate.set(Pressure::Normal, MemoryUsage { used: 1, total: 100 * limits::MEMORY_CHECK_PART });
        gate.count_taken(99);
        assert!(futures::poll!(std::pin::pin!(gate.wait_for_due_check())).is_pending());
        gate.count_taken(1);
        gate.wait_for_due_check().await;
    }

    #[tokio::test(start_paused = true)]
    async fn background_work_pauses_for_limited_time() {
        let gate = MemoryGate::default();
        assert!(!gate.pauses_background());
        gate.set(Pressure::Critical, USAGE);
        assert!(gate.pauses_background());
        assert!(futures::poll!(std::pin::pin!(gate.wait_for_relief())).is_pending());
        tokio::time::advance(limits::MEMORY_PAUSE_MAX).await;
        gate.set(Pressure::Exhausted, USAGE);
        assert!(!gate.pauses_background(), "each further run takes memory too");
        gate.set(Pressure::Elevated, USAGE);
        gate.wait_for_relief().await;
    }
}

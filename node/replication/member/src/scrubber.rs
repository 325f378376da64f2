//! The scrubber reads all sealed files of a node in paced passes, so that damage is repaired while other copies are
//! intact. It only fences a damaged file: the repairer of a member, or the follower of a standby, replaces it.
//!
//! A pass begins after each start, and then twice in each interval. So a file that is written just after the beginning
//! of a pass is still read within one interval.

use std::time::Duration;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_base::pace::Pace;
use reckon_engine::storage::{ScrubRecord, ScrubStep};
use tokio::time::{Instant, sleep, sleep_until};

use crate::keys::spawn_task;
use crate::node::Node;

const PASSES_PER_INTERVAL: u32 = 2;

/// The size of the files of the running pass, and the part that it has read. Both are 0 between two passes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PassProgress {
    bytes_total: u64,
    bytes_done: u64,
}

#[derive(Debug)]
struct Scrubber {
    node: Node,
    record: ScrubRecord,
    saved_at: Instant,
    /// The number of repairs that the record covers.
    repairs: u64,
}

/// Starts the scrubber of an open node. It ends when the node stops.
pub fn start(node: &Node, metrics: &Metrics) {
    let _on_upkeep = node.upkeep_runtime().enter();
    spawn_task("scrubber", node, metrics, |node, _| {
        let record = node.store().scrub_record();
        Scrubber { node, record, saved_at: Instant::now(), repairs: 0 }.run()
    });
}

impl Node {
    /// The progress of the scrubber. Does not wait for the disk.
    pub fn scrub_status(&self) -> v1::ScrubStatus {
        let progress = *self.shared.scrub_progress.lock();
        let now_us = (self.environment().clock)();
        describe(&self.store().scrub_record(), progress, self.options().scrub_interval, now_us)
    }
}

impl Scrubber {
    async fn run(mut self) {
        let period = self.node.options().scrub_interval / PASSES_PER_INTERVAL;
        self.rest_until(Instant::now() + limits::SCRUB_START_DELAY).await;
        if self.record.first_begun_us == 0 {
            self.record.first_begun_us = self.now_us();
        }
        // A new pass follows at once, because the files before the cursor may have changed while the node was down.
        if self.record.cursor.is_some() {
            self.run_pass(period).await;
        }
        loop {
            let began = Instant::now();
            self.run_pass(period).await;
            self.rest_until(began + period).await;
        }
    }

    /// Continues at the cursor of the record, if that has one.
    async fn run_pass(&mut self, period: Duration) {
        let offload = self.node.environment().offload.clone();
        let store = self.node.store().clone();
        let cursor = self.record.cursor.clone();
        let mut pass = offload.run(move || store.begin_scrub(cursor.as_ref())).await;
        let mut pace = Pace::new(bytes_per_second(pass.bytes_total(), period));
        loop {
            *self.node.shared.scrub_progress.lock() =
                PassProgress { bytes_total: pass.bytes_total(), bytes_done: pass.bytes_done() };
            let step;
            (step, pass) = offload.run(move || (pass.step(), pass)).await;
            if self.note_damage() || self.saved_at.elapsed() >= limits::SCRUB_SAVE_INTERVAL {
                self.record.cursor = pass.cursor();
                self.save().await;
            }
            match step {
                ScrubStep::Read(bytes) => {
                    pace.wait(bytes.max(limits::SCRUB_COUNTED_BYTES_MIN)).await;
                }
                ScrubStep::Failed => sleep(limits::SCRUB_LOOK_INTERVAL).await,
                ScrubStep::Complete => break,
            }
        }
        self.record.cursor = None;
        self.record.completed_us = self.now_us();
        self.save().await;
        *self.node.shared.scrub_progress.lock() = PassProgress::default();
        tracing::debug!(bytes = pass.bytes_total(), "the scrubber has read all sealed files");
    }

    async fn rest_until(&mut self, end: Instant) {
        while Instant::now() < end {
            if self.note_damage() {
                self.save().await;
            }
            sleep_until(end.min(Instant::now() + limits::SCRUB_LOOK_INTERVAL)).await;
        }
    }

    /// Notes the damage that any task has found or repaired. Returns whether the record has changed.
    fn note_damage(&mut self) -> bool {
        let damaged_files = self.node.store().damaged_files();
        let repairs = self.node.store().repairs();
        if damaged_files == self.record.damaged_files && repairs == self.repairs {
            return false;
        }
        self.repairs = repairs;
        self.record.damaged_files = damaged_files;
        self.record.damage_us = self.now_us();
        true
    }

    async fn save(&mut self) {
        let store = self.node.store().clone();
        let record = self.record.clone();
        let saving = self.node.environment().offload.run(move || store.save_scrub_record(&record));
        if let Err(error) = saving.await {
            tracing::debug!(%error, "the progress of the scrubber is not saved");
        }
        self.saved_at = Instant::now();
    }

    fn now_us(&self) -> u64 {
        (self.node.environment().clock)()
    }
}

/// The rate at which a pass takes at most one period.
fn bytes_per_second(bytes: u64, period: Duration) -> u64 {
    let needed = (u128::from(bytes) * 1_000).div_ceil(period.as_millis().max(1));
    u64::try_from(needed).unwrap_or(u64::MAX).max(limits::SCRUB_BYTES_PER_SECOND_MIN)
}

fn describe(
    record: &ScrubRecord,
    progress: PassProgress,
    interval: Duration,
    now_us: u64,
) -> v1::ScrubStatus {
    let since_us = [record.completed_us, record.first_begun_us].into_iter().find(|it| *it != 0);
    let age_ms = since_us.map_or(0, |since_us| now_us.saturating_sub(since_us) / 1_000);
    let interval_ms = interval.as_millis() as u64;
    v1::ScrubStatus {
        completed_us: record.completed_us,
        age_ms,
        interval_ms,
        is_overdue: age_ms > interval_ms,
        bytes_total: progress.bytes_total,
        bytes_done: progress.bytes_done,
        damage_us: record.damage_us,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_store_is_read_within_the_period() {
        let period = Duration::from_hours(84);
        for small in [0, 100_000, 500 << 30] {
            assert_eq!(bytes_per_second(small, period), limits::SCRUB_BYTES_PER_SECOND_MIN);
        }
        let large: u64 = 10 << 40;
        let seconds = large / bytes_per_second(large, period);
        assert!((period.as_secs() - 1..=period.as_secs()).contains(&seconds), "{seconds}");
    }

    #[test]
    fn scrub_without_recent_complete_pass_is_overdue() {
        for (first_begun_us, completed_us, expected) in [
            (0, 0, (0, false)),
            (95_000_000, 0, (5_000, false)),
            (80_000_000, 0, (20_000, true)),
            (1, 95_000_000, (5_000, false)),
            (1, 80_000_000, (20_000, true)),
            // The clock was ahead.
            (1, 200_000_000, (0, false)),
        ] {
            let record = ScrubRecord { first_begun_us, completed_us, ..ScrubRecord::default() };
            let status =
                describe(&record, PassProgress::default(), Duration::from_secs(10), 100_000_000);
            assert_eq!((status.age_ms, status.is_overdue), expected, "{record:?}");
        }
    }
}

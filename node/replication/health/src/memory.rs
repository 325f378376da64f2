//! Checks the memory usage of this node periodically, and carries out the measures against memory pressure.
//!
//! [`reckon_base::memory`] decides about the pressure. This monitor sets the sizes of the caches, returns freed memory to the
//! system, and passes the pressure to the member's [`MemoryGate`]: the leader, reads and background work follow it
//! there.
//!
//! [`MemoryGate`]: reckon_raft::intake::MemoryGate

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckon_api::v1;
use reckon_base::memory::{
    MemoryError, MemoryLevel, MemoryUsage, Pressure, PressureGauge, Thresholds, next_check,
};
use reckon_base::metrics::MemoryMetrics;
use reckon_member::node::Node;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::settings::Settings;

/// Handle to the memory monitor of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct MemoryMonitor {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    node: Node,
    metrics: MemoryMetrics,
    settings: watch::Receiver<Settings>,
    /// The configured size of the block cache, in bytes.
    block_cache_bytes: u64,
    /// Held while a check runs.
    checking: tokio::sync::Mutex<()>,
    state: Mutex<State>,
    notices: watch::Sender<Option<v1::MemoryNotice>>,
}

/// The results of the checks.
#[derive(Debug, Default)]
struct State {
    gauge: PressureGauge,
    /// The last successful reading, and its time in microseconds since 1970 UTC.
    last: Option<(MemoryUsage, u64)>,
    /// When the level changed, in microseconds since 1970 UTC.
    since_us: u64,
    /// Why the last reading failed.
    error: Option<MemoryError>,
}

impl MemoryMonitor {
    pub(super) fn new(
        node: Node,
        metrics: MemoryMetrics,
        settings: watch::Receiver<Settings>,
    ) -> Self {
        let now_us = (node.environment().clock)();
        let shared = Shared {
            block_cache_bytes: node.store().cache_bytes_max(),
            node,
            metrics,
            settings,
            checking: tokio::sync::Mutex::default(),
            state: Mutex::new(State { since_us: now_us, ..State::default() }),
            notices: watch::Sender::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Checks the memory usage at each interval until the node stops.
    pub(super) async fn run(self) {
        let mut settings = self.shared.settings.clone();
        let mut member = self.shared.node.watch_member();
        loop {
            let began = Instant::now();
            settings.borrow_and_update();
            member.mark_unchanged();
            let at = began + self.check_and_schedule().await;
            tokio::select! {
                biased;
                goes_on = crate::wait_for_next_round(&self.shared.node, &mut settings, at) => {
                    if !goes_on {
                        return;
                    }
                }
                // A member counts the data that arrives only after its first check.
                Ok(()) = member.changed() => {}
                () = self.wait_for_due_check() => {}
                () = self.shared.node.environment().budget.wait_for_turnover() => {
                    // Readers can fill the rest faster than the memory is returned.
                    let usage = self.shared.node.environment().memory.usage();
                    if usage.is_ok_and(|usage| usage.used > usage.total / 2) {
                        self.release().await;
                    }
                }
            }
        }
    }

    /// Returns when much data has arrived since the last check.
    async fn wait_for_due_check(&self) {
        match self.shared.node.member() {
            Some(member) => member.intake().memory().wait_for_due_check().await,
            None => std::future::pending().await,
        }
    }

    /// Checks the memory usage now, and returns the result.
    pub async fn check(&self) -> v1::MemoryStats {
        self.check_and_schedule().await;
        self.stats()
    }

    /// Checks the memory usage, and returns the time until the next check.
    async fn check_and_schedule(&self) -> Duration {
        let _one_at_a_time = self.shared.checking.lock().await;
        let Settings { memory_interval, memory_thresholds: thresholds, .. } =
            *self.shared.settings.borrow();
        let source = &self.shared.node.environment().memory;
        // The kernel answers from memory, so this does not block the thread.
        let mut reading = source.usage();
        if reading.as_ref().is_ok_and(|usage| thresholds.is_elevated(*usage)) {
            // Freed memory that the allocator keeps counts as used, but is no reason to refuse appends.
            self.release().await;
            reading = source.usage();
        }
        match reading {
            Ok(usage) => {
                if self.record(usage, thresholds) {
                    // The smaller caches have freed memory.
                    self.release().await;
                }
                next_check(memory_interval, usage, thresholds)
            }
            Err(error) => {
                self.record_failure(error);
                memory_interval
            }
        }
    }

    async fn release(&self) {
        let environment = self.shared.node.environment();
        let source = Arc::clone(&environment.memory);
        environment.offload.run(move || source.release()).await;
    }

    /// Records a reading, and applies the pressure that follows from it. Returns whether the pressure has risen.
    fn record(&self, usage: MemoryUsage, thresholds: Thresholds) -> bool {
        let now_us = (self.shared.node.environment().clock)();
        let (before, pressure) = {
            let mut state = self.shared.state.lock();
            let before = state.gauge.pressure();
            let pressure = state.gauge.record(usage, thresholds);
            state.last = Some((usage, now_us));
            if pressure.level() != before.level() {
                state.since_us = now_us;
            }
            if state.error.take().is_some() {
                tracing::info!("the memory usage can be read again");
            }
            (before, pressure)
        };
        self.shared.metrics.record(usage, pressure.level());
        self.apply(before, pressure, usage);
        if pressure.level() != before.level() {
            self.notify(before.level(), pressure.level(), usage, now_us);
        }
        pressure > before
    }

    /// The level stays as it is. A failure that continues is logged only once.
    fn record_failure(&self, error: MemoryError) {
        let mut state = self.shared.state.lock();
        if state.error.is_none() {
            tracing::warn!(%error, "the memory usage cannot be read; the memory level stays as it is");
        }
        state.error = Some(error);
    }

    /// Sets the sizes of the caches, and passes the pressure to the member. A member may have started since the last
    /// check, so it receives the pressure each time.
    fn apply(&self, before: Pressure, pressure: Pressure, usage: MemoryUsage) {
        let node = &self.shared.node;
        if pressure != before {
            let bytes = pressure.cache_bytes(self.shared.block_cache_bytes);
            node.store().set_cache_bytes_max(bytes);
        }
        if let Some(member) = node.member() {
            let configured = node.options().member.log.cache_bytes;
            member.log().set_cache_bytes_max(pressure.cache_bytes(configured));
            member.intake().memory().set(pressure, usage);
        }
    }

    fn notify(&self, before: MemoryLevel, level: MemoryLevel, usage: MemoryUsage, at_us: u64) {
        let MemoryUsage { used, total } = usage;
        if level > before {
            tracing::warn!(memory_level = ?level, used, total, "the memory level has risen");
        } else {
            tracing::info!(memory_level = ?level, used, total, "the memory level has fallen");
        }
        let member = self.shared.node.member();
        self.shared.notices.send_replace(Some(v1::MemoryNotice {
            node_id: member.map_or(0, |member| member.identity().node_id),
            name: self.shared.node.options().name.clone(),
            level: to_message(level).into(),
            level_before: to_message(before).into(),
            used_bytes: used,
            total_bytes: total,
            at_us,
        }));
    }

    /// The last change of the level. `None`: there was none since the start.
    pub fn notices(&self) -> watch::Receiver<Option<v1::MemoryNotice>> {
        self.shared.notices.subscribe()
    }

    /// The result of the last check.
    pub fn stats(&self) -> v1::MemoryStats {
        let thresholds = self.shared.settings.borrow().memory_thresholds;
        let state = self.shared.state.lock();
        let pressure = state.gauge.pressure();
        let (usage, checked_at_us) = state.last.unzip();
        v1::MemoryStats {
            level: to_message(pressure.level()).into(),
            since_us: state.since_us,
            used_bytes: usage.map_or(0, |usage| usage.used),
            total_bytes: usage.map_or(0, |usage| usage.total),
            parts: self.parts(),
            elevated_percent: thresholds.elevated_percent,
            critical_percent: thresholds.critical_percent,
            refuses_appends: pressure.refuses_appends(),
            checked_at_us: checked_at_us.unwrap_or(0),
            error: state.error.as_ref().map_or_default(ToString::to_string),
        }
    }

    /// The sizes of the parts that are counted, in bytes.
    fn parts(&self) -> std::collections::BTreeMap<String, u64> {
        let node = &self.shared.node;
        let mut parts = vec![("block_cache", node.store().cache_bytes())];
        parts.push(("clients", node.environment().budget.used_bytes() as u64));
        if let Some(member) = node.member() {
            parts.push(("log_cache", member.log().cached_bytes()));
            parts.push(("overlay", member.engine_summary().overlay_bytes));
        }
        parts.into_iter().map(|(part, bytes)| (part.to_owned(), bytes)).collect()
    }
}

const fn to_message(level: MemoryLevel) -> v1::MemoryLevel {
    match level {
        MemoryLevel::Normal => v1::MemoryLevel::Normal,
        MemoryLevel::Elevated => v1::MemoryLevel::Elevated,
        MemoryLevel::Critical => v1::MemoryLevel::Critical,
    }
}

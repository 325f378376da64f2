//! The parameters that a seed determines: the size and formation of the store, the workload, and the rate of faults.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::bugs::Bug;
use crate::data::DataPlan;
use crate::delivery::plan::Plan;
use crate::last_phase::LastPhase;
use crate::liveness::LivenessPlan;
use crate::workload::Mix;

/// The parameters of a run. A seed always draws the same ones.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is drawn on its own")]
pub struct Scenario {
    pub seed: u64,
    /// The number of nodes that form the store.
    pub founders: usize,
    /// The number of nodes that are added later.
    pub spares: usize,
    /// Whether the nodes form the store without the operator.
    pub expect: bool,
    pub clients: usize,
    /// Simulated time with faults.
    pub duration: Duration,
    /// The mean time between two faults.
    pub fault_every: Duration,
    /// The longest latency of the network without faults.
    pub latency_max: Duration,
    /// The shortest and the longest duration of disk operations without faults, microseconds.
    pub disk_us: (u64, u64),
    /// The largest offset of a machine's clock, microseconds.
    pub clock_offset_us_max: i64,
    pub mix: Mix,
    /// Subscriptions and followers.
    pub deliveries: Plan,
    /// Whether members have low memory limits. They differ, and may be below the size at which another member seals.
    pub small_memory: bool,
    /// Whether some members start with the previous version. It supports feature level 4 or 5 in runs with `data`,
    /// and otherwise only the first level.
    pub versions: bool,
    /// The number of events that all retention rules keep in a stream. `None`: the run has no rules.
    pub retained_events_min: Option<u64>,
    /// Links, schemas, archives, erasure and imports. `None`: the run does not use them.
    pub data: Option<DataPlan>,
    /// Permanent faults after the temporary ones. `None`: the run has no such phase.
    pub liveness: Option<LivenessPlan>,
    /// Whether the store has a continuous backup and a standby.
    pub has_backups: bool,
    /// Whether the run also has checked appends and a read model.
    pub has_further_clients: bool,
    /// `None`: the run has no fault with a fixed schedule.
    pub last_phase: Option<LastPhase>,
    /// The planted bug.
    pub bug: Option<Bug>,
}

impl Scenario {
    /// Draws a scenario. `duration` replaces the drawn one.
    pub fn draw(seed: u64, duration: Option<Duration>, bug: Option<Bug>) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let founders = if rng.random_ratio(3, 4) { 3 } else { 5 };
        let drawn = Duration::from_secs(rng.random_range(10..=16));
        let streams = rng.random_range(3..=6);
        let mut scenario = Self {
            seed,
            bug,
            founders,
            spares: usize::from(rng.random_ratio(1, 2)),
            expect: rng.random(),
            clients: rng.random_range(3..=5),
            duration: duration.unwrap_or(drawn),
            fault_every: Duration::from_millis(rng.random_range(800..=3_000)),
            latency_max: Duration::from_millis(rng.random_range(3..=15)),
            disk_us: match rng.random_range(0..6) {
                0 => (20_000, 250_000),
                1 | 2 => (2_000, 40_000),
                _ => (100, 4_000),
            },
            clock_offset_us_max: if rng.random() { 0 } else { 2_000_000 },
            mix: Mix {
                streams,
                pause_ms_max: rng.random_range(50..=200),
                conditions: rng.random(),
                removals: rng.random() || bug.is_some_and(Bug::needs_removals),
            },
            deliveries: Plan::draw(&mut rng, streams),
            small_memory: rng.random() || bug.is_some_and(Bug::needs_small_memory),
            versions: rng.random(),
            retained_events_min: rng.random_ratio(1, 3).then(|| rng.random_range(1..=6)),
            data: (bug.is_none() && rng.random_ratio(1, 3)).then(|| DataPlan::draw(&mut rng)),
            liveness: None,
            has_backups: false,
            has_further_clients: false,
            last_phase: None,
        };
        // The further clients replace one of the workload, to limit the duration of the run.
        scenario.clients -= usize::from(scenario.data.is_some());
        let has_liveness = match bug {
            Some(bug) => bug.revealing_outage().is_some(),
            None => scenario.data.is_none() && rng.random_ratio(1, 4),
        };
        if has_liveness {
            scenario.add_liveness(&mut rng, duration);
        }
        let is_plain =
            bug.is_none() && !has_liveness && scenario.data.is_none() && !scenario.versions;
        scenario.has_backups = is_plain && rng.random_ratio(2, 5);
        let has_room =
            bug.is_none() && !has_liveness && scenario.data.is_none() && !scenario.has_backups;
        let drawn = (has_room && rng.random_ratio(1, 4)).then(|| LastPhase::draw(&mut rng));
        match bug.and_then(Bug::revealing_phase).or(drawn) {
            Some(phase) => scenario.add_last_phase(phase),
            None => scenario.has_further_clients = has_room && !scenario.versions,
        }
        scenario
    }

    /// The phase needs intact members, and is long.
    fn add_last_phase(&mut self, phase: LastPhase) {
        self.last_phase = Some(phase);
        self.duration = Duration::ZERO;
        self.versions = false;
        self.disk_us = self.disk_us.min((2_000, 40_000));
        // Its append would exceed the smallest limit.
        self.small_memory &= !matches!(phase, LastPhase::DamageOnAllMembers);
        self.spares = usize::from(matches!(phase, LastPhase::SecondCopy | LastPhase::Slowness(_)));
        if !matches!(phase, LastPhase::Slowness(_)) {
            self.founders = 3;
        }
    }

    /// The phase is long, so the run has fewer temporary faults and clients.
    fn add_liveness(&mut self, rng: &mut StdRng, duration: Option<Duration>) {
        let needs_five = self.bug.is_some_and(Bug::needs_five_voters);
        self.founders = if rng.random() && !needs_five { 3 } else { 5 };
        self.spares = 0;
        self.versions = false;
        self.duration = duration.unwrap_or(Duration::from_secs(rng.random_range(0..=3)));
        self.clients = 2;
        self.mix.pause_ms_max *= 3;
        self.deliveries.subscriptions.truncate(1);
        self.deliveries.followers.truncate(1);
        // The bounds assume that a sync is much shorter than an election timeout.
        self.disk_us = self.disk_us.min((2_000, 40_000));
        let revealing = self.bug.and_then(Bug::revealing_outage);
        self.liveness = Some(LivenessPlan::draw(rng, self.founders, revealing));
    }

    /// A separate random generator for a part of the run, so that parts do not influence each other.
    pub fn generator_for(&self, part: u64) -> StdRng {
        StdRng::seed_from_u64(self.seed.rotate_left(17) ^ part.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }
}

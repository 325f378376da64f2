//! The liveness phase: a majority of the voters is healthy and connected, and the faults of the others are permanent.
//! Appends, linearizable reads, followers, consumers and links must resume within a bound, and then continue without
//! elections. Nodes that fall behind must not be ready. Temporary faults cannot show this: their end also frees a
//! store that is stuck.

pub mod outage;

mod probes;

use std::rc::Rc;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use crate::checks::Violation;
use crate::operator::Task;
use crate::run::{RECOVERY_MAX, Report, Run};
use outage::{Outage, PermanentFault};
use probes::{Probe, Probes, Role};

/// The time within which appends and reads must resume.
const CALLS_RESUME_MAX: Duration = Duration::from_secs(5);
/// The further time if a second faulty voter can win the election, and must hand over because no quorum can call it.
const HAND_OVER_MAX: Duration = Duration::from_millis(2_500);
/// The time within which followers, consumers and links must resume, and elections must end.
const STREAMS_RESUME_MAX: Duration = Duration::from_secs(10);
/// Replaces both bounds if a disk hangs.
const DISK_RESUME_MAX: Duration = Duration::from_secs(20);
/// How far a probe may be behind after its bound.
const LAG_MAX: Duration = Duration::from_secs(3);
/// For how long an idle store has had no request when the faults begin.
const IDLE_BEFORE: Duration = Duration::from_millis(1_500);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The parameters of the phase.
#[derive(Debug, Clone)]
pub struct LivenessPlan {
    /// One fault for each voter outside the healthy majority.
    faults: Vec<PermanentFault>,
    /// Whether the leader has the first fault.
    on_leader: bool,
    /// The time from the faults to the first request, at which the bounds begin. `None`: the store is under load.
    pub idle: Option<Duration>,
    /// For how long the store is observed after the last bound.
    steady: Duration,
}

impl LivenessPlan {
    /// `revealing`: the first fault, for a planted bug.
    pub fn draw(rng: &mut StdRng, voters: usize, revealing: Option<PermanentFault>) -> Self {
        let count = if rng.random_ratio(1, 4) { 1 } else { voters / 2 };
        let mut faults: Vec<_> = (0..count).map(|_| PermanentFault::draw(rng)).collect();
        faults[0] = revealing.unwrap_or(faults[0]);
        Self {
            faults,
            on_leader: rng.random_ratio(2, 3),
            idle: rng.random_ratio(1, 2).then(|| Duration::from_millis(rng.random_range(0..5_000))),
            steady: Duration::from_secs(if rng.random_ratio(1, 8) { 15 } else { 4 }),
        }
    }

    fn bound_of(&self, role: Role) -> Duration {
        let may_hand_over = self.on_leader
            && self.faults[1..].iter().any(|it| matches!(it, PermanentFault::Incoming(_)));
        match role {
            _ if self.faults.iter().any(|fault| fault.is_of_disk()) => DISK_RESUME_MAX,
            Role::Writer | Role::Reader if may_hand_over => CALLS_RESUME_MAX + HAND_OVER_MAX,
            Role::Writer | Role::Reader => CALLS_RESUME_MAX,
            Role::Follower | Role::Consumer | Role::Link => STREAMS_RESUME_MAX,
        }
    }
}

impl Run<'_> {
    /// Runs the phase on a store whose members are all ready, and ends its faults.
    pub fn run_liveness(
        &mut self,
        plan: &LivenessPlan,
        report: &mut Report,
    ) -> Result<(), Violation> {
        let mut rng = self.scenario.generator_for(5);
        let mut voters = self.operator.nodes.borrow().clone();
        voters.shuffle(&mut rng);
        voters.sort_by_key(|name| self.machines.with(name, |it| it.leads()) != plan.on_leader);
        let outages: Vec<_> = (voters.iter().zip(&plan.faults))
            .map(|(node, fault)| Outage::draw(&mut rng, node, *fault, &voters))
            .collect();
        let probes = self.start_probes(&voters, outages.len(), rng);
        self.await_probes(|| probes.all.iter().find(|probe| probe.reached.get().is_zero()))?;
        if plan.idle.is_some() {
            probes.is_idle.set(true);
            self.step_for(IDLE_BEFORE)?;
        }
        probes.may_move.set(true);
        let removed = || outages.iter().filter(|it| it.fault == PermanentFault::Removal);
        removed().for_each(|it| self.operator.add_task(Task::RemoveRunning(it.node.clone())));
        self.step_until(RECOVERY_MAX, "voters are removed", |run| run.operator.is_idle())?;

        let (injected, idle) = (self.sim.elapsed(), plan.idle.unwrap_or_default());
        let end = injected + idle + plan.bound_of(Role::Follower) + plan.steady;
        let context =
            format!("at {injected:?}, with the leaders {:?}: {outages:?}", self.leaders());
        tracing::info!(context, "permanent faults");
        for outage in &outages {
            outage.inject(&self.sim, &self.machines, end);
            *report.faults.entry(format!("permanent: {:?}", outage.fault)).or_default() += 1;
        }
        self.step_for(idle)?;
        probes.is_idle.set(false);
        self.check_progress(plan, &probes, &voters[outages.len()..], end).map_err(|found| {
            let (now, leaders) = (self.sim.elapsed(), self.leaders());
            let what = format!(
                "at {now:?}, with the leaders {leaders:?}: {}; faults {context}; idle for {:?}",
                found.what, plan.idle
            );
            Violation::new(found.check, what)
        })?;

        for outage in &outages {
            outage.repair_links(&self.sim);
        }
        for name in &voters {
            self.machines.with(name, |machine| machine.losses.lock().clear());
        }
        self.operator.nodes.borrow_mut().retain(|name| removed().all(|it| it.node != *name));
        // The audit compares replicas, so the link must have written its last event.
        probes.is_idle.set(true);
        self.await_probes(|| probes.find_lagging())
    }

    /// The first `faulty` voters get the faults. Each voter has a follower; each faulty one and a healthy one have a
    /// consumer. Appends and reads use the healthy voters, so that their bound does not include timeouts on the others.
    fn start_probes(&mut self, voters: &[String], faulty: usize, rng: StdRng) -> Rc<Probes> {
        let starting_at =
            |role, first| Probe::new(role, [&voters[first..], &voters[..first]].concat());
        let all = [Role::Writer, Role::Reader, Role::Link]
            .into_iter()
            .map(|role| Probe::new(role, voters[faulty..].to_vec()))
            .chain((0..voters.len()).map(|first| starting_at(Role::Follower, first)))
            .chain((0..=faulty).map(|first| starting_at(Role::Consumer, first)));
        Probes::start(&mut self.sim, all.collect(), self.history.clone(), rng)
    }

    /// Runs until no probe is pending.
    fn await_probes<'p>(
        &mut self,
        pending: impl Fn() -> Option<&'p Probe>,
    ) -> Result<(), Violation> {
        let end = self.sim.elapsed() + RECOVERY_MAX;
        while let Some(probe) = pending() {
            if self.sim.elapsed() > end {
                let what = format!("after {RECOVERY_MAX:?} without faults: {}", probe.describe());
                return Err(Violation::new("serves-again", what));
            }
            self.step_for(CHECK_INTERVAL)?;
        }
        Ok(())
    }

    fn check_progress(
        &mut self,
        plan: &LivenessPlan,
        probes: &Probes,
        healthy: &[String],
        end: Duration,
    ) -> Result<(), Violation> {
        let start = self.sim.elapsed();
        let mut steady_term = None;
        let mut steady_index = None;
        while self.sim.elapsed() < end {
            let now = self.sim.elapsed();
            let is_due = |role| now >= start + plan.bound_of(role);
            let is_stalled = |it: &&Probe| is_due(it.role) && it.reached.get() + LAG_MAX < now;
            if let Some(probe) = probes.all.iter().find(is_stalled) {
                return Err(Violation::new(check_of(probe.role), probe.describe()));
            }
            if is_due(Role::Follower) {
                let indexes =
                    healthy.iter().map(|name| self.machines.with(name, |it| it.next_index()));
                steady_index = steady_index.or(indexes.max());
                let terms = healthy.iter().map(|name| self.machines.with(name, |it| it.term()));
                let term = terms.max().unwrap_or_default();
                if term > *steady_term.get_or_insert(term) {
                    return Err(Violation::new("elections-end", format!("term {term} began")));
                }
            }
            self.step_for(CHECK_INTERVAL)?;
        }
        self.check_readiness(steady_index.unwrap_or_default())
    }

    /// The leader must be ready, and all ready nodes must have applied the entry at `index`.
    fn check_readiness(&self, index: u64) -> Result<(), Violation> {
        for name in self.machines.names() {
            let what = match self
                .machines
                .with(&name, |it| (it.is_ready(), it.leads(), it.next_index()))
            {
                (true, _, next) if next <= index => {
                    format!("{name} is ready, but has not applied entry {index}")
                }
                (false, true, _) => format!("{name} leads, but is not ready"),
                _ => continue,
            };
            return Err(Violation::new("ready-nodes-advance", what));
        }
        Ok(())
    }
}

const fn check_of(role: Role) -> &'static str {
    match role {
        Role::Writer => "appends-advance",
        Role::Reader => "reads-advance",
        Role::Follower => "followers-advance",
        Role::Consumer => "consumers-advance",
        Role::Link => "links-advance",
    }
}

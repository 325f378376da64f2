//! Runs one seed: forms a store, injects faults, waits for the recovery, and checks the results.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt as _;
use reckon_api::v1;
use reckon_node::engine::FeatureLevel;
use reckon_node::log::runtime::Randomness;
use serde::{Deserialize, Serialize};
use tonic::Request;
use turmoil::Sim;
use v1::streams_client::StreamsClient;

use crate::checked_appends::CheckedAppends;
use crate::checks::replicas::{self, Replica};
use crate::checks::{Violation, consumers, followers, gaps, order, retention, scavenges};
use crate::client::{Client, read_all};
use crate::data::{Data, Effect};
use crate::delivery::{Counts, Deliveries};
use crate::histories::Backups;
use crate::history::{History, Outcome};
use crate::last_phase::LastPhase;
use crate::machine::Machines;
use crate::nemesis::Nemesis;
use crate::network::SimulatedDial;
use crate::operator::{self, Operator, Task};
use crate::read_model::ReadModel;
use crate::retention::Retention;
use crate::scenario::Scenario;
use crate::snapshots::{Snapshots, read_snapshots};
use crate::trace::{self, Kind};
use crate::{workload, world};

/// One step of the simulation. Faults are injected only between steps.
const TICK: Duration = Duration::from_millis(2);
/// Simulated time within which a store must be activated after the start of its nodes.
const FOUNDING_MAX: Duration = Duration::from_mins(1);
/// Simulated time within which a store must serve and finish all operator tasks after the last fault.
pub const RECOVERY_MAX: Duration = Duration::from_mins(1);
/// How often the volumes are searched for plaintext during the faults: the files of the log do not last until the end.
const SEARCH_INTERVAL: Duration = Duration::from_secs(2);

/// The result of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    pub seed: u64,
    /// How often the seed was repeated to compare traces.
    pub runs: u64,
    /// Failed checks: the name of the check and the evidence.
    pub violations: Vec<(String, String)>,
    pub trace: u64,
    pub trace_events: u64,
    pub simulated_ms: u64,
    pub faults: BTreeMap<String, u64>,
    pub operations: usize,
    pub unknown: usize,
    pub reads: usize,
    pub checked_appends: usize,
    pub events: usize,
    pub undecided: usize,
    /// The time from the last fault until the store had recovered, milliseconds.
    pub recovery_ms: u64,
    pub seals: u64,
    /// The number of events that retention rules removed.
    pub expired: u64,
    pub deliveries: Counts,
    pub effects: BTreeMap<Effect, usize>,
}

/// The parts of a run.
pub struct Run<'s> {
    pub sim: Sim<'s>,
    pub scenario: Scenario,
    pub machines: Machines,
    pub operator: Operator,
    pub history: History,
    /// A position from which the store has the feature level of holds. A fault may stop the level of a new store early.
    holds_from: Option<u64>,
    deliveries: Deliveries,
    snapshots: Snapshots,
    retention: Retention,
    data: Data,
    pub ending: Rc<Cell<bool>>,
}

/// Runs a seed in this process. A process must not run more than one seed.
pub fn run(scenario: &Scenario) -> Report {
    let mut run = Run::new(scenario);
    let mut report = Report { seed: scenario.seed, ..Report::default() };
    if let Err(violation) = run.run_phases(&mut report) {
        report.violations.push((violation.check.to_owned(), violation.what));
    }
    for violation in run.data.violations() {
        report.violations.push((violation.check.to_owned(), violation.what));
    }
    report.effects = run.data.effects();
    for exit in run.machines.exits() {
        let what = format!("{} exited at {:?}: {}", exit.machine, exit.at, exit.why);
        report.violations.push(("nodes-live".to_owned(), what));
    }
    for name in run.machines.names() {
        // Raft and seals exclude a split store, so the health check must not report one under any fault. Only a planted
        // bug or a rollback may split the store.
        let split_brains =
            run.machines.with(&name, |machine| machine.metrics.health().split_brains());
        if split_brains > 0
            && scenario.bug.is_none()
            && !matches!(scenario.last_phase, Some(LastPhase::Rollback))
        {
            let what = format!("{name} reported a split store {split_brains} times");
            report.violations.push(("no-split-brain".to_owned(), what));
        }
        let changes = run.machines.with(&name, |machine| machine.volume.changes());
        trace::record(run.sim.elapsed(), &name, Kind::Ended, changes);
    }
    report.simulated_ms = run.sim.elapsed().as_millis() as u64;
    (report.trace, report.trace_events) = trace::summary();
    report
}

impl Run<'_> {
    fn new(scenario: &Scenario) -> Self {
        Randomness::seed(scenario.seed);
        let founders: Vec<_> = (1..=scenario.founders).map(|n| format!("node-{n}")).collect();
        let expect = if scenario.expect { founders.clone() } else { Vec::new() };
        let machines = Machines::new(expect, scenario);
        let mut sim = turmoil::Builder::new()
            .rng_seed(scenario.seed)
            .simulation_duration(Duration::from_hours(1))
            .tick_duration(TICK)
            .min_message_latency(Duration::ZERO)
            .max_message_latency(scenario.latency_max)
            .tcp_capacity(1 << 16)
            .enable_random_order()
            .build();
        let mut rng = scenario.generator_for(1);
        let names = founders.iter().cloned().chain(spare_names(scenario));
        for name in names {
            let most = scenario.clock_offset_us_max;
            machines.add(&name, rng.random(), rng.random_range(-most..=most));
            let (all, own) = (machines.clone(), name.clone());
            sim.host(name.as_str(), move || all.clone().run(own.clone()));
        }
        if scenario.versions {
            let some = rng.random_range(1..=founders.len());
            founders[..some].iter().for_each(|name| machines.start_with_previous_version(name));
        }
        let operator = Operator::default();
        operator.nodes.borrow_mut().extend(founders.iter().cloned());
        operator.add_task(if scenario.expect {
            Task::AwaitActivation(scenario.founders)
        } else {
            Task::Initialise(founders)
        });
        let ending = Rc::new(Cell::new(false));
        sim.client("operator", operator.clone().run(Rc::clone(&ending)));
        let history = History::default();
        let data = Data::new(scenario, &machines, &history, &ending);
        Self {
            sim,
            scenario: scenario.clone(),
            machines,
            operator,
            history,
            holds_from: None,
            deliveries: Deliveries::default(),
            snapshots: Snapshots::default(),
            retention: Retention::default(),
            data,
            ending,
        }
    }

    fn run_phases(&mut self, report: &mut Report) -> Result<(), Violation> {
        self.step_until(FOUNDING_MAX, "the store is activated", |run| run.operator.is_idle())?;
        self.data.start(&mut self.sim, &self.operator.nodes.borrow());
        self.step_until(FOUNDING_MAX, "the encryption rule is set", |run| run.data.is_prepared())?;
        if self.scenario.liveness.as_ref().is_none_or(|plan| plan.idle.is_none()) {
            self.start_clients();
        }
        let further = self
            .scenario
            .has_further_clients
            .then(|| (CheckedAppends::start(self), ReadModel::start(self)));
        let start = self.sim.elapsed();
        let spares = spare_names(&self.scenario).collect();
        let mut nemesis = Nemesis::new(
            &self.scenario,
            self.machines.clone(),
            self.operator.clone(),
            spares,
            start,
        );
        let mut backups = self.scenario.has_backups.then(|| Backups::start(self));
        let mut next_search = start + SEARCH_INTERVAL;
        while self.sim.elapsed() < start + self.scenario.duration {
            let now = self.sim.elapsed();
            if now >= next_search {
                self.data.search_volumes();
                next_search += SEARCH_INTERVAL;
            }
            if let Some(backups) = &mut backups {
                backups.inject_due_faults(&mut self.sim);
            }
            nemesis.inject_due_faults(&mut self.sim, now);
            self.step()?;
        }
        nemesis.undo_all(&mut self.sim);
        report.faults =
            nemesis.counts.iter().map(|(kind, count)| (kind.name().to_owned(), *count)).collect();
        if let Some(plan) = self.scenario.liveness.clone() {
            self.recover_until(&mut nemesis, Self::is_healthy)?;
            self.run_liveness(&plan, report)?;
        }
        let healed = self.sim.elapsed();
        self.ending.set(true);
        let found = self.start_audit();
        self.recover_until(&mut nemesis, |_| found.borrow().is_some())?;
        report.recovery_ms = self.sim.elapsed().saturating_sub(healed).as_millis() as u64;
        let found = found.borrow_mut().take().expect("the audit has ended");
        self.check(&found, report);
        if let Some((appends, model)) = further {
            report.checked_appends = appends.acknowledged();
            appends.check(&found[0].events)?;
            model.check(self, &found[0].events, found[0].next_position)?;
        }
        if let Some(phase) = self.scenario.last_phase {
            return self.run_last_phase(phase, report);
        }
        backups.map_or(Ok(()), |backups| backups.check_two_histories(self, report))
    }

    /// Runs without new faults until the condition holds, and restarts nodes that exit.
    fn recover_until(
        &mut self,
        nemesis: &mut Nemesis,
        done: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        let end = self.sim.elapsed() + RECOVERY_MAX;
        while !done(self) {
            let now = self.sim.elapsed();
            if now > end {
                return Err(self.recovery_violation());
            }
            nemesis.restart_exited_nodes(&mut self.sim, now);
            nemesis.run_due_actions(&mut self.sim, now);
            self.step()?;
        }
        Ok(())
    }

    /// Whether the store has one leader and all its members, and they are ready.
    pub fn is_healthy(&self) -> bool {
        let is_ready = |name: &String| self.machines.with(name, |machine| machine.is_ready());
        self.operator.is_idle()
            && self.operator.nodes.borrow().iter().all(is_ready)
            && self.leaders().len() == 1
    }

    /// The nodes that consider themselves the leader.
    pub fn leaders(&self) -> Vec<String> {
        let mut names = self.machines.names();
        names.retain(|name| self.machines.with(name, |machine| machine.leads()));
        names
    }

    /// The violation of a run that has not recovered in time.
    fn recovery_violation(&self) -> Violation {
        self.deliveries.trace_ledgers();
        if let Some(pending) = self.data.unmet_condition() {
            let what = format!("{RECOVERY_MAX:?} after the last fault: {pending}");
            return Violation::new("links-and-sweeps-finish", what);
        }
        let pending = self.operator.open_tasks();
        if pending.is_empty() && !self.history.has_open_requests() && !self.deliveries.is_done() {
            let pending = self.deliveries.unmet_conditions().join("; ");
            let what = format!("{RECOVERY_MAX:?} after the last fault: {pending}");
            return Violation::new("all-is-delivered", what);
        }
        Violation::new(
            "serves-again",
            format!("{RECOVERY_MAX:?} after the last fault; open operator tasks: {pending:?}"),
        )
    }

    fn check(&self, found: &[Replica], report: &mut Report) {
        let contents = &found[0].events;
        self.deliveries.trace_ledgers();
        let delivered = [self.deliveries.seen(), self.data.archived()].concat();
        let (mut violations, counts) = order::check(&self.history, contents, &delivered);
        violations.extend(replicas::check(found, &[]));
        violations.extend(self.snapshots.violations());
        let subscriptions = &self.deliveries.subscriptions;
        violations.extend(scavenges::check(
            subscriptions,
            &self.history,
            contents,
            &delivered,
            self.holds_from.filter(|_| !self.scenario.versions).unwrap_or(u64::MAX),
        ));
        let (forbidden, expired) =
            retention::check(&self.history, contents, self.scenario.retained_events_min);
        violations.extend(forbidden);
        report.expired = expired;
        for consumed in &self.deliveries.subscriptions {
            let broken = consumers::check(consumed, &self.history, contents);
            violations.extend(broken);
        }
        for followed in &self.deliveries.followers {
            violations.extend(followers::check(followed, contents));
        }
        violations.extend(gaps::check(
            &self.deliveries.followers,
            &self.history,
            contents,
            &delivered,
        ));
        report.deliveries = self.deliveries.counts();
        report.operations = counts.operations;
        report.unknown = counts.unknown;
        report.reads = counts.reads;
        report.events = counts.events;
        report.undecided = counts.undecided;
        report.seals = found.iter().map(|replica| replica.seal.0).max().unwrap_or_default();
        let violations = violations.into_iter().map(|found| (found.check.to_owned(), found.what));
        report.violations.extend(violations);
    }

    fn step(&mut self) -> Result<(), Violation> {
        world::set_now(self.sim.elapsed());
        self.holds_from = self.holds_from.or_else(|| {
            let find = |name: &String| self.machines.with(name, |it| it.next_position_with_holds());
            self.machines.names().iter().find_map(find)
        });
        match self.sim.step() {
            Ok(_) => match self.machines.describe_early_readiness() {
                None => Ok(()),
                Some(what) => Err(Violation::new("ready-is-caught-up", what)),
            },
            Err(error) => Err(Violation::new("no-panic", error.to_string())),
        }
    }

    /// Runs until the condition holds. `what` names it in the violation.
    pub fn step_until(
        &mut self,
        limit: Duration,
        what: &str,
        done: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        let end = self.sim.elapsed() + limit;
        while !done(self) {
            if self.sim.elapsed() > end {
                return Err(Violation::new(
                    "serves-again",
                    format!("timed out after {limit:?} waiting for: {what}"),
                ));
            }
            self.step()?;
        }
        Ok(())
    }

    pub fn step_for(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = self.sim.elapsed() + duration;
        self.step_until(duration, "the end of a pause", |run| run.sim.elapsed() >= end)
    }

    /// Runs a client on a new host to its end.
    pub fn call<T: 'static>(
        &mut self,
        host: &str,
        work: impl AsyncFnOnce(SimulatedDial) -> T + 'static,
    ) -> Result<T, Violation> {
        let result = Rc::new(RefCell::new(None));
        let done = Rc::clone(&result);
        let dial = SimulatedDial::new(host);
        self.sim.client(host, async move {
            let found = work(dial).await;
            *done.borrow_mut() = Some(found);
            Ok(())
        });
        self.step_until(RECOVERY_MAX, &format!("{host} ends"), |_| result.borrow().is_some())?;
        Ok(result.take().expect("the client has ended"))
    }

    fn start_clients(&mut self) {
        for number in 0..self.scenario.clients {
            let host = format!("client-{number}");
            let nodes = self.operator.nodes.borrow().clone();
            let client =
                Client::new(&host, nodes, self.scenario.generator_for(100 + number as u64));
            let mix = self.scenario.mix.clone();
            let (history, ending) = (self.history.clone(), Rc::clone(&self.ending));
            self.sim.client(host.as_str(), workload::run(number, client, mix, history, ending));
        }
        let nodes = &self.operator.nodes;
        self.deliveries =
            Deliveries::start(&mut self.sim, &self.scenario, nodes, &self.history, &self.ending);
        self.snapshots = Snapshots::start(&mut self.sim, &self.scenario, nodes, &self.ending);
        self.retention = Retention::start(&mut self.sim, &self.scenario, nodes, &self.ending);
    }

    /// Waits until clients and operator have ended, all events are delivered and every member serves. Then reads the
    /// contents of every member.
    fn start_audit(&mut self) -> Rc<RefCell<Option<Vec<Replica>>>> {
        let found = Rc::new(RefCell::new(None));
        let (result, operator) = (Rc::clone(&found), self.operator.clone());
        let (history, deliveries) = (self.history.clone(), self.deliveries.clone());
        let (snapshots, streams) = (self.snapshots.clone(), self.scenario.mix.streams);
        let (rules, data) = (self.retention.clone(), self.data.clone());
        self.sim.client("auditor", async move {
            while !operator.is_idle()
                || history.has_open_requests()
                || !deliveries.is_done()
                || !snapshots.is_done()
                || !rules.is_done()
                || !data.is_done()
            {
                tokio::time::sleep(AUDIT_AGAIN).await;
            }
            let nodes = operator.nodes.borrow().clone();
            data.audit("auditor", &nodes).await;
            let dial = SimulatedDial::new("auditor");
            let read = async |node: &str| loop {
                if let Some(replica) = read_replica(&dial, node, streams).await {
                    return replica;
                }
                tokio::time::sleep(AUDIT_AGAIN).await;
            };
            let replicas = loop {
                let mut replicas = Vec::new();
                for node in &nodes {
                    replicas.push(read(node).await);
                }
                // A release of held events can take a position.
                if read(&nodes[0]).await.next_position == replicas[0].next_position {
                    break replicas;
                }
            };
            *result.borrow_mut() = Some(replicas);
            Ok(())
        });
        found
    }
}

/// The pause before a condition or a node is checked again.
const AUDIT_AGAIN: Duration = Duration::from_millis(200);

/// The contents of a node. `None` when it does not serve.
pub async fn read_replica(dial: &SimulatedDial, node: &str, streams: usize) -> Option<Replica> {
    let request = v1::ReadAllRequest { include_system: true, ..v1::ReadAllRequest::default() };
    let mut request = Request::new(request);
    request.set_timeout(Duration::from_secs(5));
    let mut client = StreamsClient::new(dial.client_port(node));
    let reading = async {
        let pages = client.read_all(request).await?;
        read_all(pages.into_inner()).await
    };
    let read = tokio::time::timeout(Duration::from_secs(8), reading).await.ok()?.ok()?;
    let Outcome::All { next_position, events } = read else { return None };
    let status = operator::status(dial, node).await.ok()?;
    if status.feature_level != FeatureLevel::NEWEST.number() {
        // The feature level rises after the upgrade of the last member.
        return None;
    }
    let snapshots = read_snapshots(dial, node, streams).await.ok()?;
    let seal = (status.seal, status.digest);
    Some(Replica { node: node.to_owned(), next_position, events, snapshots, seal })
}

pub fn spare_names(scenario: &Scenario) -> impl Iterator<Item = String> + use<> {
    let founders = scenario.founders;
    (1..=scenario.spares).map(move |n| format!("node-{}", founders + n))
}

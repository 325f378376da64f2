//! Draws faults from the seed, injects them between two steps of the simulation, and undoes them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_engine::testing::{self, Calls, Survival};
use reckon_node::node::Node;
use turmoil::Sim;

use crate::bugs::Bug;
use crate::faults::Fault;
use crate::machine::{DISK_MARGIN_BYTES, Machines};
use crate::operator::{Operator, Task};
use crate::scenario::Scenario;
use crate::trace::{self, Kind};
use crate::wrong_folder;

/// A scheduled action, which mostly undoes a fault.
#[derive(Debug, Clone)]
enum Scheduled {
    StartNode(String),
    RepairLinks(Vec<(String, String)>),
    ReleaseMessages(Vec<(String, String)>),
    EndMessageLoss(String, String),
    ResetLatency,
    UpgradeAll,
    ResetDiskDelays(Vec<String>),
    ResetDiskCapacity(Vec<String>),
    EndDiskErrors(String),
    /// The second half of [`Fault::FailedSync`].
    CutPower(String),
    /// The second half of [`Fault::ForgottenVote`]. It waits for a new leader until this time.
    ForgetVotes(Duration),
    /// The second half of [`Fault::WrongFolder`], with the victim, its earlier volume, and the machines that are down.
    HarmFolder(String, testing::FaultyVolume, Vec<String>),
}

/// Injects faults, and counts them by kind.
pub struct Nemesis {
    rng: StdRng,
    machines: Machines,
    operator: Operator,
    scenario: Scenario,
    next: Duration,
    scheduled: Vec<(Duration, Scheduled)>,
    down: BTreeSet<String>,
    spares: Vec<String>,
    /// The only machine whose files are damaged in this run. From then on no other machine loses its volume, since the
    /// other copies must stay intact.
    damaged: Option<String>,
    pub counts: BTreeMap<Fault, u64>,
}

impl Nemesis {
    /// Creates a nemesis that injects its first fault at `start`.
    pub fn new(
        scenario: &Scenario,
        machines: Machines,
        operator: Operator,
        spares: Vec<String>,
        start: Duration,
    ) -> Self {
        let upgrade = scenario.data.map(|plan| (start + plan.upgrade_after, Scheduled::UpgradeAll));
        Self {
            rng: scenario.generator_for(3),
            machines,
            operator,
            scenario: scenario.clone(),
            next: start,
            scheduled: upgrade.into_iter().collect(),
            down: BTreeSet::new(),
            spares,
            damaged: None,
            counts: BTreeMap::new(),
        }
    }

    /// Runs due actions, and injects the next fault when it is due.
    pub fn inject_due_faults(&mut self, sim: &mut Sim<'_>, now: Duration) {
        self.run_due_actions(sim, now);
        self.restart_exited_nodes(sim, now);
        if now >= self.next {
            self.inject_fault(sim, now);
            let mean = self.scenario.fault_every.as_millis() as u64;
            self.next = now + Duration::from_millis(self.rng.random_range(mean / 2..=mean * 3 / 2));
        }
    }

    /// Undoes all faults, and upgrades all machines.
    pub fn undo_all(&mut self, sim: &mut Sim<'_>) {
        let harms = |action: &Scheduled| {
            matches!(
                action,
                Scheduled::ForgetVotes(_) | Scheduled::CutPower(_) | Scheduled::HarmFolder(..)
            )
        };
        self.scheduled.retain(|(_, action)| !harms(action));
        self.run_due_actions(sim, Duration::MAX);
        self.run_scheduled(sim, Duration::MAX, Scheduled::UpgradeAll);
    }

    /// Restarts nodes that have exited, like Kubernetes.
    pub fn restart_exited_nodes(&mut self, sim: &mut Sim<'_>, now: Duration) {
        for name in self.machines.names() {
            if !self.down.contains(&name) && !sim.is_host_running(name.as_str()) {
                self.down.insert(name.clone());
                self.schedule(now, 200..=1_000, Scheduled::StartNode(name));
            }
        }
    }

    /// Runs all actions that are due at this time.
    pub fn run_due_actions(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let due_actions: Vec<_> = self.scheduled.extract_if(.., |(at, _)| *at <= now).collect();
        for (at, action) in due_actions {
            self.run_scheduled(sim, at, action);
        }
    }

    fn run_scheduled(&mut self, sim: &mut Sim<'_>, now: Duration, action: Scheduled) {
        match action {
            Scheduled::StartNode(name) => {
                // The page cache survives the process. After a crash, `volume` already is the crash image.
                self.down.remove(&name);
                self.machines.with(&name, |machine| {
                    machine.node = None;
                    machine.volume.freeze();
                    machine.volume = machine.volume.crash(Survival::Process);
                });
                sim.bounce(name.as_str());
            }
            Scheduled::UpgradeAll => {
                for name in self.machines.upgrade_all() {
                    // The start of a machine that is down is scheduled already.
                    if !self.down.contains(&name) {
                        self.run_scheduled(sim, now, Scheduled::StartNode(name));
                    }
                }
            }
            Scheduled::RepairLinks(pairs) => {
                for (from, to) in pairs {
                    sim.repair_oneway(from.as_str(), to.as_str());
                }
            }
            Scheduled::ReleaseMessages(pairs) => {
                for (one, other) in pairs {
                    sim.release(one.as_str(), other.as_str());
                }
            }
            Scheduled::EndMessageLoss(one, other) => {
                sim.set_link_fail_rate(one.as_str(), other.as_str(), 0.0);
                sim.repair(one.as_str(), other.as_str());
            }
            Scheduled::ResetLatency => sim.set_max_message_latency(self.scenario.latency_max),
            Scheduled::ResetDiskDelays(names) => {
                for name in names {
                    self.set_disk_delays(&name, self.scenario.disk_us);
                }
            }
            Scheduled::ResetDiskCapacity(names) => {
                for name in names {
                    self.machines.with(&name, |machine| machine.volume.set_capacity(None));
                }
            }
            Scheduled::ForgetVotes(until) => self.forget_votes(sim, now, until),
            Scheduled::HarmFolder(name, older, absent) => {
                self.harm_folder(sim, now, &name, older, &absent);
            }
            Scheduled::CutPower(name) => {
                if !self.down.contains(&name) {
                    self.crash(sim, &name, Survival::Nothing);
                    self.schedule(now, 300..=2_000, Scheduled::StartNode(name));
                }
            }
            Scheduled::EndDiskErrors(name) => {
                self.machines.with(&name, |machine| {
                    if !machine.volume.has_failed() {
                        machine.volume.heal();
                    }
                });
            }
        }
    }

    fn inject_fault(&mut self, sim: &mut Sim<'_>, now: Duration) {
        let Some(victim) = self.choose_victim() else { return };
        let fault = Fault::draw(&mut self.rng, self.scenario.bug);
        if !self.inject(sim, now, fault, &victim) {
            return;
        }
        *self.counts.entry(fault).or_default() += 1;
        trace::record(now, &victim, Kind::Fault, fault as u64);
        tracing::info!(?now, victim, fault = fault.name(), "fault");
    }

    /// Injects a fault. Returns false when it is not possible in the current state.
    fn inject(&mut self, sim: &mut Sim<'_>, now: Duration, fault: Fault, victim: &str) -> bool {
        match fault {
            Fault::Crash => {
                let survival = self.random_survival();
                self.crash(sim, victim, survival);
                self.schedule(now, 300..=4_000, Scheduled::StartNode(victim.to_owned()));
            }
            Fault::PowerLoss => {
                for name in self.running_machines() {
                    let survival = self.random_survival();
                    self.crash(sim, &name, survival);
                    self.schedule(now, 300..=2_000, Scheduled::StartNode(name));
                }
            }
            Fault::Restart => self.restart(now, victim),
            Fault::OtherVersion => {
                if !self.machines.change_version(victim, now) {
                    return false;
                }
                self.restart(now, victim);
            }
            Fault::Isolation => self.isolate(sim, now, PARTITION_MS, victim),
            Fault::OneWayPartition => self.cut_one_way(sim, now, victim),
            Fault::Pause => return self.pause_network(sim, now, victim),
            Fault::MessageLoss => self.lose_messages(sim, now, victim),
            Fault::MessageDelay => {
                let most = Duration::from_millis(self.rng.random_range(100..=600));
                sim.set_max_message_latency(most);
                self.schedule(now, 500..=4_000, Scheduled::ResetLatency);
            }
            Fault::SlowDisk => {
                let most_us = self.rng.random_range(50_000..=800_000);
                let victims = self.victim_or_all_machines(victim);
                for name in &victims {
                    self.set_disk_delays(name, (most_us / 10, most_us));
                }
                self.schedule(now, 500..=4_000, Scheduled::ResetDiskDelays(victims));
            }
            Fault::FullDisk => self.fill_disks(now, victim),
            Fault::Transfer => self.operator.add_task(Task::Transfer),
            Fault::Checkpoint => self.operator.add_task(Task::Checkpoint),
            Fault::NewMember => {
                let Some(spare) = self.spares.pop() else { return false };
                self.operator.nodes.borrow_mut().push(spare.clone());
                self.operator.add_task(Task::AddVoter(spare));
            }
            Fault::VolumeLoss => return self.lose_volume(sim, now, victim),
            // These faults may take effect as late as the liveness phase, whose majority must be healthy.
            Fault::Damage | Fault::DiskError | Fault::FailedSync
                if self.scenario.liveness.is_some() =>
            {
                return false;
            }
            Fault::WrongFolder => return self.prepare_wrong_folder(sim, now, victim),
            Fault::Damage => return self.damage_sealed_file(),
            Fault::DiskError => self.break_disk(now, victim),
            Fault::FailedSync => self.fail_sync(now, victim),
            Fault::ForgottenVote => {
                if !self.machines.with(victim, |machine| machine.leads()) {
                    return false;
                }
                let survival = self.random_survival();
                self.crash(sim, victim, survival);
                self.schedule(now, 1_000..=2_500, Scheduled::StartNode(victim.to_owned()));
                let until = now + FORGOTTEN_VOTE_MAX;
                self.scheduled.push((now + LEADER_CHECK_INTERVAL, Scheduled::ForgetVotes(until)));
            }
        }
        true
    }

    fn restart(&mut self, now: Duration, victim: &str) {
        self.machines.with(victim, |machine| machine.stop.cancel());
        self.down.insert(victim.to_owned());
        self.schedule(now, 1_500..=4_000, Scheduled::StartNode(victim.to_owned()));
    }

    fn random_survival(&mut self) -> Survival {
        let drawn = self.rng.random();
        match self.rng.random_range(0..4) {
            0 => Survival::Everything,
            1 => Survival::Some(drawn),
            2 => Survival::Torn(drawn),
            _ => Survival::Nothing,
        }
    }

    fn crash(&mut self, sim: &mut Sim<'_>, name: &str, survival: Survival) {
        self.machines.crash(sim, name, survival);
        self.down.insert(name.to_owned());
    }

    fn isolate(
        &mut self,
        sim: &mut Sim<'_>,
        now: Duration,
        for_ms: RangeInclusive<u64>,
        victim: &str,
    ) {
        let both = |other: String| [(victim.to_owned(), other.clone()), (other, victim.to_owned())];
        let pairs: Vec<_> = self.other_machines(victim).into_iter().flat_map(both).collect();
        self.cut_links(sim, now, for_ms, pairs);
    }

    fn cut_one_way(&mut self, sim: &mut Sim<'_>, now: Duration, victim: &str) {
        let outgoing = self.rng.random();
        let mut pairs = Vec::new();
        for other in self.other_machines(victim) {
            if self.rng.random_ratio(2, 3) {
                let pair = (victim.to_owned(), other);
                pairs.push(if outgoing { pair } else { (pair.1, pair.0) });
            }
        }
        self.cut_links(sim, now, PARTITION_MS, pairs);
    }

    fn cut_links(
        &mut self,
        sim: &mut Sim<'_>,
        now: Duration,
        for_ms: RangeInclusive<u64>,
        pairs: Vec<(String, String)>,
    ) {
        for (from, to) in &pairs {
            sim.partition_oneway(from.as_str(), to.as_str());
        }
        self.schedule(now, for_ms, Scheduled::RepairLinks(pairs));
    }

    /// Holds all messages from and to a node, and delivers them together later, like after a pause of the process.
    /// Returns false during partitions: turmoil cannot hold messages on a cut link.
    fn pause_network(&mut self, sim: &mut Sim<'_>, now: Duration, victim: &str) -> bool {
        if self.scheduled.iter().any(|(_, action)| {
            matches!(action, Scheduled::RepairLinks(_) | Scheduled::EndMessageLoss(..))
        }) {
            return false;
        }
        let pairs: Vec<_> = self
            .other_machines(victim)
            .into_iter()
            .map(|other| (victim.to_owned(), other))
            .collect();
        for (one, other) in &pairs {
            sim.hold(one.as_str(), other.as_str());
        }
        self.schedule(now, 200..=2_500, Scheduled::ReleaseMessages(pairs));
        true
    }

    fn lose_messages(&mut self, sim: &mut Sim<'_>, now: Duration, victim: &str) {
        let others = self.other_machines(victim);
        let other = others[self.rng.random_range(0..others.len())].clone();
        sim.set_link_fail_rate(victim, other.as_str(), 0.05);
        self.schedule(now, 500..=4_000, Scheduled::EndMessageLoss(victim.to_owned(), other));
    }

    fn fill_disks(&mut self, now: Duration, victim: &str) {
        let victims = self.victim_or_all_machines(victim);
        let left = self.rng.random_range(DISK_LEFT_BYTES);
        for name in &victims {
            self.machines.with(name, |machine| {
                let used = machine.volume.used_bytes();
                machine.volume.set_capacity(Some(used + left));
            });
        }
        self.schedule(now, 1_000..=4_000, Scheduled::ResetDiskCapacity(victims));
    }

    /// Replaces a volume with an empty one. The machine joins again as a new member. Only one volume is lost at a time.
    fn lose_volume(&mut self, sim: &mut Sim<'_>, now: Duration, victim: &str) -> bool {
        let elsewhere = self.damaged.as_deref().is_some_and(|damaged| damaged != victim);
        if elsewhere || !self.operator.is_idle() || self.spares.iter().any(|spare| spare == victim)
        {
            return false;
        }
        let identity = self.machines.with(victim, |machine| {
            let member = machine.node.as_ref().and_then(Node::member);
            member.map(|member| member.identity().clone())
        });
        let reused = identity.filter(|_| self.scenario.bug == Some(Bug::NodeIdReused));
        let replaced = reused.is_none();
        self.crash(sim, victim, Survival::Nothing);
        self.machines.replace_volume(victim, reused);
        self.scheduled.retain(|(_, action)| !matches!(action, Scheduled::HarmFolder(..)));
        self.schedule(now, 300..=1_500, Scheduled::StartNode(victim.to_owned()));
        if replaced {
            self.operator.add_task(Task::Remove(victim.to_owned()));
            self.operator.add_task(Task::AddVoter(victim.to_owned()));
        }
        true
    }

    /// Copies the volume of a member. In half of the cases, crashes a minority, so that commits need this member.
    fn prepare_wrong_folder(&mut self, sim: &mut Sim<'_>, now: Duration, victim: &str) -> bool {
        let victim = self.damaged.clone().unwrap_or_else(|| victim.to_owned());
        // A copy would bring back the keys that `data` has erased or replaced.
        if self.scenario.data.is_some()
            || !self.operator.is_idle()
            || !self.machines.with(&victim, |it| it.is_ready())
        {
            return false;
        }
        let older = self.machines.with(&victim, |it| it.volume.crash(Survival::Everything));
        let mut absent = self.running_machines();
        absent.retain(|name| *name != victim && !self.machines.with(name, |it| it.leads()));
        absent.truncate(if self.rng.random() { self.scenario.founders / 2 } else { 0 });
        for name in &absent {
            self.crash(sim, name, Survival::Everything);
            self.schedule(now, 1_000..=1_200, Scheduled::StartNode(name.clone()));
        }
        self.schedule(now, 500..=900, Scheduled::HarmFolder(victim.clone(), older, absent));
        self.damaged = Some(victim);
        true
    }

    /// If members have missed commits, all others crash, and return only after the time of an election.
    fn harm_folder(
        &mut self,
        sim: &mut Sim<'_>,
        now: Duration,
        victim: &str,
        older: testing::FaultyVolume,
        absent: &[String],
    ) {
        // A loss of power may have undone the last receipt.
        if self.down.contains(victim) || !self.machines.with(victim, |it| it.is_ready()) {
            return;
        }
        self.crash(sim, victim, Survival::Everything);
        self.machines
            .with(victim, |it| wrong_folder::harm(it, older, self.scenario.bug, &mut self.rng));
        self.schedule(now, 100..=300, Scheduled::StartNode(victim.to_owned()));
        if !absent.is_empty() {
            for name in self.running_machines() {
                self.crash(sim, &name, Survival::Nothing);
                self.schedule(now, 3_000..=4_500, Scheduled::StartNode(name));
            }
        }
    }

    /// Overwrites 64 bytes of a sealed file with random ones.
    fn damage_sealed_file(&mut self) -> bool {
        if self.damaged.is_none() {
            // While a member is being replaced, the store needs all its other copies.
            let Some(victim) = self.choose_victim().filter(|_| self.operator.is_idle()) else {
                return false;
            };
            self.damaged = Some(victim);
        }
        let name = self.damaged.clone().expect("the machine was chosen above");
        let rng = &mut self.rng;
        self.machines.with(&name, |machine| {
            let sealed = |path: &str| {
                let in_place = path.starts_with("records/") || path.starts_with("runs/");
                // Unfinished files have an extension.
                in_place && !path.contains('.')
            };
            let mut files = machine.volume.files();
            files.retain(|(path, bytes)| sealed(path) && *bytes > 0);
            if files.is_empty() {
                return false;
            }
            let (path, bytes) = &files[rng.random_range(0..files.len())];
            let rotten: [u8; 64] = rng.random();
            machine.volume.overwrite(path, rng.random_range(0..*bytes), &rotten);
            machine.may_exit = true;
            true
        })
    }

    fn break_disk(&mut self, now: Duration, victim: &str) {
        let calls = [Calls::Changes, Calls::Growth, Calls::Syncs, Calls::Reads];
        let calls = calls[self.rng.random_range(0..calls.len())];
        let (after, times) = (self.rng.random_range(0..100), self.rng.random_range(1..=3));
        self.machines.with(victim, |machine| {
            machine.volume.fail(calls, after, times, testing::Fault::Eio);
        });
        self.schedule(now, 1_000..=4_000, Scheduled::EndDiskErrors(victim.to_owned()));
    }

    /// Makes a sync fail, so that the process exits. The next process finds the unsynced data in the page cache. Data
    /// that it then treats as durable must survive the loss of power that follows.
    fn fail_sync(&mut self, now: Duration, victim: &str) {
        let after = self.rng.random_range(0..10);
        self.machines.with(victim, |machine| {
            machine.volume.fail(Calls::Syncs, after, 1, testing::Fault::Eio);
        });
        self.schedule(now, 500..=1_000, Scheduled::EndDiskErrors(victim.to_owned()));
        self.schedule(now, 1_500..=6_000, Scheduled::CutPower(victim.to_owned()));
    }

    /// Once there is a new leader, isolates it and crashes all other members. These must still have their votes after
    /// the restart.
    fn forget_votes(&mut self, sim: &mut Sim<'_>, now: Duration, until: Duration) {
        let running = self.running_machines();
        let leads = |name: &String| self.machines.with(name, |machine| machine.leads());
        let Some(leader) = running.iter().find(|name| leads(name)).cloned() else {
            if now < until {
                self.scheduled.push((now + LEADER_CHECK_INTERVAL, Scheduled::ForgetVotes(until)));
            }
            return;
        };
        self.isolate(sim, now, 2_500..=4_000, &leader);
        for name in running.into_iter().filter(|name| *name != leader) {
            self.crash(sim, &name, Survival::Nothing);
            self.schedule(now, 100..=300, Scheduled::StartNode(name));
        }
    }

    fn set_disk_delays(&self, name: &str, (least_us, most_us): (u64, u64)) {
        self.machines.with(name, |machine| {
            let mut delays = machine.disk_delays.lock();
            delays.least_us = least_us;
            delays.most_us = most_us;
        });
    }

    fn schedule(&mut self, now: Duration, after_ms: RangeInclusive<u64>, action: Scheduled) {
        let after = Duration::from_millis(self.rng.random_range(after_ms));
        self.scheduled.push((now + after, action));
    }

    fn other_machines(&self, victim: &str) -> Vec<String> {
        self.machines.names().into_iter().filter(|name| name != victim).collect()
    }

    fn running_machines(&self) -> Vec<String> {
        self.machines.names().into_iter().filter(|name| !self.down.contains(name)).collect()
    }

    fn victim_or_all_machines(&mut self, victim: &str) -> Vec<String> {
        if self.rng.random() { self.machines.names() } else { vec![victim.to_owned()] }
    }

    /// A random running machine. In half of the cases, one that considers itself the leader, if there is any.
    fn choose_victim(&mut self) -> Option<String> {
        let mut running = self.running_machines();
        if self.rng.random() {
            let leads = |name: &String| self.machines.with(name, |machine| machine.leads());
            let leaders: Vec<_> = running.iter().filter(|name| leads(name)).cloned().collect();
            if !leaders.is_empty() {
                running = leaders;
            }
        }
        let choice = self.rng.random_range(0..running.len().max(1));
        running.get(choice).cloned()
    }
}

/// How long [`Fault::ForgottenVote`] waits for a new leader.
const FORGOTTEN_VOTE_MAX: Duration = Duration::from_secs(3);
/// How often [`Fault::ForgottenVote`] checks for a new leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(1);
/// How long a partition lasts, milliseconds.
const PARTITION_MS: RangeInclusive<u64> = 500..=5_000;
/// The free space of a filled disk. It suffices for running writes. Depending on its size, the store refuses only
/// appends, also removals, or nothing yet.
const DISK_LEFT_BYTES: RangeInclusive<u64> = DISK_MARGIN_BYTES * 5 / 8..=DISK_MARGIN_BYTES * 4;

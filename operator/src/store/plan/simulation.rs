//! A simulated store for property tests of the planner: a `StatefulSet`, volumes and a Raft membership. They carry out
//! the plans, may fail at any moment, and panic if a plan breaks an invariant.
//!
//! A crash of the operator is simulated by a plan of which only the first actions are carried out.
//!
//! Terms: an epoch is a generation of the store's history. A fenced member is excluded from Raft. The feature level is
//! a replicated number that enables new commands in the log. To latch a fact is to record it in the status for good.

mod backups;
mod effects;
mod promises;
mod refusals;
mod view;

use std::collections::BTreeMap;

use reckon_crds::{EventStoreStatus, PodMetadata, ReclaimPolicy, condition};

use super::*;

const STORE_UID: &str = "uid-of-the-store";

/// One input of the simulation.
#[derive(Debug, Clone)]
enum Input {
    /// The operator observes, plans and carries out so many effects before it crashes.
    Reconcile(usize),
    PodUp(i32),
    PodDown(i32),
    LoseVolume(i32),
    Scale(i32),
    Hibernate(bool),
    ChangeTemplate,
    Wait,
    /// The only machine that could mount a volume is deleted.
    LoseMachine(i32),
    /// The specification changes the size of the volumes, in bytes.
    Resize(u128),
    /// The specification names this storage class.
    Class(&'static str),
    /// A volume fills up to this percentage.
    Fill(i32, u64),
    /// The storage class completes a resize.
    FinishResize(i32),
    /// The specification names the image of this minor version.
    Image(u64),
    /// The running job of a node succeeds or fails.
    FinishJob(bool),
    /// The specification holds the feature level, or releases it.
    HoldLevel(bool),
}

/// The limit of automatic growth and the initial size of volumes, in bytes.
const SIZE_BYTES_MAX: u128 = 64 << 20;
const SIZE_BYTES: u128 = 1 << 20;

const FIRST_CLASS: &str = "standard";

/// How long members with a lost volume are away before they are replaced, in seconds.
const REPLACE_AFTER_S: i64 = 60;

#[derive(Debug, Clone)]
struct Volume {
    claim_uid: String,
    id: String,
    made_for: String,
    /// Cluster id and node id.
    identity: Option<(String, u64)>,
    epoch: u64,
    fence: Option<String>,
    recovery: Option<String>,
    /// The index of its last log entry.
    end: u64,
    /// No machine can mount the volume.
    lost: bool,
    requested_bytes: u128,
    capacity_bytes: u128,
    used_percent: u64,
    class: &'static str,
    /// The claim is deleted as soon as its pod is.
    deleting: bool,
}

impl Volume {
    fn empty(claim_uid: String, id: String, made_for: String, bytes: u128) -> Self {
        Self {
            claim_uid,
            id,
            made_for,
            identity: None,
            epoch: 0,
            fence: None,
            recovery: None,
            end: 0,
            lost: false,
            requested_bytes: bytes,
            capacity_bytes: bytes,
            used_percent: 0,
            class: FIRST_CLASS,
            deleting: false,
        }
    }
}

#[derive(Debug, Clone)]
struct Pod {
    uid: String,
    revision: u32,
    minor: u64,
    up: bool,
    label: Option<&'static str>,
}

#[derive(Debug, Clone, Default)]
struct Raft {
    cluster_id: String,
    members: BTreeMap<u64, (bool, String, String)>,
    leader: Option<u64>,
    next_id: u64,
    index: u64,
    activated: bool,
    epoch: u64,
    /// The feature level.
    level: u32,
}

#[derive(Debug)]
struct World {
    clock: i64,
    serial: u32,
    replicas: i32,
    hibernate: bool,
    reclaim: ReclaimPolicy,
    finalizer: bool,
    status: EventStoreStatus,
    set: Option<i32>,
    set_bytes: u128,
    set_class: &'static str,
    set_minor: u64,
    class: &'static str,
    size_bytes: u128,
    minor: u64,
    revision: u32,
    pods: BTreeMap<i32, Pod>,
    volumes: BTreeMap<i32, Volume>,
    raft: Option<Raft>,
    initialised_after_latch: u32,
    approve: Option<String>,
    hold_level: bool,
    backups: backups::Backups,
    /// The kind of write that is always refused: the name of an action, or [`refusals::OBJECTS`].
    refused: Option<&'static str>,
}

/// The release of this minor, counted from the first one.
fn release(minor: u64) -> semver::Version {
    semver::Version::new(0, minor + 1, 0)
}

/// The newest feature level that this minor supports.
fn level_known(minor: u64) -> u32 {
    version::level_of(&release(minor))
}

impl World {
    fn new(replicas: i32, reclaim: ReclaimPolicy) -> Self {
        Self {
            clock: 1_000_000,
            serial: 0,
            replicas,
            hibernate: false,
            reclaim,
            finalizer: false,
            status: EventStoreStatus::default(),
            set: None,
            set_bytes: 0,
            set_class: FIRST_CLASS,
            set_minor: 0,
            class: FIRST_CLASS,
            size_bytes: SIZE_BYTES,
            minor: 0,
            revision: 1,
            pods: BTreeMap::new(),
            volumes: BTreeMap::new(),
            raft: None,
            initialised_after_latch: 0,
            approve: None,
            hold_level: false,
            backups: backups::Backups::default(),
            refused: None,
        }
    }

    fn unique_name(&mut self, what: &str) -> String {
        self.serial += 1;
        format!("{what}-{}", self.serial)
    }

    /// Simulates the `StatefulSet` controller.
    fn run_stateful_set(&mut self) {
        let Some(replicas) = self.set else { return };
        self.pods.retain(|ordinal, _| *ordinal < replicas);
        self.volumes.retain(|ordinal, volume| !volume.deleting || self.pods.contains_key(ordinal));
        for ordinal in 0..replicas {
            if !self.volumes.contains_key(&ordinal) {
                let (claim_uid, id) = (self.unique_name("claim"), self.unique_name("volume"));
                let made_for = STORE_UID.to_owned();
                let volume = Volume::empty(claim_uid, id, made_for, self.set_bytes);
                self.volumes.insert(ordinal, Volume { class: self.set_class, ..volume });
            }
            if !self.pods.contains_key(&ordinal) {
                let uid = self.unique_name("pod");
                let (revision, minor) = (self.revision, self.set_minor);
                let mut running = self.pods.values().filter(|pod| pod.up).map(|pod| pod.minor);
                assert!(
                    running.all(|other| other.abs_diff(minor) <= 1),
                    "versions that are not adjacent run together"
                );
                assert!(
                    level_known(minor) >= self.level(),
                    "a version does not support the feature level"
                );
                let pod = Pod { uid, revision, minor, up: false, label: None };
                self.pods.insert(ordinal, pod);
            }
        }
        self.elect_leader();
    }

    fn is_up(&self, node_id: u64) -> bool {
        let Some(raft) = &self.raft else { return false };
        self.volumes.iter().any(|(ordinal, volume)| {
            volume.identity.as_ref() == Some(&(raft.cluster_id.clone(), node_id))
                && volume.fence.is_none()
                && volume.epoch == raft.epoch
                && self.pods.get(ordinal).is_some_and(|pod| pod.up)
        })
    }

    /// The feature level of the store.
    fn level(&self) -> u32 {
        self.raft.as_ref().map_or(1, |raft| raft.level)
    }

    fn voters(&self) -> Vec<u64> {
        let members = self.raft.iter().flat_map(|raft| &raft.members);
        members.filter(|(_, (voter, _, _))| *voter).map(|(id, _)| *id).collect()
    }

    fn voters_up(&self) -> usize {
        self.voters().into_iter().filter(|id| self.is_up(*id)).count()
    }

    fn has_quorum(&self) -> bool {
        let voters = self.voters();
        !voters.is_empty() && self.voters_up() >= quorum(voters.len())
    }

    fn elect_leader(&mut self) {
        let able = self.has_quorum();
        let successor = self.voters().into_iter().find(|id| self.is_up(*id));
        let stays =
            self.raft.as_ref().and_then(|raft| raft.leader).is_some_and(|id| self.is_up(id));
        if let Some(raft) = &mut self.raft {
            raft.leader = match (able, stays) {
                (true, true) => raft.leader,
                (true, false) => successor,
                (false, _) => None,
            };
        }
    }

    /// One reconcile, of which `budget` effects are carried out.
    fn reconcile(&mut self, budget: usize) -> Plan {
        self.clock += 1;
        let observed = self.observe();
        let plan = plan(&observed);
        let mut left = budget;
        let mut failures = Failures::default();
        if let Some(shape) = plan.shape.filter(|_| left > 0) {
            left -= 1;
            if self.refused == Some(refusals::OBJECTS) {
                failures.add(Duty::Objects);
            } else {
                self.apply(shape);
            }
        }
        for action in plan.actions.iter().take(left) {
            left -= 1;
            if !failures.allow(action, &observed) {
                continue;
            }
            if self.refused == Some(action.name()) {
                failures.add(action.duty());
            } else if !self.carry_out(action) {
                return plan;
            }
        }
        if budget < usize::MAX {
            self.lose_operator_memory();
        }
        if left > 0 {
            self.status.operation.clone_from(&plan.operation);
            record_moves(&observed, self.status.storage.get_or_insert_default());
            self.status.members = crate::store::report::members(&observed);
            let done = |nonce: &str| self.status.remediated.iter().any(|one| one.nonce == nonce);
            let shown = plan.remediation.clone().filter(|shown| !done(&shown.nonce));
            self.status.remediation = shown;
            if let Some(quorum) = plan.verdict.quorum {
                let status = if quorum { "True" } else { "False" };
                let (before, now) = (self.status.conditions.clone(), observed.now);
                let quorum = crate::store::report::condition_since(
                    &before,
                    now,
                    condition::QUORUM,
                    status,
                    "Tested",
                    "",
                );
                self.status.conditions = vec![quorum];
            }
            self.status.version = version::oldest_version(&observed);
            let latch = self.status.feature_level;
            self.status.feature_level =
                crate::store::report::feature_level(&observed, &plan, latch);
        }
        plan
    }

    fn handle(&mut self, input: &Input) {
        match input {
            Input::Reconcile(budget) => {
                self.reconcile(*budget);
            }
            Input::PodUp(ordinal) => self.start(*ordinal),
            Input::PodDown(ordinal) => {
                // The new pod has another UID.
                self.pods.remove(ordinal);
                self.run_stateful_set();
            }
            Input::LoseVolume(ordinal) => self.lose_volume(*ordinal),
            Input::Scale(replicas) => self.replicas = *replicas,
            Input::Hibernate(hibernate) => self.hibernate = *hibernate,
            Input::ChangeTemplate => self.revision += 1,
            Input::Wait => self.clock += 1_000,
            Input::LoseMachine(ordinal) => self.lose_machine(*ordinal),
            Input::Resize(size_bytes) => self.size_bytes = SIZE_BYTES.max(*size_bytes),
            Input::Class(class) => self.class = class,
            Input::Fill(ordinal, percent) => {
                let fill = |volume: &mut Volume| volume.used_percent = *percent;
                self.volumes.entry(*ordinal).and_modify(fill);
            }
            Input::FinishResize(ordinal) => {
                let finish = |volume: &mut Volume| volume.grow();
                self.volumes.entry(*ordinal).and_modify(finish);
            }
            // Before the store exists, no version is running that another could follow.
            Input::Image(minor) if self.status.cluster_id.is_some() => self.minor = *minor,
            Input::Image(_) => {}
            Input::FinishJob(succeeds) => self.finish_job(*succeeds),
            Input::HoldLevel(hold) => self.hold_level = *hold,
        }
        self.elect_leader();
    }

    /// Starts a pod, if its volume can be mounted.
    fn start(&mut self, ordinal: i32) {
        let reachable = self.volumes.get(&ordinal).is_some_and(|volume| !volume.lost);
        if let Some(pod) = self.pods.get_mut(&ordinal).filter(|_| reachable) {
            pod.up = true;
        }
    }

    /// Starts all pods whose volumes can be mounted.
    fn start_all(&mut self) {
        let ordinals: Vec<i32> = self.pods.keys().copied().collect();
        for ordinal in ordinals {
            self.start(ordinal);
        }
    }

    /// Deletes a pod and makes its volume unmountable, unless a formed store would lose its quorum for good.
    fn lose_machine(&mut self, ordinal: i32) {
        if self.can_lose_volume(ordinal) && self.status.cluster_id.is_some() {
            self.volumes.entry(ordinal).and_modify(|volume| volume.lost = true);
            self.pods.remove(&ordinal);
            self.run_stateful_set();
        }
    }

    /// Deletes a pod and its volume, unless a formed store would lose its quorum for good.
    fn lose_volume(&mut self, ordinal: i32) {
        if self.can_lose_volume(ordinal) {
            self.volumes.remove(&ordinal);
            self.pods.remove(&ordinal);
            self.run_stateful_set();
        }
    }

    /// Whether a majority of voters keep their volumes without this one.
    fn can_lose_volume(&self, ordinal: i32) -> bool {
        let formed = self.status.cluster_id.is_some();
        let lost = self.volumes.get(&ordinal).and_then(|volume| volume.identity.clone());
        let voters = self.voters();
        let left = voters
            .iter()
            .filter(|id| {
                self.volumes.values().any(|volume| {
                    !volume.lost
                        && volume.identity != lost
                        && volume.identity.as_ref().is_some_and(|identity| identity.1 == **id)
                })
            })
            .count();
        !formed || left >= quorum(voters.len())
    }

    /// Starts all pods and reconciles until the store matches its specification.
    fn run_until_settled(&mut self) -> Plan {
        let mut last = None;
        for _ in 0..800 {
            self.clock += 9;
            self.start_all();
            self.finish_job(true);
            self.volumes.values_mut().for_each(Volume::grow);
            self.elect_leader();
            let template = (self.revision, self.set_bytes, self.status.storage.clone());
            let plan = self.reconcile(usize::MAX);
            let reshaped = (self.revision, self.set_bytes, self.status.storage.clone()) != template;
            let settled = plan.verdict.outcome == Outcome::Settled && !reshaped;
            if settled && plan.actions.is_empty() {
                return plan;
            }
            last = Some(plan);
        }
        panic!("the store does not settle: {last:#?}\n{self:#?}");
    }

    /// Checks the invariants of a settled store.
    fn check_settled(&self) {
        let wanted = usize::try_from(self.replicas).unwrap();
        assert_eq!(self.voters().len(), wanted);
        assert_eq!(self.raft.as_ref().unwrap().members.len(), wanted);
        assert_eq!(self.set, Some(self.replicas));
        assert!(self.raft.as_ref().unwrap().activated);
        assert!(self.pods.values().all(|pod| pod.revision == self.revision));
        assert_eq!(self.initialised_after_latch, 0);
        let level = self.level();
        assert!(self.hold_level || level == level_known(self.set_minor), "level {level}");
        assert_eq!(self.status.feature_level, Some(level));
        assert_eq!(self.pods.values().filter(|pod| pod.label == Some("leader")).count(), 1);
        let wanted_bytes = self.volume_bytes();
        assert!(self.set_bytes >= wanted_bytes, "the claim template is too small");
        for ordinal in 0..self.replicas {
            let volume = &self.volumes[&ordinal];
            assert!(!volume.lost && volume.capacity_bytes >= wanted_bytes, "{volume:?}");
            assert_eq!((volume.class, self.set_class), (self.class, self.class), "{volume:?}");
            let is_largest = volume.requested_bytes >= SIZE_BYTES_MAX;
            assert!(volume.used_percent <= 80 || is_largest, "{volume:?}");
        }
    }
}

impl Volume {
    /// Completes a resize. The used percentage shrinks accordingly.
    fn grow(&mut self) {
        if self.capacity_bytes < self.requested_bytes {
            let used = u128::from(self.used_percent) * self.capacity_bytes / self.requested_bytes;
            self.used_percent = u64::try_from(used).unwrap();
            self.capacity_bytes = self.requested_bytes;
        }
    }
}

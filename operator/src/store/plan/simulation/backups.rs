//! Backups and restores of the simulated store. A job ends at some time, or with the operator process that started it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use reckon_crds::{BackupMade, RestoreFrom};

use super::*;

/// The backup schedule.
const SCHEDULE: &str = "*/5 * * * *";

/// The epoch of a restored store.
pub(super) const EPOCH_RESTORED: u64 = 2;

/// The running job of a node.
#[derive(Debug, Clone)]
pub(super) struct NodeJob {
    kind: JobKind,
    pod: String,
    pod_uid: String,
    volume_id: Option<String>,
}

/// The backups of the store, the job of a node, and the operator's view of this job.
#[derive(Debug, Default)]
pub(super) struct Backups {
    pub wanted: bool,
    /// The specification has `restoreFrom`.
    pub restore: bool,
    pub made: Vec<BackupMade>,
    working: Option<NodeJob>,
    /// The job as the operator process remembers it.
    pub job: Option<Job>,
    restored_after_latch: u32,
}

pub(super) fn restore_from() -> RestoreFrom {
    RestoreFrom {
        url: "s3://backups/before".to_owned(),
        cluster_id: None,
        position: None,
        time: None,
        backup_id: None,
        accept_incomplete: None,
        credentials: None,
        volume: None,
    }
}

impl World {
    pub(super) fn with_backups(replicas: i32, reclaim: ReclaimPolicy, restore: bool) -> Self {
        let mut world = Self::new(replicas, reclaim);
        world.backups.wanted = true;
        world.backups.restore = restore;
        world
    }

    pub(super) fn backup_wanted(&self) -> Option<BackupWanted> {
        self.backups.wanted.then(|| BackupWanted {
            url: "s3://backups/store".to_owned(),
            schedule: SCHEDULE.to_owned(),
            keep: None,
            window: None,
            suspend: false,
            request: None,
            missing_secret: None,
            missing_claim: None,
        })
    }

    /// Simulates a restart of the operator: it forgets its job. The node may have completed the job already.
    pub(super) fn lose_operator_memory(&mut self) {
        self.backups.job = None;
    }

    /// Carries out a backup action. Returns whether its receiver accepted it.
    pub(super) fn handle_backup_action(&mut self, action: &Action) -> bool {
        match action {
            Action::LookUpBackups { pod, .. } => self.begin(JobKind::LookUp, pod, None),
            Action::BackUp { pod, .. } => {
                assert!(self.status.cluster_id.is_some(), "a store is backed up before it exists");
                let (pod, moment) = (pod.clone(), Timestamp::from_second(self.clock).unwrap());
                let running = reckon_crds::BackupRunning {
                    pod: pod.clone(),
                    started_at: Time(moment),
                    request: None,
                };
                self.status.backup.get_or_insert_default().running = Some(running);
                self.begin(JobKind::BackUp, &pod, None);
            }
            Action::Restore { pod, cluster_id, volume_id, from } => {
                assert_eq!(cluster_id, STORE_UID);
                assert_eq!(**from, restore_from());
                self.backups.restored_after_latch += u32::from(self.status.cluster_id.is_some());
                self.begin(JobKind::Restore, pod, Some(volume_id.clone()));
            }
            Action::RecordBackup { status, .. } => {
                self.status.backup = Some(status.clone());
                self.backups.job = None;
            }
            Action::ForgetJob => self.backups.job = None,
            _ => unreachable!("{action:?} is not a backup action"),
        }
        true
    }

    fn begin(&mut self, kind: JobKind, pod: &str, volume_id: Option<String>) {
        let before = self.backups.job.take();
        assert!(before.as_ref().is_none_or(|job| job.ended.is_some()), "two jobs run at once");
        let pod_uid = self.pods.get(&Self::ordinal(pod)).expect("a pod to ask").uid.clone();
        let attempts = before.filter(|job| job.kind == kind).map_or(0, |job| job.attempts) + 1;
        let url = match kind {
            JobKind::Restore => restore_from().url,
            _ => self.backup_wanted().expect("backups are specified").url,
        };
        self.backups.job = Some(Job {
            kind,
            url,
            pod: pod.to_owned(),
            volume_id: volume_id.clone(),
            started_at: Timestamp::from_second(self.clock).unwrap(),
            progress: String::new(),
            attempts,
            ended: None,
        });
        let pod = pod.to_owned();
        self.backups.working = Some(NodeJob { kind, pod, pod_uid, volume_id });
    }

    /// Ends the running job of a node. It succeeds only if `succeeds` is set and the node is still up. The operator
    /// gets the result if it is still the process that started the job.
    pub(super) fn finish_job(&mut self, succeeds: bool) {
        let Some(work) = self.backups.working.take() else { return };
        let ordinal = Self::ordinal(&work.pod);
        let there = self.pods.get(&ordinal).is_some_and(|pod| pod.up && pod.uid == work.pod_uid);
        let at = Timestamp::from_second(self.clock).unwrap();
        let done = succeeds
            && there
            && match work.kind {
                JobKind::LookUp => true,
                JobKind::BackUp => {
                    let id = self.unique_name("backup");
                    let made = BackupMade {
                        id,
                        time: Time(at),
                        position: 0,
                        size_bytes: 0,
                        pruning_failure: None,
                    };
                    self.backups.made.push(made);
                    true
                }
                JobKind::Restore => self.restore(ordinal, work.volume_id.as_deref()),
            };
        let newest = self.backups.made.last().cloned();
        let failure = Failure { message: "a test".to_owned(), retryable: true };
        let outcome = if done { Ok(newest) } else { Err(failure) };
        let ended = Some(Ended { at, outcome });
        if let Some(job) = self.backups.job.as_mut().filter(|job| job.ended.is_none()) {
            job.ended = ended;
        }
        self.elect_leader();
    }

    /// Simulates a node that restores a backup as the first member.
    fn restore(&mut self, ordinal: i32, volume_id: Option<&str>) -> bool {
        let volume = self.volumes.get_mut(&ordinal).expect("a volume to restore to");
        if volume_id != Some(volume.id.as_str()) {
            return false;
        }
        if let Some((known, _)) = &volume.identity {
            return known == STORE_UID;
        }
        volume.identity = Some((STORE_UID.to_owned(), 1));
        volume.epoch = EPOCH_RESTORED;
        let volume_id = volume.id.clone();
        let lost = self.raft.take();
        assert!(!lost.is_some_and(|raft| raft.activated), "an activated store is restored");
        self.raft = Some(Raft {
            cluster_id: STORE_UID.to_owned(),
            members: BTreeMap::from([(1, (true, format!("store-{ordinal}"), volume_id))]),
            leader: Some(1),
            next_id: 1,
            index: 1,
            activated: false,
            epoch: EPOCH_RESTORED,
            level: 1,
        });
        true
    }

    /// Checks the invariants of backups in a settled store.
    pub(super) fn check_backups(&mut self) {
        assert_eq!(self.backups.restored_after_latch, 0);
        if self.backups.restore {
            assert_eq!(self.raft.as_ref().unwrap().epoch, EPOCH_RESTORED);
            assert_eq!(self.status.epoch, Some(EPOCH_RESTORED));
        }
        if !self.backups.wanted {
            return;
        }
        // Within an hour there must be a newer backup.
        let since = Timestamp::from_second(self.clock).unwrap();
        self.clock += 3_600;
        self.run_until_settled();
        let status = self.status.backup.clone().expect("a status");
        let made = status.last_success.expect("a backup");
        assert!(made.time.0 > since, "{made:?} is older than {since}");
        assert_eq!(self.backups.made.last(), Some(&made));
        assert_eq!((status.last_failure, status.running), (None, None));
    }
}

#[test]
fn operator_crashes_do_not_disturb_a_restore() {
    for crash_after in 1..4 {
        for end_before in [false, true] {
            let mut world = World::with_backups(3, ReclaimPolicy::Retain, true);
            for turn in 0..200 {
                world.start_all();
                world.elect_leader();
                world.reconcile(crash_after);
                if end_before || turn % 7 == 6 {
                    world.finish_job(true);
                }
            }
            world.run_until_settled();
            world.check_settled();
            world.check_backups();
        }
    }
}

#[test]
fn backup_completed_during_operator_restart_is_found() {
    let mut world = World::with_backups(3, ReclaimPolicy::Retain, false);
    world.run_until_settled();
    let made = world.backups.made.len();
    world.clock += 600;
    let plan = world.reconcile(usize::MAX);
    assert!(plan.actions.iter().any(|action| matches!(action, Action::BackUp { .. })), "{plan:?}");
    world.lose_operator_memory();
    world.finish_job(true);
    assert_eq!(world.backups.made.len(), made + 1);
    let plan = world.reconcile(usize::MAX);
    assert_eq!(plan.actions.last().map(Action::name), Some("LookUpBackups"));
    world.finish_job(true);
    world.reconcile(usize::MAX);
    let plan = world.reconcile(usize::MAX);
    assert_eq!(plan.actions, [], "the backup is not repeated");
    let status = world.status.backup.clone().unwrap();
    assert_eq!(status.last_success.as_ref(), world.backups.made.last());
    assert_eq!(status.running, None);
}

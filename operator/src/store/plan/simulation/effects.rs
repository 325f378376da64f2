//! Carries out the operator's plans on the simulated store. A step that breaks an invariant fails the test.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;

use super::*;
use crate::store::resources::bytes;

impl World {
    pub(super) fn apply(&mut self, shape: Shape) {
        for ordinal in shape.replicas..self.set.unwrap_or(0) {
            let member = self.member_at(ordinal);
            let hibernates = self.hibernate && shape.replicas == 0;
            assert!(member.is_none() || hibernates, "scaling removes the pod of member {member:?}");
        }
        if self.set.is_none() {
            // The new `StatefulSet` adopts the pods of the previous one.
            self.set_bytes = self.volume_bytes();
            self.set_class = self.class;
        }
        if self.set_minor != self.minor {
            self.set_minor = self.minor;
            self.revision += 1;
        }
        self.set = Some(shape.replicas);
        self.run_stateful_set();
    }

    pub(super) fn member_at(&self, ordinal: i32) -> Option<u64> {
        let raft = self.raft.as_ref()?;
        let (cluster_id, id) = self.volumes.get(&ordinal)?.identity.clone()?;
        (cluster_id == raft.cluster_id && raft.members.contains_key(&id)).then_some(id)
    }

    pub(super) fn ordinal(name: &str) -> i32 {
        ordinal("store", name).expect("a pod of the store")
    }

    /// Carries out an action. Returns whether its receiver accepted it.
    pub(super) fn carry_out(&mut self, action: &Action) -> bool {
        match action {
            Action::AddFinalizer => self.finalizer = true,
            Action::RecordIntent(intent) => self.status.initialisation = Some(intent.clone()),
            Action::Latch { cluster_id } => {
                assert!(self.status.cluster_id.is_none(), "latched twice");
                self.status.cluster_id = Some(cluster_id.clone());
            }
            Action::LockOperation(operation) => self.status.operation = Some(operation.clone()),
            Action::Initialise { pod, cluster_id, volume_id } => {
                return self.initialise(pod, cluster_id, volume_id);
            }
            Action::Activate { cluster_id, .. } => {
                assert_eq!(
                    self.status.cluster_id.as_ref(),
                    Some(cluster_id),
                    "activated before the latch"
                );
                self.raft.as_mut().expect("activated before it existed").activated = true;
            }
            Action::Join { pod, cluster_id, volume_id, .. } => {
                if !self.has_quorum() {
                    return false;
                }
                let raft = self.raft.as_mut().expect("a store with a quorum");
                assert_eq!(raft.cluster_id, *cluster_id);
                let volume = self.volumes.get_mut(&Self::ordinal(pod)).expect("a volume to join");
                assert_eq!(volume.identity, None, "a volume cannot join twice");
                if volume.id != *volume_id {
                    return false;
                }
                raft.next_id += 1;
                volume.identity = Some((cluster_id.clone(), raft.next_id));
                volume.epoch = raft.epoch;
            }
            Action::AddLearner { pod, node_id, volume_id, seen } => {
                let member = (false, pod.clone(), volume_id.clone());
                return self.change_members(*seen, |members| {
                    assert!(members.insert(*node_id, member).is_none(), "added twice");
                });
            }
            Action::Promote { node_id, seen, .. } => {
                assert!(self.is_up(*node_id), "member {node_id} votes although it is down");
                return self.change_members(*seen, |members| {
                    members.get_mut(node_id).expect("promoted before it was added").0 = true;
                });
            }
            Action::Remove { node_id, seen, .. } => {
                let leader = self.raft.as_ref().and_then(|raft| raft.leader);
                assert_ne!(leader, Some(*node_id), "the leader is removed");
                return self.change_members(*seen, |members| {
                    members.remove(node_id).expect("removed before it was added");
                });
            }
            Action::TransferLeader { to_node_id, .. } => {
                assert!(self.voters().contains(to_node_id) && self.is_up(*to_node_id));
                self.raft.as_mut().expect("a leader").leader = Some(*to_node_id);
            }
            Action::RaiseFeatureLevel { to } => return self.raise_level(*to),
            Action::Label { pod, uid, role } => return self.label(pod, uid, *role),
            Action::LatchEpoch { .. }
            | Action::Approve(_)
            | Action::Fence { .. }
            | Action::Recover { .. }
            | Action::SetAside { .. }
            | Action::CompleteRemediation { .. } => return self.remediate(action),
            Action::Follow { .. } | Action::PromoteStandby { .. } => {
                unreachable!("no store is a standby")
            }
            Action::Restore { .. }
            | Action::LookUpBackups { .. }
            | Action::BackUp { .. }
            | Action::RecordBackup { .. }
            | Action::ForgetJob => return self.handle_backup_action(action),
            Action::RestartPod { pod, uid } => return self.restart_pod(pod, uid),
            Action::RecordVacated { claim } => {
                self.status.storage.get_or_insert_default().vacated_claim = Some(claim.clone());
            }
            Action::DeleteClaim { claim, uid } => self.delete_claim(claim, uid),
            Action::RecordGrowth { .. } | Action::GrowClaim { .. } => self.grow_volumes(action),
            Action::ReplaceSet { .. } => {
                assert!(self.set.take().is_some(), "no StatefulSet to replace");
                assert!(
                    self.has_quorum() || self.hibernate || self.status.cluster_id.is_none(),
                    "a StatefulSet is replaced without a quorum"
                );
            }
            Action::SetRetention { .. } => panic!("the specification has no retention rules"),
            Action::DeleteSet | Action::DeleteOwned | Action::RemoveFinalizer => {
                panic!("the store is not deleted, but {action:?} is planned")
            }
        }
        true
    }

    fn delete_claim(&mut self, claim: &str, uid: &str) {
        let ordinal: i32 = claim.strip_prefix("data-store-").unwrap().parse().unwrap();
        assert_eq!(self.member_at(ordinal), None, "a member's volume is deleted");
        let wanted_bytes = self.volume_bytes();
        let volume = self.volumes.get_mut(&ordinal).expect("a volume to delete");
        assert_eq!(volume.claim_uid, uid);
        if volume.lost || !self.pods.contains_key(&ordinal) {
            self.volumes.remove(&ordinal);
        } else {
            assert!(
                volume.class != self.class || volume.requested_bytes > wanted_bytes,
                "a mounted volume is deleted"
            );
            volume.deleting = true;
        }
    }

    fn grow_volumes(&mut self, action: &Action) {
        match action {
            Action::RecordGrowth { size, .. } => {
                let grown = bytes(size).expect("a size");
                assert!(grown > self.volume_bytes() && grown <= SIZE_BYTES_MAX, "grown to {grown}");
                // Unused volumes grow only when a pod uses them.
                let mut used = self.volumes.iter().filter(|(it, _)| self.pods.contains_key(it));
                let all_resized = used.all(|(_, it)| it.capacity_bytes == it.requested_bytes);
                assert!(all_resized, "a growth starts before the last one is complete");
                let grown_at = Time(Timestamp::from_second(self.clock).unwrap());
                let storage = self.status.storage.get_or_insert_default();
                storage.recent_growths.push(grown_at.clone());
                (storage.grown_to, storage.grown_at) = (Some(size.clone()), Some(grown_at));
            }
            Action::GrowClaim { claim, uid, size } => {
                let ordinal: i32 = claim.strip_prefix("data-store-").unwrap().parse().unwrap();
                let wanted_bytes = self.volume_bytes();
                let volume = self.volumes.get_mut(&ordinal).expect("a volume to grow");
                assert_eq!(volume.claim_uid, *uid);
                assert_eq!(bytes(size), Some(wanted_bytes));
                assert!(volume.requested_bytes < wanted_bytes, "a volume shrinks");
                volume.requested_bytes = wanted_bytes;
            }
            _ => unreachable!("{action:?} does not grow volumes"),
        }
    }

    /// The target size of the volumes, in bytes.
    pub(super) fn volume_bytes(&self) -> u128 {
        let grown = grown_size(self.status.storage.as_ref(), self.size_bytes);
        grown.and_then(bytes).unwrap_or(self.size_bytes)
    }

    fn initialise(&mut self, pod: &str, cluster_id: &str, volume_id: &str) -> bool {
        assert!(!self.backups.restore, "a store with restoreFrom starts empty");
        if self.status.cluster_id.is_some() {
            self.initialised_after_latch += 1;
        }
        let ordinal = Self::ordinal(pod);
        let up = self.pods.get(&ordinal).is_some_and(|pod| pod.up);
        let volume = self.volumes.get_mut(&ordinal).expect("a volume to initialise");
        if !up || volume.id != volume_id {
            return false;
        }
        match &volume.identity {
            Some((known, 1)) => return known == cluster_id,
            Some(_) => return false,
            None => {
                volume.identity = Some((cluster_id.to_owned(), 1));
                volume.epoch = 1;
            }
        }
        let lost = self.raft.take();
        assert!(!lost.is_some_and(|raft| raft.activated), "an activated store is formed again");
        let member = (true, pod.to_owned(), volume_id.to_owned());
        self.raft = Some(Raft {
            cluster_id: cluster_id.to_owned(),
            members: BTreeMap::from([(1, member)]),
            leader: Some(1),
            next_id: 1,
            index: 1,
            activated: false,
            epoch: 1,
            level: 1,
        });
        true
    }

    /// Raises the feature level. All pods must be up and have the wanted version.
    fn raise_level(&mut self, to: u32) -> bool {
        assert!(!self.hold_level, "a held feature level is raised");
        let serves = self.raft.as_ref().is_some_and(|raft| raft.activated);
        let wanted = |pod: &Pod| {
            (pod.up || !serves) && (pod.minor, pod.revision) == (self.minor, self.revision)
        };
        assert!(self.pods.values().all(wanted), "the feature level is raised during an upgrade");
        assert_eq!(self.voters_up(), self.voters().len());
        assert!(to <= level_known(self.minor), "feature level {to} is not supported");
        self.status.feature_level = Some(to);
        let raft = self.raft.as_mut().expect("a leader");
        assert!(to > raft.level, "the feature level is lowered");
        raft.level = to;
        true
    }

    fn label(&mut self, pod: &str, uid: &str, role: Role) -> bool {
        let pod = self.pods.get_mut(&Self::ordinal(pod)).filter(|pod| pod.uid == uid);
        let Some(pod) = pod else { return false };
        pod.label = Some(role.label());
        let leaders = self.pods.values().filter(|pod| pod.label == Some("leader"));
        assert!(leaders.count() <= 1, "two pods are labelled as the leader");
        true
    }

    /// Carries out a remediation action. Returns whether its receiver accepted it.
    fn remediate(&mut self, action: &Action) -> bool {
        match action {
            Action::LatchEpoch { epoch } => self.status.epoch = Some(*epoch),
            Action::Approve(plan) => {
                assert_eq!(self.approve.as_ref(), Some(&plan.nonce), "the plan is not approved");
                crate::store::report::approve_remediation(&mut self.status, plan.clone());
            }
            Action::Fence { pod, volume_id, nonce, .. } => {
                let ordinal = Self::ordinal(pod);
                let member = self.member_at(ordinal);
                let healthy = member.is_some() && self.has_quorum();
                assert!(!healthy, "member {member:?} of a healthy store is fenced");
                let volume = self.volumes.get_mut(&ordinal).expect("a volume to fence");
                if volume.id != *volume_id {
                    return false;
                }
                volume.fence = Some(nonce.clone());
                // The node restarts.
                self.pods.get_mut(&ordinal).expect("its pod").up = false;
            }
            Action::Recover { pod, volume_id, nonce, last_log } => {
                return self.recover(pod, volume_id, nonce, last_log.log_index);
            }
            Action::SetAside { pod, volume_id, nonce } => {
                let id = self.unique_name("volume");
                let ordinal = Self::ordinal(pod);
                let volume = self.volumes.get_mut(&ordinal).expect("a volume to set aside");
                if volume.id != *volume_id || volume.fence.as_ref() != Some(nonce) {
                    return false;
                }
                let (claim_uid, made_for) = (volume.claim_uid.clone(), volume.made_for.clone());
                let (requested, capacity) = (volume.requested_bytes, volume.capacity_bytes);
                *volume = Volume {
                    class: volume.class,
                    ..Volume::empty(claim_uid, id, made_for, requested)
                };
                volume.capacity_bytes = capacity;
                self.pods.get_mut(&ordinal).expect("its pod").up = false;
            }
            Action::CompleteRemediation { epoch } => {
                let now = Timestamp::from_second(self.clock).unwrap();
                crate::store::report::complete_remediation(&mut self.status, *epoch, now);
            }
            _ => unreachable!("{action:?} is not a remediation"),
        }
        true
    }

    /// Continues the store with one member, which must be fenced for an approved plan.
    fn recover(&mut self, pod: &str, volume_id: &str, nonce: &str, end: u64) -> bool {
        assert!(!self.has_quorum(), "a store with a quorum starts a new epoch");
        let approved = self.status.remediation.as_ref().filter(|plan| plan.approved_at.is_some());
        assert_eq!(
            approved.map(|plan| plan.nonce.as_str()),
            Some(nonce),
            "the plan is not approved"
        );
        let ordinal = Self::ordinal(pod);
        let up = self.pods.get(&ordinal).is_some_and(|pod| pod.up);
        let most = self.volumes.values().filter(|volume| volume.identity.is_some());
        let most = most.map(|volume| volume.end).max().unwrap_or(0);
        let raft = self.raft.as_mut().expect("a store that was formed");
        let volume = self.volumes.get_mut(&ordinal).expect("a volume to recover with");
        if !up || volume.id != volume_id || volume.fence.as_deref() != Some(nonce) {
            return false;
        }
        assert_eq!((volume.end, end), (most, most), "a more advanced member exists");
        let (_, node_id) = volume.identity.clone().expect("a member");
        raft.epoch += 1;
        raft.index += 1;
        raft.members = BTreeMap::from([(node_id, (true, pod.to_owned(), volume_id.to_owned()))]);
        (volume.epoch, volume.end) = (raft.epoch, raft.index);
        (volume.fence, volume.recovery) = (None, Some(nonce.to_owned()));
        self.elect_leader();
        true
    }

    /// Replicates the leader's log to all members that are up.
    pub(super) fn replicate(&mut self) {
        if !self.has_quorum() {
            return;
        }
        let index = self.raft.as_ref().map_or(0, |raft| raft.index);
        let receiving: Vec<i32> = self
            .volumes
            .iter()
            .filter_map(|(ordinal, volume)| {
                let (_, id) = volume.identity.as_ref()?;
                let member = self.raft.as_ref()?.members.contains_key(id);
                (member && self.is_up(*id)).then_some(*ordinal)
            })
            .collect();
        for ordinal in receiving {
            self.volumes.get_mut(&ordinal).expect("the volume exists").end = index;
        }
    }

    /// A conditional membership change, which must leave a quorum.
    fn change_members(
        &mut self,
        seen: LogId,
        change: impl FnOnce(&mut BTreeMap<u64, (bool, String, String)>),
    ) -> bool {
        if !self.has_quorum() {
            return false;
        }
        let raft = self.raft.as_mut().expect("a store with a quorum");
        if raft.index != seen.log_index {
            return false;
        }
        change(&mut raft.members);
        raft.index += 1;
        assert!(self.has_quorum(), "a membership change lost the quorum");
        self.elect_leader();
        self.replicate();
        true
    }

    fn restart_pod(&mut self, pod: &str, uid: &str) -> bool {
        let ordinal = Self::ordinal(pod);
        if self.pods.get(&ordinal).is_none_or(|pod| pod.uid != uid) {
            return false;
        }
        let before = self.has_quorum();
        self.pods.remove(&ordinal);
        self.elect_leader();
        let kept = self.has_quorum() || self.voters().len() <= 1;
        assert!(kept || !before, "restarting {pod} lost the quorum");
        self.run_stateful_set();
        true
    }
}

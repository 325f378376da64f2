//! The operator's observation of the simulated store.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::*;
use crate::store::resources::quantity;

fn image(minor: u64) -> String {
    format!("node:{}", release(minor))
}

impl World {
    pub(super) fn observe(&self) -> Observed {
        let leader = self.raft.as_ref().and_then(|raft| raft.leader);
        let node = |ordinal: &i32, pod: &Pod| {
            let volume = self.volumes.get(ordinal).filter(|_| pod.up)?;
            let mut node = NodeView { volume_id: volume.id.clone(), ..NodeView::default() };
            if let (Some((cluster_id, node_id)), Some(raft)) = (&volume.identity, &self.raft) {
                node.cluster_id.clone_from(cluster_id);
                node.node_id = *node_id;
                node.epoch = volume.epoch;
                node.recovery.clone_from(&volume.recovery);
                node.last_log = LogId { log_term: 1, log_index: volume.end };
                node.next_position = volume.end;
                node.whole_log = true;
                node.fence = volume.fence.clone().map(|nonce| FenceView {
                    nonce,
                    reason: "a test".to_owned(),
                    last_committed: node.last_log,
                    stale_volume: false,
                });
                let known = node.fence.is_some() && leader.is_some();
                node.leader_has_commits = known.then_some(volume.end <= raft.index);
                node.leader = leader == Some(*node_id) && self.is_up(*node_id);
                node.activated = raft.activated;
                node.ready = volume.fence.is_none();
                node.voters = self.voters();
                node.client_address = format!("store-{ordinal}:7430");
            }
            let total_bytes = u64::try_from(volume.capacity_bytes).unwrap();
            let available_bytes = total_bytes / 100 * (100 - volume.used_percent);
            node.disk = Some(DiskView { total_bytes, available_bytes });
            node.version = release(pod.minor).to_string();
            node.feature_level = self.level();
            node.feature_level_max = level_known(pod.minor);
            Some(node)
        };
        let pods = self
            .pods
            .iter()
            .map(|(ordinal, pod)| {
                let node = node(ordinal, pod);
                PodView {
                    name: format!("store-{ordinal}"),
                    uid: pod.uid.clone(),
                    ordinal: *ordinal,
                    ready: node.as_ref().is_some_and(|node| node.ready),
                    deleting: false,
                    created_at: None,
                    image: Some(image(pod.minor)),
                    orphan: false,
                    machine: pod.up.then(|| "machine".to_owned()),
                    revision: Some(pod.revision.to_string()),
                    role_label: pod.label.map(str::to_owned),
                    start_problem: None,
                    last_error: None,
                    obstacle: None,
                    node,
                }
            })
            .collect();
        Observed {
            now: Timestamp::from_second(self.clock).unwrap(),
            desired: self.desired(),
            status: self.status.clone(),
            set: self.set.map(|replicas| SetView {
                pod_refusal: None,
                uid: "set".to_owned(),
                replicas,
                update_revision: Some(self.revision.to_string()),
                deleting: false,
                claim_bytes: self.set_bytes,
                claim_class: Some(self.set_class.to_owned()),
                claim_metadata: PodMetadata::default(),
                image: Some(image(self.set_minor)),
            }),
            pods,
            claims: self.claims(),
            read_replicas: crate::store::plan::ReplicasView::default(),
            membership: self.observe_membership(),
            checked: None,
            retention: None,
            job: self.backups.job.clone(),
            archive: None,
            upgraded_first: None,
        }
    }

    fn observe_membership(&self) -> Option<Membership> {
        let latched = self.status.cluster_id.is_some();
        self.raft.as_ref().filter(|_| latched).and_then(|raft| {
            let members = raft.members.iter().map(|(id, (voter, name, volume_id))| Member {
                node_id: *id,
                voter: *voter,
                name: name.clone(),
                volume_id: volume_id.clone(),
                client_address: format!("{name}:7430"),
                lag_bytes: Some(0),
                last_ack_age_ms: Some(if self.is_up(*id) { 0 } else { 60_000 }),
            });
            Some(Membership {
                seen: LogId { log_term: 1, log_index: raft.index },
                leader_id: raft.leader?,
                joint: false,
                members: members.collect(),
                read_replicas: Vec::new(),
            })
        })
    }

    fn claims(&self) -> Vec<ClaimView> {
        self.volumes
            .iter()
            .map(|(ordinal, volume)| ClaimView {
                name: format!("data-store-{ordinal}"),
                uid: volume.claim_uid.clone(),
                ordinal: *ordinal,
                deleting: volume.deleting,
                had_store: false,
                class: Some(volume.class.to_owned()),
                made_for: Some(volume.made_for.clone()),
                requested_bytes: volume.requested_bytes,
                capacity_bytes: volume.capacity_bytes,
                resize: Resize::None,
                expandable: None,
                pending: None,
                lost: volume.lost,
            })
            .collect()
    }

    fn desired(&self) -> Desired {
        Desired {
            name: "store".to_owned(),
            uid: STORE_UID.to_owned(),
            replicas: self.replicas,
            mode: if self.hibernate { ManagementMode::Hibernation } else { ManagementMode::Full },
            protected: false,
            deleting: false,
            had_store: false,
            deleted_alone: false,
            finalizer: self.finalizer,
            reclaim_policy: self.reclaim,
            storage_bytes: self.size_bytes,
            storage_size: quantity(self.size_bytes),
            storage_class: Some(self.class.to_owned()),
            claim_metadata: PodMetadata::default(),
            auto_grow: Some(AutoGrow {
                threshold_percent: 80,
                step: GrowthStep::Percent(50),
                size_bytes_max: SIZE_BYTES_MAX,
            }),
            image: image(self.minor),
            image_of_operator: false,
            hold_feature_level: self.hold_level,
            replace_after: Some(SignedDuration::from_secs(REPLACE_AFTER_S)),
            approved_nonce: self.approve.clone(),
            backup: self.backup_wanted(),
            restore_from: self.backups.restore.then(backups::restore_from),
            standby: None,
            retention: None,
            quorum_loss_grace: SignedDuration::from_mins(5),
        }
    }
}

//! The status of a node.

use std::sync::Arc;

use openraft::ServerState;
use reckon_api::v1;
use reckon_base::limits;
use reckon_base::seals::Seal;
use reckon_engine::storage::FORMAT_VERSION;

use super::Node;
use crate::recovery::fenced_member::FencedMember;
use reckon_raft::Member;
use reckon_raft::new_epoch;

impl Node {
    /// The status of this node and its store, with sizes. Reads the sizes of files.
    pub async fn status(&self) -> v1::StatusResponse {
        let mut status = self.brief_status();
        if let Some(member) = self.member() {
            describe_bytes(self, &member, &mut status).await;
        } else if let Some((total, available)) = self.standby_disk() {
            status.bytes.insert("disk_total".to_owned(), total);
            status.bytes.insert("disk_available".to_owned(), available);
        }
        status
    }

    /// The status without sizes. Reads no files.
    pub fn brief_status(&self) -> v1::StatusResponse {
        let options = self.options();
        let mut status = v1::StatusResponse {
            format_version: FORMAT_VERSION,
            volume_id: self.volume_id(),
            pod_uid: options.pod_uid.clone(),
            pod_name: options.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            client_address: options.client_address.clone(),
            peer_address: options.peer_address.clone(),
            ready: self.ready().is_ok(),
            start_time_us: options.start_time_us,
            feature_level_max: options.member.level.newest.number(),
            security: options.security.status(),
            continuous_backup: self.continuous_backup().borrow().clone(),
            backups: self.shared.backups.borrow().clone(),
            standby: self.standby_status(),
            replaced: self.is_replaced(),
            successor: self.successor().filter(|_| self.is_replaced()).unwrap_or_default(),
            ..v1::StatusResponse::default()
        };
        if let Some(member) = self.member() {
            // Read before the log, which may be incomplete until the abstention ends.
            status.set_folder_state(member.abstention().folder_state());
            describe_member(&member, &mut status);
            status.cannot_forward = self.cannot_forward(status.term);
            // A member that starts, or installs a checkpoint, is expected to lack entries.
            let stall = member.advance().stall();
            let stall =
                stall.filter(|it| it.cause != v1::StallCause::NoEntries || self.started().is_ok());
            status.stall = match member.abstention().current() {
                Some(it) => Some(v1::Stall {
                    cause: v1::StallCause::NoLeader.into(),
                    message: it.to_string(),
                }),
                None => stall.map(Into::into),
            };
        }
        if status.node_id != 0 || status.standby.is_some() {
            status.fenced_files = self.store().damaged_files();
            status.scrub = Some(self.scrub_status());
        }
        if let Some(fenced_member) = self.fenced_member() {
            describe_fenced(&fenced_member, &mut status);
        }
        status
    }
}

fn describe_member(member: &Member, status: &mut v1::StatusResponse) {
    let identity = member.identity();
    status.node_id = identity.node_id;
    status.cluster_id.clone_from(&identity.cluster_id);
    status.epoch = identity.epoch;

    let metrics = member.metrics();
    status.role = match metrics.state {
        ServerState::Learner => v1::Role::Learner,
        ServerState::Follower => v1::Role::Follower,
        ServerState::Candidate => v1::Role::Candidate,
        ServerState::Leader => v1::Role::Leader,
        ServerState::Shutdown => v1::Role::Unspecified,
    }
    .into();
    status.term = metrics.current_term;
    let last = new_epoch::last_entry(member.store(), member.log());
    (status.last_log_term, status.last_log_index) = (last.term, last.index);
    // A new leader can cut the log before the metrics show its term. The old one would take that for a stale volume.
    let is_current = member.log().vote_term() <= metrics.current_term;
    status.leader_id = metrics.current_leader.filter(|_| is_current).unwrap_or_default();
    status.committed_index =
        metrics.local_committed.as_ref().map_or_default(openraft::LogId::index);
    status.applied_index = metrics.last_applied.as_ref().map_or_default(openraft::LogId::index);
    status.held_index = member.held_index();
    status.append_room = Some(v1::AppendRoom {
        full: member.full().map_or_default(|full| full.cause().to_owned()),
        full_followers: if member.leads() { member.intake().full_followers() } else { Vec::new() },
    });
    status.membership = Some(member.membership_in(&metrics));

    let engine = member.engine_summary();
    status.events = engine.events;
    status.next_position = engine.next_position;
    status.last_us = engine.epoch_us;
    status.streams = engine.streams;
    status.activated = engine.activated;
    status.feature_level = engine.level.number();
    describe_sealed(member, status);
    status.origin = member.origin().map(|origin| v1::OriginStatus {
        from_cluster_id: origin.cluster_id.clone(),
        backup_id: origin.backup_id.clone(),
        position: origin.position,
        last_event_us: origin.last_event_us,
        notices: origin.notices.clone(),
    });
    status.recovery = member.recovery().map(|recovery| v1::RecoveryStatus {
        nonce: recovery.nonce.clone(),
        from_epoch: recovery.from_epoch,
        last_log_term: recovery.end.term,
        last_log_index: recovery.end.index,
        next_position: recovery.next_position,
        at_us: recovery.at_us,
    });
}

fn describe_fenced(fenced_member: &FencedMember, status: &mut v1::StatusResponse) {
    let FencedMember { identity, fence, holdings, .. } = fenced_member;
    status.node_id = identity.node_id;
    status.cluster_id.clone_from(&identity.cluster_id);
    status.epoch = identity.epoch;
    (status.last_log_term, status.last_log_index) = (holdings.end.term, holdings.end.index);
    status.events = holdings.events;
    status.streams = holdings.streams;
    status.next_position = holdings.next_position;
    status.last_us = holdings.last_us;
    status.fence = Some(v1::FenceStatus {
        nonce: fence.nonce.clone(),
        reason: fence.reason.clone(),
        at_us: fence.at_us,
        last_group_term: holdings.last_group.term,
        last_group_index: holdings.last_group.index,
        last_group_digest: holdings.last_group_digest.map_or_default(Vec::from).into(),
        older_copy: fence.older_copy,
    });
}

/// Adds the sealed state: checkpoint and recent seals.
fn describe_sealed(member: &Member, status: &mut v1::StatusResponse) {
    if let Some(checkpoint) = member.store().checkpoint() {
        status.seal = checkpoint.seal;
        status.sealed_position = checkpoint.end_position;
        status.digest = hexadecimal(&checkpoint.digest);
    }
    let seals = member.seals().last().into_iter().map(|Seal { seal, position, digest }| v1::Seal {
        seal,
        position,
        digest: hexadecimal(&digest),
    });
    status.seals = seals.collect();
}

fn hexadecimal(bytes: &[u8]) -> String {
    let digit = |four: u8| char::from_digit(u32::from(four), 16).unwrap_or_default();
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

/// Adds the size of each part of the state, in bytes.
async fn describe_bytes(node: &Node, member: &Member, status: &mut v1::StatusResponse) {
    let (log, store, intake) = (member.log(), member.store(), member.intake());
    status.bytes.insert("overlay".to_owned(), member.engine_summary().overlay_bytes);
    // If the volume cannot be read or does not answer, the sizes of its parts are left out.
    let measured = store.clone();
    let measuring = async {
        let turn = Arc::clone(&node.shared.measuring).lock_owned().await;
        member.offload().run(move || (measured.bytes().unwrap_or_default(), turn)).await.0
    };
    let parts =
        tokio::time::timeout(limits::STATUS_SIZES_TIMEOUT, measuring).await.unwrap_or_default();
    let parts = parts.into_iter().map(|(part, bytes)| (part.to_owned(), bytes));
    status.bytes.extend(parts);
    status.bytes.insert("block_cache".to_owned(), store.cache_bytes());
    status.bytes.insert("log".to_owned(), log.bytes_on_disk());
    status.bytes.insert("log_cache".to_owned(), log.cached_bytes());
    if let Some(total) = intake.disk_total() {
        status.bytes.insert("disk_total".to_owned(), total);
    }
    if let Some(available) = intake.disk_available() {
        status.bytes.insert("disk_available".to_owned(), available);
    }
}

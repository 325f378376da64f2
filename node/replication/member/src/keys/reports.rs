//! Members report their master keys and the state of their backup locations to the leader.

use std::time::Duration;

use futures::future::join_all;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::keys::Keys;
use tokio::time::timeout;

use super::copies::is_local;
use crate::node::Node;
use reckon_raft::{Member, PeerNode, wire};

/// The report of one member.
#[derive(Debug)]
pub struct Report {
    pub name: String,
    pub is_leader: bool,
    pub is_read_replica: bool,
    /// `None`: the member does not answer.
    pub answer: Option<v1::ReportKeysResponse>,
}

/// The report of this member. Also begins the updates of backup locations that are due, or of all.
pub fn report_and_update_locations(
    node: &Node,
    member: &Member,
    again: bool,
) -> v1::ReportKeysResponse {
    let local = node.keys();
    if again {
        local.copies.lock().clear();
    }
    local.copies_wanted.notify_one();
    let seal = *member.checkpoints().borrow();
    let copies =
        local.copies.lock().iter().map(|(url, it)| (url.clone(), it.result.clone())).collect();
    let files = local.files.lock();
    let own = node.environment().keyring.master_keys();
    let ids = own.ids();
    // The file that cannot be loaded may be the last one.
    let newest = local.recent(member).newest_master(&own).filter(|_| files.problems.is_empty());
    let named =
        ids.iter().map(|id| (id.to_string(), files.names.get(id).cloned().unwrap_or_default()));
    v1::ReportKeysResponse {
        master_keys: named.collect(),
        newest_master_key: newest.map_or_default(|key| key.id().to_string()),
        problems: files.problems.clone(),
        seal,
        copies,
    }
}

/// The reports of all members, including learners and the read replicas that answer. The leader calls this. With
/// `again`, they begin to examine all locations: another volume may be mounted there by now.
pub async fn collect(node: &Node, member: &Member, again: bool) -> Vec<Report> {
    let membership = member.metrics().membership_config;
    let progress = member.membership().members;
    let answers = |node_id: u64| {
        let age_ms = progress.iter().find(|it| it.node_id == node_id)?.last_ack_age_ms?;
        Some(Duration::from_millis(age_ms) <= member.answer_age_max())
    };
    let mut requests = Vec::new();
    for (node_id, peer) in membership.nodes() {
        let is_silent_replica = peer.read_replica && answers(*node_id) != Some(true);
        if *node_id != member.identity().node_id && !is_silent_replica {
            requests.push(request_report(member, *node_id, peer, again));
        }
    }
    let mut reports = join_all(requests).await;
    reports.retain(|report| report.answer.is_some() || !report.is_read_replica);
    reports.insert(0, of_leader(node, member, again));
    reports
}

/// The reports of the members that update backup locations.
pub async fn collect_for_locations(
    node: &Node,
    member: &Member,
    keys: &Keys,
    again: bool,
) -> Vec<Report> {
    if keys.locations().iter().any(|url| is_local(url)) {
        return collect(node, member, again).await;
    }
    vec![of_leader(node, member, again)]
}

fn of_leader(node: &Node, member: &Member, again: bool) -> Report {
    Report {
        name: node.options().name.clone(),
        is_leader: true,
        is_read_replica: false,
        answer: Some(report_and_update_locations(node, member, again)),
    }
}

async fn request_report(member: &Member, node_id: u64, peer: &PeerNode, again: bool) -> Report {
    let envelope = Some(wire::envelope(member.identity(), node_id));
    let request = v1::ReportKeysRequest { envelope, examine_again: again };
    let calling = async {
        let mut client = member.connections().control(&peer.peer_address).ok()?;
        Some(client.report_keys(request).await.ok()?.into_inner())
    };
    let answer = timeout(limits::KEY_CALL_TIMEOUT, calling).await.ok().flatten();
    if answer.is_none() {
        member.connections().drop_control(&peer.peer_address);
    }
    Report { name: peer.name.clone(), is_leader: false, is_read_replica: peer.read_replica, answer }
}

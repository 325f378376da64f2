//! Asks the other nodes, before the sole voter of a store leads, whether they have a newer state of the store.
//!
//! The volume may be stale, from a time when the store had one member. No other member calls the sole voter, so the
//! checks of [`crate::recovery::stale_volume`] do not run. It would lead at once, and acknowledge events that the other
//! members never receive.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use reckon_api::v1;
use reckon_base::limits;
use tokio::time::timeout;

use super::stale_volume;
use super::stale_volume::StaleVolume;
use crate::node::Node;
use reckon_raft::Member;
use reckon_raft::new_epoch;

/// What other members have that this one lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NewerState {
    /// A member of the same epoch has newer entries or a newer membership.
    SameEpoch(StaleVolume),
    /// A member is in this newer epoch.
    Epoch(u64),
}

/// Asks all nodes that discovery finds. Errors, timeouts and unreachable nodes do not block leadership: a store of one
/// member must start without a network.
pub async fn find_newer_state(node: &Node, member: &Member) -> Option<NewerState> {
    let looking = async {
        let peers = match node.options().discovery.query_peers().await {
            Ok(peers) => peers,
            Err(error) => {
                tracing::warn!(%error, "the sole voter cannot discover other nodes");
                BTreeSet::new()
            }
        };
        let mut answers: FuturesUnordered<_> = peers
            .iter()
            .map(|peer| member.connections().status(peer, limits::NEWER_STATE_TIMEOUT))
            .collect();
        while let Some(answer) = answers.next().await {
            let newer = answer.ok().and_then(|other| newer_state_of(node, member, &other));
            if newer.is_some() {
                return newer;
            }
        }
        None
    };
    timeout(limits::NEWER_STATE_TIMEOUT, looking).await.unwrap_or_default()
}

fn newer_state_of(node: &Node, member: &Member, other: &v1::StatusResponse) -> Option<NewerState> {
    let own = member.identity();
    let same_store = other.cluster_id == own.cluster_id && other.volume_id != node.volume_id();
    if !same_store || other.fence.is_some() {
        return None;
    }
    if other.epoch > own.epoch {
        return Some(NewerState::Epoch(other.epoch));
    }
    let last = new_epoch::last_entry(member.store(), member.log()).index;
    let membership = member.membership().log_index;
    let same_epoch = other.epoch == own.epoch;
    let behind = same_epoch
        .then(|| stale_volume::detect_stale_sole_voter(own.node_id, last, membership, other));
    behind.flatten().map(NewerState::SameEpoch)
}

//! Keeps a read replica in its store, and measures its lag.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::future::join_all;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_raft::network::Connections;
use tokio::time::{Instant, sleep, timeout};

use crate::fitness::former_entry;
use crate::formation;
use crate::node::Node;

/// Joins the store that discovery finds, which must be `cluster_id` if that is set, and joins it again after a removal
/// or at a new address. Never returns.
pub fn follow(node: Node, cluster_id: Option<String>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let connections = Connections::new(Arc::clone(&node.environment().dial));
        let (mut awaited, mut logged) = (None, None);
        loop {
            let is_current = match node.member() {
                Some(member) => catch_up(&node, &member, &mut awaited).await,
                None => false,
            };
            // In an idle store, a replica that the leader cannot reach is current too.
            let former = node.member().and_then(|member| former_entry(&node, &member));
            let has_moved = former.is_some_and(|it| it.peer_address != node.options().peer_address);
            if is_current && !has_moved {
                logged = None;
            } else if let Err(why) = join(&node, &connections, cluster_id.as_deref()).await
                && logged.as_ref() != Some(&why)
            {
                tracing::warn!(why, "the read replica cannot join its store");
                logged = Some(why);
            }
            sleep(limits::REPLICA_LOOK_INTERVAL).await;
        }
    })
}

/// Waits a limited time until the member has applied a read index. `awaited` keeps the index, with the time before its
/// request, for the next call: a replica that is always some seconds behind has this lag, and not a growing one.
async fn catch_up(node: &Node, member: &Member, awaited: &mut Option<(Instant, u64)>) -> bool {
    if awaited.is_none() {
        let asked_at = Instant::now();
        *awaited = member.raft_reads().next().await.ok().map(|it| (asked_at, it));
    }
    let Some((asked_at, index)) = *awaited else { return false };
    let mut applied = member.applied();
    let applying = applied.wait_for(|applied| applied.next_index > index);
    if !matches!(timeout(limits::REPLICA_CATCH_UP_WAIT, applying).await, Ok(Ok(_))) {
        return false;
    }
    *node.shared.current_at.lock() = Some(asked_at);
    *awaited = None;
    true
}

/// Takes the steps to the membership that are missing. Changes nothing if the node is a member.
async fn join(node: &Node, connections: &Connections, wanted: Option<&str>) -> Result<(), String> {
    node.check_not_fenced().map_err(|error| error.to_string())?;
    let own = node.member().map(|member| member.identity().cluster_id.clone());
    let peers = formation::discover(node.options().discovery.as_ref()).await?;
    let statuses =
        join_all(peers.iter().map(|peer| connections.status(peer, limits::PEER_CALL_TIMEOUT)));
    let found = Store::among(statuses.await.into_iter().flatten(), own.as_deref().or(wanted))?;
    let member = match node.member() {
        Some(member) => member,
        None => formation::join(node, &found.cluster_id, &node.volume_id(), &found.voters)
            .await
            .map_err(|error| error.to_string())?,
    };
    if found.epoch > member.identity().epoch {
        node.fence_for_epoch(&member, found.epoch);
        return Ok(());
    }
    formation::request_addition(node, &member, connections, found.voters).await
}

/// A store that can have read replicas.
#[derive(Debug, PartialEq, Eq)]
struct Store {
    cluster_id: String,
    epoch: u64,
    /// Client addresses.
    voters: Vec<String>,
}

impl Store {
    /// The wanted store, or the only one, in its newest epoch.
    fn among(
        statuses: impl Iterator<Item = v1::StatusResponse>,
        wanted: Option<&str>,
    ) -> Result<Self, String> {
        let is_voter = |it: &v1::StatusResponse| {
            it.fence.is_none() && !matches!(it.role(), v1::Role::Learner | v1::Role::Unspecified)
        };
        let is_wanted = |it: &v1::StatusResponse| wanted.is_none_or(|id| id == it.cluster_id);
        let voters: Vec<_> = statuses.filter(is_voter).filter(is_wanted).collect();
        let ids: BTreeSet<&str> = voters.iter().map(|it| it.cluster_id.as_str()).collect();
        if ids.len() > 1 {
            return Err(format!("discovery finds the stores {ids:?}: set formation.cluster_id"));
        }
        let Some(newest) = voters.iter().max_by_key(|it| (it.epoch, it.feature_level)) else {
            return Err(format!("no voter of the store {} answers", wanted.unwrap_or("to join")));
        };
        // An older leader would ignore the mark, and add an ordinary learner.
        let (level, needed) = (newest.feature_level, FeatureLevel::SEALED_KEYS);
        if level < needed.number() {
            return Err(format!("the store has feature level {level}, and {needed} is needed"));
        }
        let current = voters.iter().filter(|it| it.epoch == newest.epoch);
        Ok(Self {
            cluster_id: newest.cluster_id.clone(),
            epoch: newest.epoch,
            voters: current.map(|it| it.client_address.clone()).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(store: &str, epoch: u64, feature_level: u32) -> v1::StatusResponse {
        v1::StatusResponse {
            cluster_id: store.to_owned(),
            client_address: format!("{store}{epoch}"),
            role: v1::Role::Follower.into(),
            epoch,
            feature_level,
            ..Default::default()
        }
    }

    #[test]
    fn only_voters_of_the_newest_epoch_are_asked() {
        let learner = v1::StatusResponse { role: v1::Role::Learner.into(), ..voter("a", 3, 7) };
        let found = [voter("a", 1, 7), voter("a", 2, 7), voter("b", 4, 7), learner];
        let expected =
            Store { cluster_id: "a".to_owned(), epoch: 2, voters: vec!["a2".to_owned()] };
        assert_eq!(Store::among(found.into_iter(), Some("a")), Ok(expected));
    }

    #[test]
    fn unclear_absent_and_old_stores_are_refused() {
        for (found, wanted, why) in [
            (vec![voter("a", 1, 7), voter("b", 1, 7)], None, "set formation.cluster_id"),
            (vec![voter("a", 1, 7)], Some("b"), "no voter of the store b"),
            (vec![voter("a", 1, 6)], None, "feature level 6, and 7 is needed"),
        ] {
            let refused = Store::among(found.into_iter(), wanted).unwrap_err();
            assert!(refused.contains(why), "{refused}");
        }
    }
}

//! The calls to the members of a store that follow from their status.

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use reckon_api::v1;
use reckon_crds::Consistency;

use super::views::{membership_of_store, membership_seen};
use crate::nodes::Address;
use crate::store::context::Context;
use crate::store::plan::{Checked, Membership};

/// Tells stalled nodes whether a leader has confirmed its quorum. They stay ready only if none has. Without a leader, ready
/// nodes are told too, because they are about to stall. The next reconcile repeats the report.
pub(super) async fn report_majority(
    context: &Context,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
    serves: bool,
) {
    join_all(addresses.iter().zip(answers).map(|(address, answer)| async move {
        if answer.as_ref().is_some_and(|it| it.stall.is_some() || (!serves && it.ready))
            && let Err(error) = context.nodes.report_majority(address, serves).await
        {
            tracing::debug!(pod = address.pod, %error, "the majority was not reported");
        }
    }))
    .await;
}

/// Asks the leader for the result of its last consistency checks. `None` if its version has no such checks.
pub(super) async fn ask_for_consistency(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Option<Checked> {
    let (address, _) = leader(cluster_id?, addresses, answers)?;
    let report = context.nodes.consistency(address).await.ok()?;
    let result = match report.result() {
        v1::ConsistencyResult::Unknown => return None,
        v1::ConsistencyResult::Healthy => Consistency::Healthy,
        v1::ConsistencyResult::Degraded => Consistency::Degraded,
        v1::ConsistencyResult::NoQuorum => Consistency::NoQuorum,
        v1::ConsistencyResult::SplitBrain => Consistency::SplitBrain,
    };
    let problems = report.checks.iter().filter(|check| check.status() == report.result());
    let problems: Vec<&str> = problems.map(|check| check.message.as_str()).collect();
    let logs = report.checks.iter().filter_map(|check| match &check.data {
        Some(v1::check::Data::Log(log)) => Some(log),
        _ => None,
    });
    let diverged = logs.flat_map(|log| {
        let minority = log.divergences.iter().filter(|divergence| divergence.minority);
        minority.map(|divergence| divergence.node_id).chain(log.regressed.iter().copied())
    });
    let diverged = diverged.collect();
    Some(Checked { result, message: problems.join("; "), diverged })
}

/// Asks the leader, for each fenced node, whether the leader's log has the last entry that the node committed.
pub(super) async fn ask_for_fenced_commits(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Vec<Option<bool>> {
    let leader = cluster_id.and_then(|cluster_id| leader(cluster_id, addresses, answers));
    join_all(answers.iter().map(|answer| async move {
        let (leader, _) = leader?;
        let fenced =
            answer.as_ref().filter(|answer| Some(answer.cluster_id.as_str()) == cluster_id)?;
        let fence = fenced.fence.as_ref()?;
        let request = v1::HoldsRequest {
            cluster_id: fenced.cluster_id.clone(),
            log_term: fence.last_group_term,
            log_index: fence.last_group_index,
            digest: fence.last_group_digest.clone(),
        };
        context.nodes.holds(leader, request).await.ok()
    }))
    .await
}

/// Asks each member what the store would contain if it continued with this member. Fenced members report this in their
/// status.
pub(super) async fn ask_for_holdings(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Vec<Option<v1::HoldingsResponse>> {
    join_all(addresses.iter().zip(answers).map(|(address, answer)| async move {
        let answer = answer.as_ref()?;
        let member = answer.node_id != 0 && Some(answer.cluster_id.as_str()) == cluster_id;
        if !member || answer.fence.is_some() {
            return None;
        }
        context.nodes.holdings(address).await.ok()
    }))
    .await
}

/// The nodes of this store that answered and are not fenced.
fn nodes_of_store<'a>(
    cluster_id: &'a str,
    addresses: &'a [Address],
    answers: &'a [Option<v1::StatusResponse>],
) -> impl Iterator<Item = (&'a Address, &'a v1::StatusResponse)> {
    addresses.iter().zip(answers).filter_map(move |(address, answer)| {
        let answer = answer.as_ref()?;
        let is_member = answer.node_id != 0 && answer.cluster_id == cluster_id;
        (is_member && answer.fence.is_none()).then_some((address, answer))
    })
}

/// The leader. If several nodes claim to lead, the newest epoch and membership decide before the term: a node that
/// leads by a replaced membership may have any term.
pub(super) fn leader<'a>(
    cluster_id: &'a str,
    addresses: &'a [Address],
    answers: &'a [Option<v1::StatusResponse>],
) -> Option<(&'a Address, &'a v1::StatusResponse)> {
    nodes_of_store(cluster_id, addresses, answers)
        .filter(|(_, answer)| answer.role() == v1::Role::Leader)
        .max_by_key(|(_, answer)| (answer.epoch, membership_seen(answer), answer.term))
}

/// Asks the leader for the membership; without a known leader, all nodes of this store at once.
pub(super) async fn ask_for_membership(
    context: &Context,
    cluster_id: Option<&str>,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Option<Membership> {
    let cluster_id = cluster_id?;
    if let Some((address, _)) = leader(cluster_id, addresses, answers)
        && let Ok(members) = context.nodes.members(address).await
    {
        return membership_of_store(cluster_id, members);
    }
    let mut asked: FuturesUnordered<_> = nodes_of_store(cluster_id, addresses, answers)
        .map(|(address, _)| context.nodes.members(address))
        .collect();
    while let Some(answer) = asked.next().await {
        if let Some(membership) =
            answer.ok().and_then(|members| membership_of_store(cluster_id, members))
        {
            return Some(membership);
        }
    }
    None
}

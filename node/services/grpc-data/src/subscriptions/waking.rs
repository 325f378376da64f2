//! Runs the dispatcher of a node. It notifies follower streams and subscriptions that wait for new events.

use std::sync::Arc;

use reckon_base::metrics::Metrics;
use reckon_base::supervise::supervise;
use reckon_base::task;
use reckon_delivery::interests::{Interests, dispatch};
use reckon_member::node::Node;
use reckon_raft::Member;

/// Starts the dispatcher and returns the registry of the waiting tasks. The dispatcher begins when the node is a
/// member.
pub fn start(node: &Node, metrics: Metrics) -> Interests {
    let interests = Interests::default();
    task::spawn(keep_dispatching(node.clone(), interests.clone(), metrics));
    interests
}

async fn keep_dispatching(node: Node, interests: Interests, metrics: Metrics) {
    let Some(member) = wait_for_member(&node).await else { return };
    // A restarted dispatcher first notifies all waiting tasks, because the failed one may have missed events.
    let begin = move || dispatch(interests.clone(), member.reader(), member.applied());
    supervise("dispatcher", metrics, begin).await;
}

async fn wait_for_member(node: &Node) -> Option<Arc<Member>> {
    let mut members = node.watch_member();
    let member = members.wait_for(Option::is_some).await.ok()?;
    member.clone()
}

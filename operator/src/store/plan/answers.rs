//! Decides which answers of the nodes count.
//!
//! A superseded leader runs on a stale volume: it is the sole voter of its membership, but other members already had a
//! newer one before it was asked. A sole voter makes each membership itself, so its volume lacks the later ones.

use super::{Checked, LogId, Membership, NodeView, RetentionView};

/// The answers of the nodes of a store. The leader was asked after all nodes had reported their status.
#[derive(Debug, Clone, PartialEq)]
pub struct Answers {
    /// The status of each running pod's node; `None` if the node did not answer.
    pub nodes: Vec<Option<NodeView>>,
    /// The leader's committed membership.
    pub membership: Option<Membership>,
    /// The last result of the leader's consistency checks.
    pub checked: Option<Checked>,
    /// The leader's retention rules.
    pub retention: Option<RetentionView>,
}

impl Answers {
    /// Marks a superseded leader, and discards all its answers except its status.
    #[must_use]
    pub fn discard_superseded(self, cluster_id: Option<&str>) -> Self {
        let superseded = cluster_id.and_then(|id| self.find_superseded_leader(id));
        let Some((position, newest)) = superseded else { return self };
        let mut nodes = self.nodes;
        for node in nodes.iter_mut().flatten() {
            node.leader_has_commits = None;
        }
        if let Some(leader) = &mut nodes[position] {
            leader.superseded_by = Some(newest);
        }
        Self { nodes, membership: None, checked: None, retention: None }
    }

    /// Returns the position of a superseded leader in `nodes`, and the newest membership of the other members.
    fn find_superseded_leader(&self, cluster_id: &str) -> Option<(usize, LogId)> {
        let membership = self.membership.as_ref()?;
        let leader_id = membership.leader_id;
        if membership.voters().any(|voter| voter.node_id != leader_id) {
            return None;
        }
        let members = self.nodes.iter().enumerate().filter_map(|(position, node)| {
            let node = node.as_ref()?;
            let is_member = node.node_id != 0 && node.cluster_id == cluster_id;
            (is_member && node.fence.is_none()).then_some((position, node))
        });
        let (position, leader) = members.clone().find(|(_, node)| node.node_id == leader_id)?;
        let others =
            members.filter(|(_, node)| node.node_id != leader_id && node.epoch >= leader.epoch);
        let newest = others.map(|(_, node)| node.membership_seen).max()?;
        (newest > membership.seen).then_some((position, newest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::plan::{FenceView, Member};

    const STORE: &str = "store";

    fn node(node_id: u64, epoch: u64, log_index: u64) -> NodeView {
        NodeView {
            cluster_id: STORE.to_owned(),
            node_id,
            epoch,
            membership_seen: LogId { log_term: 1, log_index },
            ..NodeView::default()
        }
    }

    fn fenced(view: NodeView, leader_has_commits: Option<bool>) -> NodeView {
        let fence = FenceView {
            nonce: String::new(),
            reason: String::new(),
            last_committed: LogId::default(),
            stale_volume: false,
        };
        NodeView { fence: Some(fence), leader_has_commits, ..view }
    }

    fn led(voters: &[u64], log_index: u64) -> Membership {
        let voter = |&node_id: &u64| Member { node_id, voter: true, ..Member::default() };
        Membership {
            seen: LogId { log_term: 1, log_index },
            leader_id: 1,
            joint: false,
            read_replicas: Vec::new(),
            members: voters.iter().map(voter).collect(),
        }
    }

    #[test]
    fn only_sole_voters_can_be_superseded() {
        for (led, other, is_superseded) in [
            (led(&[1], 4), Some(node(2, 1, 9)), true),
            (led(&[1], 4), Some(node(2, 2, 9)), true),
            // The leader has the newer membership by now.
            (led(&[1], 9), Some(node(2, 1, 9)), false),
            (led(&[1], 4), Some(node(2, 1, 3)), false),
            // The other member is in an old epoch, fenced, or does not answer.
            (led(&[1], 4), Some(node(2, 0, 9)), false),
            (led(&[1], 4), Some(fenced(node(2, 1, 9), None)), false),
            (led(&[1], 4), None, false),
            // With other voters, the leader may simply learn of a newer membership later.
            (led(&[1, 2], 4), Some(node(2, 1, 9)), false),
        ] {
            let nodes = vec![other, Some(node(1, 1, 4)), Some(fenced(node(3, 1, 4), Some(true)))];
            let answers = Answers { nodes, membership: Some(led), checked: None, retention: None };
            let mut expected = answers.clone();
            if is_superseded {
                let superseded_by = Some(LogId { log_term: 1, log_index: 9 });
                expected.nodes[1] = Some(NodeView { superseded_by, ..node(1, 1, 4) });
                expected.nodes[2] = Some(fenced(node(3, 1, 4), None));
                expected.membership = None;
            }
            assert_eq!(answers.discard_superseded(Some(STORE)), expected);
        }
    }
}

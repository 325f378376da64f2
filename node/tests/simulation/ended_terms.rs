//! Checks that a leader appends no report of an earlier term. Its emitters have started without that report, so they
//! would undo the progress in it. A real report outlasts its term in about one of a thousand seeds.

use reckon_node::engine::{Command, SubscriptionCommand};
use reckon_node::node::Node;

/// Proposes a report of the previous term whenever the node begins to lead. Returns only if one is appended.
pub async fn find_late_report(node: &Node) -> anyhow::Error {
    let mut members = node.watch_member();
    let member = members.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
    if let Some(member) = member {
        let report = Command::Subscription(SubscriptionCommand::Advance { advances: Vec::new() });
        let mut roles = member.role_changes();
        while roles.changed().await.is_ok() {
            if let Some(ended) = member.leading_term().and_then(|term| term.checked_sub(1))
                && member.proposer().propose_in_term(report.encode(), ended).await.is_ok()
            {
                return anyhow::anyhow!("a report of term {ended} was appended in a later term");
            }
        }
    }
    std::future::pending().await
}

//! Actions that call nodes. Each request carries the volume or the membership that it was planned for.

use reckon_api::v1;

use super::unsupported;
use crate::nodes::Address;
use crate::store::context::Context;
use crate::store::observe::Observation;
use crate::store::plan::{Action, LogId};

/// Calls a node to carry out an action. `Err(None)`: no node is running.
pub(super) async fn send_to_node(
    context: &Context,
    seen: &Observation,
    action: &Action,
) -> Result<(), Option<tonic::Status>> {
    let nodes = &context.nodes;
    match action {
        Action::Initialise { pod, cluster_id, volume_id } => {
            let request = v1::InitialiseRequest {
                cluster_id: cluster_id.clone(),
                volume_id: volume_id.clone(),
                ..v1::InitialiseRequest::default()
            };
            nodes.initialise(seen.address(pod).ok_or(None)?, request).await.map(drop)
        }
        Action::PromoteStandby { pod, volume_id, approve_loss } => {
            let request = v1::PromoteStandbyRequest {
                volume_id: volume_id.clone(),
                activate: false,
                approve_loss: approve_loss.clone(),
                is_only_founder: true,
            };
            nodes.promote_standby(seen.address(pod).ok_or(None)?, request).await
        }
        Action::Activate { pod, cluster_id } => {
            let request = v1::ActivateRequest { cluster_id: cluster_id.clone() };
            nodes.activate(seen.address(pod).ok_or(None)?, request).await.map(drop)
        }
        Action::Join { pod, cluster_id, volume_id, members } => {
            let request = v1::JoinRequest {
                cluster_id: cluster_id.clone(),
                volume_id: volume_id.clone(),
                members: members.clone(),
            };
            nodes.join(seen.address(pod).ok_or(None)?, request).await.map(drop)
        }
        Action::AddLearner { pod, node_id, volume_id, seen: token } => {
            let joined = seen.observed.pod(pod).and_then(|pod| pod.node.as_ref()).ok_or(None)?;
            let request = v1::AddLearnerRequest {
                node_id: *node_id,
                seen: Some(membership_token(*token)),
                peer_address: joined.peer_address.clone(),
                client_address: joined.client_address.clone(),
                name: pod.clone(),
                volume_id: volume_id.clone(),
                epoch: joined.epoch,
                read_replica: false,
            };
            nodes.add_learner(node_for_changes(seen)?, request).await.map(drop)
        }
        Action::Promote { node_id, seen: token, .. } => {
            let request =
                v1::PromoteRequest { node_id: *node_id, seen: Some(membership_token(*token)) };
            nodes.promote(node_for_changes(seen)?, request).await.map(drop)
        }
        Action::Remove { node_id, seen: token, .. } => {
            let request =
                v1::RemoveRequest { node_id: *node_id, seen: Some(membership_token(*token)) };
            nodes.remove(node_for_changes(seen)?, request).await.map(drop)
        }
        Action::TransferLeader { to_node_id, .. } => {
            let request = v1::TransferLeaderRequest { to_node_id: *to_node_id };
            nodes.transfer_leader(node_for_changes(seen)?, request).await.map(drop)
        }
        Action::RaiseFeatureLevel { .. } => {
            nodes.raise_feature_level(node_for_changes(seen)?).await.map(drop)
        }
        Action::SetRetention { rules } => {
            let request = v1::SetRetentionRequest { retention: Some(rules.clone()) };
            nodes.set_retention(node_for_changes(seen)?, request).await.map(drop)
        }
        Action::Fence { pod, volume_id, nonce, reason, stale_volume } => {
            let request = v1::FenceRequest {
                volume_id: volume_id.clone(),
                nonce: nonce.clone(),
                reason: reason.clone(),
                older_copy: *stale_volume,
            };
            nodes.fence(seen.address(pod).ok_or(None)?, request).await
        }
        Action::Recover { pod, volume_id, nonce, last_log } => {
            let request = v1::RecoverRequest {
                volume_id: volume_id.clone(),
                nonce: nonce.clone(),
                last_log_term: last_log.log_term,
                last_log_index: last_log.log_index,
            };
            nodes.recover(seen.address(pod).ok_or(None)?, request).await.map(drop)
        }
        Action::SetAside { pod, volume_id, nonce } => {
            let request =
                v1::SetAsideRequest { volume_id: volume_id.clone(), nonce: nonce.clone() };
            nodes.set_aside(seen.address(pod).ok_or(None)?, request).await.map(drop)
        }
        _ => Err(unsupported(action)),
    }
    .map_err(Some)
}

/// The node that gets membership changes: the leader, or any member, which forwards them.
fn node_for_changes(seen: &Observation) -> Result<&Address, Option<tonic::Status>> {
    let observed = &seen.observed;
    let mut members = observed.membership.iter().flat_map(|membership| &membership.members);
    observed
        .leader()
        .or_else(|| members.find_map(|member| observed.pod_of(member.node_id)))
        .and_then(|pod| seen.address(&pod.name))
        .ok_or(None)
}

fn membership_token(seen: LogId) -> v1::MembershipToken {
    v1::MembershipToken { log_term: seen.log_term, log_index: seen.log_index }
}

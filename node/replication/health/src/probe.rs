//! One probe of one member: is it reachable, has it the expected identity, and can it read its store?

use std::time::Duration;

use reckon_api::v1;
use reckon_base::environment::Environment;
use reckon_base::limits;
use reckon_engine::storage::Identity;
use reckon_member::node::Node;
use reckon_raft::network::Connections;
use tokio::time::{Instant, timeout};

use crate::roster::Outcome;

/// Sends probes.
#[derive(Debug, Clone)]
pub struct Probes {
    pub connections: Connections,
    pub environment: Environment,
}

impl Probes {
    /// Probes a member of the store that `own` belongs to.
    pub async fn probe(
        &self,
        own: &Identity,
        member: &v1::Member,
        kind: v1::ProbeType,
        limit: Duration,
    ) -> Outcome {
        let at_us = (self.environment.clock)();
        let began = Instant::now();
        let answer = self.request(own, member, kind, limit).await;
        let took_us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        Outcome { at_us, took_us, answer: answer.map_err(truncate_reason) }
    }

    async fn request(
        &self,
        own: &Identity,
        member: &v1::Member,
        kind: v1::ProbeType,
        limit: Duration,
    ) -> Result<(), String> {
        let address = &member.peer_address;
        let store = match kind {
            v1::ProbeType::Ping => {
                return timeout(limit, self.environment.dial.reach(address))
                    .await
                    .map_err(|_elapsed| format!("no answer within {} ms", limit.as_millis()))?
                    .map_err(|error| error.to_string());
            }
            v1::ProbeType::Rpc | v1::ProbeType::Unspecified => false,
            v1::ProbeType::Store => true,
        };
        let answer =
            self.connections.probe(address, v1::ProbeRequest { store, voters: false }, limit).await;
        let answer = answer.map_err(|status| status.message().to_owned())?;
        // The next probe resolves the name again: a pod keeps its name and changes its address.
        verify_identity(own, member, &answer)
            .inspect_err(|_| self.connections.drop_control(address))?;
        answer.stall.map_or(Ok(()), |stall| Err(stall.message))
    }
}

/// Whether an address accepts a new connection of this node.
pub(crate) async fn reaches(node: &Node, address: &str) -> bool {
    let connecting = node.environment().dial.reach(address);
    matches!(timeout(limits::CONSISTENCY_ANSWER_TIMEOUT, connecting).await, Ok(Ok(())))
}

/// Checks that the answer comes from the member that was probed.
fn verify_identity(
    own: &Identity,
    member: &v1::Member,
    answer: &v1::ProbeResponse,
) -> Result<(), String> {
    if answer.cluster_id.is_empty() {
        return Err("the node at its address belongs to no store".to_owned());
    }
    if answer.cluster_id != own.cluster_id {
        let other = &answer.cluster_id;
        return Err(format!("the node at its address belongs to another store, {other}"));
    }
    if answer.node_id != member.node_id {
        return Err(format!("the node at its address is member {}", answer.node_id));
    }
    Ok(())
}

fn truncate_reason(mut why: String) -> String {
    let end = (0..=limits::PROBE_ERROR_BYTES_MAX).rev().find(|end| why.is_char_boundary(*end));
    if why.len() > limits::PROBE_ERROR_BYTES_MAX {
        why.truncate(end.unwrap_or_default());
    }
    why
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_of_another_node_is_a_failure() {
        let own = Identity {
            node_id: 1,
            cluster_id: "orders".to_owned(),
            epoch: 1,
            format_version: reckon_engine::storage::FORMAT_VERSION,
        };
        let member = v1::Member { node_id: 2, ..v1::Member::default() };
        for (cluster_id, node_id, expect) in [
            ("orders", 2, None),
            ("orders", 5, Some("is member 5")),
            ("billing", 2, Some("another store, billing")),
            ("", 0, Some("belongs to no store")),
        ] {
            let cluster_id = cluster_id.to_owned();
            let answer = v1::ProbeResponse { cluster_id, node_id, ..v1::ProbeResponse::default() };
            let found = verify_identity(&own, &member, &answer).err();
            match expect {
                None => assert_eq!(found, None),
                Some(part) => {
                    assert!(found.as_ref().is_some_and(|why| why.contains(part)), "{found:?}");
                }
            }
        }
    }

    #[test]
    fn long_reason_is_cut_at_character_boundary() {
        let long = "ä".repeat(limits::PROBE_ERROR_BYTES_MAX);
        let cut = truncate_reason(long);
        assert_eq!(cut.len(), limits::PROBE_ERROR_BYTES_MAX);
        assert_eq!(truncate_reason(format!("a{cut}")).len(), limits::PROBE_ERROR_BYTES_MAX - 1);
        assert_eq!(truncate_reason("short".to_owned()), "short");
    }
}

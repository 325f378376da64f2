//! Checks that the members share a `file://` folder of archives. Otherwise one disk would have the only copy.

use futures::future::join_all;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::archives::ArchiveObject;
use reckon_raft::{Member, wire};
use tokio::time::timeout;

use super::ArchiveError;

/// Fails if another voter does not find an object that the leader has written. A voter that does not answer is ignored,
/// so that archiving goes on while it is down.
pub(super) async fn check(member: &Member, object: &ArchiveObject) -> Result<(), ArchiveError> {
    let membership = member.metrics().membership_config;
    let others = membership.voter_ids().filter(|node_id| *node_id != member.identity().node_id);
    let find_lack = async |node_id| {
        let peer = membership.get_node(&node_id)?;
        let request = v1::FindArchiveObjectRequest {
            envelope: Some(wire::envelope(member.identity(), node_id)),
            id: object.id.to_string(),
        };
        let mut client = member.connections().control(&peer.peer_address).ok()?;
        let finding = timeout(limits::ARCHIVE_FIND_TIMEOUT, client.find_archive_object(request));
        let answer = finding.await.ok()?.ok()?.into_inner();
        (!answer.found).then(|| peer.name.clone())
    };
    let lacking = join_all(others.map(find_lack)).await.into_iter().flatten().next();
    lacking.map_or(Ok(()), |member| Err(ArchiveError::NotShared { member }))
}

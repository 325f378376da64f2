//! Registers backup locations with the leader, so that erasures reach them.

use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::keys::{KeyCommand, Keys};
use reckon_member::keys;
use reckon_member::node::Node;
use reckon_member::raft::{Member, wire as peer_wire};
use reckon_requests::consistency;
use reckon_requests::leading::until;
use reckon_requests::refusals::OrStatus as _;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// Registers a backup location. Returns the keys to copy there: they include every erasure that does not reach the
/// location by itself.
pub(super) async fn register_location(
    node: &Node,
    member: &Member,
    url: &str,
) -> Result<Keys, Status> {
    let deadline = Instant::now() + limits::BACKUP_SEAL_TIMEOUT;
    if let Some((leader, peer)) = member.other_leader() {
        let envelope = Some(peer_wire::envelope(member.identity(), leader));
        let mut client = member.connections().control(&peer.peer_address).or_status()?;
        let call =
            client.add_key_location(v1::AddKeyLocationRequest { envelope, url: url.to_owned() });
        match timeout_at(deadline, call).await {
            Ok(Ok(_)) => {}
            Ok(Err(status)) if Reason::of(&status).is_some() => return Err(status),
            Ok(Err(_)) | Err(_) => {
                member.connections().drop_control(&peer.peer_address);
                return Err(Reason::NoQuorum.plain("the leader cannot be reached from this node"));
            }
        }
    } else {
        until(deadline, keys::propose(node, member, KeyCommand::AddLocation(url.to_owned())))
            .await?;
    }
    consistency::ensure(member, None, deadline).await?;
    Ok(member.reader().keys())
}

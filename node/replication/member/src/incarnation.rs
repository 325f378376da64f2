//! Keeps the incarnation of the store: see [`Incarnation`]. A leader on a copied volume marks the store as a copy. A
//! follower on a copied volume has joined its leader's store, whichever that is.

use reckon_api::v1;
use reckon_backup::NewPlace;
use reckon_base::limits;
use reckon_engine::engine::{Command, FeatureLevel, Incarnation, IncarnationCommand, Outcome};
use reckon_engine::storage::blocking;
use tokio::time::timeout;

use crate::keys::{KeyError, random};
use crate::node::Node;
use reckon_raft::proposer::ProposeError;
use reckon_raft::{Member, wire};

/// What a caller knows about the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Declared {
    Nothing,
    /// It is no longer a copy.
    Successor,
    /// It is a copy, because a backup has a history that it lacks.
    Copy,
}

/// The incarnation in whose name this member changes backups and archives; `None` if the feature level has none yet.
pub async fn settle(
    node: &Node,
    member: &Member,
    declared: Declared,
) -> Result<Option<Incarnation>, KeyError> {
    let place = node.keys().new_place.lock().clone();
    let copied = place.as_ref().map(NewPlace::id);
    if member.levels().current() < FeatureLevel::SEALED_KEYS {
        return Ok(copied.map(|id| Incarnation { id, is_copy: true }));
    }
    let mut settled = blocking::read(member.engine()).incarnation();
    if settled.is_some() && copied.is_none() && declared == Declared::Nothing {
        return Ok(settled);
    }
    if let Some(term) = member.leading_term() {
        let id = u64::from_le_bytes(random(node));
        let last = match declared {
            Declared::Nothing => IncarnationCommand::Begin(id),
            Declared::Successor => IncarnationCommand::TakeOver(id),
            Declared::Copy => IncarnationCommand::Copied(id),
        };
        for command in copied.map(IncarnationCommand::Copied).into_iter().chain([last]) {
            let proposing =
                member.proposer().propose_in_term(Command::Incarnation(command).encode(), term);
            let outcome = timeout(limits::KEY_CALL_TIMEOUT, proposing)
                .await
                .or(Err(ProposeError::Unknown))??;
            let Outcome::Incarnation(incarnation) = outcome else { return Err(KeyError::Outcome) };
            settled = Some(incarnation);
        }
    } else {
        settled = Some(ask_leader(member, declared).await.ok_or(ProposeError::Unknown)?);
    }
    // Until the place is recorded, a restarted member abstains again.
    let place = place.filter(|_| !member.abstention().is_active());
    if let Some(place) = place.filter(|_| blocking::read(member.engine()).incarnation() == settled)
    {
        match member.offload().run(move || place.record()).await {
            Ok(()) => *node.keys().new_place.lock() = None,
            Err(error) => tracing::warn!(%error, "the new place of the volume cannot be recorded"),
        }
    }
    Ok(settled)
}

async fn ask_leader(member: &Member, declared: Declared) -> Option<Incarnation> {
    let (leader, peer) = member.other_leader()?;
    let request = v1::GetIncarnationRequest {
        envelope: Some(wire::envelope(member.identity(), leader)),
        take_over: declared == Declared::Successor,
        is_copy: declared == Declared::Copy,
    };
    let mut client = member.connections().control(&peer.peer_address).ok()?;
    let Ok(Ok(answer)) = timeout(limits::KEY_CALL_TIMEOUT, client.get_incarnation(request)).await
    else {
        member.connections().drop_control(&peer.peer_address);
        return None;
    };
    Some(Incarnation { id: answer.get_ref().id, is_copy: answer.get_ref().is_copy })
}

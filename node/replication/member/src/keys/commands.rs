//! Proposes commands about keys. Only the leader calls this.

use std::time::Duration;

use reckon_base::limits;
use reckon_engine::encryption::{KeyId, KeyUnavailable};
use reckon_engine::engine::keys::{Key, KeyCommand, KeyOutcome, NewKey};
use reckon_engine::engine::{Command, Outcome, ReadError, Refusal};
use tokio::time::sleep;

use super::require_master;
use crate::node::Node;
use reckon_raft::Member;
use reckon_raft::proposer::ProposeError;

/// The pause before keys are wrapped again with a new master key.
const OUTDATED_PAUSE: Duration = Duration::from_millis(5);

/// Why the keys were not changed.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error(transparent)]
    Refused(Refusal),
    #[error(transparent)]
    Unavailable(#[from] KeyUnavailable),
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The members have no master key in common. The text names one member and its state.
    #[error("all members need the same master key in encryption.master_keys_dir, but {0}")]
    NoCommonMaster(String),
    #[error("a command about keys had an unexpected outcome")]
    Outcome,
}

/// Proposes a command. Small ones are also accepted while appends are refused.
pub async fn propose(
    node: &Node,
    member: &Member,
    command: KeyCommand,
) -> Result<KeyOutcome, KeyError> {
    if matches!(command, KeyCommand::SetRule(_)) {
        // The rule can take effect after the caller has given up.
        node.keys().note_rule();
    }
    let uses_space = matches!(command, KeyCommand::Create(_) | KeyCommand::Rewrap(_));
    let (proposer, command) = (member.proposer(), Command::Key(command).encode());
    let outcome = if uses_space {
        proposer.propose(command).await?
    } else {
        proposer.propose_removal(command).await?
    };
    conclude(node, member, outcome)
}

/// Like [`propose`], for a command that rests on what this node has found in its term as leader.
pub(super) async fn propose_in_term(
    node: &Node,
    member: &Member,
    command: KeyCommand,
    term: u64,
) -> Result<KeyOutcome, KeyError> {
    let outcome = member.proposer().propose_in_term(Command::Key(command).encode(), term).await?;
    conclude(node, member, outcome)
}

fn conclude(node: &Node, member: &Member, outcome: Outcome) -> Result<KeyOutcome, KeyError> {
    // The next append must use the new state.
    node.keys().current(member);
    match outcome {
        Outcome::Key(outcome) => Ok(outcome),
        Outcome::Refused(refusal) => Err(KeyError::Refused(refusal)),
        _ => Err(KeyError::Outcome),
    }
}

/// Returns the key of each name, which may be erased. Creates or offers one for each name that has none. The caller
/// sets the deadline.
pub async fn create(node: &Node, member: &Member, names: &[String]) -> Result<Vec<Key>, KeyError> {
    let mut keys = Vec::with_capacity(names.len());
    for names in names.chunks(limits::KEY_COMMAND_KEYS_MAX) {
        loop {
            let master = require_master(node, member).await?;
            let new_key = |name: &String| {
                let id = KeyId(random(node));
                NewKey { name: name.clone(), id, wrapped: master.wrap(id, &random(node)) }
            };
            let command = KeyCommand::Create(names.iter().map(new_key).collect());
            match propose(node, member, command).await {
                Ok(outcome) => break keys.extend(outcome.keys),
                // The master key was replaced meanwhile.
                Err(KeyError::Refused(Refusal::Outdated)) => sleep(OUTDATED_PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(keys)
}

/// Erases a key in the store. The copies beside backups follow in the background.
pub async fn erase(node: &Node, member: &Member, name: String) -> Result<KeyOutcome, KeyError> {
    let outcome =
        propose(node, member, KeyCommand::Erase { name, id: KeyId(random(node)) }).await?;
    for key in &outcome.keys {
        node.environment().keyring.forget(key.id);
    }
    Ok(outcome)
}

pub fn random<const N: usize>(node: &Node) -> [u8; N] {
    let mut bytes = [0; N];
    (node.environment().random)(&mut bytes);
    bytes
}

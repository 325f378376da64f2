//! The leader changes the master key of the store once all members have a newer one, and then rewraps all keys.

use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_engine::encryption::{KeyUnavailable, Keyring, MasterKey, MasterKeyId};
use reckon_engine::engine::keys::{KeyCommand, Keys, Rewrapped};
use reckon_engine::engine::{Command, StateReader};
use tokio::time::timeout;

use super::commands::propose_in_term;
use super::reports::Report;
use super::{KeyError, propose, reports};
use crate::incarnation::{self, Declared};
use crate::node::Node;
use reckon_raft::Member;
use reckon_raft::proposer::ProposeError;

/// Returns the master key of the store. Sets it first if the store has none.
pub async fn require_master(node: &Node, member: &Member) -> Result<MasterKey, KeyError> {
    let id = match node.keys().current(member).master() {
        Some(id) => id,
        None => use_newest_master(node, member).await?,
    };
    let own = node.environment().keyring.master_keys();
    Ok(own.get(id).cloned().ok_or(KeyUnavailable::MasterKeyMissing(id))?)
}

/// Updates the metrics, and rotates while this node is the leader. Never returns.
pub(super) async fn run(node: Node, metrics: Metrics) {
    let (mut logged, mut requested_seal) = (None, 0);
    loop {
        tokio::time::sleep(limits::KEYS_LOOK_INTERVAL).await;
        let Some(member) = node.member() else { continue };
        let keys = node.keys().recent(&member);
        let own = node.environment().keyring.master_keys();
        let missing = super::used_masters(&keys).into_iter().filter(|id| own.get(*id).is_none());
        metrics.keys().set_keys(&keys, missing.count());
        if node.keys().new_place.lock().is_some() && node.started().is_ok() {
            // The next round repeats a failed attempt.
            let _ = incarnation::settle(&node, &member, Declared::Nothing).await;
        }
        if keys.master().is_none() || !member.leads_open_store() || node.started().is_err() {
            continue;
        }
        // An earlier rotation is completed also while the next one cannot begin.
        let begun = begin_rotation(&node, &member, &keys).await;
        let completed = complete_rotation(&node, &member, &mut requested_seal).await;
        let error = begun.and(completed).err().map(|error| error.to_string());
        if error.is_some() && error != logged {
            tracing::warn!(error = error.as_deref(), "the master keys are not as needed");
        }
        logged = error;
    }
}

async fn begin_rotation(node: &Node, member: &Member, keys: &Keys) -> Result<(), KeyError> {
    let own = node.environment().keyring.master_keys();
    // The folder may be the wrong one. Keys that were wrapped with its files would be lost when it is corrected.
    if let Some(missing) = keys.masters().keys().find(|id| own.get(**id).is_none()) {
        return Err(KeyUnavailable::MasterKeyMissing(*missing).into());
    }
    if keys.newest_master(&own).map(|key| key.id()) != keys.master() {
        use_newest_master(node, member).await?;
    }
    Ok(())
}

async fn use_newest_master(node: &Node, member: &Member) -> Result<MasterKeyId, KeyError> {
    // In a later term, another leader may have retired this key.
    let term = member.leading_term().ok_or(ProposeError::NotLeader)?;
    let own = node.environment().keyring.master_keys();
    let newest = node.keys().current(member).newest_master(&own).map(|key| key.id());
    let text = newest.map(|id| id.to_string());
    // An append waits for the first master key.
    let is_first = node.keys().current(member).master().is_none();
    for Report { name, answer, is_read_replica, .. } in reports::collect(node, member, false).await
    {
        let state = match answer {
            _ if is_first && is_read_replica => continue,
            None => "does not answer".to_owned(),
            Some(it) if text.as_ref() == Some(&it.newest_master_key) => continue,
            Some(it) if !it.problems.is_empty() => format!("reports: {}", it.problems[0]),
            Some(it) if it.master_keys.is_empty() => "has none".to_owned(),
            Some(it) if it.newest_master_key.is_empty() => "has only retired ones".to_owned(),
            Some(_) => "has another last file than the leader".to_owned(),
        };
        return Err(KeyError::NoCommonMaster(format!("{name} {state}")));
    }
    let id = newest.ok_or_else(|| KeyError::NoCommonMaster("the leader has none".to_owned()))?;
    if in_time(propose_in_term(node, member, KeyCommand::UseMaster(id), term)).await??.changed {
        tracing::info!(%id, "the store uses a new master key");
    }
    Ok(id)
}

/// Rewraps the keys that have an old master key. Then requests a seal, so that no checkpoint needs that master key.
async fn complete_rotation(
    node: &Node,
    member: &Member,
    requested_seal: &mut u64,
) -> Result<(), KeyError> {
    let master = require_master(node, member).await?;
    for page in 0.. {
        let keys = node.keys().current(member);
        if keys.masters().keys().all(|id| *id == master.id()) {
            break;
        }
        if page >= keys.pages() {
            return Ok(());
        }
        let (reader, keyring, master) =
            (member.reader(), node.environment().keyring.clone(), master.clone());
        let batch =
            member.offload().run(move || rewrap_page(&reader, page, &keyring, &master)).await?;
        if !batch.is_empty() {
            in_time(propose(node, member, KeyCommand::Rewrap(batch))).await??;
        }
    }
    let (needed, durable) =
        (node.keys().current(member).rotation_seal(), *member.checkpoints().borrow());
    if needed > durable.max(*requested_seal) {
        in_time(member.proposer().propose_regardless(Command::Seal.encode())).await??;
        *requested_seal = needed;
    }
    Ok(())
}

/// Rewraps the keys of a page that have another master key.
fn rewrap_page(
    reader: &StateReader,
    page: u64,
    keyring: &Keyring,
    master: &MasterKey,
) -> Result<Vec<Rewrapped>, KeyError> {
    let live =
        reader.key_page(page)?.keys.into_iter().filter_map(|key| Some((key.id, key.wrapped?)));
    let rewrapped = live.filter(|(_, old)| old.master != master.id()).map(|(id, old)| {
        Ok(Rewrapped { id, from: old.master, wrapped: keyring.rewrap(id, &old, master)? })
    });
    rewrapped.collect()
}

async fn in_time<T>(proposing: impl Future<Output = T>) -> Result<T, ProposeError> {
    timeout(limits::KEY_CALL_TIMEOUT, proposing).await.map_err(|_elapsed| ProposeError::Unknown)
}

//! Fences members that must not take part in Raft, and carries out decisions about them.
//!
//! An epoch is a generation of the store's history. A new one begins when a store continues after a lost quorum, or
//! is restored.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use reckon_base::task;
use reckon_engine::engine::StateReader;
use reckon_engine::storage::{Fence, Identity, LogPosition, Recovery, SetAside};
use reckon_raft::abstention::Cause;

use super::contradiction::Contradiction;
use super::fenced_member::FencedMember;
use super::holdings::replay_log;
use super::sole_voter;
use super::sole_voter::NewerState;
use super::stale_volume::StaleVolume;
use crate::node::{Node, NodeError};
use reckon_raft::Member;
use reckon_raft::new_epoch;

/// Why a request about a fenced member, or about set-aside folders, was not executed.
#[derive(Debug, thiserror::Error)]
pub enum FencingError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(
        "this node is not fenced: only a fenced member can be recovered, exported or set aside"
    )]
    NotFenced,
    #[error("this member is fenced with nonce {own}, not with {asked}")]
    WrongNonce { asked: String, own: String },
    /// The log has changed since the caller read it.
    #[error(
        "the request is for a log that ends at term {}, index {}, but this log ends at term {}, index {}",
        asked.term, asked.index, own.term, own.index
    )]
    WrongEnd { asked: LogPosition, own: LogPosition },
    #[error("this volume has no set-aside folder `{0}`")]
    SetAsideNotFound(String),
}

impl Node {
    /// The fenced member of this volume. `None` if the volume's member is not fenced.
    pub fn fenced_member(&self) -> Option<Arc<FencedMember>> {
        self.shared.fenced_member.read().clone()
    }

    /// Refuses a request that a fenced member must not execute.
    pub fn check_not_fenced(&self) -> Result<(), NodeError> {
        let fence = self.fence_in_force();
        fence.map_or(Ok(()), |Fence { nonce, reason, .. }| Err(NodeError::Fenced { nonce, reason }))
    }

    pub(crate) fn fence_in_force(&self) -> Option<Fence> {
        let fenced = self.shared.fenced.load(Ordering::SeqCst);
        fenced.then(|| self.shared.store.member_fence()).flatten()
    }

    /// Fences the member of this volume durably. Requests are refused from here on, and the process has to restart.
    pub async fn fence(&self, volume_id: &str, fence: Fence) -> Result<(), NodeError> {
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_volume(volume_id)?;
        let store = self.shared.store.clone();
        if store.identity().is_none() {
            return Err(NodeError::NotInitialised);
        }
        let known = store.member_fence().is_some_and(|known| known.older_copy);
        let mut fence = Fence { older_copy: fence.older_copy || known, ..fence };
        // The fence replaces the record of the damage.
        if let Some(damage) = store.log_damage() {
            fence.reason = format!("{}; {}", fence.reason, Cause::Damage(damage));
        }
        let written = fence.clone();
        let writing = self.environment().offload.run(move || store.fence_member(written));
        writing.await.map_err(NodeError::failed("be fenced"))?;
        self.shared.fenced.store(true, Ordering::SeqCst);
        tracing::warn!(reason = fence.reason, nonce = fence.nonce, "this member is fenced");
        let mut fenced_member = self.shared.fenced_member.write();
        if let Some(known) = fenced_member.take() {
            *fenced_member = Some(Arc::new(FencedMember { fence, ..Arc::unwrap_or_clone(known) }));
        } else {
            self.shared.restart.send_replace(Some("this member is fenced".to_owned()));
        }
        drop(fenced_member);
        Ok(())
    }

    /// Makes the store continue with this fenced member as its only one, in a new epoch. Identity, epoch and the
    /// removal of the fence are one transaction. The log follows when the member starts, also after a crash.
    pub async fn recover(
        &self,
        volume_id: &str,
        nonce: &str,
        seen: LogPosition,
    ) -> Result<Arc<Member>, FencingError> {
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_volume(volume_id)?;
        let store = self.shared.store.clone();
        if let (Some(recovery), Some(member)) = (store.recovery(), self.member())
            && recovery.nonce == nonce
        {
            return Ok(member);
        }
        let fenced_member = self.fenced_for(nonce)?;
        let holdings = fenced_member.holdings;
        if holdings.end != seen {
            return Err(FencingError::WrongEnd { asked: seen, own: holdings.end });
        }
        let from_epoch = fenced_member.identity.epoch;
        let epoch = new_epoch::next_epoch(from_epoch);
        let identity = Identity { epoch, ..fenced_member.identity.clone() };
        let recovery = Recovery {
            nonce: nonce.to_owned(),
            from_epoch,
            end: holdings.end,
            next_position: holdings.next_position,
            at_us: (self.environment().clock)(),
        };
        let becoming = identity.clone();
        let writing = self.environment().offload.run(move || store.recover(becoming, recovery));
        writing.await.map_err(NodeError::failed("begin a new epoch"))?;
        tracing::warn!(epoch, nonce, "the store continues with this member in a new epoch");
        let started = self.start_member(identity, fenced_member.log.clone(), false).await;
        let member = started.map_err(NodeError::failed("begin a new epoch"))?;
        *self.shared.fenced_member.write() = None;
        self.shared.fenced.store(false, Ordering::SeqCst);
        Ok(member)
    }

    /// Reads the state that the fenced member of this volume has after its whole log.
    pub async fn fenced_reader(&self, volume_id: &str) -> Result<StateReader, FencingError> {
        self.check_volume(volume_id)?;
        let fenced = self.fenced_member().ok_or(FencingError::NotFenced)?;
        let replay = || async {
            let replayed = replay_log(self.store(), &fenced.log, fenced.holdings.end).await;
            let (engine, _) = replayed.map_err(NodeError::failed("replay its log"))?;
            let reader = StateReader::new(Arc::new(engine.into()));
            Ok(reader.with_keyring(self.environment().keyring.clone()))
        };
        fenced.reader.get_or_try_init(replay).await.cloned()
    }

    /// Makes the next start set aside everything on this volume, and returns the folder's name. The process has to
    /// restart.
    pub async fn set_aside(&self, volume_id: &str, nonce: &str) -> Result<String, FencingError> {
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_volume(volume_id)?;
        let fenced_member = self.fenced_for(nonce)?;
        let Identity { node_id, epoch, .. } = fenced_member.identity;
        let name = format!("{node_id}-{epoch}-{nonce}");
        let (store, folder) = (self.shared.store.clone(), name.clone());
        let writing = self.environment().offload.run(move || store.set_aside_all(&folder));
        writing.await.map_err(NodeError::failed("be set aside"))?;
        tracing::warn!(
            nonce,
            folder = name,
            "the contents of this volume are set aside at the next start"
        );
        let why = "the contents of this volume are to be set aside".to_owned();
        self.shared.restart.send_replace(Some(why));
        Ok(name)
    }

    /// Lists the folders that are set aside on this volume.
    pub async fn list_set_aside(&self) -> Result<Vec<SetAside>, NodeError> {
        let store = self.shared.store.clone();
        let listing = self.environment().offload.run(move || store.list_set_aside());
        listing.await.map_err(NodeError::failed("list its set-aside folders"))
    }

    /// Deletes a set-aside folder of this volume permanently. Returns its size in bytes.
    pub async fn delete_set_aside(&self, volume_id: &str, name: &str) -> Result<u64, FencingError> {
        let _one_at_a_time = self.shared.deleting.lock().await;
        self.check_volume(volume_id)?;
        let (store, folder) = (self.shared.store.clone(), name.to_owned());
        let deleting = self.environment().offload.run(move || store.delete_set_aside(&folder));
        let deleted = deleting.await.map_err(NodeError::failed("delete a set-aside folder"))?;
        let bytes = deleted.ok_or_else(|| FencingError::SetAsideNotFound(name.to_owned()))?;
        tracing::warn!(name, bytes, "a set-aside folder is deleted");
        Ok(bytes)
    }

    /// Returns the fenced member if it was fenced with this nonce.
    fn fenced_for(&self, nonce: &str) -> Result<Arc<FencedMember>, FencingError> {
        let fenced_member = self.fenced_member().ok_or(FencingError::NotFenced)?;
        let own = &fenced_member.fence.nonce;
        if own == nonce {
            return Ok(fenced_member);
        }
        Err(FencingError::WrongNonce { asked: nonce.to_owned(), own: own.clone() })
    }

    /// Fences this member when its store has continued without it in a newer epoch: what members of the old epoch still
    /// commit would be lost.
    pub(crate) async fn fence_on_newer_epoch(self, member: Arc<Member>) {
        let mut newer = member.newer_epoch();
        let Ok(epoch) = newer.wait_for(|epoch| *epoch > 0).await.map(|epoch| *epoch) else {
            return;
        };
        self.write_own_fence(old_epoch_fence(member.identity().epoch, epoch)).await;
    }

    /// Allows the sole voter of a store to become leader, unless other members have a newer state of the store.
    pub(crate) async fn allow_elections_unless_stale(self, member: Arc<Member>) {
        match sole_voter::find_newer_state(&self, &member).await {
            None => member.allow_elections(),
            Some(NewerState::SameEpoch(found)) => self.fence_for(stale_volume_fence(found)),
            Some(NewerState::Epoch(epoch)) => self.fence_for_epoch(&member, epoch),
        }
    }

    /// Fences this member because its store has continued in a newer epoch.
    pub(crate) fn fence_for_epoch(&self, member: &Member, newer: u64) {
        self.fence_for(old_epoch_fence(member.identity().epoch, newer));
    }

    /// Fences this member because a leader sent other entries than this member has applied.
    pub fn fence_for_contradiction(&self, contradiction: Contradiction) {
        let nonce = contradiction.nonce();
        self.fence_for(Fence { nonce, reason: contradiction.to_string(), ..Fence::default() });
    }

    /// Fences this member because its volume is stale.
    pub fn fence_for_stale_volume(&self, found: StaleVolume) {
        self.fence_for(stale_volume_fence(found));
    }

    fn fence_for(&self, fence: Fence) {
        // One fence suffices; more requests may follow before the process ends.
        if self.shared.fenced.swap(true, Ordering::SeqCst) {
            return;
        }
        let node = self.clone();
        task::spawn_on(&self.shared.upkeep, async move { node.write_own_fence(fence).await });
    }

    /// Fences this member on its own initiative. If the fence cannot be written, the process restarts nevertheless.
    async fn write_own_fence(&self, fence: Fence) {
        let fence = Fence { at_us: (self.environment().clock)(), ..fence };
        let why = fence.reason.clone();
        if let Err(error) = self.fence(&self.volume_id(), fence).await {
            tracing::error!(why = %error, "this member cannot be fenced");
            self.shared.restart.send_replace(Some(why));
        }
    }
}

/// The fence of a member on a stale volume.
fn stale_volume_fence(found: StaleVolume) -> Fence {
    let nonce = match found {
        StaleVolume::Forgot { held, last, .. } => format!("older-copy-{last}-{held}"),
        StaleVolume::Replaced { at, .. } => format!("older-copy-{at}"),
        StaleVolume::Outvoted { leader_id, term, .. } => format!("older-copy-{leader_id}-{term}"),
    };
    Fence { nonce, reason: found.to_string(), older_copy: true, ..Fence::default() }
}

/// The fence of a member of an old epoch.
fn old_epoch_fence(own: u64, newer: u64) -> Fence {
    let reason = format!("the store continued in epoch {newer} without this member of epoch {own}");
    Fence { nonce: format!("epoch-{newer}"), reason, ..Fence::default() }
}

//! Repairs damaged sealed files. A damaged file is fenced, and [rebuilt](crate::rebuilder) with the blocks of other
//! members.
//!
//! These may have merged the file, or run a release that sends only whole files. But members with the same number of
//! seals have the same contents. So the member then replaces its list of files by that of such a member.
//!
//! If apply meets the damage, the member cannot continue without the file and ends. Before the next start of Raft it
//! repairs the file. Then it may also install a newer checkpoint, because no engine runs yet that would have to match it.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

use std::collections::BTreeMap;
use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::storage::RaftLogStorage as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::Engine;
use reckon_engine::storage::{Checkpoint, Identity};
use reckon_log::LogStore;
use reckon_log::types::{Membership, PeerNode, Vote};
use tokio::sync::watch;
use tokio::time::Instant;

use super::fetcher::{FetchError, Fetcher, SourceMember};
use super::network::client;
use super::rebuilder::Rebuilder;
use super::snapshot::{decode_membership, log_id};
use super::state_machine::SharedEngine;
use super::{RaftCore, engine_summary, snapshot, wire};
use crate::history;

/// How another member's checkpoint can be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Use {
    /// It has the same contents: its files can replace those of this member.
    Files,
    /// It is newer: it can replace the whole state, if no engine runs yet.
    State,
}

/// The state of the member whose files are replaced.
#[derive(Clone, Copy)]
enum Phase<'a> {
    BeforeStart(&'a LogStore),
    Running(&'a SharedEngine),
}

/// Replaces damaged files by those of other members.
#[derive(Debug, Clone)]
pub struct Repairer {
    pub identity: Identity,
    pub fetcher: Fetcher,
}

/// Why a member cannot start after its files were replaced. An operator has to intervene.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    #[error("the membership of the checkpoint cannot be read: {0}")]
    Membership(std::io::Error),
    #[error("the log cannot be aligned with the checkpoint: {0}")]
    Log(std::io::Error),
}

impl Repairer {
    /// Checks for damaged files periodically, and retries until they are repaired. Ends when `closed` has no receiver
    /// any more, which means that the member has stopped.
    pub async fn run(
        self,
        raft: RaftCore,
        engine: SharedEngine,
        closed: watch::Sender<Option<String>>,
    ) {
        while !closed.is_closed() {
            if self.has_damaged_files() {
                self.repair_while_running(&raft, &engine, &closed).await;
            }
            // After a start, after a repair, and when files with removals can be read again.
            self.read_removals(&engine).await;
            tokio::time::sleep(limits::REPAIR_LOOK_INTERVAL).await;
        }
    }

    /// Repairs damaged files before Raft starts, and aligns the log with the checkpoint.
    pub async fn before_start(&self, log: &LogStore) -> Result<(), RepairError> {
        self.replace_before_start(log).await?;
        let Some(checkpoint) = self.fetcher.store.checkpoint() else { return Ok(()) };
        log.align_with(log_id(checkpoint.applied)).await.map_err(RepairError::Log)
    }

    async fn repair_while_running(
        &self,
        raft: &RaftCore,
        engine: &SharedEngine,
        closed: &watch::Sender<Option<String>>,
    ) {
        tracing::error!(files = ?self.damaged_files(), "files are damaged; repairing them from other members");
        let mut rebuilder = Rebuilder::new(self.fetcher.clone(), Some(Arc::clone(engine)));
        let mut interruptions = 0;
        while !closed.is_closed() {
            let sources =
                self.other_members(raft.metrics().borrow_watched().membership_config.nodes());
            let phase = Phase::Running(engine);
            if self.try_repair(&mut rebuilder, &sources, phase, &mut interruptions).await {
                return;
            }
            tokio::time::sleep(limits::REPAIR_RETRY_DELAY).await;
        }
    }

    /// Stops after [`limits::REPAIR_BEFORE_START_MAX`], because another member may need this one to start. The damaged
    /// files stay fenced then, and [`Repairer::run`] continues the repair.
    async fn replace_before_start(&self, log: &LogStore) -> Result<(), RepairError> {
        let Some(own) = self.fetcher.store.checkpoint() else { return Ok(()) };
        let sealed = decode_membership(&own.membership).map_err(RepairError::Membership)?;
        if !self.has_damaged_files() {
            return Ok(());
        }
        tracing::error!(files = ?self.damaged_files(), "files are damaged; the start waits for their repair");
        history::record_log(&self.fetcher.store, log).await.map_err(RepairError::Log)?;
        // The checkpoint lacks the members that have joined since, and the log's membership may not be committed.
        let logged =
            log.last_membership_after(own.applied.index).await.map_err(RepairError::Log)?;
        let memberships = [Some(sealed.membership()), logged.as_ref()];
        let nodes: BTreeMap<_, _> =
            memberships.into_iter().flatten().flat_map(Membership::nodes).collect();
        let sources = self.other_members(nodes.into_iter());
        let give_up = Instant::now() + limits::REPAIR_BEFORE_START_MAX;
        let mut rebuilder = Rebuilder::new(self.fetcher.clone(), None);
        while !self.try_repair(&mut rebuilder, &sources, Phase::BeforeStart(log), &mut 0).await {
            if sources.is_empty() || Instant::now() >= give_up {
                let files = self.damaged_files();
                tracing::error!(
                    ?files,
                    "the member starts with damaged files: reads may fail. If no other member has them, put \
                     intact copies back, or run `reckon restore` on an empty node"
                );
                break;
            }
            tokio::time::sleep(limits::REPAIR_RETRY_DELAY).await;
        }
        Ok(())
    }

    /// Rebuilds the damaged files, and otherwise takes those of another member. Returns whether no damage is left.
    async fn try_repair(
        &self,
        rebuilder: &mut Rebuilder,
        sources: &[SourceMember],
        phase: Phase<'_>,
        interruptions: &mut u32,
    ) -> bool {
        rebuilder.run_round(sources).await;
        // Not the files that were fenced during the round: the next one rebuilds them at a lower cost.
        if rebuilder.has_unfinished() {
            for source in sources {
                match self.replace_from(source, phase, interruptions).await {
                    Ok(true) => break,
                    Ok(false) => {}
                    Err(error) => self.log_failed_attempt(source, &error),
                }
            }
        }
        let is_repaired = !self.has_damaged_files();
        if is_repaired {
            tracing::info!("the damaged files are repaired");
        }
        is_repaired
    }

    /// Reads from the files which streams have removed events, if that is still to be done. Until then reads of the
    /// whole store take longer.
    async fn read_removals(&self, engine: &SharedEngine) {
        if let Some(Some(unread)) = engine_summary::read_briefly(engine, Engine::unread_removals) {
            self.fetcher.offload.run(move || unread.read()).await;
        }
    }

    fn has_damaged_files(&self) -> bool {
        self.fetcher.store.fence_reported();
        !self.fetcher.store.fenced().is_empty()
    }

    fn damaged_files(&self) -> Vec<String> {
        self.fetcher.store.fenced().into_iter().map(|file| file.name).collect()
    }

    fn log_failed_attempt(&self, source: &SourceMember, error: &FetchError) {
        let files = self.damaged_files();
        tracing::warn!(%error, from = source.address, ?files, "damaged files are not repaired yet");
    }

    /// Takes the files of a member with the same number of seals. Before the start, without an engine that would have
    /// to match, it also installs a newer checkpoint: that contains only committed entries. Returns false if the member
    /// has neither. `interruptions` counts the attempts that did not wait for a merge.
    async fn replace_from(
        &self,
        source: &SourceMember,
        phase: Phase<'_>,
        interruptions: &mut u32,
    ) -> Result<bool, FetchError> {
        let store = self.fetcher.store.clone();
        let use_of = |seal: u64, contents: &[u8]| {
            let own = store.checkpoint()?;
            if seal == own.seal && contents == own.digest {
                return Some(Use::Files);
            }
            (matches!(phase, Phase::BeforeStart(_)) && seal > own.seal).then_some(Use::State)
        };
        let useful = |seal, contents: &[u8]| use_of(seal, contents).is_some();
        let Some((offered, marks)) = self.fetch_useful_checkpoint(source, useful).await? else {
            return Ok(false);
        };
        let _alone = if *interruptions < limits::REPAIR_INTERRUPTIONS_MAX {
            *interruptions += 1;
            self.fetcher.take_turn_from_merge().await
        } else {
            Arc::clone(&self.fetcher.rewriting).lock_owned().await
        };
        let Some(use_of_it) = use_of(offered.seal, &offered.digest) else { return Ok(false) };
        if use_of_it == Use::State && !history::adopt(&store, &marks) {
            tracing::error!(
                from = source.address,
                "a checkpoint is refused: it has another history"
            );
            return Ok(false);
        }
        if let (Use::State, Phase::BeforeStart(log)) = (use_of_it, phase)
            && !self.adopt_term(source, log).await?
        {
            return Ok(false);
        }
        self.fetcher.fetch(&offered, source, |_bytes| ()).await?;
        let engine = match phase {
            Phase::Running(engine) => Some(Arc::clone(engine)),
            Phase::BeforeStart(_) => None,
        };
        let taking = move || {
            if use_of_it == Use::State {
                return store.install(&offered).map(drop);
            }
            let Some(engine) = engine else { return store.replace_files(&offered, || ()) };
            // No read may run between the change of the files and that of the engine's list of removed events.
            let mut engine = store.replace_files(&offered, || engine.write())?;
            engine.replace_files_from_member(store.sealed());
            Ok(())
        };
        self.fetcher.offload.run(taking).await?;
        Ok(true)
    }

    /// The entries of a checkpoint may have been committed in any term up to that of its source. A deposed leader of an
    /// earlier term can have other entries, and must not count as a second history. Returns false if the source no
    /// longer runs.
    async fn adopt_term(&self, source: &SourceMember, log: &LogStore) -> Result<bool, FetchError> {
        let status = self.fetcher.connections.status(&source.address, limits::FETCH_STALL_MAX);
        let v1::StatusResponse { cluster_id, epoch, fence, term, .. } =
            status.await.map_err(Box::new)?;
        if cluster_id != self.identity.cluster_id || epoch != self.identity.epoch || fence.is_some()
        {
            return Ok(false);
        }
        if term > log.vote_term() {
            log.clone()
                .save_vote(&Vote::new(term, self.identity.node_id))
                .await
                .map_err(FetchError::Vote)?;
        }
        Ok(true)
    }

    /// Returns the checkpoint of a member, read completely, and its history; `None`: the member has no useful one.
    async fn fetch_useful_checkpoint(
        &self,
        source: &SourceMember,
        useful: impl Fn(u64, &[u8]) -> bool,
    ) -> Result<Option<(Arc<Checkpoint>, Vec<v1::EntryMark>)>, FetchError> {
        let mut peer = client(self.fetcher.connections.open(&source.address)?);
        let request = v1::GetCheckpointRequest { envelope: Some(source.envelope.clone()) };
        let asked = tokio::time::timeout(limits::FETCH_STALL_MAX, peer.get_checkpoint(request));
        let answer = asked
            .await
            .map_err(|_elapsed| FetchError::Stalled("its checkpoint".to_owned()))?
            .map_err(Box::new)?
            .into_inner();
        let encoded = match answer.checkpoint_file {
            Some(file) if useful(file.seal, &file.contents) => {
                self.fetcher.fetch_checkpoint(&file, source, |_bytes| ()).await?
            }
            Some(_) => return Ok(None),
            None if answer.checkpoint.is_empty() => return Ok(None),
            None => answer.checkpoint,
        };
        let decoded = self.fetcher.offload.run(move || snapshot::decode(&encoded)).await?;
        Ok(useful(decoded.seal, &decoded.digest).then(|| (Arc::new(decoded), answer.history)))
    }

    fn other_members<'a>(
        &self,
        nodes: impl Iterator<Item = (&'a u64, &'a PeerNode)>,
    ) -> Vec<SourceMember> {
        let mut others: Vec<_> = nodes.filter(|(id, _)| **id != self.identity.node_id).collect();
        // A read replica that hangs must not delay the request to a voter.
        others.sort_by_key(|(_, node)| node.read_replica);
        others
            .into_iter()
            .map(|(id, node)| SourceMember {
                address: node.peer_address.clone(),
                envelope: wire::envelope(&self.identity, *id),
            })
            .collect()
    }
}

//! Rebuilds damaged files. Each damaged block comes from the first member that has it intact, even if the copy of that
//! member is damaged elsewhere. The members need the same file, but not the same seal.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reckon_api::v1;
use reckon_api::v1::peer_client::PeerClient;
use reckon_base::limits;
use reckon_base::pace::Pace;
use reckon_engine::storage::{FileMeta, Rebuild, RebuildStep, StoreError};
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;

use crate::fetcher::{FetchError, Fetcher, SourceMember};
use crate::network::client;
use crate::state_machine::SharedEngine;

/// The rebuilds of the fenced files of a member.
#[derive(Debug)]
pub struct Rebuilder {
    fetcher: Fetcher,
    /// `None` before the start of Raft.
    engine: Option<SharedEngine>,
    /// By the names of the files.
    unfinished: BTreeMap<String, Unfinished>,
}

/// What a round leaves of a file for the next one.
#[derive(Debug, Default)]
struct Unfinished {
    /// It lacks a block that no member has supplied.
    rebuild: Option<Rebuild>,
    /// After a failure: the pause, and its end.
    pause: Option<(Duration, Instant)>,
}

/// The members that may supply blocks in one round.
struct Suppliers<'a> {
    members: Vec<(&'a SourceMember, PeerClient<Channel>)>,
    pace: Pace,
}

impl Rebuilder {
    pub const fn new(fetcher: Fetcher, engine: Option<SharedEngine>) -> Self {
        Self { fetcher, engine, unfinished: BTreeMap::new() }
    }

    /// Tries once to rebuild each fenced file. The next round continues at the blocks that are still lacking.
    pub async fn run_round(&mut self, sources: &[SourceMember]) {
        let mut suppliers = Suppliers::new(&self.fetcher, sources);
        let mut earlier = std::mem::take(&mut self.unfinished);
        for file in self.fetcher.store.fenced() {
            let mut unfinished = earlier.remove(&file.name).unwrap_or_default();
            if unfinished.pause.is_none_or(|(_, end)| Instant::now() >= end) {
                match self.rebuild(&file, unfinished.rebuild.take(), &mut suppliers).await {
                    Ok(None) => continue,
                    Ok(lacking) => unfinished.rebuild = lacking,
                    Err(error) => {
                        tracing::warn!(%error, file = file.name, "a damaged file cannot be rebuilt");
                        let pause = next_pause(unfinished.pause.map(|(pause, _)| pause));
                        unfinished.pause = Some((pause, Instant::now() + pause));
                    }
                }
            }
            self.unfinished.insert(file.name, unfinished);
        }
    }

    /// Whether the last round has left a file damaged.
    pub fn has_unfinished(&self) -> bool {
        !self.unfinished.is_empty()
    }

    /// Returns the rebuild if it lacks a block, and `None` once the file is replaced.
    async fn rebuild(
        &self,
        file: &FileMeta,
        begun: Option<Rebuild>,
        suppliers: &mut Suppliers<'_>,
    ) -> Result<Option<Rebuild>, StoreError> {
        let offload = &self.fetcher.offload;
        let is_continued = begun.is_some();
        let mut rebuild = begun.unwrap_or_else(|| self.fetcher.store.begin_rebuild(file.clone()));
        loop {
            let step;
            (step, rebuild) = offload.run(move || (rebuild.advance(), rebuild)).await;
            if step == RebuildStep::Finish {
                return self.replace(file, rebuild).await.map(|()| None);
            }
            let mut next_member = 0;
            while let Some(range) = rebuild.lacking() {
                let Some(copy) = suppliers.read_next(&mut next_member, file, &range).await else {
                    if !is_continued {
                        tracing::warn!(file = file.name, ?range, "no member has supplied a block");
                    }
                    return Ok(Some(rebuild));
                };
                rebuild = offload.run(move || rebuild.supply(&copy).map(|()| rebuild)).await?;
            }
        }
    }

    async fn replace(&self, file: &FileMeta, rebuild: Rebuild) -> Result<(), StoreError> {
        let Fetcher { store, offload, .. } = &self.fetcher;
        let fetched_bytes = rebuild.supplied_bytes();
        let checked = offload.run_in_background(move || rebuild.finish()).await?;
        // An installation would give its new engine the reader of the damaged file.
        let _alone = self.fetcher.take_turn_from_merge().await;
        let store = store.clone();
        let engine = self.engine.as_ref().map(Arc::clone);
        let installing = move || {
            let locked = checked.install(|| engine.as_ref().map(|engine| engine.write()))?;
            if let Some(mut engine) = locked {
                engine.replace_files(store.sealed());
            }
            Ok::<_, StoreError>(())
        };
        offload.run(installing).await?;
        tracing::info!(file = file.name, fetched_bytes, "a damaged file is rebuilt");
        Ok(())
    }
}

impl<'a> Suppliers<'a> {
    /// A connection opens only at its first call.
    fn new(fetcher: &Fetcher, sources: &'a [SourceMember]) -> Self {
        let open = |source: &'a SourceMember| {
            Some((source, client(fetcher.connections.open(&source.address).ok()?)))
        };
        let members = sources.iter().filter_map(open).collect();
        Self { members, pace: Pace::new(fetcher.bytes_per_second_max) }
    }

    /// Reads a range from the first member that has the file, from `next_member` on. A member that fails leaves the
    /// round, so that it delays only one of many files.
    async fn read_next(
        &mut self,
        next_member: &mut usize,
        file: &FileMeta,
        range: &Range<u64>,
    ) -> Option<Bytes> {
        loop {
            let (source, peer) = self.members.get_mut(*next_member)?;
            match read_range(source, peer, &mut self.pace, file, range).await {
                Ok(copy) => {
                    *next_member += 1;
                    return Some(copy);
                }
                Err(error) if error.is_refusal() => *next_member += 1,
                Err(error) => {
                    tracing::debug!(%error, from = source.address, "a member supplies no blocks");
                    self.members.remove(*next_member);
                }
            }
        }
    }
}

async fn read_range(
    source: &SourceMember,
    peer: &mut PeerClient<Channel>,
    pace: &mut Pace,
    file: &FileMeta,
    range: &Range<u64>,
) -> Result<Bytes, FetchError> {
    let mut copy = Vec::new();
    for offset in range.clone().step_by(limits::REBUILD_REQUEST_BYTES_MAX as usize) {
        let request = v1::ReadBlocksRequest {
            envelope: Some(source.envelope.clone()),
            name: file.name.clone(),
            offset,
            bytes: limits::REBUILD_REQUEST_BYTES_MAX.min(range.end - offset),
        };
        let answer = timeout(limits::FETCH_STALL_MAX, peer.read_blocks(request)).await;
        let answer = answer.map_err(|_elapsed| FetchError::Stalled(file.name.clone()))?;
        let chunk = answer.map_err(Box::new)?.into_inner().chunk;
        pace.wait(chunk.len()).await;
        copy.extend_from_slice(&chunk);
    }
    Ok(copy.into())
}

fn next_pause(last: Option<Duration>) -> Duration {
    last.map_or(limits::REPAIR_RETRY_DELAY, |last| (last * 2).min(limits::REBUILD_RETRY_DELAY_MAX))
}

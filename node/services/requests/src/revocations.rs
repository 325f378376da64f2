//! Follows the system stream `$revocations` into a set in memory, so that no call reads the store to check a token.
//!
//! Each change is an ordinary append. Clients can neither write nor remove events of system streams.

pub mod saved;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use reckon_api::Reason;
use reckon_base::limits;
use reckon_engine::engine::{
    self, Command, Expectation, Group, ReadError, StateReader, StreamAppend, StreamRead,
};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_log::LogStore;
use reckon_member::node::Node;
use reckon_raft::new_epoch;
use reckon_raft::{Member, snapshot};
use reckon_security::jwt::{Link, TokenError};
use reckon_security::revocation::{Change, Revocations as Set};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use uuid::Uuid;

use crate::consistency;

/// The stream with all changes of revocations.
pub const STREAM: &str = "$revocations";

/// Tokens have times in seconds, the node and the protocol in microseconds.
pub const MICROS_PER_SECOND: u64 = 1_000_000;

/// The revocations on one node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Revocations {
    pub(crate) node: Node,
    applied: Arc<Mutex<Applied>>,
    known: watch::Sender<Arc<Known>>,
    /// `known` has the changes at all positions below this one.
    read_until: Arc<AtomicU64>,
}

/// The revocations at one moment.
#[derive(Debug, Clone, Default)]
pub struct Known {
    pub set: Set,
    /// When the store was restored, or promoted with a loss, in seconds since 1970 UTC; 0: never.
    pub restored_at: u64,
    pub progress: Progress,
    /// Increases with each change. At 0 nothing is revoked.
    pub generation: u64,
}

/// How complete the revocations of a node are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Progress {
    /// They are not read yet.
    #[default]
    Starting,
    /// The node is empty or fenced. It has the revocations of its volume.
    NoMember,
    /// The member has read its volume, and waits for a leader.
    Local,
    /// The member has not reached a leader since its start, or cannot read its files.
    Partial,
    /// The member has reached a leader and is catching up.
    Behind,
    /// The member has caught up since its start.
    Complete,
}

/// Why the revocations cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Sealed(#[from] engine::OpenError),
    #[error("the log cannot be read: {0}")]
    Log(#[from] std::io::Error),
    #[error("an event of the stream of revocations is invalid: {0}")]
    Invalid(#[from] serde_json::Error),
}

/// The result of all events below a version.
#[derive(Debug, Default)]
struct Applied {
    set: Set,
    next_version: u64,
}

/// Encodes the append of a change.
pub fn command(change: &Change, event_id: Uuid) -> Bytes {
    let event_type = match change {
        Change::Revoke(_) => "$Revoked",
        Change::Undo(_) => "$RevocationUndone",
    };
    let data = serde_json::to_vec(change).expect("texts and numbers are always JSON");
    let record = encode_record(STREAM, &[EventDraft::new(event_id, event_type, &data)])
        .expect("a stream name and one event make a record");
    let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
    Command::Append { appends, condition: None, checks: Vec::new() }.encode()
}

impl Known {
    /// Refuses a chain with a revoked link.
    pub fn check(&self, links: &[Link]) -> Result<(), TokenError> {
        if links.iter().any(|link| self.set.covers(link)) {
            Err(TokenError::Revoked)
        } else {
            Ok(())
        }
    }

    /// Whether a link is older than the restore of the store. The backup lacks all revocations after it.
    pub fn predates_restore(&self, link: &Link) -> bool {
        link.issued_at < self.restored_at
    }
}

impl Revocations {
    pub fn new(node: Node) -> Self {
        let (applied, known, read_until) = Default::default();
        Self { node, applied, known, read_until }
    }

    /// The member, if it may have applied a change that [`Self::known`] lacks. Reads no file.
    pub fn member_ahead(&self) -> Option<Arc<Member>> {
        let is_complete = self.known.borrow().progress == Progress::Complete;
        self.node.member().filter(|member| is_complete && self.may_lack_changes(&member.reader()))
    }

    fn may_lack_changes(&self, reader: &StateReader) -> bool {
        reader.may_have_events_from(STREAM, self.read_until.load(Ordering::Acquire))
    }

    pub fn known(&self) -> Arc<Known> {
        self.known.borrow().clone()
    }

    pub fn changes(&self) -> watch::Receiver<Arc<Known>> {
        self.known.subscribe()
    }

    /// Reads the new events of a member that has caught up.
    pub async fn refresh(&self, member: &Member) -> Result<Arc<Known>, LoadError> {
        self.load(member.reader(), Vec::new(), Progress::Complete).await?;
        Ok(self.known())
    }

    /// Keeps the revocations current until the member stops.
    pub async fn follow(self) {
        if self.node.member().is_none() {
            let loaded = self.load_fenced().await;
            self.finish_load(loaded, Progress::NoMember);
        }
        let mut members = self.node.watch_member();
        let member = members.wait_for(Option::is_some).await.map(|member| member.clone());
        let Ok(Some(member)) = member else { return };
        self.catch_up(&member).await;
        let mut applied = member.applied();
        loop {
            match self.refresh(&member).await {
                Ok(_) => {
                    if applied.changed().await.is_err() {
                        return;
                    }
                }
                Err(error) => self.finish_load(Err(error), Progress::Partial),
            }
            tokio::time::sleep(limits::REVOCATIONS_READ_PAUSE).await;
        }
    }

    /// Returns when the member has applied all commands that were committed before its start.
    async fn catch_up(&self, member: &Member) {
        self.load_volume(member, Progress::Local).await;
        while self.node.started().is_err() {
            let deadline = Instant::now() + limits::REVOCATIONS_LEADER_WAIT;
            let reading = consistency::ensure(member, None, deadline);
            match tokio::time::timeout_at(deadline + limits::PEER_CALL_TIMEOUT, reading).await {
                Ok(Ok(())) => return,
                Ok(Err(status)) if Reason::of(&status) == Some(Reason::DeadlineExceeded) => {
                    self.finish_load(Ok(()), Progress::Behind);
                }
                _ if self.known().progress == Progress::Partial => {
                    tokio::time::sleep(limits::REVOCATIONS_READ_PAUSE).await;
                }
                _ => self.load_volume(member, Progress::Partial).await,
            }
        }
    }

    async fn load_fenced(&self) -> Result<(), LoadError> {
        let Some(fenced) = self.node.fenced_member() else { return Ok(()) };
        let store = self.node.store().clone();
        let sealed = store.checkpoint().map_or(0, |checkpoint| checkpoint.applied.index);
        let logged = self.read_log(&fenced.log, sealed + 1).await?;
        let engine = self.node.environment().offload.run(move || snapshot::engine(&store)).await?;
        let reader = StateReader::new(Arc::new(parking_lot::RwLock::new(engine)));
        self.load(reader, logged, Progress::NoMember).await
    }

    async fn load_volume(&self, member: &Member, progress: Progress) {
        let next_index = member.applied().borrow().next_index;
        let reading = self.read_log(member.log(), next_index.max(1));
        // The applied revocations are needed in any case.
        let logged = reading.await.unwrap_or_else(|error| {
            tracing::warn!(target: "reckon_node::security::revocations", %error, "the revocations in the log cannot be read");
            Vec::new()
        });
        let loaded = self.load(member.reader(), logged, progress).await;
        self.finish_load(loaded, progress);
    }

    /// The changes in the log from an index on. Without a leader they are not applied, although they may be committed.
    async fn read_log(&self, log: &LogStore, mut next: u64) -> Result<Vec<Change>, LoadError> {
        let end = new_epoch::last_entry(self.node.store(), log).index;
        let mut reader = log.clone().get_log_reader().await;
        let mut changes = Vec::new();
        while next <= end {
            let entries = reader.limited_get_log_entries(next, end + 1).await?;
            let Some(last) = entries.last() else { break };
            next = last.log_id.index + 1;
            for entry in entries {
                if let EntryPayload::Normal(group) = entry.payload {
                    changes.extend(changes_in(&group.0)?);
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(changes)
    }

    /// Applies the new events, and publishes the result with `logged` added.
    async fn load(
        &self,
        reader: StateReader,
        logged: Vec<Change>,
        progress: Progress,
    ) -> Result<(), LoadError> {
        let environment = self.node.environment();
        let mut applied = self.applied.lock().await;
        let is_same_progress = self.known().progress == progress;
        if is_same_progress && !self.may_lack_changes(&reader) {
            return Ok(());
        }
        let (from, until) = (applied.next_version, reader.next_position());
        let reading = move || (read_changes(&reader, from), reader.succession().last_loss_us);
        let (changes, restored_us) = environment.offload.run(reading).await;
        let changes = changes?;
        if changes.is_empty() && is_same_progress {
            self.read_until.store(until, Ordering::Release);
            return Ok(());
        }
        applied.next_version += changes.len() as u64;
        for change in changes {
            applied.set.apply(change);
        }
        applied.set.remove_expired((environment.clock)() / MICROS_PER_SECOND);
        let mut set = applied.set.clone();
        for change in logged {
            set.apply(change);
        }
        let restored_at = restored_us / MICROS_PER_SECOND;
        self.known.send_modify(|known| {
            *known =
                Arc::new(Known { set, restored_at, progress, generation: known.generation + 1 });
        });
        self.read_until.store(until, Ordering::Release);
        Ok(())
    }

    /// Sets the progress also if the load has failed, so that a damaged node can be managed.
    fn finish_load(&self, loaded: Result<(), LoadError>, progress: Progress) {
        if self.known().progress == progress {
            return;
        }
        if let Err(error) = loaded {
            tracing::error!(target: "reckon_node::security::revocations", %error, "the revocations cannot be read");
        }
        self.known.send_modify(|known| Arc::make_mut(known).progress = progress);
    }
}

fn read_changes(reader: &StateReader, first: u64) -> Result<Vec<Change>, LoadError> {
    let mut changes = Vec::new();
    visit_changes(reader, first, |change, _| changes.push(change))?;
    Ok(changes)
}

/// Passes the changes from a version on, each with its position.
fn visit_changes(
    reader: &StateReader,
    first: u64,
    mut visit: impl FnMut(Change, u64),
) -> Result<(), LoadError> {
    let mut next = Some(first);
    while let Some(from) = next {
        let page = reader.read_stream(&StreamRead { from, ..StreamRead::of(STREAM) })?;
        for recorded in &page.events {
            visit(serde_json::from_slice(recorded.event().data)?, recorded.position);
        }
        next = page.next;
    }
    Ok(())
}

/// The changes in one entry of the log. Commands that cannot be decoded are skipped: apply reports them.
fn changes_in(group: &Bytes) -> Result<Vec<Change>, serde_json::Error> {
    let mut changes = Vec::new();
    if memchr::memmem::find(group, STREAM.as_bytes()).is_none() {
        return Ok(changes);
    }
    let Ok(Group { commands, .. }) = Group::decode(group) else { return Ok(changes) };
    for encoded in &commands {
        let Ok(Command::Append { appends, .. }) = Command::decode(encoded) else { continue };
        for append in appends.iter().filter(|append| append.record.stream_id() == STREAM) {
            for event in append.record.events() {
                changes.push(serde_json::from_slice(event.data)?);
            }
        }
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::{LogPosition, SharedEngine, encode_group};
    use reckon_security::revocation::Target;

    use super::*;

    #[test]
    fn log_and_stream_give_the_same_changes() {
        let changes = [1, 2, 3].map(|time| Change::Undo(Target::IssuedBefore(time)));
        let mut commands = vec![Command::Activate.encode()];
        commands.extend(changes.iter().map(|change| command(change, Uuid::now_v7())));
        let group = encode_group(1, &commands);
        assert_eq!(changes_in(&group).unwrap(), changes);

        let engine = SharedEngine::default();
        engine.write().apply_group(&group, LogPosition { term: 1, index: 1 }).unwrap();
        let reader = StateReader::new(engine);
        assert_eq!(read_changes(&reader, 0).unwrap(), changes);
        assert_eq!(read_changes(&reader, 2).unwrap(), changes[2..]);
        assert!(read_changes(&reader, 3).unwrap().is_empty());
        assert_eq!(reader.events(), 0);
        assert_eq!([2, 3].map(|from| reader.may_have_events_from(STREAM, from)), [true, false]);
    }
}

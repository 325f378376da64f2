//! Commands: changes that are proposed to the log and executed by apply. Defines their binary form.
//!
//! ```text
//! format version (1) | kind (1) | append:           stream count, then per stream: expectation, record
//!                               | append if:        condition, then as append
//!                               | checked append:   check count, then per check: expectation, stream id; then the
//!                                                   kind and the rest of either append
//!                               | activate:         nothing
//!                               | allocate node id: volume id
//!                               | delete:           expectation, stream id
//!                               | tombstone:        expectation, stream id
//!                               | truncate:         expectation, stream id, first version to keep
//!                               | seal:             nothing
//!                               | subscription:     see `subscriptions/codec.rs`
//!                               | raise level:      level
//!                               | snapshot:         see `snapshots/command.rs`
//!                               | scavenge:         see `scavenging/command.rs`
//!                               | set retention:    definition
//!                               | close:            generation
//!                               | stamped:          see `stamp.rs`
//!                               | schema, link, archive, import, key, incarnation, release: see their modules
//! ```
//!
//! Decoding copies no event: records are slices of the command's bytes.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files. The feature level of a
//! store determines which commands its log may contain.

use bytes::{BufMut as _, Bytes, BytesMut};

use super::archives::ArchiveCommand;
use super::expectation::Expectation;
use super::holds::Release;
use super::import::{ImportCommand, ImportMode};
use super::incarnation::IncarnationCommand;
use super::keys::KeyCommand;
use super::level::FeatureLevel;
use super::links::{KIND_UPDATE_LINK, LinkCommand};
use super::query::{ACCEPTS_INCOMPLETE, AppendCondition};
use super::scavenging::Scavenge;
use super::schemas::SchemaCommand;
use super::snapshots::SnapshotCommand;
use super::stamp::split_stamp;
use super::subscriptions::{KIND_CONFIRM_ERASURES, SubscriptionCommand};
use crate::event::codec::{Reader, prefixed_len, put_prefixed, put_varint, varint_len};
use crate::event::{CorruptRecord, Malformed, RecordView};

/// The only version of the command format that this build reads and writes.
pub(super) const COMMAND_FORMAT_VERSION: u8 = 1;

const KIND_APPEND: u8 = 1;
const KIND_ACTIVATE: u8 = 2;
const KIND_ALLOCATE_NODE_ID: u8 = 3;
const KIND_APPEND_IF: u8 = 4;
const KIND_DELETE: u8 = 5;
const KIND_TOMBSTONE: u8 = 6;
const KIND_TRUNCATE: u8 = 7;
const KIND_SEAL: u8 = 8;
const KIND_SUBSCRIPTION: u8 = 9;
/// Needs [`FeatureLevel::LEVELS`]. A new kind needs a new feature level.
const KIND_RAISE_LEVEL: u8 = 10;
/// Needs [`FeatureLevel::SNAPSHOTS`].
const KIND_SNAPSHOT: u8 = 11;
/// Needs [`FeatureLevel::SCAVENGES`].
const KIND_SCAVENGE: u8 = 12;
/// Needs [`FeatureLevel::SCAVENGES`].
const KIND_SET_RETENTION: u8 = 13;
/// This kind and the following ones need [`FeatureLevel::DATA`].
pub(super) const KIND_STAMPED: u8 = 14;
const KIND_SCHEMA: u8 = 15;
const KIND_LINK: u8 = 16;
const KIND_ARCHIVE: u8 = 17;
const KIND_IMPORT: u8 = 18;
const KIND_KEY: u8 = 19;
/// Needs [`FeatureLevel::SEALED_KEYS`].
const KIND_INCARNATION: u8 = 20;
/// This kind and the following ones need [`FeatureLevel::HOLDS`].
const KIND_RELEASE: u8 = 21;
const KIND_CLOSE: u8 = 22;
const KIND_CHECKED_APPEND: u8 = 23;

/// A change to the store, as proposed to the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Appends to one or several streams, all or nothing. With `checks`, a stream may have several records. All
    /// expectations refer to the state before the first record.
    Append {
        appends: Vec<StreamAppend>,
        condition: Option<AppendCondition>,
        checks: Vec<StreamCheck>,
    },
    /// Removes a stream's events from all reads. An append opens the stream again.
    Delete { stream_id: String, expectation: Expectation },
    /// Removes a stream's events from all reads. The name can never be used again.
    Tombstone { stream_id: String, expectation: Expectation },
    /// Removes a stream's events below a version.
    Truncate { stream_id: String, before_version: u64, expectation: Expectation },
    /// Seals the store: freezes the overlay at the end of this log entry, so that every node writes the same events to
    /// its sealed files.
    Seal,
    /// Opens the store to clients.
    Activate,
    /// Assigns a node id to a volume. The same volume always gets the same id.
    AllocateNodeId { volume_id: String },
    /// Changes subscriptions.
    Subscription(SubscriptionCommand),
    /// Puts a feature level in force that every member supports. Only the leader proposes it.
    RaiseLevel(FeatureLevel),
    /// Changes the snapshots of a stream.
    Snapshot(SnapshotCommand),
    /// Removes the oldest events of many streams. Only the leader proposes it.
    Scavenge(Scavenge),
    /// Replaces the retention rules. The engine stores them in the encoding of the service, and does not interpret
    /// them.
    SetRetention { definition: Bytes },
    /// Changes schemas.
    Schema(SchemaCommand),
    /// Changes a link, or appends its derived events.
    Link(LinkCommand),
    /// Changes the index of archives, and removes archived events.
    Archive(ArchiveCommand),
    /// Appends copied events, and skips those that exist.
    Import(ImportCommand),
    /// Changes encryption rules or keys.
    Key(KeyCommand),
    /// Sets the incarnation of the store. Only the leader proposes it.
    Incarnation(IncarnationCommand),
    /// Gives up held events. Only the leader proposes it.
    Release(Release),
    /// Closes the store, because a standby replaces it. `generation`: that of the backup location with the promotion.
    /// [`IncarnationCommand::TakeOver`] opens it again.
    Close { generation: u64 },
}

/// The part of an append for one stream. The record contains the stream id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamAppend {
    pub expectation: Expectation,
    pub record: RecordView,
}

/// The expectation of an append for a stream to which it need not add events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamCheck {
    pub expectation: Expectation,
    pub stream_id: String,
}

/// Why bytes cannot be decoded as a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CorruptCommand {
    #[error("the command has format version {0}, this build supports {COMMAND_FORMAT_VERSION}")]
    UnknownVersion(u8),
    #[error("the command has the unknown kind {0}: a newer version wrote it, run that version")]
    UnknownKind(u8),
    #[error("the subscription command has the unknown kind {0}")]
    UnknownSubscriptionCommand(u8),
    #[error("the snapshot command has the unknown kind {0}")]
    UnknownSnapshotCommand(u8),
    #[error("the snapshot has an invalid record")]
    NoSnapshot,
    #[error("the scavenge has more than {maximum} streams")]
    TooManyCuts { maximum: usize },
    #[error("the append has an expectation of the unknown kind {0}")]
    UnknownExpectation(u8),
    #[error("the append has no stream")]
    NoAppends,
    #[error("the append condition has an empty query")]
    EmptyQuery,
    #[error("the append condition has more than {maximum} items, types or tags")]
    QueryTooLarge { maximum: usize },
    #[error("the command has no stream id")]
    NoStream,
    #[error("the command is invalid: {0}")]
    Invalid(&'static str),
    #[error("the command is malformed: {0}")]
    Malformed(#[from] Malformed),
    #[error(transparent)]
    Record(#[from] CorruptRecord),
}

/// The feature level that the store needs before an encoded command may be in the log. Members that support only a
/// lower level stop at the command.
pub fn level_needed(command: &[u8]) -> FeatureLevel {
    // A stamp needs no check, which could wait for apply: only a store with schemas has a revision to stamp.
    let command = split_stamp(command).1;
    match command.get(1) {
        Some(&KIND_SUBSCRIPTION) if command.get(2) == Some(&KIND_CONFIRM_ERASURES) => {
            FeatureLevel::READERS
        }
        Some(&KIND_APPEND_IF) if command.get(2).is_some_and(|it| it & ACCEPTS_INCOMPLETE != 0) => {
            FeatureLevel::EXACT_TRACES
        }
        Some(&KIND_IMPORT) if command.get(2) == Some(&(ImportMode::PreserveWhole as u8)) => {
            FeatureLevel::MOVES
        }
        Some(&KIND_LINK) if command.get(2) == Some(&KIND_UPDATE_LINK) => FeatureLevel::LINK_UPDATES,
        Some(KIND_RELEASE..) => FeatureLevel::HOLDS,
        Some(&KIND_INCARNATION) => FeatureLevel::SEALED_KEYS,
        Some(KIND_STAMPED..KIND_INCARNATION) => FeatureLevel::DATA,
        Some(&(KIND_SCAVENGE | KIND_SET_RETENTION)) => FeatureLevel::SCAVENGES,
        Some(&KIND_SNAPSHOT) => FeatureLevel::SNAPSHOTS,
        Some(&KIND_RAISE_LEVEL) => FeatureLevel::LEVELS,
        _ => FeatureLevel::FIRST,
    }
}

/// Whether an encoded command may look up many streams that did not change recently.
pub(super) fn has_many_streams(command: &[u8]) -> bool {
    matches!(
        split_stamp(command).1.get(1),
        Some(&(KIND_SCAVENGE | KIND_ARCHIVE | KIND_IMPORT | KIND_RELEASE))
    )
}

/// The condition of an encoded append; `None` if it has none.
pub fn condition_of(command: &[u8]) -> Option<AppendCondition> {
    let mut reader = Reader::new(split_stamp(command).1);
    let conditional =
        reader.u8() == Ok(COMMAND_FORMAT_VERSION) && reader.u8() == Ok(KIND_APPEND_IF);
    conditional.then(|| AppendCondition::read(&mut reader).ok()).flatten()
}

/// Limits the condition of an encoded append to events from a position on.
pub fn with_condition_from(command: &Bytes, from: u64) -> Result<Bytes, CorruptCommand> {
    with_condition_scope(command, |(_, accept_incomplete)| (from.checked_sub(1), accept_incomplete))
}

/// Clears `accept_incomplete` in the condition of an encoded append, for a store that counts no removed events yet.
pub fn without_accept_incomplete(command: &Bytes) -> Result<Bytes, CorruptCommand> {
    with_condition_scope(command, |(after_position, _)| (after_position, false))
}

/// Changes `after_position` and `accept_incomplete`.
fn with_condition_scope(
    command: &Bytes,
    change: impl FnOnce((Option<u64>, bool)) -> (Option<u64>, bool),
) -> Result<Bytes, CorruptCommand> {
    let mut reader = reader_after_stamp(command);
    let start = [reader.u8()?, reader.u8()?];
    debug_assert_eq!(start, [COMMAND_FORMAT_VERSION, KIND_APPEND_IF], "an append with a condition");
    let start = &command[..reader.at()];
    let (after_position, accept_incomplete) = change(AppendCondition::read_scope(&mut reader)?);
    let rest = reader.rest();
    let scope_bytes = 1 + after_position.map_or(0, varint_len);
    let mut buf = BytesMut::with_capacity(start.len() + scope_bytes + rest.len());
    buf.put_slice(start);
    AppendCondition::put_scope(&mut buf, after_position, accept_incomplete);
    buf.put_slice(rest);
    Ok(buf.freeze())
}

impl Command {
    /// Encodes the command, as a group contains it.
    pub fn encode(&self) -> Bytes {
        let mut buf = BytesMut::with_capacity(self.capacity());
        buf.put_u8(COMMAND_FORMAT_VERSION);
        match self {
            Self::Append { appends, condition, checks } => {
                put_checks(&mut buf, checks);
                match condition {
                    None => buf.put_u8(KIND_APPEND),
                    Some(condition) => {
                        buf.put_u8(KIND_APPEND_IF);
                        condition.put(&mut buf);
                    }
                }
                put_varint(&mut buf, appends.len() as u64);
                for append in appends {
                    append.expectation.put(&mut buf);
                    put_prefixed(&mut buf, append.record.bytes());
                }
            }
            Self::Delete { stream_id, expectation } => {
                put_stream(&mut buf, KIND_DELETE, *expectation, stream_id);
            }
            Self::Tombstone { stream_id, expectation } => {
                put_stream(&mut buf, KIND_TOMBSTONE, *expectation, stream_id);
            }
            Self::Truncate { stream_id, before_version, expectation } => {
                put_stream(&mut buf, KIND_TRUNCATE, *expectation, stream_id);
                put_varint(&mut buf, *before_version);
            }
            Self::Seal => buf.put_u8(KIND_SEAL),
            Self::Activate => buf.put_u8(KIND_ACTIVATE),
            Self::AllocateNodeId { volume_id } => {
                buf.put_u8(KIND_ALLOCATE_NODE_ID);
                put_prefixed(&mut buf, volume_id.as_bytes());
            }
            Self::RaiseLevel(level) => {
                buf.put_u8(KIND_RAISE_LEVEL);
                put_varint(&mut buf, u64::from(level.number()));
            }
            Self::Scavenge(scavenge) => {
                buf.put_u8(KIND_SCAVENGE);
                scavenge.put(&mut buf);
            }
            Self::SetRetention { definition } => {
                buf.put_u8(KIND_SET_RETENTION);
                put_prefixed(&mut buf, definition);
            }
            Self::Subscription(command) => command.put(with_kind(&mut buf, KIND_SUBSCRIPTION)),
            Self::Snapshot(command) => command.put(with_kind(&mut buf, KIND_SNAPSHOT)),
            Self::Schema(command) => command.put(with_kind(&mut buf, KIND_SCHEMA)),
            Self::Link(command) => command.put(with_kind(&mut buf, KIND_LINK)),
            Self::Archive(command) => command.put(with_kind(&mut buf, KIND_ARCHIVE)),
            Self::Import(command) => command.put(with_kind(&mut buf, KIND_IMPORT)),
            Self::Key(command) => command.put(with_kind(&mut buf, KIND_KEY)),
            Self::Incarnation(command) => command.put(with_kind(&mut buf, KIND_INCARNATION)),
            Self::Release(release) => release.put(with_kind(&mut buf, KIND_RELEASE)),
            Self::Close { generation } => put_varint(with_kind(&mut buf, KIND_CLOSE), *generation),
        }
        debug_assert!(
            !matches!(self, Self::Append { checks, .. } if checks.is_empty())
                || buf.len() == self.capacity(),
            "an append is made in one allocation"
        );
        buf.freeze()
    }

    /// Decodes a command from exactly its bytes, and ignores its stamp. An unknown version, kind or expectation is an
    /// error.
    pub fn decode(bytes: &Bytes) -> Result<Self, CorruptCommand> {
        Self::decode_with(bytes, RecordView::new)
    }

    /// Decodes a command that this node has encoded from a checked request. Does not check appended events again.
    pub fn decode_checked(bytes: &Bytes) -> Result<Self, CorruptCommand> {
        Self::decode_with(bytes, RecordView::from_stored)
    }

    fn decode_with(bytes: &Bytes, read_record: ReadRecord) -> Result<Self, CorruptCommand> {
        let mut reader = reader_after_stamp(bytes);
        match reader.u8()? {
            COMMAND_FORMAT_VERSION => {}
            unknown => return Err(CorruptCommand::UnknownVersion(unknown)),
        }
        let command = match reader.u8()? {
            kind @ (KIND_APPEND | KIND_APPEND_IF | KIND_CHECKED_APPEND) => {
                read_append(kind, bytes, &mut reader, read_record)?
            }
            KIND_DELETE => {
                let (expectation, stream_id) = read_stream(&mut reader)?;
                Self::Delete { stream_id, expectation }
            }
            KIND_TOMBSTONE => {
                let (expectation, stream_id) = read_stream(&mut reader)?;
                Self::Tombstone { stream_id, expectation }
            }
            KIND_TRUNCATE => {
                let (expectation, stream_id) = read_stream(&mut reader)?;
                Self::Truncate { stream_id, before_version: reader.varint()?, expectation }
            }
            KIND_SEAL => Self::Seal,
            KIND_ACTIVATE => Self::Activate,
            KIND_ALLOCATE_NODE_ID => Self::AllocateNodeId { volume_id: reader.text()?.to_owned() },
            KIND_SUBSCRIPTION => Self::Subscription(
                SubscriptionCommand::read(&mut reader)?
                    .map_err(CorruptCommand::UnknownSubscriptionCommand)?,
            ),
            KIND_RAISE_LEVEL => Self::RaiseLevel(FeatureLevel::from_number(reader.varint_u32()?)),
            KIND_SNAPSHOT => Self::Snapshot(SnapshotCommand::read(bytes, &mut reader)?),
            KIND_SCAVENGE => Self::Scavenge(Scavenge::read(&mut reader)?),
            // Copied, because the rules are kept longer than the group that contained them.
            KIND_SET_RETENTION => {
                Self::SetRetention { definition: Bytes::copy_from_slice(reader.prefixed()?) }
            }
            KIND_SCHEMA => Self::Schema(SchemaCommand::read(bytes, &mut reader)?),
            KIND_LINK => Self::Link(LinkCommand::read(bytes, &mut reader)?),
            KIND_ARCHIVE => Self::Archive(ArchiveCommand::read(bytes, &mut reader)?),
            KIND_IMPORT => Self::Import(ImportCommand::read(bytes, &mut reader)?),
            KIND_KEY => Self::Key(KeyCommand::read(&mut reader)?),
            KIND_INCARNATION => Self::Incarnation(IncarnationCommand::read(&mut reader)?),
            KIND_RELEASE => Self::Release(Release::read(&mut reader)?),
            KIND_CLOSE => Self::Close { generation: reader.varint()? },
            KIND_STAMPED => return Err(CorruptCommand::Invalid("malformed or repeated stamp")),
            unknown => return Err(CorruptCommand::UnknownKind(unknown)),
        };
        reader.finish()?;
        Ok(command)
    }

    /// Whether a closed store executes the command. These commands change nothing that its successor would lack.
    pub(super) const fn is_upkeep(&self) -> bool {
        matches!(
            self,
            Self::Seal
                | Self::Activate
                | Self::AllocateNodeId { .. }
                | Self::RaiseLevel(_)
                | Self::Incarnation(_)
                | Self::Close { .. }
                | Self::Key(KeyCommand::AddLocation(_))
        )
    }

    /// Bytes to reserve for the encoded command. The buffer grows for commands whose size is not computed.
    fn capacity(&self) -> usize {
        2 + match self {
            Self::Append { appends, condition, .. } => {
                let append_len = |append: &StreamAppend| {
                    append.expectation.encoded_len() + prefixed_len(append.record.bytes().len())
                };
                condition.as_ref().map_or(0, AppendCondition::encoded_len)
                    + varint_len(appends.len() as u64)
                    + appends.iter().map(append_len).sum::<usize>()
            }
            Self::Delete { stream_id, expectation }
            | Self::Tombstone { stream_id, expectation } => {
                expectation.encoded_len() + prefixed_len(stream_id.len())
            }
            Self::Truncate { stream_id, before_version, expectation } => {
                expectation.encoded_len()
                    + prefixed_len(stream_id.len())
                    + varint_len(*before_version)
            }
            Self::Activate
            | Self::Seal
            | Self::Subscription(_)
            | Self::Schema(_)
            | Self::Link(_)
            | Self::Archive(_)
            | Self::Import(_)
            | Self::Key(_)
            | Self::Incarnation(_)
            | Self::Close { .. }
            | Self::Release(_) => 0,
            Self::Snapshot(command) => command.size(),
            Self::AllocateNodeId { volume_id } => prefixed_len(volume_id.len()),
            Self::RaiseLevel(level) => varint_len(u64::from(level.number())),
            Self::Scavenge(scavenge) => scavenge.encoded_len(),
            Self::SetRetention { definition } => prefixed_len(definition.len()),
        }
    }
}

fn reader_after_stamp(command: &[u8]) -> Reader<'_> {
    Reader::starting_at(command, command.len() - split_stamp(command).1.len())
}

fn with_kind(buf: &mut BytesMut, kind: u8) -> &mut BytesMut {
    buf.put_u8(kind);
    buf
}

type ReadRecord = fn(Bytes) -> Result<RecordView, CorruptRecord>;

fn put_checks(buf: &mut BytesMut, checks: &[StreamCheck]) {
    if !checks.is_empty() {
        put_varint(with_kind(buf, KIND_CHECKED_APPEND), checks.len() as u64);
    }
    for StreamCheck { expectation, stream_id } in checks {
        expectation.put(buf);
        put_prefixed(buf, stream_id.as_bytes());
    }
}

/// Reads an append of any kind, after that kind.
fn read_append(
    mut kind: u8,
    bytes: &Bytes,
    reader: &mut Reader<'_>,
    read_record: ReadRecord,
) -> Result<Command, CorruptCommand> {
    let mut checks = Vec::new();
    if kind == KIND_CHECKED_APPEND {
        for _ in 0..reader.varint()? {
            let (expectation, stream_id) = read_stream(reader)?;
            checks.push(StreamCheck { expectation, stream_id });
        }
        kind = reader.u8()?;
        if checks.is_empty() || !matches!(kind, KIND_APPEND | KIND_APPEND_IF) {
            return Err(CorruptCommand::Invalid("a checked append lacks its checks or its append"));
        }
    }
    let condition = (kind == KIND_APPEND_IF).then(|| AppendCondition::read(reader)).transpose()?;
    Ok(Command::Append { appends: read_appends(bytes, reader, read_record)?, condition, checks })
}

fn read_appends(
    bytes: &Bytes,
    reader: &mut Reader<'_>,
    read_record: ReadRecord,
) -> Result<Vec<StreamAppend>, CorruptCommand> {
    let count = reader.varint()?;
    if count == 0 {
        return Err(CorruptCommand::NoAppends);
    }
    // The list grows as records are read, because the count is untrusted.
    let mut appends = Vec::new();
    for _ in 0..count {
        let expectation = Expectation::read(reader)?;
        let len = reader.prefixed()?.len();
        let record = bytes.slice(reader.at() - len..reader.at());
        appends.push(StreamAppend { expectation, record: read_record(record)? });
    }
    Ok(appends)
}

fn put_stream(buf: &mut BytesMut, kind: u8, expectation: Expectation, stream_id: &str) {
    buf.put_u8(kind);
    expectation.put(buf);
    put_prefixed(buf, stream_id.as_bytes());
}

fn read_stream(reader: &mut Reader<'_>) -> Result<(Expectation, String), CorruptCommand> {
    let expectation = Expectation::read(reader)?;
    let stream_id = reader.text()?;
    if stream_id.is_empty() {
        return Err(CorruptCommand::NoStream);
    }
    Ok((expectation, stream_id.to_owned()))
}

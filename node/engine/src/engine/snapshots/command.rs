//! Commands that change snapshots, and the records of a snapshot.
//!
//! ```text
//! command | kind (1) | save:   stream id, version, schema version, snapshots to keep (0: all), description, data
//!                    | delete: stream id, force (1), which (1), number
//! ```
//!
//! Description and data are records. Decoding copies neither of them.

use bytes::{BufMut as _, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::SNAPSHOTS_STREAM;
use crate::encryption::DataKey;
use crate::engine::command::CorruptCommand;
use crate::event::codec::{Reader, put_prefixed, put_varint};
use crate::event::{EventDraft, KeyId, Malformed, RecordView, encode_record};

const KIND_SAVE: u8 = 1;
const KIND_DELETE: u8 = 2;

const DELETE_ALL: u8 = 0;
const DELETE_VERSION: u8 = 1;
const DELETE_ALL_BUT_NEWEST: u8 = 2;

/// The type of the records with descriptions.
pub(super) const TYPE_SAVED: &str = "$SnapshotSaved";
/// The type of the records with data.
const TYPE_DATA: &str = "$SnapshotData";
/// The type of the records about deletions.
pub(super) const TYPE_DELETED: &str = "$SnapshotsDeleted";

/// Bytes of a command without its texts and records. The estimate is rather too high.
const FIXED_BYTES: usize = 64;

/// A change to the snapshots of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SnapshotCommand {
    /// Saves a snapshot. Replaces the one with the same version.
    Save(SaveSnapshot),
    /// Deletes snapshots. `force`: also the one that removed events depend on.
    Delete { stream_id: String, which: DeletedSnapshots, force: bool },
}

/// A snapshot to save, with its encoded records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SaveSnapshot {
    pub(super) stream_id: String,
    pub(super) version: u64,
    pub(super) schema_version: u32,
    /// How many of the stream's snapshots remain; `None`: all.
    pub(super) keep: Option<u32>,
    pub(super) description: RecordView,
    pub(super) data: RecordView,
}

/// Which snapshots of a stream to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeletedSnapshots {
    All,
    /// The one with this version.
    Version(u64),
    /// All except this number of snapshots with the highest versions.
    AllButNewest(u32),
}

/// A snapshot as a client sends it. The service that accepts it must check the limits.
#[derive(Debug, Clone, Copy)]
pub struct SnapshotDraft<'a> {
    pub stream_id: &'a str,
    /// The version of the last event that the snapshot includes.
    pub version: u64,
    pub schema_version: u32,
    pub data: &'a [u8],
    pub content_type: &'a str,
    pub metadata: &'a [u8],
    /// The program that made the snapshot; empty if unknown.
    pub source: &'a str,
}

/// The description of a snapshot, as the data of its record. The record also has the metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::engine) struct SnapshotDescription {
    pub stream_id: String,
    pub version: u64,
    pub schema_version: u32,
    pub data_bytes: u64,
    pub content_type: String,
    pub source: String,
    /// The keys of the events that the snapshot includes. `None`: the store had no keys, or a release before 0.2.5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_keys: Option<Vec<u64>>,
}

/// The data of a record about a deletion.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Deletion {
    pub stream_id: String,
    pub versions: Vec<u64>,
}

impl SaveSnapshot {
    /// Encodes the records of a snapshot. `keep`: how many of the stream's snapshots remain; `None`: all.
    pub fn new(draft: &SnapshotDraft<'_>, keep: Option<u32>) -> Self {
        let description = encode_json(&SnapshotDescription {
            stream_id: draft.stream_id.to_owned(),
            version: draft.version,
            schema_version: draft.schema_version,
            data_bytes: draft.data.len() as u64,
            content_type: draft.content_type.to_owned(),
            source: draft.source.to_owned(),
            event_keys: None,
        });
        Self {
            stream_id: draft.stream_id.to_owned(),
            version: draft.version,
            schema_version: draft.schema_version,
            keep,
            description: record(TYPE_SAVED, &description, draft.metadata),
            data: record(TYPE_DATA, draft.data, &[]),
        }
    }

    /// The stream of the snapshot.
    pub fn stream_id(&self) -> &str {
        &self.stream_id
    }

    /// The same snapshot, which counts as erased as soon as one of these keys is erased.
    #[must_use]
    pub fn with_event_keys(self, keys: &[KeyId]) -> Self {
        let mut description =
            SnapshotDescription::of(&self.description).expect("`new` has encoded a description");
        description.event_keys = Some(keys.iter().map(|id| u64::from_be_bytes(id.0)).collect());
        let metadata = self.description.event(self.description.first_span()).metadata;
        Self { description: record(TYPE_SAVED, &encode_json(&description), metadata), ..self }
    }

    /// The same snapshot with encrypted data. Its description and metadata stay plain.
    #[must_use]
    pub fn encrypted(&self, key: &DataKey) -> Self {
        Self { data: key.encrypt_record(&self.data), ..self.clone() }
    }

    /// Size of the snapshot's data before encryption, in bytes.
    pub(super) fn data_bytes(&self) -> u64 {
        self.data.snapshot_bytes()
    }
}

impl SnapshotDescription {
    /// Reads the description from its record; `None` if the record has another type.
    pub fn of(record: &RecordView) -> Option<Self> {
        let event = record.events().next().filter(|event| event.event_type == TYPE_SAVED)?;
        serde_json::from_slice(event.data).ok()
    }

    pub fn event_keys(&self) -> Option<Vec<KeyId>> {
        Some(self.event_keys.as_ref()?.iter().map(|id| KeyId(id.to_be_bytes())).collect())
    }
}

impl Deletion {
    /// Reads the deletion from its record; `None` if the record has another type.
    pub fn of(record: &RecordView) -> Option<Self> {
        let event = record.events().next().filter(|event| event.event_type == TYPE_DELETED)?;
        serde_json::from_slice(event.data).ok()
    }
}

/// Whether a record of [`SNAPSHOTS_STREAM`] is a description. The record at the next position then has the data.
pub(in crate::engine) fn is_description(record: &RecordView) -> bool {
    record.events().next().is_some_and(|event| event.event_type == TYPE_SAVED)
}

/// Whether a record of [`SNAPSHOTS_STREAM`] has the data of a snapshot.
pub(in crate::engine) fn is_data(record: &RecordView) -> bool {
    record.events().next().is_some_and(|event| event.event_type == TYPE_DATA)
}

/// Creates the record about the deletion of these versions.
pub(super) fn deletion_record(stream_id: &str, versions: Vec<u64>) -> RecordView {
    let deletion = Deletion { stream_id: stream_id.to_owned(), versions };
    record(TYPE_DELETED, &encode_json(&deletion), &[])
}

/// The event ids of snapshots are not in use: no index contains them.
fn record(event_type: &str, data: &[u8], metadata: &[u8]) -> RecordView {
    let mut draft = EventDraft::new(Uuid::nil(), event_type, data);
    draft.metadata = metadata;
    encode_record(SNAPSHOTS_STREAM, &[draft]).expect("a stream name and one event make a record")
}

fn encode_json(data: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(data).expect("texts and numbers are always JSON")
}

impl SnapshotCommand {
    /// The stream of the snapshots.
    pub fn stream_id(&self) -> &str {
        match self {
            Self::Save(save) => &save.stream_id,
            Self::Delete { stream_id, .. } => stream_id,
        }
    }

    /// The version of the snapshot to save; `None` for other commands.
    pub(in crate::engine) const fn saved_version(&self) -> Option<u64> {
        match self {
            Self::Save(save) => Some(save.version),
            Self::Delete { .. } => None,
        }
    }

    /// Size of the encoded command, in bytes, or a little more.
    pub(in crate::engine) fn size(&self) -> usize {
        FIXED_BYTES
            + match self {
                Self::Save(save) => {
                    save.stream_id.len() + save.description.bytes().len() + save.data.bytes().len()
                }
                Self::Delete { stream_id, .. } => stream_id.len(),
            }
    }

    /// Writes the command after the header that all commands have.
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        match self {
            Self::Save(save) => {
                buf.put_u8(KIND_SAVE);
                put_prefixed(buf, save.stream_id.as_bytes());
                put_varint(buf, save.version);
                put_varint(buf, u64::from(save.schema_version));
                put_varint(buf, u64::from(save.keep.unwrap_or(0)));
                put_prefixed(buf, save.description.bytes());
                put_prefixed(buf, save.data.bytes());
            }
            Self::Delete { stream_id, which, force } => {
                buf.put_u8(KIND_DELETE);
                put_prefixed(buf, stream_id.as_bytes());
                buf.put_u8(u8::from(*force));
                let (which, number) = match which {
                    DeletedSnapshots::All => (DELETE_ALL, 0),
                    DeletedSnapshots::Version(version) => (DELETE_VERSION, *version),
                    DeletedSnapshots::AllButNewest(kept) => {
                        (DELETE_ALL_BUT_NEWEST, u64::from(*kept))
                    }
                };
                buf.put_u8(which);
                put_varint(buf, number);
            }
        }
    }

    /// Reads a command. The records are slices of `bytes`, which the reader reads.
    pub(in crate::engine) fn read(
        bytes: &Bytes,
        reader: &mut Reader<'_>,
    ) -> Result<Self, CorruptCommand> {
        let kind = reader.u8()?;
        let stream_id = reader.text()?.to_owned();
        if stream_id.is_empty() {
            return Err(CorruptCommand::NoStream);
        }
        Ok(match kind {
            KIND_SAVE => Self::Save(SaveSnapshot {
                stream_id,
                version: reader.varint()?,
                schema_version: reader.varint_u32()?,
                keep: Some(reader.varint_u32()?).filter(|kept| *kept > 0),
                description: read_record(bytes, reader)?,
                data: read_record(bytes, reader)?,
            }),
            KIND_DELETE => {
                let force = match reader.u8()? {
                    0 => false,
                    1 => true,
                    _ => return Err(Malformed::NumberTooLarge.into()),
                };
                let which = match (reader.u8()?, reader.varint()?) {
                    (DELETE_ALL, 0) => DeletedSnapshots::All,
                    (DELETE_VERSION, version) => DeletedSnapshots::Version(version),
                    (DELETE_ALL_BUT_NEWEST, kept) => DeletedSnapshots::AllButNewest(
                        u32::try_from(kept).map_err(|_| Malformed::NumberTooLarge)?,
                    ),
                    _ => return Err(Malformed::NumberTooLarge.into()),
                };
                Self::Delete { stream_id, which, force }
            }
            unknown => return Err(CorruptCommand::UnknownSnapshotCommand(unknown)),
        })
    }
}

/// Reads one record of a snapshot, which takes exactly one position.
fn read_record(bytes: &Bytes, reader: &mut Reader<'_>) -> Result<RecordView, CorruptCommand> {
    let len = reader.prefixed()?.len();
    let record = RecordView::new(bytes.slice(reader.at() - len..reader.at()))?;
    if record.stream_id() != SNAPSHOTS_STREAM || record.events_len() != 1 {
        return Err(CorruptCommand::NoSnapshot);
    }
    Ok(record)
}

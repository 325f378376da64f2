//! The commands about archives, and their binary form. JSON has a length prefix.
//!
//! ```text
//! 0 | journal entry (JSON)
//! 1 | version of the upload | scavenge | archives (JSON)
//! 2 | scavenge | objects (JSON)
//! ```

use bytes::{BufMut as _, Bytes, BytesMut};
use serde::de::DeserializeOwned;

use super::entry::{Archive, ArchiveObject, JournalEntry, to_json};
use crate::engine::{CorruptCommand, Scavenge};
use crate::event::codec::{Reader, put_prefixed, put_varint};

const JOURNAL: u8 = 0;
const COMMIT: u8 = 1;
const DELETE: u8 = 2;

/// A change of the index or of the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArchiveCommand {
    /// Appends an entry to the journal.
    Journal(JournalEntry),
    /// Removes events, and indexes the archives of the cuts that succeed. Has the outcome of the scavenge, or
    /// [`ArchiveOutcome::Superseded`]. `upload` is the version of the object's entry in the journal.
    Commit { upload: u64, scavenge: Scavenge, archives: Vec<Archive> },
    /// Truncates an index stream, and adds the objects of its removed entries to the journal. Has the outcome of the
    /// scavenge.
    Delete { scavenge: Scavenge, objects: Vec<ArchiveObject> },
}

/// The results that a plain scavenge does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArchiveOutcome {
    /// The entry has this version in the journal.
    Journalled { version: u64 },
    /// The upload is not the last entry of the journal, so its object may be deleted. Nothing was removed.
    Superseded,
}

impl ArchiveCommand {
    /// The cuts of the command, if it has any.
    pub const fn scavenge(&self) -> Option<&Scavenge> {
        match self {
            Self::Journal(_) => None,
            Self::Commit { scavenge, .. } | Self::Delete { scavenge, .. } => Some(scavenge),
        }
    }

    /// Writes the command after the header that all commands have.
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        match self {
            Self::Journal(entry) => {
                buf.put_u8(JOURNAL);
                put_prefixed(buf, &to_json(entry));
            }
            Self::Commit { upload, scavenge, archives } => {
                buf.put_u8(COMMIT);
                put_varint(buf, *upload);
                scavenge.put(buf);
                put_prefixed(buf, &to_json(archives));
            }
            Self::Delete { scavenge, objects } => {
                buf.put_u8(DELETE);
                scavenge.put(buf);
                put_prefixed(buf, &to_json(objects));
            }
        }
    }

    pub(in crate::engine) fn read(
        _command: &Bytes,
        reader: &mut Reader<'_>,
    ) -> Result<Self, CorruptCommand> {
        match reader.u8()? {
            JOURNAL => read_json(reader).map(Self::Journal),
            COMMIT => Ok(Self::Commit {
                upload: reader.varint()?,
                scavenge: Scavenge::read(reader)?,
                archives: read_json(reader)?,
            }),
            DELETE => {
                Ok(Self::Delete { scavenge: Scavenge::read(reader)?, objects: read_json(reader)? })
            }
            _ => Err(CorruptCommand::Invalid("unknown kind of archive command")),
        }
    }
}

fn read_json<T: DeserializeOwned>(reader: &mut Reader<'_>) -> Result<T, CorruptCommand> {
    serde_json::from_slice(reader.prefixed()?)
        .map_err(|_invalid| CorruptCommand::Invalid("invalid entry of the archive index"))
}

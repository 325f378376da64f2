//! An incarnation separates a store from a copy of it, which has the same cluster id and epoch. A backup location
//! belongs to one incarnation, so a copy cannot change the backups of its original.
//!
//! ```text
//! incarnation: id | is a copy (1)
//! command:     kind (1) | id
//! ```

use bytes::{BufMut as _, BytesMut};

use super::command::CorruptCommand;
use crate::event::Malformed;
use crate::event::codec::{Reader, put_varint};

const KIND_BEGIN: u8 = 1;
const KIND_COPIED: u8 = 2;
const KIND_TAKE_OVER: u8 = 3;

/// The incarnation of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Incarnation {
    pub id: u64,
    /// Whether the store was started from copied volumes, and has not been declared the successor of its original.
    pub is_copy: bool,
}

/// Sets the incarnation. Each command has an id for a new one. Repeating a command changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IncarnationCommand {
    /// Gives the store an incarnation, if it has none.
    Begin(u64),
    /// The leader runs on a copied volume, so the store is a copy.
    Copied(u64),
    /// Like `Begin`, and the store is no longer a copy, or closed.
    TakeOver(u64),
}

impl Incarnation {
    pub(super) fn put(known: Option<Self>, buf: &mut BytesMut) {
        buf.put_u8(u8::from(known.is_some()));
        if let Some(Self { id, is_copy }) = known {
            put_varint(buf, id);
            buf.put_u8(u8::from(is_copy));
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Option<Self>, Malformed> {
        if !reader.flag()? {
            return Ok(None);
        }
        Ok(Some(Self { id: reader.varint()?, is_copy: reader.flag()? }))
    }
}

impl IncarnationCommand {
    /// The incarnation after this command.
    pub(super) fn apply(self, known: Option<Incarnation>) -> Incarnation {
        match (self, known) {
            (Self::Begin(_), Some(known)) => known,
            (Self::Copied(id), Some(known)) if id == known.id => known,
            (Self::Copied(id), _) => Incarnation { id, is_copy: true },
            (Self::Begin(id) | Self::TakeOver(id), _) => {
                Incarnation { id: known.map_or(id, |known| known.id), is_copy: false }
            }
        }
    }

    pub(super) fn put(self, buf: &mut BytesMut) {
        let (kind, id) = match self {
            Self::Begin(id) => (KIND_BEGIN, id),
            Self::Copied(id) => (KIND_COPIED, id),
            Self::TakeOver(id) => (KIND_TAKE_OVER, id),
        };
        buf.put_u8(kind);
        put_varint(buf, id);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, CorruptCommand> {
        match (reader.u8()?, reader.varint()?) {
            (KIND_BEGIN, id) => Ok(Self::Begin(id)),
            (KIND_COPIED, id) => Ok(Self::Copied(id)),
            (KIND_TAKE_OVER, id) => Ok(Self::TakeOver(id)),
            _ => Err(CorruptCommand::Invalid("unknown kind of incarnation command")),
        }
    }
}

//! One key in the replicated state.
//!
//! ```text
//! id (8) | name | time of creation | kind (1) | live: wrapped key | withheld: nothing | erased, renewed: time
//! ```

use bytes::{BufMut as _, BytesMut};

use crate::encryption::WrappedKey;
use crate::event::codec::{Reader, put_prefixed, put_varint};
use crate::event::{KeyId, Malformed};

const KIND_LIVE: u8 = 0;
const KIND_WITHHELD: u8 = 1;
const KIND_ERASED: u8 = 2;
const KIND_RENEWED: u8 = 3;

/// A data key. Times are microseconds since 1970 UTC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    pub name: String,
    pub id: KeyId,
    pub created_us: u64,
    /// `None` if the key is erased, and in the state of a backup.
    pub wrapped: Option<WrappedKey>,
    pub erased_us: Option<u64>,
    /// Whether the name was renewed after the erasure, and no longer refers to this key.
    pub renewed: bool,
}

impl Key {
    pub const fn is_erased(&self) -> bool {
        self.erased_us.is_some()
    }

    /// This key without its wrapping, erased at a time.
    #[must_use]
    pub fn erased_at(&self, erased_us: u64) -> Self {
        Self { wrapped: None, erased_us: Some(erased_us), ..self.clone() }
    }

    pub(super) fn put(&self, buf: &mut BytesMut) {
        buf.put_slice(&self.id.0);
        put_prefixed(buf, self.name.as_bytes());
        put_varint(buf, self.created_us);
        match (self.erased_us, &self.wrapped) {
            (Some(erased_us), _) => {
                buf.put_u8(if self.renewed { KIND_RENEWED } else { KIND_ERASED });
                put_varint(buf, erased_us);
            }
            (None, Some(wrapped)) => {
                buf.put_u8(KIND_LIVE);
                wrapped.put(buf);
            }
            (None, None) => buf.put_u8(KIND_WITHHELD),
        }
    }

    /// Decodes a key from exactly its bytes.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let key = Self::read(&mut reader)?;
        reader.finish().map(|()| key)
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let id = KeyId(reader.byte_array()?);
        let name = reader.text()?.to_owned();
        let created_us = reader.varint()?;
        let kind = reader.u8()?;
        let (wrapped, erased_us) = match kind {
            KIND_LIVE => (Some(WrappedKey::read(reader)?), None),
            KIND_WITHHELD => (None, None),
            KIND_ERASED | KIND_RENEWED => (None, Some(reader.varint()?)),
            _ => return Err(Malformed::NumberTooLarge),
        };
        Ok(Self { name, id, created_us, wrapped, erased_us, renewed: kind == KIND_RENEWED })
    }
}

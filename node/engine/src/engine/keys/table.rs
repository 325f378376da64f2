//! A key table: wrapped keys apart from the state, for a backup location. It has one page of the keys, or all keys of a
//! store that has them in its small state.
//!
//! ```text
//! format version (1) | revision | has master key (1) | [master key (8)] | key count | keys | crc32c (4)
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut as _, Bytes, BytesMut};

use super::Key;
use super::state::{put_master, read_master};
use crate::encryption::MasterKeyId;
use crate::engine::small_state::CorruptState;
use crate::event::codec::{Reader, put_varint};
use crate::event::{KeyId, Malformed};

const TABLE_FORMAT_VERSION: u8 = 1;

/// Keys at one revision, live and erased.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyTable {
    pub(super) revision: u64,
    pub(super) master: Option<MasterKeyId>,
    /// In a page: in the order of their numbers. Otherwise in the order of their ids.
    pub keys: Vec<Key>,
}

/// Why a table cannot be decoded, or does not complete a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyTableError {
    #[error("the key table has format version {0}, this build supports {TABLE_FORMAT_VERSION}")]
    UnknownVersion(u8),
    #[error("the key table does not match its checksum")]
    Checksum,
    #[error("the key table is malformed: {0}")]
    Malformed(#[from] Malformed),
    #[error("the key table lacks the key {0}: it is older than the backup, or of another store")]
    Missing(KeyId),
    #[error(transparent)]
    State(#[from] CorruptState),
}

impl KeyTable {
    /// See [`super::Keys::revision`].
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// The key with an id, in a table with all keys.
    pub fn get(&self, id: KeyId) -> Option<&Key> {
        self.keys.binary_search_by_key(&id, |key| key.id).ok().map(|index| &self.keys[index])
    }

    /// The master keys that wrap the live keys.
    pub fn masters(&self) -> BTreeSet<MasterKeyId> {
        self.keys.iter().filter_map(|key| Some(key.wrapped.as_ref()?.master)).collect()
    }

    /// Whether this page can be a later state of the page `older`: it has all its keys and erasures.
    pub fn continues(&self, older: &Self) -> bool {
        let continues =
            |(new, old): (&Key, &Key)| new.id == old.id && (new.is_erased() || !old.is_erased());
        self.keys.len() >= older.keys.len() && self.keys.iter().zip(&older.keys).all(continues)
    }

    /// Takes over the erasures and rewraps that a successor has made in an earlier state of this page.
    pub fn inherit_changes(&mut self, changed: &Self) {
        for (own, other) in self.keys.iter_mut().zip(&changed.keys) {
            if own.id == other.id && !own.is_erased() {
                own.clone_from(other);
            }
        }
    }

    /// Adds the keys that only an older table has: a new epoch may have lost keys that older backups need. Such a key
    /// becomes erased if this table has erased its name since. A key that either table has erased is erased.
    pub fn merge(&mut self, older: &Self) {
        let erased_names: BTreeMap<&str, u64> = (self.keys.iter())
            // An erasure that both tables know, and that was followed by a renewal, does not concern later keys.
            .filter(|key| !(key.renewed && older.get(key.id).is_some_and(Key::is_erased)))
            .filter_map(|key| Some((key.name.as_str(), key.erased_us?)))
            .collect();
        let mut lost = Vec::new();
        for old in older.keys.iter().filter(|old| self.get(old.id).is_none()) {
            let erased_us = old.erased_us.or_else(|| erased_names.get(old.name.as_str()).copied());
            lost.push(erased_us.map_or_else(|| old.clone(), |at| old.erased_at(at)));
        }
        for key in self.keys.iter_mut().filter(|key| !key.is_erased()) {
            if let Some(erased_us) = older.get(key.id).and_then(|old| old.erased_us) {
                *key = key.erased_at(erased_us);
            }
        }
        self.keys.extend(lost);
        self.keys.sort_by_key(|key| key.id);
    }

    pub fn encode(&self) -> Bytes {
        let mut buf = BytesMut::new();
        buf.put_u8(TABLE_FORMAT_VERSION);
        put_varint(&mut buf, self.revision);
        put_master(&mut buf, self.master);
        put_varint(&mut buf, self.keys.len() as u64);
        for key in &self.keys {
            key.put(&mut buf);
        }
        let checksum = crc32c::crc32c(&buf);
        buf.put_u32_le(checksum);
        buf.freeze()
    }

    /// Decodes a table from exactly its bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, KeyTableError> {
        let (body, checksum) = bytes.split_last_chunk::<4>().ok_or(Malformed::Short)?;
        if crc32c::crc32c(body) != u32::from_le_bytes(*checksum) {
            return Err(KeyTableError::Checksum);
        }
        let mut reader = Reader::new(body);
        match reader.u8()? {
            TABLE_FORMAT_VERSION => {}
            unknown => return Err(KeyTableError::UnknownVersion(unknown)),
        }
        let (revision, master) = (reader.varint()?, read_master(&mut reader)?);
        let mut keys = Vec::new();
        for _ in 0..reader.varint()? {
            keys.push(Key::read(&mut reader)?);
        }
        reader.finish()?;
        Ok(Self { revision, master, keys })
    }
}

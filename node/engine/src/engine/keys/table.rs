//! The key table: the wrapped keys apart from the state. A backup has the state without them, and a restore takes them
//! from the newest table. So an old backup cannot bring an erased key back.
//!
//! ```text
//! format version (1) | revision | has master key (1) | [master key (8)] | key count | keys by id | crc32c (4)
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::list::{By, KeyList};
use super::state::{put_master, read_master};
use super::{Key, Keys};
use crate::encryption::{MasterKeyId, WrappedKey};
use crate::engine::small_state::{CorruptState, SmallState};
use crate::event::codec::{Reader, put_varint};
use crate::event::{KeyId, Malformed};

const TABLE_FORMAT_VERSION: u8 = 1;

/// All keys of a store at one revision, live and erased. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyTable {
    revision: u64,
    master: Option<MasterKeyId>,
    keys: KeyList,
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

/// Splits the state of a checkpoint into the state without wrapped keys, and the table. A state without keys stays
/// unchanged.
pub fn split_keys(state: &[u8]) -> Result<(Bytes, KeyTable), CorruptState> {
    let mut state = SmallState::decode(state)?;
    let table = state.keys.table();
    for key in table.keys().filter(|key| key.wrapped.is_some()) {
        state.keys.set(Key { wrapped: None, ..Key::clone(key) });
    }
    Ok((state.encode(), table))
}

/// Completes a state from [`split_keys`] by the same table or a later one. Keys that the table has erased become erased.
pub fn with_keys(state: &[u8], table: &KeyTable) -> Result<Bytes, KeyTableError> {
    let mut state = SmallState::decode(state)?;
    let withheld = state.keys.table();
    for key in withheld.keys().filter(|key| !key.is_erased()) {
        let newest = table.get(key.id).filter(|it| it.is_erased() || it.wrapped.is_some());
        let newest = newest.ok_or(KeyTableError::Missing(key.id))?;
        let (wrapped, erased_us) = (newest.wrapped.clone(), newest.erased_us);
        state.keys.set(Key { wrapped, erased_us, ..Key::clone(key) });
    }
    state.keys.master = table.master.or(state.keys.master);
    Ok(state.encode())
}

impl Keys {
    /// The table of these keys. Copies none of them.
    pub fn table(&self) -> KeyTable {
        KeyTable { revision: self.revision, master: self.master, keys: self.by_id.clone() }
    }

    /// Decodes the keys from the state of a checkpoint.
    pub fn of_state(state: &[u8]) -> Result<Self, CorruptState> {
        Ok(SmallState::decode(state)?.keys)
    }
}

impl KeyTable {
    /// See [`Keys::revision`].
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether the table has no key, live or erased.
    pub const fn is_empty(&self) -> bool {
        self.keys.len() == 0
    }

    /// All keys, in the order of ids.
    pub fn keys(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.keys.iter()
    }

    pub fn get(&self, id: KeyId) -> Option<&Arc<Key>> {
        self.keys.get(By::Id(id))
    }

    /// The master keys that wrap the live keys.
    pub fn masters(&self) -> BTreeSet<MasterKeyId> {
        self.keys().filter_map(|key| Some(key.wrapped.as_ref()?.master)).collect()
    }

    /// Replaces each wrapping for which `rewrap` returns another one. Merged keys are not in the state, so no command
    /// rewraps them.
    pub fn rewrap(&mut self, mut rewrap: impl FnMut(KeyId, &WrappedKey) -> Option<WrappedKey>) {
        let before = self.keys.clone();
        for key in before.iter() {
            let wrapped = key.wrapped.as_ref().and_then(|old| rewrap(key.id, old));
            if wrapped.is_some() {
                self.keys.insert(By::Id(key.id), Arc::new(Key { wrapped, ..Key::clone(key) }));
            }
        }
    }

    /// Adds the keys that only an older table has: a new epoch may have lost keys that older backups need. Such a key
    /// becomes erased if this table has erased its name since. A key that either table has erased is erased.
    pub fn merge(&mut self, older: &Self) {
        let newer = self.clone();
        let erased_names: BTreeMap<&str, u64> = newer
            .keys()
            // An erasure that both tables know, and that was followed by a renewal, does not concern later keys.
            .filter(|key| !(key.renewed && older.get(key.id).is_some_and(|old| old.is_erased())))
            .filter_map(|key| Some((key.name.as_str(), key.erased_us?)))
            .collect();
        for old in older.keys() {
            let (key, erased_us) = match newer.get(old.id) {
                Some(key) if key.is_erased() || !old.is_erased() => continue,
                Some(key) => (key, old.erased_us),
                None => {
                    (old, old.erased_us.or_else(|| erased_names.get(old.name.as_str()).copied()))
                }
            };
            let merged =
                erased_us.map_or_else(|| Arc::clone(key), |at| Arc::new(key.erased_at(at)));
            self.keys.insert(By::Id(key.id), merged);
        }
    }

    pub fn encode(&self) -> Bytes {
        let mut buf = BytesMut::new();
        buf.put_u8(TABLE_FORMAT_VERSION);
        put_varint(&mut buf, self.revision);
        put_master(&mut buf, self.master);
        put_varint(&mut buf, self.keys.len() as u64);
        for key in self.keys() {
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
        let mut keys = KeyList::default();
        for _ in 0..reader.varint()? {
            let key = Key::read(&mut reader)?;
            keys.insert(By::Id(key.id), Arc::new(key));
        }
        reader.finish()?;
        Ok(Self { revision, master, keys })
    }
}

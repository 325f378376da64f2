//! The keys of a store, as a part of the small state.
//!
//! ```text
//! revision | revision of the last erasure | erasures since the rotation | seal after the rotation
//! | has master key (1) | [master key (8)] | rules | locations
//! | keys in the small state: keys by id
//! | sealed keys: key count | erased keys | master keys in use with their counts | retired master keys | offers
//! ```
//!
//! Each list begins with its length.

use std::sync::Arc;

use bytes::{BufMut as _, BytesMut};

use super::offers::Offers;
use super::{KEY_PAGE_KEYS, Key, KeyRule, Keys};
use crate::encryption::MasterKeyId;
use crate::event::Malformed;
use crate::event::codec::{Reader, put_prefixed, put_varint};
use crate::storage::{KeyEntries, keys};

/// Estimated memory of an entry, in addition to its key and value.
const ENTRY_BYTES: u64 = 80;

/// The keys as far as they are in memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::engine) struct KeyState {
    pub summary: Keys,
    /// With sealed keys: the changes since the last seal. Otherwise all keys.
    pub(super) entries: Arc<KeyEntries>,
    entry_bytes: u64,
    pub(super) offers: Offers,
}

impl KeyState {
    /// Memory that the next seal frees, in bytes.
    pub const fn unsealed_bytes(&self) -> u64 {
        if self.summary.are_sealed { self.entry_bytes } else { 0 }
    }

    /// Ends the seal with this number. Returns the entries of its key run, and their memory in bytes.
    pub fn freeze(&mut self, seal: u64) -> (Arc<KeyEntries>, u64) {
        if !self.summary.are_sealed {
            return Default::default();
        }
        self.offers.expire(seal);
        self.take_entries()
    }

    /// Lets the next seal move all keys to a key run. They get new numbers, in the order of their ids: the numbers so
    /// far depend on when a member last read its checkpoint.
    pub fn begin_sealing(&mut self) {
        if !self.summary.are_sealed {
            let keys = self.keys_in_memory();
            self.clear();
            for key in &keys {
                self.add(key);
            }
            let summary = &mut self.summary;
            let replaced =
                summary.by_master.keys().copied().filter(|id| summary.master != Some(*id));
            (summary.retired, summary.are_sealed) = (Arc::new(replaced.collect()), true);
        }
    }

    /// Keeps those of origins.
    pub fn forget_locations(&mut self) {
        let origins = self.summary.origins();
        self.summary.locations = Arc::new(origins.iter().map(ToString::to_string).collect());
    }

    /// Registers the locations of predecessors or origins, unless these did not encrypt.
    pub fn inherit_locations(&mut self, urls: Vec<String>) {
        if self.summary.has_keys() || self.summary.has_rules() {
            Arc::make_mut(&mut self.summary.locations).extend(urls);
        }
    }

    pub(super) fn take_entries(&mut self) -> (Arc<KeyEntries>, u64) {
        (std::mem::take(&mut self.entries), std::mem::take(&mut self.entry_bytes))
    }

    /// Removes all keys.
    pub(super) fn clear(&mut self) {
        self.take_entries();
        self.offers = Offers::default();
        (self.summary.count, self.summary.erased) = (0, 0);
        self.summary.by_master = Arc::default();
    }

    /// The keys in memory, in the order of their ids.
    pub(super) fn keys_in_memory(&self) -> Vec<Key> {
        let [first, end] =
            [0, u64::MAX].map(|number| Box::<[u8]>::from(keys::encryption_key(number)));
        let mut keys: Vec<_> = (self.entries.range(first..end))
            .map(|(_, value)| Key::decode(value).expect("this process has encoded the key"))
            .collect();
        keys.sort_unstable_by_key(|key| key.id);
        keys
    }

    /// Adds a key with the next number.
    pub(super) fn add(&mut self, key: &Key) {
        let number = self.summary.count;
        self.summary.count += 1;
        self.insert(keys::encryption_key_id(key.id.0), keys::position_value(number));
        if !key.renewed {
            self.insert(keys::encryption_key_name(&key.name), keys::position_value(number));
        }
        self.store(number, key);
        if key.is_erased() {
            self.note_change(number);
        }
    }

    /// Replaces the key `old`, which has this number.
    pub(super) fn replace(&mut self, number: u64, old: &Key, new: &Key) {
        self.summary.erased -= u64::from(old.is_erased());
        if let Some(wrapped) = &old.wrapped {
            let by_master = Arc::make_mut(&mut self.summary.by_master);
            by_master.entry(wrapped.master).and_modify(|count| *count -= 1);
            by_master.retain(|_, count| *count > 0);
            self.note_change(number);
        }
        self.store(number, new);
    }

    fn store(&mut self, number: u64, key: &Key) {
        self.summary.erased += u64::from(key.is_erased());
        if let Some(wrapped) = &key.wrapped {
            *Arc::make_mut(&mut self.summary.by_master).entry(wrapped.master).or_default() += 1;
        }
        let mut value = BytesMut::new();
        key.put(&mut value);
        self.insert(keys::encryption_key(number), value.into());
    }

    /// Records that copies of the page from before the current revision are outdated.
    fn note_change(&mut self, number: u64) {
        let change = keys::encryption_key_change(self.summary.revision, number / KEY_PAGE_KEYS);
        self.insert(change, Vec::new());
    }

    fn insert(&mut self, key: Vec<u8>, value: Vec<u8>) {
        let bytes = ENTRY_BYTES + (key.len() + value.len()) as u64;
        if Arc::make_mut(&mut self.entries).insert(key.into(), value.into()).is_none() {
            self.entry_bytes += bytes;
        }
    }

    pub fn put(&self, buf: &mut BytesMut) {
        let summary = &self.summary;
        put_varint(buf, summary.revision);
        put_varint(buf, summary.erasure_revision);
        put_varint(buf, summary.erasures_since_rotation);
        put_varint(buf, summary.rotation_seal);
        put_master(buf, summary.master);
        put_varint(buf, summary.rules.len() as u64);
        for rule in summary.rules() {
            rule.put(buf);
        }
        put_varint(buf, summary.locations.len() as u64);
        for location in &*summary.locations {
            put_prefixed(buf, location.as_bytes());
        }
        put_varint(buf, summary.count);
        if !summary.are_sealed {
            return self.keys_in_memory().iter().for_each(|key| key.put(buf));
        }
        put_varint(buf, summary.erased);
        put_varint(buf, summary.by_master.len() as u64);
        for (master, count) in summary.masters() {
            buf.put_slice(&master.0);
            put_varint(buf, *count);
        }
        put_varint(buf, summary.retired.len() as u64);
        for master in &*summary.retired {
            buf.put_slice(&master.0);
        }
        self.offers.put(buf);
    }

    pub fn read(reader: &mut Reader<'_>, are_sealed: bool) -> Result<Self, Malformed> {
        let mut summary = Keys {
            revision: reader.varint()?,
            erasure_revision: reader.varint()?,
            erasures_since_rotation: reader.varint()?,
            rotation_seal: reader.varint()?,
            master: read_master(reader)?,
            are_sealed,
            ..Keys::default()
        };
        for _ in 0..reader.varint()? {
            Arc::make_mut(&mut summary.rules).insert(KeyRule::read(reader)?);
        }
        for _ in 0..reader.varint()? {
            Arc::make_mut(&mut summary.locations).insert(reader.text()?.to_owned());
        }
        let count = reader.varint()?;
        if !are_sealed {
            let mut state = Self { summary, ..Self::default() };
            for _ in 0..count {
                state.add(&Key::read(reader)?);
            }
            return Ok(state);
        }
        (summary.count, summary.erased) = (count, reader.varint()?);
        if summary.erased > count {
            return Err(Malformed::NumberTooLarge);
        }
        for _ in 0..reader.varint()? {
            let master = MasterKeyId(reader.byte_array()?);
            Arc::make_mut(&mut summary.by_master).insert(master, reader.varint()?);
        }
        for _ in 0..reader.varint()? {
            Arc::make_mut(&mut summary.retired).push_back(MasterKeyId(reader.byte_array()?));
        }
        Ok(Self { summary, offers: Offers::read(reader)?, ..Self::default() })
    }
}

pub(super) fn put_master(buf: &mut BytesMut, master: Option<MasterKeyId>) {
    buf.put_u8(u8::from(master.is_some()));
    if let Some(master) = master {
        buf.put_slice(&master.0);
    }
}

pub(super) fn read_master(reader: &mut Reader<'_>) -> Result<Option<MasterKeyId>, Malformed> {
    Ok(if reader.flag()? { Some(MasterKeyId(reader.byte_array()?)) } else { None })
}

//! The keys of a store, as a part of the small state.
//!
//! ```text
//! revision | revision of the last erasure | erasures since the rotation | seal after the rotation
//! | has master key (1) | [master key (8)] | rules | locations | keys by id
//! ```
//!
//! Each list begins with its length.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{BufMut as _, BytesMut};

use super::list::{By, KeyList};
use super::rules::Rules;
use super::{Key, KeyRule};
use crate::encryption::MasterKeyId;
use crate::event::codec::{Reader, put_prefixed, put_varint};
use crate::event::{KeyId, Malformed, RecordView};

/// Rules, keys and backup locations. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Keys {
    pub(super) revision: u64,
    pub(super) erasure_revision: u64,
    pub(super) erasures_since_rotation: u64,
    pub(super) rotation_seal: u64,
    pub(super) master: Option<MasterKeyId>,
    pub(super) rules: Arc<Rules>,
    pub(super) locations: Arc<BTreeSet<String>>,
    pub(super) by_id: KeyList,
    /// Without renewed keys.
    by_name: KeyList,
    /// The same keys, for the look-ups of appends.
    by_name_hash: KeyList,
    by_master: Arc<BTreeMap<MasterKeyId, u64>>,
    erased: u64,
}

impl Keys {
    /// A counter that every change increments; 0: encryption was never used.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// The revision of the last erasure. A table with a lower revision may contain an erased key.
    pub const fn erasure_revision(&self) -> u64 {
        self.erasure_revision
    }

    /// Number of keys that were erased since the master key last changed. With that master key, they can still be
    /// recovered from old copies of the log or the state.
    pub const fn erasures_since_rotation(&self) -> u64 {
        self.erasures_since_rotation
    }

    /// The first seal that includes the last rewrap, erasure of a key with an old master key, or change of the master
    /// key. A member with an older checkpoint may need an old master key after a restart.
    pub const fn rotation_seal(&self) -> u64 {
        self.rotation_seal
    }

    /// The master key that must wrap new keys.
    pub const fn master(&self) -> Option<MasterKeyId> {
        self.master
    }

    /// The master keys that are in use, each with the number of keys that it wraps.
    pub fn masters(&self) -> &BTreeMap<MasterKeyId, u64> {
        &self.by_master
    }

    /// Whether the store has a key, live or erased.
    pub const fn has_keys(&self) -> bool {
        self.by_id.len() > 0
    }

    /// Number of keys that are not erased.
    pub const fn live(&self) -> u64 {
        self.by_id.len() as u64 - self.erased
    }

    /// Number of erased keys, including those whose name was renewed.
    pub const fn erased(&self) -> u64 {
        self.erased
    }

    /// The key of a name, live or erased; `None` if it has none yet or was renewed.
    pub fn get(&self, name: &str) -> Option<&Arc<Key>> {
        self.by_name_hash.get(By::NameHash(name))
    }

    pub fn by_id(&self, id: KeyId) -> Option<&Arc<Key>> {
        self.by_id.get(By::Id(id))
    }

    /// The keys of the names after this one, in the byte order of names. An empty name returns all.
    pub fn after<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Arc<Key>> + use<'a> {
        self.by_name.after(By::Name(name))
    }

    pub fn has_rules(&self) -> bool {
        self.rules.len() > 0
    }

    /// The rules for exact streams, then those for prefixes, each in byte order.
    pub fn rules(&self) -> impl Iterator<Item = &KeyRule> {
        self.rules.iter()
    }

    /// The rule that applies to a stream.
    pub fn rule_of(&self, stream_id: &str) -> Option<&KeyRule> {
        self.rules.of_stream(stream_id)
    }

    /// The name of the key for new events of a stream; `None`: they are not encrypted.
    pub fn key_name_of<'a>(&'a self, stream_id: &'a str) -> Option<&'a str> {
        self.rule_of(stream_id).map(|rule| rule.key.as_deref().unwrap_or(stream_id))
    }

    /// Whether a rule assigns this key name to a stream.
    pub fn covers(&self, name: &str) -> bool {
        self.key_name_of(name) == Some(name)
            || self.rules().any(|rule| rule.key.as_deref() == Some(name))
    }

    /// The backup locations that may have a copy of the keys.
    pub fn locations(&self) -> &BTreeSet<String> {
        &self.locations
    }

    /// Whether copied events may be stored: each has a live key, is marked as erased, or is plain in a stream without
    /// a rule.
    pub fn accepts(&self, record: &RecordView) -> bool {
        let has_rule = self.rule_of(record.stream_id()).is_some();
        record.spans().all(|span| match record.key_id(span) {
            None => !has_rule,
            Some(KeyId::ERASED) => record.event(span).data.is_empty(),
            Some(id) => self.by_id(id).is_some_and(|key| !key.is_erased()),
        })
    }

    /// Whether new data of a stream have exactly the live key of its rule, or no key if it has no rule.
    pub(in crate::engine) fn follows_rule(&self, stream_id: &str, record: &RecordView) -> bool {
        let demanded = match self.key_name_of(stream_id).map(|name| self.get(name)) {
            None => None,
            Some(Some(key)) if !key.is_erased() => Some(key.id),
            Some(_) => return false,
        };
        record.spans().all(|span| record.key_id(span) == demanded)
    }

    pub(in crate::engine) fn forget_locations(&mut self) {
        self.locations = Arc::default();
    }

    /// Adds a key, or replaces the key with its id.
    pub(super) fn set(&mut self, key: Key) -> Arc<Key> {
        let key = Arc::new(key);
        let by_master = Arc::make_mut(&mut self.by_master);
        if let Some(wrapped) = &key.wrapped {
            *by_master.entry(wrapped.master).or_default() += 1;
        }
        self.erased += u64::from(key.is_erased());
        if let Some(old) = self.by_id.insert(By::Id(key.id), Arc::clone(&key)) {
            self.erased -= u64::from(old.is_erased());
            if let Some(wrapped) = &old.wrapped {
                by_master.entry(wrapped.master).and_modify(|count| *count -= 1);
                by_master.retain(|_, count| *count > 0);
            }
            if key.renewed && !old.renewed {
                self.by_name.remove(By::Name(&key.name));
                self.by_name_hash.remove(By::NameHash(&key.name));
            }
        }
        if !key.renewed {
            self.by_name.insert(By::Name(&key.name), Arc::clone(&key));
            self.by_name_hash.insert(By::NameHash(&key.name), Arc::clone(&key));
        }
        key
    }

    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.revision);
        put_varint(buf, self.erasure_revision);
        put_varint(buf, self.erasures_since_rotation);
        put_varint(buf, self.rotation_seal);
        put_master(buf, self.master);
        put_varint(buf, self.rules.len() as u64);
        for rule in self.rules() {
            rule.put(buf);
        }
        put_varint(buf, self.locations.len() as u64);
        for location in self.locations() {
            put_prefixed(buf, location.as_bytes());
        }
        put_varint(buf, self.by_id.len() as u64);
        for key in self.by_id.iter() {
            key.put(buf);
        }
    }

    pub(in crate::engine) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut keys = Self {
            revision: reader.varint()?,
            erasure_revision: reader.varint()?,
            erasures_since_rotation: reader.varint()?,
            rotation_seal: reader.varint()?,
            master: read_master(reader)?,
            ..Self::default()
        };
        for _ in 0..reader.varint()? {
            Arc::make_mut(&mut keys.rules).insert(KeyRule::read(reader)?);
        }
        for _ in 0..reader.varint()? {
            Arc::make_mut(&mut keys.locations).insert(reader.text()?.to_owned());
        }
        for _ in 0..reader.varint()? {
            keys.set(Key::read(reader)?);
        }
        Ok(keys)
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

//! Finds single keys, in memory or in key runs.

use bytes::Bytes;

use super::Key;
use crate::engine::layers::Layers;
use crate::engine::{Engine, ReadError, StateReader};
use crate::event::{KeyId, RecordView};
use crate::storage::keys;

/// A state in which keys can be found. All calls may read files.
pub trait KeyLookUp {
    /// The newest value of an entry of the key runs.
    fn key_entry(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError>;

    /// The key of a name, live or erased; `None` if it has none yet or was renewed.
    fn key_named(&self, name: &str) -> Result<Option<Key>, ReadError> {
        Ok(numbered_by_name(self, name)?.map(|(_, key)| key))
    }

    fn key_with_id(&self, id: KeyId) -> Result<Option<Key>, ReadError> {
        Ok(numbered_by_id(self, id)?.map(|(_, key)| key))
    }

    /// Whether the store has a key with this id that is not erased.
    fn is_live_key(&self, id: KeyId) -> Result<bool, ReadError> {
        Ok(self.key_with_id(id)?.is_some_and(|key| !key.is_erased()))
    }
}

impl KeyLookUp for Engine {
    fn key_entry(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        match self.state.keys.entries.get(key) {
            Some(value) => Ok(Some(Bytes::copy_from_slice(value))),
            None => self.layers.key_entry(key),
        }
    }
}

impl KeyLookUp for StateReader {
    fn key_entry(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        let engine = self.lock()?;
        if let Some(value) = engine.state.keys.entries.get(key) {
            return Ok(Some(Bytes::copy_from_slice(value)));
        }
        let layers = engine.layers.clone();
        drop(engine);
        layers.key_entry(key)
    }
}

impl StateReader {
    /// Like [`KeyLookUp::key_named`] for each name. Faster if many have no key.
    pub fn keys_named(&self, names: &[String]) -> Result<Vec<Option<Key>>, ReadError> {
        if let Some(layers) = self.layers_with_files() {
            layers.expect_key_entries(names.iter().map(|name| keys::encryption_key_name(name)));
        }
        names.iter().map(|name| self.key_named(name)).collect()
    }
}

impl KeyLookUp for Layers {
    fn key_entry(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        if let Some(value) = self.frozen_keys().rev().find_map(|entries| entries.get(key)) {
            return Ok(Some(Bytes::copy_from_slice(value)));
        }
        self.sealed_key_entry(key)
    }
}

impl Engine {
    /// Whether copied events may be stored: each has a live or offered key, is marked as erased, or is plain in a stream
    /// without a rule.
    pub(in crate::engine) fn accepts_copies(&self, record: &RecordView) -> Result<bool, ReadError> {
        let name = self.keys().key_name_of(record.stream_id());
        let mut checked = name.and_then(|name| self.state.keys.offers.get(name)).map(|key| key.id);
        for span in record.spans() {
            let is_accepted = match record.key_id(span) {
                None => name.is_none(),
                Some(KeyId::ERASED) => record.event(span).data.is_empty(),
                Some(id) => checked.replace(id) == Some(id) || self.is_live_key(id)?,
            };
            if !is_accepted {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether new data of a stream have exactly the live or offered key of its rule, or no key if it has no rule.
    pub(in crate::engine) fn follows_key_rule(
        &self,
        stream_id: &str,
        record: &RecordView,
    ) -> Result<bool, ReadError> {
        let demanded = match self.keys().key_name_of(stream_id) {
            None => None,
            Some(name) => match self.state.keys.offers.get(name) {
                Some(offered) => Some(offered.id),
                None => match self.key_named(name)? {
                    Some(key) if !key.is_erased() => Some(key.id),
                    _ => return Ok(false),
                },
            },
        };
        Ok(record.spans().all(|span| record.key_id(span) == demanded))
    }
}

pub(super) fn numbered_by_name(
    state: &(impl KeyLookUp + ?Sized),
    name: &str,
) -> Result<Option<(u64, Key)>, ReadError> {
    let found = follow(state, &keys::encryption_key_name(name), |key| key.name == name)?;
    Ok(found.filter(|(_, key)| !key.renewed))
}

pub(super) fn numbered_by_id(
    state: &(impl KeyLookUp + ?Sized),
    id: KeyId,
) -> Result<Option<(u64, Key)>, ReadError> {
    follow(state, &keys::encryption_key_id(id.0), |key| key.id == id)
}

/// The number in an entry, and the key with that number.
fn follow(
    state: &(impl KeyLookUp + ?Sized),
    entry: &[u8],
    is_wanted: impl Fn(&Key) -> bool,
) -> Result<Option<(u64, Key)>, ReadError> {
    // A reader may see the keys get new numbers between its two steps, when the feature level rises.
    for _attempt in 0..2 {
        let Some(number) = state.key_entry(entry)? else { return Ok(None) };
        let number = keys::read_position(&number).ok_or(ReadError::KeyIndex)?;
        let value = state.key_entry(&keys::encryption_key(number))?;
        if let Some(key) = value.and_then(|value| Key::decode(&value).ok()).filter(&is_wanted) {
            return Ok(Some((number, key)));
        }
    }
    Err(ReadError::KeyIndex)
}

//! Decrypts the events that reads return.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::StateReader;
use crate::encryption::{DataKey, KeyUnavailable, Keyring, erased_record};
use crate::engine::SharedEngine;
use crate::engine::error::ReadError;
use crate::engine::keys::{Key, KeyLookUp as _, Keys};
use crate::engine::page::RecordedEvent;
use crate::event::{EventSpan, KeyId, RecordView};

impl StateReader {
    /// Sets the master keys with which reads decrypt.
    #[must_use]
    pub fn with_keyring(self, keyring: Keyring) -> Self {
        Self { keyring: Some(keyring), ..self }
    }

    /// A reader that returns events as they are stored, and needs no master key for them. For callers that copy events
    /// or ignore their data.
    #[must_use]
    pub fn without_decryption(&self) -> Self {
        Self { decrypts: false, ..self.clone() }
    }

    /// The current rules, and the summary of the keys.
    pub fn keys(&self) -> Keys {
        crate::storage::blocking::read(&self.engine).keys().clone()
    }

    /// Whether any rule encrypts streams.
    pub fn has_key_rules(&self) -> bool {
        self.engine.read().keys().has_rules()
    }

    /// The unwrapped key with this id; `None` if it is erased.
    pub fn data_key(&self, id: KeyId) -> Result<Option<Arc<DataKey>>, ReadError> {
        if id == KeyId::ERASED {
            return Ok(None);
        }
        self.unwrap_key(&self.key_with_id(id)?.ok_or(KeyUnavailable::Unknown(id))?)
    }

    /// Like [`Self::data_key`], for a key that was looked up. Does not take the engine's lock.
    pub fn unwrap_key(&self, key: &Key) -> Result<Option<Arc<DataKey>>, ReadError> {
        if key.is_erased() {
            if let Some(keyring) = &self.keyring {
                keyring.forget(key.id);
            }
            return Ok(None);
        }
        let wrapped = key.wrapped.as_ref().ok_or(KeyUnavailable::Unknown(key.id))?;
        let keyring =
            self.keyring.as_ref().ok_or(KeyUnavailable::MasterKeyMissing(wrapped.master))?;
        Ok(Some(keyring.data_key(key.id, wrapped)?))
    }

    /// Decrypts an event that is as stored, such as one from an archive. Other events stay unchanged.
    pub fn decrypt(&self, event: RecordedEvent) -> Result<RecordedEvent, ReadError> {
        Decrypter::new(self).decrypt(event)
    }

    /// Decrypts a record with one event; `None` if its key is erased.
    pub(super) fn decrypt_record(
        &self,
        record: RecordView,
    ) -> Result<Option<RecordView>, ReadError> {
        let span = record.first_span();
        let Some(id) = record.key_id(span) else { return Ok(Some(record)) };
        self.data_key(id)?.map(|key| decrypt_event(&key, &record, span)).transpose()
    }
}

/// Decrypts the events of one read. Takes the engine's lock, so the caller must not have it.
pub(super) struct Decrypter<'a> {
    reader: &'a StateReader,
    /// The key of the previous encrypted event; without a data key if it is erased.
    last: Option<(Arc<WatchedKey>, Option<Arc<DataKey>>)>,
}

impl<'a> Decrypter<'a> {
    pub const fn new(reader: &'a StateReader) -> Self {
        Self { reader, last: None }
    }

    #[inline]
    pub fn decrypt(&mut self, event: RecordedEvent) -> Result<RecordedEvent, ReadError> {
        match event.record().key_id(event.span()) {
            Some(id) if id != KeyId::ERASED && self.reader.decrypts => self.decrypt_with(id, event),
            _ => Ok(event),
        }
    }

    fn decrypt_with(
        &mut self,
        id: KeyId,
        event: RecordedEvent,
    ) -> Result<RecordedEvent, ReadError> {
        if self.last.as_ref().is_none_or(|(watched, _)| watched.key.id != id) {
            let watched = WatchedKey::look_up(self.reader, id)?;
            let data_key = self.reader.unwrap_key(&watched.key)?;
            self.last = Some((Arc::new(watched), data_key));
        }
        let (watched, data_key) = self.last.as_ref().expect("the key was looked up above");
        let plain = match data_key {
            Some(key) => decrypt_event(key, event.record(), event.span())?,
            None => erased_record(event.record(), event.span()),
        };
        Ok(event.into_decrypted(plain, Arc::clone(watched)))
    }
}

fn decrypt_event(
    key: &DataKey,
    record: &RecordView,
    span: EventSpan,
) -> Result<RecordView, ReadError> {
    Ok(key.decrypt_event(record, span).ok_or(KeyUnavailable::Mismatch(key.id()))?)
}

/// The key of a decrypted event. The event may wait in memory for its delivery while the key is erased.
pub(in crate::engine) struct WatchedKey {
    /// The key at the time of the read.
    pub key: Key,
    engine: SharedEngine,
    erasures: Arc<AtomicU64>,
    /// A value of `erasures` at which the key was not erased. The lock is needed only after a change.
    checked: AtomicU64,
}

impl WatchedKey {
    fn look_up(reader: &StateReader, id: KeyId) -> Result<Self, ReadError> {
        let erasures = Arc::clone(&reader.lock()?.erasures);
        let checked = AtomicU64::new(erasures.load(Ordering::SeqCst));
        let key = reader.key_with_id(id)?.ok_or(KeyUnavailable::Unknown(id))?;
        Ok(Self { key, engine: Arc::clone(&reader.engine), erasures, checked })
    }

    /// Whether the key is erased now.
    pub fn is_erased(&self) -> bool {
        if self.key.is_erased() {
            return true;
        }
        let erasures = self.erasures.load(Ordering::SeqCst);
        if erasures == self.checked.load(Ordering::SeqCst) {
            return false;
        }
        // The event was read before the erasure, so it may be delivered if a damaged file hides the erasure.
        let Ok(now) = self.engine.read_recursive().key_with_id(self.key.id) else { return false };
        let erased = now.is_some_and(|key| key.is_erased());
        if !erased {
            self.checked.store(erasures, Ordering::SeqCst);
        }
        erased
    }
}

impl PartialEq for WatchedKey {
    fn eq(&self, other: &Self) -> bool {
        self.key.id == other.key.id
    }
}

impl Eq for WatchedKey {}

impl fmt::Debug for WatchedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WatchedKey").field("id", &self.key.id).finish_non_exhaustive()
    }
}

//! Encrypts and decrypts the data of events. The ciphertext is bound to the event's id but not to its stream, so an
//! archived event can be restored into another stream.

use std::fmt;

use uuid::Uuid;

use super::SECRET_BYTES;
use super::cipher::Cipher;
use crate::event::{EventSpan, KeyId, RecordView, Rewriter};
use crate::limits::{CIPHERTEXT_EXTRA_BYTES, ENCRYPTED_EVENT_EXTRA_BYTES};

/// An unwrapped data key.
pub struct DataKey {
    id: KeyId,
    cipher: Cipher,
}

impl DataKey {
    pub fn new(id: KeyId, secret: &[u8; SECRET_BYTES]) -> Self {
        Self { id, cipher: Cipher::new(secret) }
    }

    pub const fn id(&self) -> KeyId {
        self.id
    }

    /// Encrypts the data of one event. The result is the `data` of a draft whose `key_id` is [`Self::id`].
    pub fn encrypt(&self, event_id: Uuid, data: &[u8]) -> Vec<u8> {
        let mut buf = Vec::with_capacity(data.len() + CIPHERTEXT_EXTRA_BYTES);
        self.cipher.encrypt(event_id.as_bytes(), data, &mut buf);
        buf
    }

    /// Reverts [`Self::encrypt`]; `None` if the bytes were not encrypted with this key and id.
    pub fn decrypt(&self, event_id: Uuid, encrypted: &[u8]) -> Option<Vec<u8>> {
        let mut plain = Vec::with_capacity(encrypted.len());
        self.cipher.decrypt(event_id.as_bytes(), encrypted, &mut plain)?;
        Some(plain)
    }

    /// Encrypts the plain events of a record. Events that have a key id stay unchanged.
    pub fn encrypt_record(&self, record: &RecordView) -> RecordView {
        let events = record.events_len();
        let bytes = record.bytes().len() + events as usize * ENCRYPTED_EVENT_EXTRA_BYTES;
        let mut copy = Rewriter::new(record, events, bytes);
        for span in record.spans() {
            let Some(data) = record.plain_data(span) else {
                copy.copy_event(span);
                continue;
            };
            let len = data.len();
            let buf = copy.begin_event(span, len, Some(self.id), len + CIPHERTEXT_EXTRA_BYTES);
            self.cipher.encrypt(&record.event_id(span), data, buf);
        }
        copy.finish()
    }

    /// A record with only this event, decrypted; `None` if this key did not encrypt it.
    pub(crate) fn decrypt_event(&self, record: &RecordView, span: EventSpan) -> Option<RecordView> {
        let event = record.event(span);
        let len = event.data.len();
        let mut copy = Rewriter::new(record, 1, span.bytes());
        let buf = copy.begin_event(span, len, None, len.checked_sub(CIPHERTEXT_EXTRA_BYTES)?);
        self.cipher.decrypt(event.event_id.as_bytes(), event.data, buf)?;
        Some(copy.finish())
    }
}

/// A record with only this event, without data and marked as erased.
pub(crate) fn erased_record(record: &RecordView, span: EventSpan) -> RecordView {
    let len = record.event(span).data.len();
    let mut copy = Rewriter::new(record, 1, span.bytes() - len + size_of::<u32>());
    copy.begin_event(span, len, Some(KeyId::ERASED), 0);
    copy.finish()
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataKey").field("id", &self.id).finish_non_exhaustive()
    }
}

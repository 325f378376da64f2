//! Protects the texts of a parked event like the event: its reason, and a key that is computed from its data.
//!
//! ```text
//! $protected:{key id}:{base64}   encrypted with the key of the event
//! $protected:{key id}:           the key was erased before the text was stored
//! $protected::{text}             needs no key
//! $protected:@{base64}:{text}    a plain reason, after the name of the other stream that it may quote
//! ```
//!
//! Any other text stands for itself. The same text and key always give the same form, so the engine can count held keys.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use reckon_engine::encryption::{KeyId, KeyUnavailable};
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, subscription_key};

use crate::dispatch::Key;
use crate::quotes::origin;

/// What callers see in the place of a text whose event is erased.
pub const ERASED: &str = "(erased)";

const PREFIX: &str = "$protected:";
const ORIGIN_PREFIX: &str = "$protected:@";

/// Converts the texts of one subscription. All methods may read files.
#[derive(Debug, Clone, Copy)]
pub struct Protector<'a> {
    pub reader: &'a StateReader,
    pub subscription: &'a str,
}

impl Protector<'_> {
    /// The stored form of a text that may quote the data of an event.
    pub fn protect(self, text: &str, event: &RecordedEvent) -> Result<String, ReadError> {
        let Some(key_id) = event.key_id() else { return Ok(escape(text)) };
        if event.event().key_id == Some(KeyId::ERASED) {
            // The event was read without its data.
            return Ok(format!("{PREFIX}:{text}"));
        }
        let id = subscription_key(self.subscription);
        let encrypted = self.reader.data_key(key_id)?.map(|key| key.encrypt(id, text.as_bytes()));
        Ok(format!("{PREFIX}{key_id}:{}", STANDARD_NO_PAD.encode(encrypted.unwrap_or_default())))
    }

    /// Like [`Self::protect`]. A plain reason keeps the [`origin`] of its event, because it outlasts that event.
    pub fn protect_reason(self, reason: &str, event: &RecordedEvent) -> Result<String, ReadError> {
        if event.key_id().is_none()
            && let Some(origin) = origin(event)
        {
            return Ok(format!("{ORIGIN_PREFIX}{}:{reason}", STANDARD_NO_PAD.encode(origin)));
        }
        self.protect(reason, event)
    }

    /// The text of a stored form; `None` if it is erased.
    pub fn reveal(self, stored: &str) -> Result<Option<String>, ReadError> {
        let Some((key_id, content)) = split(stored) else { return Ok(Some(stored.to_owned())) };
        let Some(key_id) = key_id else { return Ok(Some(content.to_owned())) };
        let Some(key) = self.reader.data_key(key_id)? else { return Ok(None) };
        let encrypted = STANDARD_NO_PAD.decode(content).ok();
        let plain = encrypted.and_then(|it| key.decrypt(subscription_key(self.subscription), &it));
        let text = plain.and_then(|it| String::from_utf8(it).ok());
        Ok(Some(text.ok_or(KeyUnavailable::Mismatch(key_id))?))
    }

    /// The key by which a parked event is ordered. The keys that were erased together count as one.
    pub fn reveal_key(self, stored: &str) -> Result<Key, ReadError> {
        let erased = || stored.rsplit_once(':').map_or(stored, |(data_key, _)| data_key);
        Ok(self.reveal(stored)?.as_deref().unwrap_or_else(erased).into())
    }
}

/// The stored form of a text that quotes no data.
pub fn escape(text: &str) -> String {
    if is_protected(text) { format!("{PREFIX}:{text}") } else { text.to_owned() }
}

/// Whether a stored text differs from what it stands for.
pub fn is_protected(stored: &str) -> bool {
    stored.starts_with(PREFIX)
}

/// The origin and the text of a reason that is stored with its origin.
pub fn split_origin(stored: &str) -> Option<(String, &str)> {
    let (origin, text) = stored.strip_prefix(ORIGIN_PREFIX)?.split_once(':')?;
    Some((String::from_utf8(STANDARD_NO_PAD.decode(origin).ok()?).ok()?, text))
}

fn split(stored: &str) -> Option<(Option<KeyId>, &str)> {
    let (key_id, content) = stored.strip_prefix(PREFIX)?.split_once(':')?;
    if key_id.is_empty() || stored.starts_with(ORIGIN_PREFIX) {
        return Some((None, content));
    }
    Some((Some(KeyId(u64::from_str_radix(key_id, 16).ok()?.to_be_bytes())), content))
}

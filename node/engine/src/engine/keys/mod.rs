//! Encryption keys in the replicated state: rules that assign key names to streams, and the wrapped keys.
//!
//! A name has no key, a live key or an erased key. Erasure drops the wrapped bytes and keeps name, id and times. Appends
//! under an erased name are refused until it is renewed; it then has no key again, and its old events stay erased.
//!
//! Each key has a number, in the order of creation. The keys that changed since the last seal are in memory, and a seal
//! writes them to a key run. Below [`FeatureLevel::SEALED_KEYS`](super::FeatureLevel::SEALED_KEYS), all keys stay in
//! memory and are a part of the small state.
//!
//! Apply compares key ids and never decrypts: see [`crate::encryption`].

mod apply;
mod command;
mod key;
mod look_up;
mod offers;
mod origin;
mod restore;
mod rules;
mod scan;
mod state;
mod summary;
mod table;

pub use crate::event::KeyId;
pub use apply::{KeyOutcome, KeyRefusal};
pub use command::{KeyCommand, NewKey, Rewrapped};
pub use key::Key;
pub use look_up::KeyLookUp;
pub use origin::OriginLocation;
pub use restore::{KeyRestore, split_keys, with_keys};
pub use rules::{KeyRule, RuleTarget};
pub(super) use state::KeyState;
pub use summary::Keys;
pub use table::{KeyTable, KeyTableError};

// Apply enforces these limits, so they never change.

/// Most keys of a store whose keys are in the small state, including erased ones.
pub const KEYS_MAX: usize = 1_000_000;
/// Most keys of a store whose keys are sealed, including erased ones.
pub const SEALED_KEYS_MAX: usize = 100_000_000;
/// Keys with consecutive numbers that form a page. A backup location has one object for each page.
pub const KEY_PAGE_KEYS: u64 = 1_000;
/// Most keys that are offered and not used yet. Beyond this, the older half is dropped.
const KEY_OFFERS_MAX: usize = 50_000;
/// Most retired master keys that a store remembers.
const RETIRED_MASTERS_MAX: usize = 4_096;
/// Most rules of a store.
pub const KEY_RULES_MAX: usize = 10_000;
/// Longest name of a key, and longest stream or prefix of a rule, in bytes.
pub const KEY_NAME_BYTES_MAX: usize = 512;
/// Most keys that one command creates or rewraps.
pub const KEY_BATCH_MAX: usize = 10_000;
/// Most backup locations with a copy of the keys.
pub const KEY_LOCATIONS_MAX: usize = 64;
/// Longest backup location, in bytes.
pub const KEY_LOCATION_BYTES_MAX: usize = 4_096;

const _: () = {
    use crate::limits::{CHECKPOINT_BYTES_MAX, COMMAND_BYTES_MAX, STREAM_ID_BYTES_MAX};
    let key_bytes = KEY_NAME_BYTES_MAX + 100;
    assert!(STREAM_ID_BYTES_MAX <= KEY_NAME_BYTES_MAX);
    assert!(KEY_BATCH_MAX * key_bytes < COMMAND_BYTES_MAX);
    assert!(CHECKPOINT_BYTES_MAX / 3 > (KEYS_MAX * key_bytes) as u64);
};

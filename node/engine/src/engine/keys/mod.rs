//! Encryption keys in the replicated state: rules that assign key names to streams, and the wrapped keys.
//!
//! A name has no key, a live key or an erased key. Erasure drops the wrapped bytes and keeps name, id and times. Appends
//! under an erased name are refused until it is renewed; it then has no key again, and its old events stay erased.
//!
//! Apply compares key ids and never decrypts: see [`crate::encryption`].

mod apply;
mod command;
mod key;
mod list;
mod rules;
mod state;
mod table;

pub use crate::event::KeyId;
pub use apply::{KeyOutcome, KeyRefusal};
pub use command::{KeyCommand, NewKey, Rewrapped};
pub use key::Key;
pub use rules::{KeyRule, RuleTarget};
pub use state::Keys;
pub use table::{KeyTable, KeyTableError, split_keys, with_keys};

// Apply enforces these limits, so they never change.

/// Most keys of a store, including erased ones.
pub const KEYS_MAX: usize = 1_000_000;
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

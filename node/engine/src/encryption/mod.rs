//! Encryption of the data of events and snapshots, so that they can be erased by erasing a key.
//!
//! A *data key* encrypts data. The replicated state has it only *wrapped*: encrypted by a *master key*, which is never
//! part of the state. Apply needs neither. This module uses no randomness: its callers create the secrets.

#![deny(clippy::disallowed_methods)]

mod cipher;
mod data_key;
mod keyring;
mod master_key;
#[cfg(test)]
mod tests;

pub use crate::event::KeyId;
pub use data_key::DataKey;
pub(crate) use data_key::erased_record;
pub use keyring::{KeyUnavailable, Keyring};
pub use master_key::{MasterKey, MasterKeyId, MasterKeys, WrappedKey};

/// Length of the secret of a data key or a master key, in bytes.
pub const SECRET_BYTES: usize = 32;

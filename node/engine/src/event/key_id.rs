//! The id by which an encrypted event refers to its key.

use std::fmt;

/// Identifies a data key. It is random, so that no id is used again after a restore or in a new epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub [u8; 8]);

impl KeyId {
    /// Marks an event that was already erased when it was copied. Its data are empty, and no key has this id.
    pub const ERASED: Self = Self([0; 8]);
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

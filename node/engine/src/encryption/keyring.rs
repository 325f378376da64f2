//! The keys in the memory of one node: its master keys, and the data keys that it has unwrapped recently.

use std::fmt;
use std::sync::Arc;

use parking_lot::RwLock;
use quick_cache::sync::Cache;

use super::{DataKey, MasterKey, MasterKeyId, MasterKeys, SECRET_BYTES, WrappedKey};
use crate::event::KeyId;
use crate::limits::UNWRAPPED_KEYS_MAX;

/// Why a node cannot use a key that is not erased.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyUnavailable {
    #[error("this node does not have the master key {0}: add it to the folder of master keys")]
    MasterKeyMissing(MasterKeyId),
    #[error("the store does not have the data key {0}")]
    Unknown(KeyId),
    #[error("the data key {0} cannot be unwrapped, or does not decrypt the data")]
    Mismatch(KeyId),
}

/// The keys of a node. Clones share them.
#[derive(Clone)]
pub struct Keyring(Arc<Shared>);

struct Shared {
    masters: RwLock<MasterKeys>,
    unwrapped: Cache<KeyId, (WrappedKey, Arc<DataKey>)>,
}

impl Keyring {
    pub fn new(masters: MasterKeys) -> Self {
        let unwrapped = Cache::new(UNWRAPPED_KEYS_MAX);
        Self(Arc::new(Shared { masters: RwLock::new(masters), unwrapped }))
    }

    pub fn master_keys(&self) -> MasterKeys {
        self.0.masters.read().clone()
    }

    /// Replaces the master keys. If they differ, the unwrapped keys are dropped, so that a master key that was removed
    /// too early is noticed before the next restart.
    pub fn set_master_keys(&self, masters: MasterKeys) {
        let mut current = self.0.masters.write();
        if current.ids() != masters.ids() {
            *current = masters;
            self.0.unwrapped.clear();
        }
    }

    /// Unwraps a data key, or returns it from the cache.
    pub fn data_key(
        &self,
        id: KeyId,
        wrapped: &WrappedKey,
    ) -> Result<Arc<DataKey>, KeyUnavailable> {
        if let Some((source, key)) = self.0.unwrapped.get(&id)
            && source == *wrapped
        {
            return Ok(key);
        }
        // Locked until the key is cached, so that `set_master_keys` drops it too.
        let masters = self.0.masters.read();
        let key = Arc::new(DataKey::new(id, &secret_of(&masters, id, wrapped)?));
        self.0.unwrapped.insert(id, (wrapped.clone(), Arc::clone(&key)));
        Ok(key)
    }

    /// Wraps a data key with another master key.
    pub fn rewrap(
        &self,
        id: KeyId,
        wrapped: &WrappedKey,
        master: &MasterKey,
    ) -> Result<WrappedKey, KeyUnavailable> {
        Ok(master.wrap(id, &secret_of(&self.master_keys(), id, wrapped)?))
    }

    /// Checks that a data key can be unwrapped. Does not use the cache.
    pub fn check(&self, id: KeyId, wrapped: &WrappedKey) -> Result<(), KeyUnavailable> {
        secret_of(&self.0.masters.read(), id, wrapped).map(drop)
    }

    /// Drops an unwrapped key from the cache.
    pub fn forget(&self, id: KeyId) {
        self.0.unwrapped.remove(&id);
    }
}

fn secret_of(
    masters: &MasterKeys,
    id: KeyId,
    wrapped: &WrappedKey,
) -> Result<[u8; SECRET_BYTES], KeyUnavailable> {
    let master =
        masters.get(wrapped.master).ok_or(KeyUnavailable::MasterKeyMissing(wrapped.master))?;
    master.secret_of(id, wrapped).ok_or(KeyUnavailable::Mismatch(id))
}

impl Default for Keyring {
    /// A keyring without master keys.
    fn default() -> Self {
        Self::new(MasterKeys::default())
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyring").field("masters", &self.master_keys()).finish_non_exhaustive()
    }
}

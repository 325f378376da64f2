//! Master keys, and the data keys that they wrap.

use std::fmt;
use std::sync::Arc;

use bytes::{BufMut as _, BytesMut};

use super::SECRET_BYTES;
use super::cipher::{Cipher, derive, first_bytes};
use crate::event::codec::Reader;
use crate::event::{KeyId, Malformed};
use crate::limits::CIPHERTEXT_EXTRA_BYTES;

/// The fingerprint of a master key. It does not reveal the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MasterKeyId(pub [u8; 8]);

/// A key that wraps data keys. Cheap to clone.
#[derive(Clone)]
pub struct MasterKey {
    id: MasterKeyId,
    cipher: Arc<Cipher>,
}

/// The master keys of a node, oldest first. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct MasterKeys(Arc<[MasterKey]>);

/// A data key that is encrypted by a master key.
#[derive(Clone, PartialEq, Eq)]
pub struct WrappedKey {
    pub master: MasterKeyId,
    pub bytes: [u8; SECRET_BYTES + CIPHERTEXT_EXTRA_BYTES],
}

impl MasterKey {
    pub fn new(secret: &[u8; SECRET_BYTES]) -> Self {
        let id = MasterKeyId(first_bytes(derive(secret, "reckon fingerprint").as_ref()));
        Self { id, cipher: Arc::new(Cipher::new(secret)) }
    }

    pub const fn id(&self) -> MasterKeyId {
        self.id
    }

    /// Wraps the secret of the data key with this id.
    pub fn wrap(&self, id: KeyId, secret: &[u8; SECRET_BYTES]) -> WrappedKey {
        let mut buf = Vec::with_capacity(SECRET_BYTES + CIPHERTEXT_EXTRA_BYTES);
        self.cipher.encrypt(&id.0, secret, &mut buf);
        let bytes = buf.try_into().expect("the length of a ciphertext follows from the plaintext");
        WrappedKey { master: self.id, bytes }
    }

    /// The secret of a data key; `None` if this master key did not wrap it under this id.
    pub(super) fn secret_of(&self, id: KeyId, wrapped: &WrappedKey) -> Option<[u8; SECRET_BYTES]> {
        let mut buf = Vec::new();
        self.cipher.decrypt(&id.0, &wrapped.bytes, &mut buf)?;
        buf.try_into().ok()
    }
}

impl MasterKeys {
    /// `keys`: oldest first.
    pub fn new(keys: Vec<MasterKey>) -> Self {
        Self(keys.into())
    }

    /// The newest key.
    pub fn current(&self) -> Option<&MasterKey> {
        self.0.last()
    }

    pub fn get(&self, id: MasterKeyId) -> Option<&MasterKey> {
        self.0.iter().find(|key| key.id == id)
    }

    /// The ids of all keys, oldest first.
    pub fn ids(&self) -> Vec<MasterKeyId> {
        self.0.iter().map(MasterKey::id).collect()
    }
}

impl WrappedKey {
    pub(crate) fn put(&self, buf: &mut BytesMut) {
        buf.put_slice(&self.master.0);
        buf.put_slice(&self.bytes);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self { master: MasterKeyId(reader.byte_array()?), bytes: reader.byte_array()? })
    }
}

impl fmt::Display for MasterKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

impl fmt::Debug for MasterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MasterKey").field("id", &self.id).finish_non_exhaustive()
    }
}

impl fmt::Debug for WrappedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WrappedKey").field("master", &self.master).finish_non_exhaustive()
    }
}

//! AES-256-GCM with a derived nonce.
//!
//! ```text
//! nonce (12) | ciphertext | tag (16)
//! ```
//!
//! The nonce is a keyed BLAKE3 hash of plaintext and id. So a retried append has the same bytes, and an id that is used
//! again with other data gets another nonce. Decryption accepts any nonce: version 0.2.1 derives it by HMAC-SHA-256.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

use super::SECRET_BYTES;
use crate::limits::CIPHERTEXT_EXTRA_BYTES;

const _: () = assert!(NONCE_LEN + MAX_TAG_LEN == CIPHERTEXT_EXTRA_BYTES);

/// The two keys that are derived from one secret. All ids that are used with one cipher must have the same length.
pub(super) struct Cipher {
    contents: LessSafeKey,
    nonce_key: [u8; blake3::KEY_LEN],
}

impl Cipher {
    pub fn new(secret: &[u8; SECRET_BYTES]) -> Self {
        let contents = UnboundKey::new(&AES_256_GCM, derive(secret, "reckon contents").as_ref())
            .expect("SHA-256 has the length of a key of AES-256");
        let nonce_key = first_bytes(derive(secret, "reckon blake3 nonces").as_ref());
        Self { contents: LessSafeKey::new(contents), nonce_key }
    }

    /// Appends nonce, ciphertext and tag to `buf`.
    pub fn encrypt(&self, id: &[u8], plain: &[u8], buf: &mut Vec<u8>) {
        // The plaintext comes first, because BLAKE3 hashes aligned chunks in parallel.
        let hash = blake3::Hasher::new_keyed(&self.nonce_key).update(plain).update(id).finalize();
        let nonce: [u8; NONCE_LEN] = first_bytes(hash.as_bytes());
        buf.extend_from_slice(&nonce);
        let start = buf.len();
        buf.extend_from_slice(plain);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let tag = self
            .contents
            .seal_in_place_separate_tag(nonce, Aad::from(id), &mut buf[start..])
            .expect("a record is smaller than the 64 GiB that AES-GCM accepts");
        buf.extend_from_slice(tag.as_ref());
    }

    /// Appends the plaintext to `buf`. `None`: the bytes were not encrypted with this cipher and id.
    pub fn decrypt(&self, id: &[u8], encrypted: &[u8], buf: &mut Vec<u8>) -> Option<()> {
        let (nonce, rest) = encrypted.split_first_chunk::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let start = buf.len();
        buf.extend_from_slice(rest);
        let len = self.contents.open_in_place(nonce, Aad::from(id), &mut buf[start..]).ok()?.len();
        buf.truncate(start + len);
        Some(())
    }
}

/// Derives independent bytes for each purpose. Stored data depend on the purposes, so they never change.
pub(super) fn derive(secret: &[u8; SECRET_BYTES], purpose: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), purpose.as_bytes())
}

pub(super) fn first_bytes<const N: usize>(hash: &[u8]) -> [u8; N] {
    *hash.first_chunk().expect("keys, nonces and ids are not longer than a hash")
}

//! The digest of a checkpoint, by which members compare their states.

use ring::digest;

use super::super::checkpoint::Checkpoint;
use crate::event::StoredRecord;

/// BLAKE3 hashes 16 parts of 1 KiB at the same time, but only if one call passes them all.
const BLAKE3_INPUT_BYTES: usize = 64 << 10;

/// The hash function of a seal. All members must use the same one, so the feature level determines it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SealHash {
    /// Up to feature level 7.
    Sha256,
    /// Several times as fast, most of all on processors without SHA instructions.
    Blake3,
    /// From feature level 9 on, the digest also covers the heads of streams.
    Blake3WithHeads,
}

/// A hash over the previous digest, each record with its position, version and time, the changed heads, the entries of
/// the key run, and the small state.
pub(super) enum ContentDigest {
    Sha256(Box<digest::Context>),
    Blake3 { hasher: Box<blake3::Hasher>, input: Vec<u8> },
}

impl ContentDigest {
    pub fn after(before: Option<&Checkpoint>, hash: SealHash) -> Self {
        let mut digest = match hash {
            SealHash::Sha256 => Self::Sha256(Box::new(digest::Context::new(&digest::SHA256))),
            SealHash::Blake3 | SealHash::Blake3WithHeads => Self::Blake3 {
                hasher: Box::default(),
                input: Vec::with_capacity(BLAKE3_INPUT_BYTES),
            },
        };
        digest.update(&before.map_or([0; 32], |before| before.digest));
        digest
    }

    pub fn add(&mut self, stored: &StoredRecord) {
        let bytes = stored.record.bytes();
        let numbers = [
            stored.first_position,
            stored.first_version,
            stored.epoch_us,
            u64::from(stored.removed),
            bytes.len() as u64,
        ];
        self.update(numbers.map(u64::to_le_bytes).as_flattened());
        self.update(bytes);
    }

    pub fn add_entry(&mut self, key: &[u8], value: &[u8]) {
        self.update(key);
        self.update(value);
    }

    pub fn finish(mut self, state: &[u8]) -> [u8; 32] {
        self.update(state);
        match self {
            Self::Sha256(context) => {
                context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
            }
            Self::Blake3 { mut hasher, input } => hasher.update(&input).finalize().into(),
        }
    }

    fn update(&mut self, mut bytes: &[u8]) {
        match self {
            Self::Sha256(context) => context.update(bytes),
            Self::Blake3 { hasher, input } => {
                while let Some((part, rest)) =
                    bytes.split_at_checked(BLAKE3_INPUT_BYTES - input.len())
                {
                    input.extend_from_slice(part);
                    hasher.update(input);
                    input.clear();
                    bytes = rest;
                }
                input.extend_from_slice(bytes);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_equals_hash_of_joined_parts() {
        let sizes = [0, 1, BLAKE3_INPUT_BYTES - 33, 300, 3 * BLAKE3_INPUT_BYTES + 5, 7];
        let parts: Vec<_> = (1..).zip(sizes).map(|(byte, bytes)| vec![byte; bytes]).collect();
        let joined = [&[0; 32], &parts.concat()[..], b"state"].concat();
        let digest_with = |hash| {
            let mut digest = ContentDigest::after(None, hash);
            parts.chunks(2).for_each(|entry| digest.add_entry(&entry[0], &entry[1]));
            digest.finish(b"state")
        };
        assert_eq!(digest_with(SealHash::Blake3), *blake3::hash(&joined).as_bytes());
        assert_eq!(
            digest_with(SealHash::Sha256),
            digest::digest(&digest::SHA256, &joined).as_ref()
        );
    }
}

//! The results of token checks under one policy. Times and revocations are not a part of them.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::quality::RandomState;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use reckon_base::limits;
use subtle::ConstantTimeEq as _;

use super::{Caller, Refusal};

/// The estimated memory of an entry without its token and rights.
const ENTRY_BYTES: u64 = 1024;
/// The estimated memory of one right.
const RIGHT_BYTES: usize = 64;

/// Finds a token by a seeded hash, and then compares the whole token.
pub(super) struct TokenCache {
    hasher: RandomState,
    valid: Cache<u64, Arc<Entry>, ByBytes>,
    /// Separate, so that invalid tokens never evict valid ones.
    refused: Cache<u64, Arc<Entry>, ByBytes>,
}

struct Entry {
    token: Vec<u8>,
    result: Result<Arc<Caller>, Refusal>,
    /// The first second in which the entry is outdated.
    until: u64,
}

#[derive(Clone)]
struct ByBytes;

impl TokenCache {
    pub fn new() -> Self {
        let cache =
            |bytes: u64| Cache::with_weighter((bytes / (4 * ENTRY_BYTES)) as usize, bytes, ByBytes);
        Self {
            hasher: RandomState::default(),
            valid: cache(limits::TOKEN_CACHE_BYTES),
            refused: cache(limits::REFUSED_TOKEN_CACHE_BYTES),
        }
    }

    pub fn get(&self, token: &[u8], now: u64) -> Option<Result<Arc<Caller>, Refusal>> {
        let key = self.hasher.hash_one(token);
        [&self.valid, &self.refused].into_iter().find_map(|cache| {
            let entry = cache.get(&key)?;
            (now < entry.until && are_equal(&entry.token, token)).then(|| entry.result.clone())
        })
    }

    pub fn insert(&self, token: Vec<u8>, result: Result<Arc<Caller>, Refusal>, until: u64) {
        let key = self.hasher.hash_one(token.as_slice());
        let cache = if result.is_ok() { &self.valid } else { &self.refused };
        cache.insert(key, Arc::new(Entry { token, result, until }));
    }
}

impl Weighter<u64, Arc<Entry>> for ByBytes {
    fn weight(&self, _key: &u64, entry: &Arc<Entry>) -> u64 {
        let rights = entry.result.as_ref().map_or(0, |caller| caller.rights().pairs().count());
        // The caller has a second copy of the token.
        ENTRY_BYTES + (2 * entry.token.len() + rights * RIGHT_BYTES) as u64
    }
}

/// Compares in constant time. `ct_eq` of slices has an optimisation barrier per byte, which is too slow for each call.
fn are_equal(one: &[u8], other: &[u8]) -> bool {
    let difference = one.iter().zip(other).fold(0_u8, |bits, (a, b)| bits | (a ^ b));
    one.len() == other.len() && bool::from(difference.ct_eq(&0))
}

//! A filter over keys. It excludes most keys that are absent, and never a key that is present.
//!
//! It is a split-block Bloom filter (Apache Parquet's `BloomFilter.md`; Putze, Sanders and Singler, 2007): a
//! key sets one bit in each of the eight words of a 32-byte block. The filter is split into pages by ranges
//! of keys, and each page is built as its keys arrive in order. So neither the writer nor a reader holds the
//! filter of a whole file in memory.

use twox_hash::XxHash3_64;

use super::entries::key_prefix;

/// Bits per key. About one in 400 absent keys passes the filter. Each new event id is tested against every run, and
/// costs the read of a block if it passes.
const BITS_PER_KEY: usize = 14;
/// The size of a page: one read of a disk.
const PAGE_BYTES: usize = 4 << 10;
const PAGE_KEYS: usize = PAGE_BYTES * 8 / BITS_PER_KEY;

const WORDS: usize = 8;
const BLOCK_BYTES: usize = WORDS * size_of::<u32>();

/// Odd numbers from the specification. They spread a hash over the words of a block.
const SALTS: [u32; WORDS] = [
    0x47b6_137b,
    0x4497_4d91,
    0x8824_ad5b,
    0xa2b7_289d,
    0x7054_95c7,
    0x2df1_424b,
    0x9efc_4947,
    0x5c6b_fb31,
];

/// A part of a filter, for the keys from its first key up to the first key of the next page.
#[derive(Debug)]
pub(super) struct FilterPage {
    pub first_key: Vec<u8>,
    pub bits: Vec<u8>,
}

/// The sizes of the parts of a [`FixedFilter`]. They suffice for 12 million keys at the usual number of bits.
const FIXED_PART_BYTES: [usize; 3] = [1 << 20, 4 << 20, 16 << 20];

/// A filter in memory, to which keys are added in any order. It grows up to a fixed size. Beyond that, the more keys it
/// has, the fewer absent keys it excludes.
#[derive(Debug, Default)]
pub struct FixedFilter {
    parts: Vec<Vec<[u32; WORDS]>>,
    /// The number of further keys for which the last part suffices.
    room: usize,
}

impl FixedFilter {
    /// Adds a key.
    pub fn insert(&mut self, key: &[u8]) {
        if self.may_contain(key) {
            return;
        }
        if self.room == 0
            && let Some(bytes) = FIXED_PART_BYTES.get(self.parts.len())
        {
            self.parts.push(vec![[0; WORDS]; bytes / BLOCK_BYTES]);
            self.room = bytes * 8 / BITS_PER_KEY;
        }
        self.room = self.room.saturating_sub(1);
        let (hash, part) =
            (XxHash3_64::oneshot(key), self.parts.last_mut().expect("a part was added"));
        let block = block_of(hash, part.len());
        for (word, mask) in part[block].iter_mut().zip(word_masks(hash)) {
            *word |= mask;
        }
    }

    /// Whether the filter may contain a key. `false` is certain.
    pub fn may_contain(&self, key: &[u8]) -> bool {
        self.parts.iter().any(|part| {
            let hash = XxHash3_64::oneshot(key);
            let words = part[block_of(hash, part.len())];
            words.iter().zip(word_masks(hash)).all(|(word, mask)| word & mask != 0)
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct FilterBuilder {
    first_key: Vec<u8>,
    last_key: Vec<u8>,
    hashes: Vec<u64>,
}

impl FilterBuilder {
    /// Adds a key and returns a page if one is full. Keys must be added in ascending order; equal keys are
    /// allowed.
    pub fn push(&mut self, key: &[u8]) -> Option<FilterPage> {
        if !self.hashes.is_empty() && self.last_key == key {
            return None;
        }
        let full = (self.hashes.len() == PAGE_KEYS).then(|| self.take_page());
        if self.hashes.is_empty() {
            self.first_key.clear();
            self.first_key.extend_from_slice(key);
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        self.hashes.push(XxHash3_64::oneshot(key));
        full
    }

    /// The last page; `None` if there are no more keys.
    pub fn finish(mut self) -> Option<FilterPage> {
        (!self.hashes.is_empty()).then(|| self.take_page())
    }

    fn take_page(&mut self) -> FilterPage {
        let blocks = (self.hashes.len() * BITS_PER_KEY).div_ceil(BLOCK_BYTES * 8);
        let mut bits = vec![0; blocks * BLOCK_BYTES];
        for hash in self.hashes.drain(..) {
            let block = block_of(hash, blocks);
            for (word, mask) in word_masks(hash).into_iter().enumerate() {
                let at = block * BLOCK_BYTES + word * size_of::<u32>();
                for (byte, mask) in bits[at..].iter_mut().zip(mask.to_le_bytes()) {
                    *byte |= mask;
                }
            }
        }
        FilterPage { first_key: std::mem::take(&mut self.first_key), bits }
    }
}

/// Fails with the reason if the bits are not a page.
pub(super) const fn check_page(bits: &[u8]) -> Result<(), &'static str> {
    if bits.is_empty() || !bits.len().is_multiple_of(BLOCK_BYTES) {
        return Err("a filter page has an invalid size");
    }
    Ok(())
}

/// The part of a page that decides about a key.
pub(super) type FilterBlock = [u8; BLOCK_BYTES];

/// A block that all keys pass, or none.
pub(super) const fn uniform_block(passes: bool) -> &'static FilterBlock {
    if passes { &[u8::MAX; BLOCK_BYTES] } else { &[0; BLOCK_BYTES] }
}

/// A key with its hash, to be tested against many filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe<'a> {
    key: &'a [u8],
    /// The [`key_prefix`] of the key.
    pub(super) prefix: u128,
    hash: u64,
    masks: [u32; WORDS],
}

impl<'a> Probe<'a> {
    /// The probe of a [filter key](super::keys::filter_key).
    pub fn new(key: &'a [u8]) -> Self {
        let hash = XxHash3_64::oneshot(key);
        Self { key, prefix: key_prefix(key), hash, masks: word_masks(hash) }
    }

    /// The filter key.
    pub const fn key(&self) -> &'a [u8] {
        self.key
    }

    /// Its block in a [checked](check_page) page. Does not read the page.
    pub(super) fn block_in<'p>(&self, page: &'p [u8]) -> &'p FilterBlock {
        let blocks = page.as_chunks().0;
        &blocks[block_of(self.hash, blocks.len())]
    }

    /// Whether its block may contain the key. `false` is certain.
    pub(super) fn passes(&self, block: &FilterBlock) -> bool {
        let words = block.as_chunks().0.iter().map(|word| u32::from_le_bytes(*word));
        words.zip(self.masks).fold(0, |missing, (word, mask)| missing | (!word & mask)) == 0
    }
}

/// The upper half of the hash selects the block.
const fn block_of(hash: u64, blocks: usize) -> usize {
    (((hash >> 32) * blocks as u64) >> 32) as usize
}

/// The lower half of the hash selects one bit of each word.
fn word_masks(hash: u64) -> [u32; WORDS] {
    let lower = hash as u32;
    SALTS.map(|salt| 1 << (lower.wrapping_mul(salt) >> 27))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_filter_contains_every_added_key() {
        let mut filter = FixedFilter::default();
        assert!(!filter.may_contain(b"stream-1"));
        let keys = |from: u32| (from..from + 10_000).map(|number| format!("stream-{number}"));
        keys(0).take(100).for_each(|key| filter.insert(key.as_bytes()));
        filter.room = 0;
        keys(0).for_each(|key| filter.insert(key.as_bytes()));
        assert_eq!(filter.parts.len(), 2);
        assert!(keys(0).all(|key| filter.may_contain(key.as_bytes())));
        let mistaken = keys(10_000).filter(|key| filter.may_contain(key.as_bytes())).count();
        assert!(mistaken < 100, "{mistaken} of 10,000 absent keys are not excluded");
    }
}

//! A sorted list of keys whose clones share their chunks. A change after a seal copies one chunk and the list of
//! chunks, not all keys.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use twox_hash::XxHash3_64;

use super::Key;
use crate::event::KeyId;

const CHUNK_KEYS_MAX: usize = 512;

/// Never empty.
type Chunk = Arc<Vec<Entry>>;

#[derive(Clone)]
struct Entry {
    /// Compared first, so that a search need not load the keys that it passes.
    rank: u64,
    key: Arc<Key>,
}

/// The field by which a list is sorted, with the value to find. All calls on one list must use the same field.
#[derive(Debug, Clone, Copy)]
pub(super) enum By<'a> {
    Id(KeyId),
    Name(&'a str),
    /// Faster than [`Self::Name`], but not in the order of the names.
    NameHash(&'a str),
}

#[derive(Clone, Default)]
pub(super) struct KeyList {
    chunks: Arc<Vec<Chunk>>,
    len: usize,
}

impl By<'_> {
    fn rank(self) -> u64 {
        match self {
            Self::Id(id) => u64::from_be_bytes(id.0),
            Self::Name(_) => 0,
            Self::NameHash(name) => XxHash3_64::oneshot(name.as_bytes()),
        }
    }

    /// Whether a key of the same rank is before, at or after the value.
    fn order_of(self, key: &Key) -> Ordering {
        match self {
            Self::Id(_) => Ordering::Equal,
            Self::Name(name) | Self::NameHash(name) => key.name.as_str().cmp(name),
        }
    }
}

impl KeyList {
    pub const fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, by: By<'_>) -> Option<&Arc<Key>> {
        let (chunk, found) = self.locate(by);
        found.ok().map(|index| &self.chunks[chunk][index].key)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.chunks.iter().flat_map(|chunk| chunk.iter()).map(|entry| &entry.key)
    }

    /// The keys after a value, in order.
    pub fn after<'a>(&'a self, by: By<'_>) -> impl Iterator<Item = &'a Arc<Key>> + use<'a> {
        let (chunk, found) = self.locate(by);
        let skipped = found.map_or_else(|index| index, |index| index + 1);
        self.chunks[chunk..]
            .iter()
            .flat_map(|chunk| chunk.iter())
            .skip(skipped)
            .map(|entry| &entry.key)
    }

    /// Adds a key, and returns the key that it replaces.
    pub fn insert(&mut self, by: By<'_>, key: Arc<Key>) -> Option<Arc<Key>> {
        let (chunk, found) = self.locate(by);
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            chunks.push(Chunk::default());
        }
        let keys = Arc::make_mut(&mut chunks[chunk]);
        match found {
            Ok(index) => return Some(std::mem::replace(&mut keys[index].key, key)),
            Err(index) => keys.insert(index, Entry { rank: by.rank(), key }),
        }
        if keys.len() >= CHUNK_KEYS_MAX {
            let upper = keys.split_off(CHUNK_KEYS_MAX / 2);
            chunks.insert(chunk + 1, Arc::new(upper));
        }
        self.len += 1;
        None
    }

    pub fn remove(&mut self, by: By<'_>) {
        let (chunk, Ok(index)) = self.locate(by) else { return };
        let chunks = Arc::make_mut(&mut self.chunks);
        Arc::make_mut(&mut chunks[chunk]).remove(index);
        if chunks[chunk].is_empty() {
            chunks.remove(chunk);
        }
        self.len -= 1;
    }

    /// The chunk for a value, and the result of the binary search in it.
    fn locate(&self, by: By<'_>) -> (usize, Result<usize, usize>) {
        let rank = by.rank();
        let order = |entry: &Entry| entry.rank.cmp(&rank).then_with(|| by.order_of(&entry.key));
        let chunk = self.chunks.partition_point(|keys| order(&keys[0]).is_le()).saturating_sub(1);
        let Some(keys) = self.chunks.get(chunk) else { return (0, Err(0)) };
        (chunk, keys.binary_search_by(order))
    }
}

/// The bounds of the chunks depend on the order of insertion, so they do not count.
impl PartialEq for KeyList {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for KeyList {}

impl fmt::Debug for KeyList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyList").field("len", &self.len).finish_non_exhaustive()
    }
}

//! A sorted list of keys whose clones share their chunks. A change after a seal copies one chunk and the list of
//! chunks, not all keys.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use super::Key;
use crate::event::KeyId;

const CHUNK_KEYS_MAX: usize = 512;

/// Never empty.
type Chunk = Arc<Vec<Arc<Key>>>;

/// The field by which a list is sorted, with the value to find. All calls on one list must use the same field.
#[derive(Debug, Clone, Copy)]
pub(super) enum By<'a> {
    Id(KeyId),
    Name(&'a str),
}

#[derive(Clone, Default)]
pub(super) struct KeyList {
    chunks: Arc<Vec<Chunk>>,
    len: usize,
}

impl By<'_> {
    /// Whether the key is before, at or after the value.
    fn order_of(self, key: &Key) -> Ordering {
        match self {
            Self::Id(id) => key.id.cmp(&id),
            Self::Name(name) => key.name.as_str().cmp(name),
        }
    }
}

impl KeyList {
    pub const fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, by: By<'_>) -> Option<&Arc<Key>> {
        let (chunk, found) = self.locate(by);
        found.ok().map(|index| &self.chunks[chunk][index])
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// The keys after a value, in order.
    pub fn after<'a>(&'a self, by: By<'_>) -> impl Iterator<Item = &'a Arc<Key>> + use<'a> {
        let (chunk, found) = self.locate(by);
        let skipped = found.map_or_else(|index| index, |index| index + 1);
        self.chunks[chunk..].iter().flat_map(|chunk| chunk.iter()).skip(skipped)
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
            Ok(index) => return Some(std::mem::replace(&mut keys[index], key)),
            Err(index) => keys.insert(index, key),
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
        let chunk =
            self.chunks.partition_point(|keys| by.order_of(&keys[0]).is_le()).saturating_sub(1);
        let Some(keys) = self.chunks.get(chunk) else { return (0, Err(0)) };
        (chunk, keys.binary_search_by(|key| by.order_of(key)))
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

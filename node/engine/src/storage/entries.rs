//! The contents of a block of entries: keys and values in ascending order of keys, found by binary search.
//!
//! An entry consists of the length of the key, the length of the value, the key and the value. The start of
//! each entry is not stored. It is computed when the block is read, and all lengths are checked then, so a
//! later look-up cannot fail.

use bytes::Bytes;

use crate::event::codec::{Reader, put_varint, varint_len};

/// Collects the entries of one block.
#[derive(Debug, Default)]
pub(super) struct EntriesBuilder {
    raw: Vec<u8>,
    first_key: Vec<u8>,
}

impl EntriesBuilder {
    /// Adds an entry. Its key must be above all keys before it.
    pub fn push(&mut self, key: &[u8], value_parts: &[&[u8]]) {
        if self.raw.is_empty() {
            self.first_key.clear();
            self.first_key.extend_from_slice(key);
        }
        put_varint(&mut self.raw, key.len() as u64);
        let value_bytes = value_parts.iter().map(|part| part.len()).sum::<usize>();
        put_varint(&mut self.raw, value_bytes as u64);
        self.raw.extend_from_slice(key);
        for part in value_parts {
            self.raw.extend_from_slice(part);
        }
    }

    /// The encoded size of an entry, in bytes.
    pub const fn entry_bytes(key_bytes: usize, value_bytes: usize) -> usize {
        varint_len(key_bytes as u64) + varint_len(value_bytes as u64) + key_bytes + value_bytes
    }

    pub const fn bytes(&self) -> usize {
        self.raw.len()
    }

    pub const fn is_empty(&self) -> bool {
        self.raw.is_empty()
    }

    pub fn raw(&self) -> &[u8] {
        &self.raw
    }

    /// The key of the first entry; empty if there are no entries.
    pub fn first_key(&self) -> &[u8] {
        &self.first_key
    }

    pub fn clear(&mut self) {
        self.raw.clear();
    }
}

/// The offsets of an entry in its block: the start of its key, the start of its value, and its end.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spans {
    key: usize,
    value: usize,
    end: usize,
}

impl Spans {
    /// The value when there is no entry.
    pub const NONE: Self = Self { key: 0, value: 0, end: 0 };
}

/// The entries of a decoded block. Returned keys and values share its memory.
#[derive(Debug)]
pub(super) struct Entries {
    bytes: Bytes,
    /// The offset of each entry.
    starts: Box<[u32]>,
}

impl Entries {
    /// Checks that the bytes are entries in strictly ascending order of keys. Fails with the reason if they
    /// are not.
    pub fn parse(bytes: Bytes) -> Result<Self, &'static str> {
        let mut reader = Reader::new(&bytes);
        let mut starts = Vec::with_capacity(bytes.len() / 32);
        let mut previous: Option<&[u8]> = None;
        while reader.at() < bytes.len() {
            starts.push(reader.at() as u32);
            let key = read_entry(&mut reader).ok_or("an entry has an invalid length")?;
            if previous.is_some_and(|previous| previous >= key) {
                return Err("the entries are not in order");
            }
            previous = Some(key);
        }
        let starts = starts.into_boxed_slice();
        Ok(Self { bytes, starts })
    }

    pub const fn len(&self) -> usize {
        self.starts.len()
    }

    /// Bytes of the block before compression.
    pub const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The key and the value of an entry, by its index in the block.
    pub fn entry(&self, slot: usize) -> (&[u8], &[u8]) {
        self.at(self.spans(slot))
    }

    /// The key and the value of an entry, by its [`Self::spans`].
    pub fn at(&self, spans: Spans) -> (&[u8], &[u8]) {
        let Spans { key, value, end } = spans;
        (&self.bytes[key..value], &self.bytes[value..end])
    }

    /// The key and the value of an entry, sharing the block's memory.
    pub fn shared(&self, slot: usize) -> (Bytes, Bytes) {
        let Spans { key, value, end } = self.spans(slot);
        (self.bytes.slice(key..value), self.bytes.slice(value..end))
    }

    /// The value of an entry, sharing the block's memory.
    pub fn shared_value(&self, slot: usize) -> Bytes {
        let Spans { value, end, .. } = self.spans(slot);
        self.bytes.slice(value..end)
    }

    /// The first slot for whose key and value `before` is false. `before` must be true for a prefix of the
    /// entries only.
    pub fn partition_point(&self, before: impl Fn(&[u8], &[u8]) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            self.prefetch(low.midpoint(middle));
            self.prefetch((middle + 1).midpoint(high));
            let (key, value) = self.entry(middle);
            if before(key, value) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Starts to load an entry into the processor's cache. A search mostly waits for memory, and these waits overlap.
    fn prefetch(&self, slot: usize) {
        if let Some(&start) = self.starts.get(slot) {
            std::hint::black_box(self.bytes[start as usize]);
        }
    }

    /// The slot of the entry with this key.
    pub fn slot_of(&self, key: &[u8]) -> Option<usize> {
        let slot = self.partition_point(|found, _| found <= key).checked_sub(1)?;
        (self.entry(slot).0 == key).then_some(slot)
    }

    /// Memory in use, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val::<[u32]>(&self.starts)
    }

    /// The offsets of an entry in the block.
    #[inline]
    pub fn spans(&self, slot: usize) -> Spans {
        let start = self.starts[slot] as usize;
        // Both lengths of an index entry nearly always take one byte.
        if let [key_bytes @ 0..0x80, value_bytes @ 0..0x80, ..] = self.bytes[start..] {
            let value = start + 2 + usize::from(key_bytes);
            return Spans { key: start + 2, value, end: value + usize::from(value_bytes) };
        }
        self.long_spans(start)
    }

    fn long_spans(&self, start: usize) -> Spans {
        let mut reader = Reader::starting_at(&self.bytes, start);
        let mut length =
            || reader.varint().expect("`parse` read the lengths of every entry") as usize;
        let (key_bytes, value_bytes) = (length(), length());
        let key = reader.at();
        let value = key + key_bytes;
        Spans { key, value, end: value + value_bytes }
    }
}

/// The first bytes of a key as a number. Keys with different prefixes are in the order of these.
pub(super) fn key_prefix(key: &[u8]) -> u128 {
    if let Some(first) = key.first_chunk() {
        return u128::from_be_bytes(*first);
    }
    let mut padded = [0; size_of::<u128>()];
    padded[..key.len()].copy_from_slice(key);
    u128::from_be_bytes(padded)
}

/// Reads an entry and returns its key.
fn read_entry<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    let key_bytes = usize::try_from(reader.varint().ok()?).ok()?;
    let value_bytes = usize::try_from(reader.varint().ok()?).ok()?;
    let key = reader.take(key_bytes).ok()?;
    reader.take(value_bytes).ok()?;
    Some(key)
}

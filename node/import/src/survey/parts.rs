//! Groups more entries by their key than fit in memory.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;

use bytes::{Buf as _, BufMut as _};

use crate::limits::{SURVEY_CHUNK_ENTRIES, SURVEY_PARTS};

const ENTRY_BYTES: usize = 24;
const CHUNK_BYTES: usize = SURVEY_CHUNK_ENTRIES * ENTRY_BYTES;

#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    /// A hash.
    pub key: u64,
    pub value: u64,
    pub place: i64,
}

/// Entries with the same key are in the same part, in the order in which they were added.
#[derive(Debug)]
pub(super) struct Parts {
    by_key: Vec<Part>,
    /// Created for the first full chunk.
    file: Option<File>,
    file_bytes: u64,
}

#[derive(Debug, Clone, Default)]
struct Part {
    /// The offsets of its chunks in the file.
    chunks: Vec<u64>,
    rest: Vec<u8>,
}

impl Parts {
    pub fn new() -> Self {
        Self { by_key: vec![Part::default(); SURVEY_PARTS], file: None, file_bytes: 0 }
    }

    pub fn add(&mut self, entry: Entry) -> io::Result<()> {
        let part = &mut self.by_key[entry.key as usize % SURVEY_PARTS];
        part.rest.put_u64_le(entry.key);
        part.rest.put_u64_le(entry.value);
        part.rest.put_i64_le(entry.place);
        if part.rest.len() < CHUNK_BYTES {
            return Ok(());
        }
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(tempfile::tempfile()?),
        };
        file.write_all(&part.rest)?;
        part.chunks.push(self.file_bytes);
        part.rest.clear();
        self.file_bytes += CHUNK_BYTES as u64;
        Ok(())
    }

    /// Passes the entries of each part to `visit`, which reads them to their end.
    pub fn drain(self, mut visit: impl FnMut(&mut dyn Iterator<Item = Entry>)) -> io::Result<()> {
        for Part { chunks, rest } in self.by_key {
            let mut failure = None;
            let read = |offset| {
                let mut chunk = vec![0; CHUNK_BYTES];
                failure = self.file.as_ref()?.read_exact_at(&mut chunk, offset).err();
                failure.is_none().then_some(chunk)
            };
            visit(&mut chunks.into_iter().map_while(read).chain([rest]).flat_map(|it| decode(&it)));
            failure.map_or(Ok(()), Err)?;
        }
        Ok(())
    }
}

fn decode(chunk: &[u8]) -> Vec<Entry> {
    let entry = |mut bytes: &[u8]| Entry {
        key: bytes.get_u64_le(),
        value: bytes.get_u64_le(),
        place: bytes.get_i64_le(),
    };
    chunk.chunks(ENTRY_BYTES).map(entry).collect()
}

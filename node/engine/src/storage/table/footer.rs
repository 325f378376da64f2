//! The footer, the last bytes of a table: its kind, its number of entries, and the roots of its trees.
//!
//! Then come the checksums of the roots, and a hash of all blocks that makes the stamp of the file unique. Releases up to
//! 0.2.4 write zeros for both, and ignore these bytes. The footer ends with its own checksum.

use bytes::{Buf as _, BufMut as _};

use super::super::block::Handle;

const MAGIC: &[u8; 8] = b"RKNTABLE";
const FORMAT_VERSION: u32 = 1;

/// Bytes for properties that depend on the kind of table.
pub(in super::super) const PROPERTIES_BYTES: usize = 64;
/// The size of every footer.
pub(super) const FOOTER_BYTES: usize = 160;
const CHECKED_BYTES: usize = FOOTER_BYTES - 4;
const HASH_BYTES: usize = 8;

/// The highest valid depth of a tree. No file reaches it, since each level multiplies the number of entries
/// by hundreds.
const DEPTH_MAX: u8 = 12;

/// The contents of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in super::super) enum Kind {
    /// Stored records by position.
    Records = 1,
    /// Index keys.
    Run = 2,
}

/// A tree of blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Root {
    pub handle: Handle,
    /// Levels of index blocks above the leaves.
    pub depth: u8,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Footer {
    pub kind: Kind,
    /// The number of entries.
    pub entries: u64,
    /// The size of the file, including the footer.
    pub file_bytes: u64,
    /// The tree of entries; `None` without entries.
    pub entries_root: Option<Root>,
    /// The tree of filter pages; `None` without a filter.
    pub filter_root: Option<Root>,
    pub properties: [u8; PROPERTIES_BYTES],
}

impl Footer {
    /// Whether the addresses of the blocks have their checksums.
    pub fn has_checksums(&self) -> bool {
        self.entries_root.iter().chain(&self.filter_root).all(|it| it.handle.checksum.is_some())
    }

    pub fn write(&self, blocks: &blake3::Hash) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(FOOTER_BYTES);
        bytes.extend_from_slice(MAGIC);
        bytes.put_u32_le(FORMAT_VERSION);
        bytes.put_u8(self.kind as u8);
        bytes.put_u64_le(self.entries);
        bytes.put_u64_le(self.file_bytes);
        put_root(&mut bytes, self.entries_root);
        put_root(&mut bytes, self.filter_root);
        bytes.extend_from_slice(&self.properties);
        bytes.put_u8(self.has_checksums().into());
        for root in self.entries_root.iter().chain(&self.filter_root) {
            bytes.put_u32_le(root.handle.checksum.unwrap_or(0));
        }
        bytes.resize(CHECKED_BYTES - HASH_BYTES, 0);
        bytes.extend_from_slice(&blocks.as_bytes()[..HASH_BYTES]);
        let crc = crc32c::crc32c(&bytes);
        bytes.put_u32_le(crc);
        bytes
    }

    /// Decodes the footer of a file with a size of `file_bytes`, or returns the reason why it is invalid.
    pub fn read(bytes: &[u8; FOOTER_BYTES], kind: Kind, file_bytes: u64) -> Result<Self, String> {
        let (checked, mut crc) = bytes.split_at(CHECKED_BYTES);
        if !checked.starts_with(MAGIC) {
            return Err("the file has no footer of a table".to_owned());
        }
        if crc32c::crc32c(checked) != crc.get_u32_le() {
            return Err("the footer does not match its checksum".to_owned());
        }
        let mut fields = &checked[MAGIC.len()..];
        let version = fields.get_u32_le();
        if version != FORMAT_VERSION {
            return Err(format!("the table has format {version}, must be {FORMAT_VERSION}"));
        }
        if fields.get_u8() != kind as u8 {
            return Err("unexpected kind of table".to_owned());
        }
        let entries = fields.get_u64_le();
        if fields.get_u64_le() != file_bytes {
            return Err("the size of the file differs from its footer".to_owned());
        }
        let mut entries_root = get_root(&mut fields)?;
        let mut filter_root = get_root(&mut fields)?;
        let mut properties = [0; PROPERTIES_BYTES];
        fields.copy_to_slice(&mut properties);
        let has_checksums = fields.get_u8() != 0;
        for root in entries_root.iter_mut().chain(&mut filter_root) {
            root.handle.checksum = has_checksums.then(|| fields.get_u32_le());
        }
        Ok(Self { kind, entries, file_bytes, entries_root, filter_root, properties })
    }
}

fn put_root(bytes: &mut Vec<u8>, root: Option<Root>) {
    let none = Root { handle: Handle::at(0, 0), depth: 0 };
    let Root { handle, depth } = root.unwrap_or(none);
    bytes.put_u64_le(handle.offset);
    bytes.put_u32_le(handle.bytes);
    bytes.put_u8(depth);
}

fn get_root(fields: &mut &[u8]) -> Result<Option<Root>, String> {
    let handle = Handle::at(fields.get_u64_le(), fields.get_u32_le());
    let depth = fields.get_u8();
    if depth > DEPTH_MAX {
        return Err(format!("the footer has tree depth {depth}, must be at most {DEPTH_MAX}"));
    }
    // Every block has a header, so a size of 0 means that there is no block.
    Ok((handle.bytes > 0).then_some(Root { handle, depth }))
}

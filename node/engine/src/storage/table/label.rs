//! Compares a table with its name, which the checkpoint has. Checksums alone accept the intact contents of another file.
//!
//! | the name has | it is compared |
//! |---|---|
//! | the [`Stamp`], from release 0.2.5 on | with the end of the file, on first use and after each read |
//! | the positions of a record file | with each block |
//! | the digest | with a small file without a stamp, on first use; later reads compare its [`Fingerprint`] |

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use ring::digest::{SHA256, digest};

use super::super::block::{HEADER_BYTES, Header};
use super::super::entries::Entries;
use super::super::names::{Label, Stamp};
use super::super::volume::VolumeFile;
use super::footer::FOOTER_BYTES;
use crate::limits;

pub(super) const OTHER_FILE: &str = "it has the contents of another file";
pub(super) const OVERWRITTEN: &str = "the file was overwritten";

/// What a file had on first use. Each later read is compared with it.
#[derive(Debug, Clone)]
pub(super) struct Fingerprint {
    pub stamp: Stamp,
    /// The sorted checksums of all blocks, if the digest has identified the file. Small files of release 0.2.4 often have
    /// equal stamps.
    pub checksums: Option<Arc<[u32]>>,
}

/// The result of comparing a file with the digest in its name.
#[derive(Debug)]
pub(super) enum DigestCheck {
    /// The file is too large, or cannot be read whole.
    Skipped,
    Equal {
        checksums: Arc<[u32]>,
    },
    Different,
}

impl Fingerprint {
    pub const fn of_stamp(stamp: Stamp) -> Self {
        Self { stamp, checksums: None }
    }

    /// Whether the file may have had this block, as it is stored. Its checksum also covers its offset.
    pub fn may_have(&self, block: &[u8]) -> bool {
        self.checksums.as_ref().is_none_or(|known| {
            Header::read(block).is_ok_and(|header| known.binary_search(&header.crc).is_ok())
        })
    }
}

/// The offset of the stamp in a table of this size.
pub(super) const fn stamp_offset(file_bytes: u64) -> u64 {
    file_bytes - size_of::<Stamp>() as u64
}

/// The stamp of a table of this size.
pub(super) fn read_stamp(file: &dyn VolumeFile, bytes: u64) -> io::Result<Stamp> {
    let mut stamp = Stamp::default();
    file.read_at(stamp_offset(bytes), &mut stamp)?;
    Ok(stamp)
}

impl Label {
    /// Decodes a block of entries or of the index, or returns the reason why it cannot belong to the file.
    pub(super) fn parse_block(&self, raw: Bytes) -> Result<Entries, &'static str> {
        let entries = Entries::parse(raw)?;
        if self.accepts_block(&entries) { Ok(entries) } else { Err(OTHER_FILE) }
    }

    fn accepts_block(&self, entries: &Entries) -> bool {
        let (Some(positions), Some(last)) = (&self.positions, entries.len().checked_sub(1)) else {
            return true;
        };
        [0, last].into_iter().all(|slot| {
            let key = entries.entry(slot).0.try_into();
            key.is_ok_and(|key| positions.contains(&u64::from_be_bytes(key)))
        })
    }

    pub(super) fn check_digest(&self, file: &dyn VolumeFile, bytes: u64) -> DigestCheck {
        let bytes_max = match self.positions {
            Some(_) => limits::UNSTAMPED_RECORDS_CHECK_BYTES_MAX,
            None => limits::UNSTAMPED_RUN_CHECK_BYTES_MAX,
        };
        let Some(start) = self.digest.filter(|_| bytes <= bytes_max) else {
            return DigestCheck::Skipped;
        };
        let mut contents = vec![0; bytes as usize];
        if file.read_at(0, &mut contents).is_err() {
            return DigestCheck::Skipped;
        }
        if !digest(&SHA256, &contents).as_ref().starts_with(&start) {
            return DigestCheck::Different;
        }
        DigestCheck::Equal {
            checksums: sorted_checksums(&contents[..contents.len() - FOOTER_BYTES]),
        }
    }
}

fn sorted_checksums(mut blocks: &[u8]) -> Arc<[u32]> {
    let mut checksums = Vec::new();
    while let Ok(header) = Header::read(blocks) {
        checksums.push(header.crc);
        blocks = blocks.get(HEADER_BYTES + header.stored_bytes..).unwrap_or_default();
    }
    checksums.sort_unstable();
    checksums.into()
}

//! Compares a table with its name, which the checkpoint has. Checksums alone accept the intact contents of another file.
//!
//! | the name has | it is compared |
//! |---|---|
//! | the [`Stamp`], from release 0.2.5 on | with the end of the file, on first use and after each read |
//! | the positions of a record file | with each block |
//! | the digest | with the whole file on first use, if it is small and its name has no stamp |

use std::io;

use bytes::Bytes;
use ring::digest::{SHA256, digest};

use super::super::entries::Entries;
use super::super::names::{Label, Stamp};
use super::super::volume::VolumeFile;
use crate::limits;

pub(super) const OTHER_FILE: &str = "it has the contents of another file";
pub(super) const OVERWRITTEN: &str = "the file was overwritten";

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

    /// Accepts a large file without reading it.
    pub(super) fn accepts_digest(&self, file: &dyn VolumeFile, bytes: u64) -> io::Result<bool> {
        let bytes_max = match self.positions {
            Some(_) => limits::UNSTAMPED_RECORDS_CHECK_BYTES_MAX,
            None => limits::UNSTAMPED_RUN_CHECK_BYTES_MAX,
        };
        let Some(start) = self.digest.filter(|_| bytes <= bytes_max) else { return Ok(true) };
        let mut contents = vec![0; bytes as usize];
        file.read_at(0, &mut contents)?;
        Ok(digest(&SHA256, &contents).as_ref().starts_with(&start))
    }
}

//! Reads what remains of a sealed file on this volume, for its rebuild here or on another member.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::super::names;
use super::super::volume::{Volume, VolumeFile};
use super::Store;
use crate::limits::DISK_PAGE_BYTES;

/// This volume's copy of a file. It may be damaged, short or set aside.
#[derive(Debug)]
pub(super) struct LocalCopy {
    file: Arc<dyn VolumeFile>,
    bytes: u64,
}

impl Store {
    /// Reads a range of a file without any check, also of a fenced one. Missing and unreadable bytes are zeros.
    /// Returns `None` if the volume has no copy, or if the file is neither part of the state nor kept by a pin or a view.
    pub fn read_unchecked(&self, name: &str, range: Range<u64>) -> Option<Bytes> {
        let is_part = self.checkpoint().is_some_and(|now| now.files().any(|it| it.name == name));
        let is_kept = || self.shared.changes.lock().obsolete.iter().any(|it| it.path() == name);
        if !is_part && !is_kept() {
            return None;
        }
        Some(LocalCopy::open(&self.shared.volume, name)?.read(range))
    }
}

impl LocalCopy {
    /// `None`: no copy can be opened.
    pub fn open(volume: &dyn Volume, name: &str) -> Option<Self> {
        let file = volume.open(name).or_else(|_| volume.open(&names::damaged_path(name))).ok()?;
        let bytes = file.bytes().ok()?;
        Some(Self { file, bytes })
    }

    /// Missing and unreadable bytes are zeros, which no checksum accepts.
    pub fn read(&self, range: Range<u64>) -> Bytes {
        let mut buffer = vec![0; (range.end - range.start) as usize];
        let present = self.bytes.min(range.end).saturating_sub(range.start) as usize;
        if self.file.read_at(range.start, &mut buffer[..present]).is_err() {
            self.read_pages(range.start, &mut buffer[..present]);
        }
        buffer.into()
    }

    /// A bad sector must not hide the intact blocks beside it.
    fn read_pages(&self, mut offset: u64, mut buffer: &mut [u8]) {
        while !buffer.is_empty() {
            let to_page_end = DISK_PAGE_BYTES - (offset % DISK_PAGE_BYTES as u64) as usize;
            let (page, rest) = buffer.split_at_mut(to_page_end.min(buffer.len()));
            if self.file.read_at(offset, page).is_err() {
                page.fill(0);
            }
            offset += page.len() as u64;
            buffer = rest;
        }
    }
}

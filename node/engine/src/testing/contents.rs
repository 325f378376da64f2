//! The contents of a file as Linux keeps them: the page cache, which reads return, and the bytes on the medium.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The size of a sector, which is written completely or not at all.
const SECTOR_BYTES: usize = 512;

/// The contents of one file. Copies share bytes until the next write.
#[derive(Debug, Clone, Default)]
pub struct Contents {
    live: Arc<Vec<u8>>,
    durable: Arc<Vec<u8>>,
    /// Sectors that a failed sync has lost. Reads still return them, and syncs skip them until they are written again.
    lost: BTreeSet<usize>,
}

impl Contents {
    /// A file with the same bytes in the page cache and on the medium.
    pub fn synced(bytes: Arc<Vec<u8>>) -> Self {
        Self { live: Arc::clone(&bytes), durable: bytes, lost: BTreeSet::new() }
    }

    /// The bytes in the page cache, which reads return.
    pub const fn live(&self) -> &Arc<Vec<u8>> {
        &self.live
    }

    /// Writes within the file, or beyond its end.
    pub fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        let live = Arc::make_mut(&mut self.live);
        extend_with_zeroes(live, end);
        live[offset..end].copy_from_slice(bytes);
        let written = offset / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES);
        self.lost.retain(|sector| !written.contains(sector));
    }

    /// Truncates the file, or extends it with zeroes.
    pub fn resize(&mut self, bytes: usize) {
        let live = Arc::make_mut(&mut self.live);
        live.truncate(bytes);
        extend_with_zeroes(live, bytes);
        self.lost.retain(|sector| sector * SECTOR_BYTES < bytes);
    }

    /// Damages the file: changes bytes in the page cache and on the medium. Does not extend the file.
    pub fn damage(&mut self, offset: usize, bytes: &[u8]) {
        for side in [&mut self.live, &mut self.durable] {
            let side = Arc::make_mut(side);
            let end = side.len().min(offset + bytes.len());
            if offset < end {
                side[offset..end].copy_from_slice(&bytes[..end - offset]);
            }
        }
    }

    /// A successful sync.
    pub fn sync(&mut self) {
        if self.lost.is_empty() {
            self.durable = Arc::clone(&self.live);
            return;
        }
        let mut bytes = self.durable_as_long();
        for sector in self.sectors().filter(|sector| !self.lost.contains(sector)) {
            bytes[self.range(sector)].copy_from_slice(&self.live[self.range(sector)]);
        }
        self.durable = Arc::new(bytes);
    }

    /// A failed sync: the unsynced sectors may be missing on the medium, and later syncs do not write them.
    pub fn lose(&mut self) {
        let durable = self.durable_as_long();
        let differs =
            |sector: &usize| durable[self.range(*sector)] != self.live[self.range(*sector)];
        self.lost = self.sectors().filter(differs).collect();
    }

    /// The contents after a loss of power. `keep` decides for each unsynced sector and for the size whether it
    /// survives: it may have been written before, also by a sync that failed later.
    pub fn survivors(&self, mut keep: impl FnMut() -> bool) -> Arc<Vec<u8>> {
        if Arc::ptr_eq(&self.live, &self.durable) {
            return Arc::clone(&self.live);
        }
        let mut bytes = self.durable.to_vec();
        if bytes.len() != self.live.len() && keep() {
            bytes.resize(self.live.len(), 0);
        }
        for sector in self.sectors() {
            let range = self.range(sector);
            let range = range.start..range.end.min(bytes.len());
            if !range.is_empty() && bytes[range.clone()] != self.live[range.clone()] && keep() {
                bytes[range.clone()].copy_from_slice(&self.live[range]);
            }
        }
        Arc::new(bytes)
    }

    fn sectors(&self) -> Range<usize> {
        0..self.live.len().div_ceil(SECTOR_BYTES)
    }

    fn range(&self, sector: usize) -> Range<usize> {
        let start = sector * SECTOR_BYTES;
        start..self.live.len().min(start + SECTOR_BYTES)
    }

    /// The bytes on the medium, with the size of the file in the page cache.
    fn durable_as_long(&self) -> Vec<u8> {
        let mut bytes = self.durable.to_vec();
        bytes.resize(self.live.len(), 0);
        bytes
    }
}

/// Extends the bytes to at least this length. Without optimisation, `Vec::resize` writes each byte on its own.
fn extend_with_zeroes(bytes: &mut Vec<u8>, length: usize) {
    bytes.append(&mut vec![0; length.saturating_sub(bytes.len())]);
}

//! Finds sealed files that have the intact contents of another file.
//!
//! Reads notice that only by the size. The digest tells it for certain, but a start cannot read all files. So it reads
//! the smallest ones, which often have equal sizes.

use std::sync::Arc;

use ring::digest::{SHA256, digest};

use super::super::checkpoint::{Checkpoint, FileMeta};
use super::super::files::Files;
use super::super::records::RecordsReader;
use super::super::run::RunReader;
use super::super::volume::Volume;
use crate::limits;

pub(super) fn find_swapped<'a>(
    volume: &Arc<dyn Volume>,
    checkpoint: &'a Checkpoint,
) -> Vec<&'a FileMeta> {
    let mut files: Vec<_> = checkpoint.files().collect();
    files.sort_by_key(|file| file.bytes);
    let mut bytes = 0;
    let smallest = files.into_iter().take(limits::START_CHECK_FILES_MAX).take_while(|file| {
        bytes += file.bytes;
        bytes <= limits::START_CHECK_BYTES_MAX
    });
    smallest.filter(|file| has_other_digest(&**volume, file) && is_valid(volume, file)).collect()
}

fn has_other_digest(volume: &dyn Volume, file: &FileMeta) -> bool {
    let mut contents = vec![0; file.bytes as usize];
    volume.open(&file.name).and_then(|opened| opened.read_at(0, &mut contents)).is_ok()
        && digest(&SHA256, &contents).as_ref() != file.digest
}

/// A file with a wrong checksum is only damaged, and its other blocks must stay readable.
fn is_valid(volume: &Arc<dyn Volume>, file: &FileMeta) -> bool {
    let files = Files::new(Arc::clone(volume), limits::START_CHECK_BYTES_MAX);
    RunReader::new(&files, &file.name, file.bytes).verify().is_ok()
        || RecordsReader::new(&files, &file.name, file.bytes).verify().is_ok()
}

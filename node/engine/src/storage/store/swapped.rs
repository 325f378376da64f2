//! Finds sealed files that have the intact contents of another file.
//!
//! Reads notice that only by the size. The digest tells it for certain, but a start cannot read all files. So it reads
//! the smallest ones, and those that could have been mistaken for each other.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ring::digest::{Context, SHA256};

use super::super::checkpoint::{Checkpoint, FileMeta, RecordsMeta};
use super::super::files::Files;
use super::super::records::RecordsReader;
use super::super::run::RunReader;
use super::super::volume::Volume;
use crate::limits;

const PIECE_BYTES: usize = 1 << 20;

pub(super) fn find_swapped<'a>(
    volume: &Arc<dyn Volume>,
    checkpoint: &'a Checkpoint,
) -> Vec<&'a FileMeta> {
    // These readers report no damage to the store, and leave nothing in its cache.
    let files = Files::new(Arc::clone(volume), limits::START_CHECK_BYTES_MAX);
    let suspects = smallest(checkpoint).chain(lookalikes(&files, checkpoint));
    let by_name: BTreeMap<_, _> = suspects.map(|file| (&file.name, file)).collect();
    by_name
        .into_values()
        .filter(|file| has_other_digest(&**volume, file).unwrap_or(false) && is_valid(&files, file))
        .collect()
}

fn smallest(checkpoint: &Checkpoint) -> impl Iterator<Item = &FileMeta> {
    let mut files: Vec<_> = checkpoint.files().collect();
    files.sort_by_key(|file| file.bytes);
    let mut bytes = 0;
    files.into_iter().take(limits::START_CHECK_FILES_MAX).take_while(move |file| {
        bytes += file.bytes;
        bytes <= limits::START_CHECK_BYTES_MAX
    })
}

/// The files that have the size of another one. That is common among record files, but their first record identifies
/// them.
fn lookalikes<'a>(files: &Files, checkpoint: &'a Checkpoint) -> Vec<&'a FileMeta> {
    let mut counts = BTreeMap::<u64, usize>::new();
    for file in checkpoint.files() {
        *counts.entry(file.bytes).or_default() += 1;
    }
    let shares_size = |file: &FileMeta| counts[&file.bytes] > 1;
    let records = checkpoint.records.iter();
    let records = records.filter(|it| shares_size(&it.file) && begins_elsewhere(files, it));
    records.map(|it| &it.file).chain(checkpoint.all_runs().filter(|it| shares_size(it))).collect()
}

fn begins_elsewhere(files: &Files, records: &RecordsMeta) -> bool {
    let first = RecordsReader::new(files, &records.file.name, records.file.bytes).at_or_after(0);
    first.ok().flatten().is_some_and(|first| !records.positions.contains(&first.first_position))
}

fn has_other_digest(volume: &dyn Volume, file: &FileMeta) -> io::Result<bool> {
    let opened = volume.open(&file.name)?;
    let mut hash = Context::new(&SHA256);
    let mut piece = Vec::new();
    for offset in (0..file.bytes).step_by(PIECE_BYTES) {
        piece.resize(PIECE_BYTES.min((file.bytes - offset) as usize), 0);
        opened.read_at(offset, &mut piece)?;
        hash.update(&piece);
    }
    Ok(hash.finish().as_ref() != file.digest)
}

/// A file with a wrong checksum is only damaged, and its other blocks must stay readable.
fn is_valid(files: &Files, file: &FileMeta) -> bool {
    RunReader::new(files, &file.name, file.bytes).verify().is_ok()
        || RecordsReader::new(files, &file.name, file.bytes).verify().is_ok()
}

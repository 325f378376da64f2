//! Rebuilds of damaged files from the blocks of several copies.

use std::ops::Range;

use super::driven::{self, Model, named, paths};
use super::scrub::flip;
use super::swapped::{FOOTER_BYTES, lookalikes, overwrite_blocks};
use crate::storage::block::{BlockKind, HEADER_BYTES, Header};
use crate::storage::volume::Volume as _;
use crate::storage::{FileMeta, Rebuild, RebuildStep, Store, StoreError, names};
use crate::testing::{Calls, Fault, FaultyVolume, Survival};

/// A disk whose files have several blocks and an index.
fn sealed_disk() -> (FaultyVolume, Model, Vec<FileMeta>) {
    let disk = FaultyVolume::default();
    let mut model = Model::new(5);
    let batch = model.batch(120);
    let checkpoint = driven::seal(&driven::open(&disk).unwrap(), &batch).unwrap();
    model.take(&batch);
    (disk, model, checkpoint.files().cloned().collect())
}

/// The blocks of a file with their kinds, and then its footer.
fn pieces(contents: &[u8]) -> Vec<(Range<usize>, Option<BlockKind>)> {
    let blocks_end = contents.len() - FOOTER_BYTES;
    let mut pieces = Vec::new();
    let mut start = 0;
    while start < blocks_end {
        let header = Header::read(&contents[start..]).unwrap();
        let end = start + HEADER_BYTES + header.stored_bytes;
        pieces.push((start..end, Some(header.kind)));
        start = end;
    }
    pieces.push((blocks_end..contents.len(), None));
    pieces
}

/// A copy of a disk on which `harm` has damaged a file, and its store.
fn member(
    intact: &FaultyVolume,
    file: &FileMeta,
    harm: impl FnOnce(&FaultyVolume),
) -> (FaultyVolume, Store) {
    let disk = intact.crash(Survival::Everything);
    harm(&disk);
    let store = driven::open(&disk).unwrap();
    assert!(store.fence(&file.name));
    (disk, store)
}

/// Returns false if no source has a lacking block.
fn collect(rebuild: &mut Rebuild, file: &FileMeta, sources: &[&Store]) -> Result<bool, StoreError> {
    while rebuild.advance() != RebuildStep::Finish {
        for source in sources {
            let range = rebuild.lacking();
            if let Some(copy) = range.and_then(|range| source.read_unchecked(&file.name, range)) {
                rebuild.supply(&copy)?;
            }
        }
        if rebuild.lacking().is_some() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the number of bytes that the sources have supplied.
fn repair(store: &Store, file: &FileMeta, sources: &[&Store]) -> Result<u64, StoreError> {
    let mut rebuild = store.begin_rebuild(file.clone());
    assert!(collect(&mut rebuild, file, sources)?, "a block is lacking");
    let supplied = rebuild.supplied_bytes();
    rebuild.finish()?.install(|| ())?;
    Ok(supplied)
}

#[test]
fn any_two_damaged_pieces_repair_each_other() {
    let (intact, _model, files) = sealed_disk();
    for file in &files {
        let contents = intact.contents(&file.name);
        let pieces = pieces(&contents);
        assert!(pieces.iter().any(|(_, kind)| *kind == Some(BlockKind::Index)), "{}", file.name);
        for (place, (own, _)) in pieces.iter().enumerate() {
            let (other, _) = &pieces[(place + 1) % pieces.len()];
            // The size in the header of one block, and the contents of the next.
            let (own_disk, own_store) =
                member(&intact, file, |it| flip(it, &file.name, own.start + 4));
            let (other_disk, other_store) =
                member(&intact, file, |it| flip(it, &file.name, other.end - 1));
            assert_eq!(repair(&own_store, file, &[&other_store]).unwrap(), own.len() as u64);
            assert_eq!(repair(&other_store, file, &[&own_store]).unwrap(), other.len() as u64);
            for (disk, store) in [(own_disk, own_store), (other_disk, other_store)] {
                assert!(disk.contents(&file.name) == contents);
                assert_eq!(store.fenced(), []);
                assert_eq!(paths(&disk), named(&store));
            }
        }
    }
}

#[test]
fn missing_file_is_rebuilt_from_damaged_copies() {
    let (intact, model, files) = sealed_disk();
    for file in &files {
        let pieces = pieces(&intact.contents(&file.name));
        let [even, odd] = [0, 1].map(|first| {
            let damaged = pieces.iter().skip(first).step_by(2);
            let harm = |disk: &FaultyVolume| {
                damaged.for_each(|(range, _)| flip(disk, &file.name, range.end - 1));
            };
            member(&intact, file, harm).1
        });
        odd.set_aside(&file.name).unwrap();
        let (_disk, store) = member(&intact, file, |it| it.remove(&file.name).unwrap());
        assert_eq!(repair(&store, file, &[&even, &odd]).unwrap(), file.bytes);
        model.check(&store);
    }
}

#[test]
fn short_and_set_aside_copies_keep_their_blocks() {
    let (intact, model, files) = sealed_disk();
    let file = &files[0];
    let cut =
        |disk: &FaultyVolume| disk.open(&file.name).unwrap().set_bytes(file.bytes / 2).unwrap();
    let (disk, short) = member(&intact, file, cut);
    let (_other, peer) = member(&intact, file, |it| flip(it, &file.name, 20));
    short.set_aside(&file.name).unwrap();
    repair(&short, file, &[&peer]).unwrap();
    model.check(&short);
    assert_eq!(paths(&disk), named(&short), "the damaged copy is removed");
}

#[test]
fn intact_block_of_another_file_is_not_taken() {
    for folder in [names::RECORDS_FOLDER, names::RUNS_FOLDER] {
        let (intact, [file, other]) = lookalikes(folder);
        let swap = |disk: &FaultyVolume| disk.overwrite(&file.name, 0, &disk.contents(&other.name));
        let (disk, store) =
            member(&intact, &file, |it| overwrite_blocks(it, &file.name, &other.name));
        let (_swapped_disk, swapped) = member(&intact, &file, swap);
        let (_peer_disk, peer) = member(&intact, &file, |_| ());
        repair(&store, &file, &[&swapped, &peer]).unwrap();
        repair(&swapped, &file, &[&store]).unwrap();
        assert!(disk.contents(&file.name) == intact.contents(&file.name));
    }
}

#[test]
fn lost_block_changes_nothing_until_it_returns() {
    let (intact, model, files) = sealed_disk();
    let file = &files[0];
    let (disk, store) = member(&intact, file, |it| flip(it, &file.name, 20));
    let (_other, peer) = member(&intact, file, |it| flip(it, &file.name, 21));
    let mut rebuild = store.begin_rebuild(file.clone());
    assert!(!collect(&mut rebuild, file, &[&peer]).unwrap());
    assert_eq!(paths(&disk), named(&store));

    flip(&disk, &file.name, 20);
    assert!(collect(&mut rebuild, file, &[]).unwrap());
    rebuild.finish().unwrap().install(|| ()).unwrap();
    model.check(&store);
}

#[test]
fn damage_after_the_check_fails_the_digest() {
    let (intact, _model, files) = sealed_disk();
    let file = &files[0];
    let (disk, store) = member(&intact, file, |_| ());
    let mut rebuild = store.begin_rebuild(file.clone());
    assert!(collect(&mut rebuild, file, &[]).unwrap());
    flip(&disk, &file.name, 20);
    assert!(matches!(rebuild.finish().unwrap_err(), StoreError::Contents { .. }));
    assert_eq!(store.fenced(), std::slice::from_ref(file));
    assert_eq!(paths(&disk), named(&store));
}

#[test]
fn unreadable_page_hides_no_other_bytes() {
    let (intact, _model, files) = sealed_disk();
    let file = files.iter().max_by_key(|file| file.bytes).unwrap();
    let (disk, store) = member(&intact, file, |_| ());
    // The opening and the size succeed. The whole read and that of the first page fail.
    disk.fail(Calls::Reads, 2, 2, Fault::Eio);
    let read = store.read_unchecked(&file.name, 100..file.bytes).unwrap();
    let mut expected = intact.contents(&file.name);
    expected[..4_096].fill(0);
    assert!(read.len() > 4_096 && read == expected[100..]);
}

#[test]
fn only_sealed_files_are_read_for_others() {
    let (disk, _model, _files) = sealed_disk();
    let store = driven::open(&disk).unwrap();
    assert_eq!(store.read_unchecked("store.redb", 0..10), None);
}

#[test]
fn crash_during_repair_keeps_the_intact_blocks() {
    let (intact, model, files) = sealed_disk();
    let file = &files[0];
    let (disk, store) = member(&intact, file, |it| flip(it, &file.name, 20));
    let (_other, peer) = member(&intact, file, |it| flip(it, &file.name, file.bytes as usize - 1));
    store.set_aside(&file.name).unwrap();
    disk.record();
    repair(&store, file, &[&peer]).unwrap();
    for image in disk.take_images() {
        for survival in
            [Survival::Nothing, Survival::Everything, Survival::Some(1), Survival::Some(2)]
        {
            let disk = image.crash(survival);
            let store = driven::open(&disk).unwrap();
            if !store.fenced().is_empty() {
                repair(&store, file, &[&peer]).unwrap();
            }
            model.check(&store);
            assert_eq!(paths(&disk), named(&store));
        }
    }
}

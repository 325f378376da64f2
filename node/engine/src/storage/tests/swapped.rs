//! A sealed file has the intact contents of another one of the same size.

use std::sync::Arc;

use super::driven::{self, Model};
use crate::storage::block::{BlockKind, HEADER_BYTES, Header};
use crate::storage::volume::Volume as _;
use crate::storage::{
    FileMeta, Files, ReadError, RecordsReader, RunReader, RunWriter, Sealed, StoreError, keys,
    names,
};
use crate::testing::{FaultyVolume, Survival};

pub const FOOTER_BYTES: usize = 160;
const FOLDERS: [&str; 2] = [names::RECORDS_FOLDER, names::RUNS_FOLDER];

/// A disk, and two files of a folder that have the same size.
pub fn lookalikes(folder: &str) -> (FaultyVolume, [FileMeta; 2]) {
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let mut model = Model::new(1);
    for _ in 0..24 {
        driven::seal(&store, &model.batch(1)).unwrap();
    }
    let checkpoint = store.checkpoint().unwrap();
    let files = || checkpoint.files().filter(|file| file.name.starts_with(folder));
    let mut pairs = files().flat_map(|file| files().map(move |other| [file, other]));
    let pair = pairs.find(|[one, other]| one.bytes == other.bytes && one != other).unwrap();
    (disk.crash(Survival::Everything), pair.map(FileMeta::clone))
}

fn look_into_all_files(sealed: &Sealed) -> Result<(), ReadError> {
    for layer in &sealed.layers {
        layer.run.seek(&[])?;
        layer.record_at_or_after(layer.positions.start)?;
    }
    Ok(())
}

pub fn assert_damaged<T: std::fmt::Debug>(read: Result<T, ReadError>, name: &str) {
    let error = read.unwrap_err();
    assert!(matches!(&error, ReadError::Damaged { file, .. } if file == name), "{error}");
}

pub fn files_of(disk: &FaultyVolume) -> Files {
    Files::new(Arc::new(disk.clone()), 1 << 20)
}

/// Keys that do not compress, so that the sizes of index blocks do not depend on the checksums in them.
pub fn run_key(number: u64) -> Vec<u8> {
    [keys::tallied_seal(number).as_slice(), &noise(number, 1_000)].concat()
}

pub fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let mut noise = vec![0; bytes];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut noise);
    noise
}

/// Writes a run whose values depend on the seed, and returns its name. The sizes of its blocks do not.
pub fn write_noise(disk: &FaultyVolume, seed: u64, keys: u64, value_bytes: usize) -> String {
    let prefix = names::trace_run_prefix();
    disk.make_folder(names::RUNS_FOLDER).unwrap();
    let mut writer = RunWriter::create(disk, &prefix).unwrap();
    let value = noise(!seed, value_bytes);
    (0..keys).for_each(|number| writer.push(&run_key(number), &value).unwrap());
    let digest = writer.finish().unwrap().digest;
    let name =
        names::finished_name(&prefix, *disk.contents(&prefix).last_chunk().unwrap(), &digest);
    disk.rename(&prefix, &name).unwrap();
    name
}

/// Gives a file the blocks of another one. Its footer stays.
pub fn overwrite_blocks(disk: &FaultyVolume, name: &str, other: &str) {
    let contents = disk.contents(other);
    disk.overwrite(name, 0, &contents[..contents.len() - FOOTER_BYTES]);
}

#[test]
fn swapped_file_is_refused_fenced_and_repaired() {
    for folder in FOLDERS {
        let (intact, [early, late]) = lookalikes(folder);
        let peer = driven::open(&intact.crash(Survival::Everything)).unwrap();
        for (file, other, is_in_use) in [
            (&early, &late, false),
            (&late, &early, false),
            (&early, &late, true),
            (&late, &early, true),
        ] {
            let disk = intact.crash(Survival::Everything);
            let running = is_in_use.then(|| driven::open(&disk).unwrap());
            disk.overwrite(&file.name, 0, &disk.contents(&other.name));
            let store = running.unwrap_or_else(|| driven::open(&disk).unwrap());
            assert_damaged(look_into_all_files(&store.sealed()), &file.name);
            store.fence_reported();
            assert_eq!(store.fenced(), std::slice::from_ref(file));

            let offered = peer.checkpoint().unwrap();
            driven::receive(&peer, &store, &offered).unwrap();
            let before = store.sealed();
            look_into_all_files(&before).unwrap_err();
            store.replace_files(&offered, || ()).unwrap();
            look_into_all_files(&before).unwrap_err();
            store.fence_reported();
            assert_eq!(store.fenced(), [], "the damage was that of the replaced file");
            look_into_all_files(&store.sealed()).unwrap();
        }
    }
}

#[test]
fn start_fences_a_swapped_file() {
    for folder in FOLDERS {
        let (disk, [file, other]) = lookalikes(folder);
        disk.overwrite(&file.name, 0, &disk.contents(&other.name));
        assert_eq!(driven::open(&disk).unwrap().fenced(), [file]);
    }
}

#[test]
fn swapped_file_is_not_merged() {
    for folder in FOLDERS {
        let (disk, [file, other]) = lookalikes(folder);
        let store = driven::open(&disk).unwrap();
        overwrite_blocks(&disk, &file.name, &other.name);
        let merged = driven::merge_all(&store);
        assert_eq!(merged.as_ref().err().and_then(StoreError::damaged_file), Some(&*file.name));
    }
}

#[test]
fn scan_notices_that_its_file_is_overwritten() {
    let (disk, [file, other]) = lookalikes(names::RUNS_FOLDER);
    let files = files_of(&disk);
    let mut entries = RunReader::new(&files, &file.name, file.bytes).entries().unwrap();
    disk.overwrite(&file.name, 0, &disk.contents(&other.name));
    assert_damaged(entries.next().unwrap(), &file.name);
}

#[test]
fn block_of_another_record_file_is_refused() {
    let (disk, [file, other]) = lookalikes(names::RECORDS_FOLDER);
    overwrite_blocks(&disk, &file.name, &other.name);
    let reader = RecordsReader::new(&files_of(&disk), &file.name, file.bytes);
    assert_eq!(reader.len().unwrap(), 1);
    assert_damaged(reader.at_or_after(0), &file.name);
    assert_damaged(reader.verify(), &file.name);
}

/// A misdirected write replaces one block. An interrupted copy replaces all blocks up to one.
#[test]
fn no_block_of_another_run_is_used() {
    const KEYS: u64 = 30;
    let disk = FaultyVolume::default();
    let [name, other] = [1, 2].map(|seed| write_noise(&disk, seed, KEYS, 5_000));
    let (own, other) = (disk.contents(&name), disk.contents(&other));
    assert_eq!(own.len(), other.len());
    let reader = || RunReader::new(&files_of(&disk), &name, own.len() as u64);
    let value = reader().get(&run_key(0)).unwrap().unwrap();
    let (mut end, mut index_blocks) = (0, 0);
    while end < own.len() - FOOTER_BYTES {
        let (start, header) = (end, Header::read(&own[end..]).unwrap());
        end += HEADER_BYTES + header.stored_bytes;
        index_blocks += u32::from(header.kind == BlockKind::Index);
        for start in [start, 0].into_iter().filter(|&it| own[it..end] != other[it..end]) {
            disk.overwrite(&name, start, &other[start..end]);
            let reader = reader();
            let found: Vec<_> = (0..KEYS).map(|number| reader.get(&run_key(number))).collect();
            assert!(found.iter().flatten().all(|it| it.as_ref() == Some(&value)));
            assert_damaged(found.into_iter().try_for_each(|it| it.map(drop)), &name);
            let mut scan = reader.entries().unwrap();
            assert_damaged(scan.try_for_each(|it| it.map(|it| assert_eq!(it.1, value))), &name);
            disk.overwrite(&name, 0, &own);
        }
    }
    assert!(index_blocks > 2, "the index has several levels");
}

#[test]
fn filter_of_another_run_is_refused() {
    let (disk, [file, other]) = lookalikes(names::RUNS_FOLDER);
    overwrite_blocks(&disk, &file.name, &other.name);
    let reader = RunReader::new(&files_of(&disk), &file.name, file.bytes);
    assert_damaged(reader.may_contain(b"any"), &file.name);
}

/// A rotation gives such key runs.
#[test]
fn stamps_differ_if_only_a_value_does() {
    let disk = FaultyVolume::default();
    let [one, other] = ["a", "b"].map(|value| {
        let mut writer = RunWriter::create(&disk, value).unwrap();
        writer.push(&keys::tallied_seal(0), value.as_bytes()).unwrap();
        writer.finish().unwrap();
        disk.contents(value)
    });
    assert_eq!(one.len(), other.len());
    let stamp = |file: &[u8]| -> names::Stamp { *file.last_chunk().unwrap() };
    assert_ne!(stamp(&one), stamp(&other));
}

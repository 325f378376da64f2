//! A sealed file has the intact contents of another one of the same size.

use std::sync::Arc;

use super::driven::{self, Model};
use crate::storage::volume::Volume as _;
use crate::storage::{
    FileMeta, Files, ReadError, RecordsReader, RunReader, RunWriter, Store, StoreError, keys, names,
};
use crate::testing::{FaultyVolume, Survival};

const FOLDERS: [&str; 2] = [names::RECORDS_FOLDER, names::RUNS_FOLDER];

/// A disk, and two files of a folder that have the same size.
fn lookalikes(folder: &str) -> (FaultyVolume, [FileMeta; 2]) {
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

fn look_into_all_files(store: &Store) -> Result<(), ReadError> {
    for layer in &store.sealed().layers {
        layer.run.seek(&[])?;
        layer.record_at_or_after(layer.positions.start)?;
    }
    Ok(())
}

fn assert_damaged<T: std::fmt::Debug>(read: Result<T, ReadError>, name: &str) {
    let error = read.unwrap_err();
    assert!(matches!(&error, ReadError::Damaged { file, .. } if file == name), "{error}");
}

/// Gives a file the name that it would have in release 0.2.4.
fn rename_without_stamp(disk: &FaultyVolume, name: &str) -> String {
    let mut parts: Vec<_> = name.split('-').collect();
    parts.remove(parts.len() - 2);
    let older = parts.join("-");
    disk.rename(name, &older).unwrap();
    older
}

/// Gives a file the blocks of another one. Its footer stays.
fn overwrite_blocks(disk: &FaultyVolume, name: &str, other: &str) {
    let contents = disk.contents(other);
    let footer = contents.windows(8).rposition(|it| it == b"RKNTABLE").unwrap();
    disk.overwrite(name, 0, &contents[..footer]);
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
            assert_damaged(look_into_all_files(&store), &file.name);
            store.fence_reported();
            assert_eq!(store.fenced(), std::slice::from_ref(file));

            let offered = peer.checkpoint().unwrap();
            driven::receive(&peer, &store, &offered).unwrap();
            store.replace_files(&offered, || ()).unwrap();
            look_into_all_files(&store).unwrap();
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
        disk.overwrite(&file.name, 0, &disk.contents(&other.name));
        let merged = driven::merge_all(&store);
        assert_eq!(merged.as_ref().err().and_then(StoreError::damaged_file), Some(&*file.name));
    }
}

#[test]
fn scan_notices_that_its_file_is_overwritten() {
    let (disk, [file, other]) = lookalikes(names::RUNS_FOLDER);
    let files = Files::new(Arc::new(disk.clone()), 1 << 20);
    let mut entries = RunReader::new(&files, &file.name, file.bytes).entries().unwrap();
    disk.overwrite(&file.name, 0, &disk.contents(&other.name));
    assert_damaged(entries.next().unwrap(), &file.name);
}

#[test]
fn positions_identify_records_without_stamp() {
    let (disk, [file, other]) = lookalikes(names::RECORDS_FOLDER);
    let files = Files::new(Arc::new(disk.clone()), 1 << 20);
    let own = rename_without_stamp(&disk, &file.name);
    RecordsReader::new(&files, &own, file.bytes).verify().unwrap();

    // The digest in this name raises no objection, like that of a large file.
    let [(positions, _), (_, digest)] = [&own, &other.name].map(|it| it.rsplit_once('-').unwrap());
    let wrong = format!("{positions}-{digest}");
    disk.rename(&other.name, &wrong).unwrap();
    assert_damaged(RecordsReader::new(&files, &wrong, file.bytes).len(), &wrong);
}

#[test]
fn block_of_another_record_file_is_refused() {
    let (disk, [file, other]) = lookalikes(names::RECORDS_FOLDER);
    overwrite_blocks(&disk, &file.name, &other.name);
    let reader = RecordsReader::new(&Files::new(Arc::new(disk), 1 << 20), &file.name, file.bytes);
    assert_eq!(reader.len().unwrap(), 1);
    assert_damaged(reader.at_or_after(0), &file.name);
    assert_damaged(reader.verify(), &file.name);
}

#[test]
fn digest_identifies_a_run_without_stamp() {
    let (disk, [file, other]) = lookalikes(names::RUNS_FOLDER);
    let name = rename_without_stamp(&disk, &file.name);
    let files = Files::new(Arc::new(disk.clone()), 1 << 20);
    let reader = || RunReader::new(&files, &name, file.bytes);
    let (key, _) = reader().seek(&[]).unwrap().unwrap();
    assert!(files.reports().take().is_empty());

    disk.overwrite(&name, 0, b"damage");
    assert!(reader().may_contain(keys::filter_key(&key)).unwrap(), "intact blocks stay readable");
    assert!(files.reports().take().contains(&name));

    disk.overwrite(&name, 0, &disk.contents(&other.name));
    assert_damaged(reader().may_contain(keys::filter_key(&key)), &name);
}

/// Small runs of release 0.2.4 often have equal footers.
#[test]
fn open_run_without_stamp_refuses_other_blocks() {
    let (disk, [file, other]) = lookalikes(names::RUNS_FOLDER);
    let name = rename_without_stamp(&disk, &file.name);
    let files = Files::new(Arc::new(disk.clone()), 1 << 20);
    let reader = RunReader::new(&files, &name, file.bytes);
    reader.verify().unwrap();
    overwrite_blocks(&disk, &name, &other.name);
    assert_damaged(reader.seek(&[]), &name);
    assert_damaged(reader.may_contain(b"any"), &name);
    assert_damaged(reader.verify(), &name);
    assert!(files.reports().take().contains(&name));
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

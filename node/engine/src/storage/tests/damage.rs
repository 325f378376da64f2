//! Tests of damaged files: a read of a damaged sealed file returns an error. It never panics or returns wrong
//! data.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::driven::{self, Model};
use crate::event::StoredRecord;
use crate::storage::{Checkpoint, Files, ReadError, RecordsReader, RunReader, keys};
use crate::testing::{FaultyVolume, Survival};

const DAMAGES: usize = 1000;
const DAMAGED_BYTES: usize = 64;

/// Files of all kinds: with several index levels, with several filter pages, merged and not merged.
fn sealed() -> (FaultyVolume, Arc<Checkpoint>) {
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let mut model = Model::new(300);
    for number in 1..=10 {
        let batch = model.batch(if number == 9 { 2000 } else { 150 });
        driven::seal(&store, &batch).unwrap();
        model.take(&batch);
        driven::merge_all(&store).unwrap();
    }
    (disk, store.checkpoint().unwrap())
}

/// The contents of an intact file.
#[derive(Debug)]
enum Contents {
    Run(BTreeMap<Vec<u8>, Vec<u8>>),
    Records(Vec<StoredRecord>),
}

/// Runs all look-ups on a damaged file and returns the number of errors. Panics on wrong data.
fn count_errors(disk: &FaultyVolume, path: &str, bytes: u64, contents: &Contents) -> usize {
    let files = Files::new(Arc::new(disk.clone()), 1 << 20);
    let mut errors = 0;
    let mut count = |error: ReadError| {
        assert!(matches!(error, ReadError::Damaged { .. }), "{error}");
        assert_eq!(error.file(), path);
        errors += 1;
    };
    match contents {
        Contents::Run(expected) => {
            let run = RunReader::new(&files, path, bytes);
            for (key, value) in expected.iter().step_by(41) {
                match run.get(key) {
                    Ok(found) => assert_eq!(found.as_deref(), Some(value.as_slice())),
                    Err(error) => count(error),
                }
                match run.may_contain(keys::filter_key(key)) {
                    Ok(may) => assert!(may),
                    Err(error) => count(error),
                }
                match run.seek_back(key) {
                    Ok(found) => assert_eq!(found.unwrap().0, key),
                    Err(error) => count(error),
                }
            }
            let verified = run.verify();
            assert!(verified.is_err(), "every byte of {path} is checked");
        }
        Contents::Records(expected) => {
            let reader = RecordsReader::new(&files, path, bytes);
            for stored in expected.iter().step_by(17) {
                for found in [
                    reader.at_or_after(stored.first_position),
                    reader.at_or_before(stored.first_position),
                    reader.at_time(stored.epoch_us),
                ] {
                    match found {
                        Ok(found) => assert_eq!(found.as_ref(), Some(stored)),
                        Err(error) => count(error),
                    }
                }
            }
            assert!(reader.verify().is_err(), "every byte of {path} is checked");
        }
    }
    errors
}

#[test]
fn damaged_bytes_at_any_offset_are_detected() {
    let (disk, checkpoint) = sealed();
    let whole = Files::new(Arc::new(disk.clone()), 1 << 20);
    let mut contents = Vec::new();
    for run in &checkpoint.runs {
        let reader = RunReader::new(&whole, &run.file.name, run.file.bytes);
        let entries = reader.entries().unwrap().map(Result::unwrap);
        let all = entries.map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
        contents.push((&run.file, Contents::Run(all)));
    }
    for records in &checkpoint.records {
        let reader = RecordsReader::new(&whole, &records.file.name, records.file.bytes);
        let all = reader.entries().unwrap().map(Result::unwrap).collect();
        contents.push((&records.file, Contents::Records(all)));
    }
    let total: u64 = contents.iter().map(|(file, _)| file.bytes).sum();
    let mut chance = StdRng::seed_from_u64(4);
    let mut look_ups_failed = 0;
    for _ in 0..DAMAGES {
        // Each byte of all files is equally likely.
        let mut at = chance.random_range(0..total);
        let (file, expected) = contents
            .iter()
            .find(|(file, _)| match at.checked_sub(file.bytes) {
                Some(rest) => {
                    at = rest;
                    false
                }
                None => true,
            })
            .unwrap();
        let damaged = disk.crash(Survival::Everything);
        let before = damaged.contents(&file.name);
        let noise: Vec<u8> = before[at as usize..]
            .iter()
            .take(DAMAGED_BYTES)
            .map(|byte| byte ^ chance.random_range(1..=255_u8))
            .collect();
        damaged.overwrite(&file.name, at as usize, &noise);
        look_ups_failed +=
            usize::from(count_errors(&damaged, &file.name, file.bytes, expected) > 0);
    }
    assert!(
        look_ups_failed > DAMAGES / 2,
        "{look_ups_failed} of {DAMAGES} were detected by a look-up"
    );
}

#[test]
fn any_flipped_bit_is_detected() {
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let batch = Model::new(3).batch(4);
    driven::seal(&store, &batch).unwrap();
    let checkpoint = store.checkpoint().unwrap();
    let files: Vec<_> = checkpoint.files().collect();
    for meta in files {
        for at in 0..meta.bytes as usize {
            let damaged = disk.crash(Survival::Everything);
            let byte = damaged.contents(&meta.name)[at];
            damaged.overwrite(&meta.name, at, &[byte ^ (1 << (at % 8))]);
            let files = Files::new(Arc::new(damaged), 1 << 20);
            let verified = if meta.name.starts_with("runs/") {
                RunReader::new(&files, &meta.name, meta.bytes).verify()
            } else {
                RecordsReader::new(&files, &meta.name, meta.bytes).verify()
            };
            assert!(matches!(verified, Err(ReadError::Damaged { .. })), "{} at {at}", meta.name);
        }
    }
}

#[test]
fn damaged_checkpoint_is_refused() {
    let (_disk, checkpoint) = sealed();
    let bytes = checkpoint.encode();
    assert_eq!(Checkpoint::decode(&bytes).unwrap(), *checkpoint);
    for at in 0..bytes.len() {
        let mut damaged = bytes.to_vec();
        damaged[at] ^= 1 << (at % 8);
        assert!(Checkpoint::decode(&damaged.into()).is_err());
        assert!(Checkpoint::decode(&bytes.slice(..at)).is_err());
    }
}

#[test]
fn checkpoint_with_invalid_file_names_is_refused() {
    let (_disk, checkpoint) = sealed();
    for name in ["records/../store.redb", "/etc/passwd", "records/", "runs/a/b", "store.redb", ""] {
        let mut forged = (*checkpoint).clone();
        forged.records[0].file.name = name.to_owned();
        assert!(Checkpoint::decode(&forged.encode()).is_err(), "{name}");
        let mut forged = (*checkpoint).clone();
        forged.runs[0].file.name = name.to_owned();
        assert!(Checkpoint::decode(&forged.encode()).is_err(), "{name}");
    }
}

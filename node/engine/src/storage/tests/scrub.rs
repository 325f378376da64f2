//! Passes of the scrubber find all damage, report no other, and continue after a restart.

use super::driven::{self, Batch, Model};
use super::store::sealed;
use super::swapped::{lookalikes, noise, overwrite_blocks};
use crate::event::{EventDraft, StoredRecord, encode_record};
use crate::limits::{SCRUB_READ_ATTEMPTS, SCRUB_STEP_BYTES};
use crate::storage::volume::Volume as _;
use crate::storage::{FileMeta, ScrubPass, ScrubRecord, ScrubStep, Store, names};
use crate::testing::{Calls, Fault, FaultyVolume, Survival};

/// Runs a pass to its end. Returns the number of bytes that it has read.
fn finish(mut pass: ScrubPass) -> u64 {
    let mut total = 0;
    loop {
        match pass.step() {
            ScrubStep::Read(bytes) => total += bytes as u64,
            ScrubStep::Failed => {}
            ScrubStep::Complete => break,
        }
    }
    assert_eq!(pass.bytes_done(), pass.bytes_total());
    total
}

pub fn flip(disk: &FaultyVolume, name: &str, offset: usize) {
    disk.overwrite(name, offset, &[disk.contents(name)[offset] ^ 1]);
}

/// A store whose first file takes three steps.
fn with_large_file() -> (FaultyVolume, Store, FileMeta) {
    let data = noise(1, 2 * SCRUB_STEP_BYTES + 1_000);
    let draft = EventDraft::new(uuid::Uuid::from_u128(1), "placed", &data);
    let record = encode_record("large", &[draft]).unwrap();
    let stored =
        StoredRecord { record, first_position: 0, first_version: 0, epoch_us: 1, removed: 0 };
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let batch = Batch { seal: 1, start: 0, end: 1, records: vec![stored] };
    let file = driven::seal(&store, &batch).unwrap().records[0].file.clone();
    (disk, store, file)
}

/// Reads the first step of a pass, saves its cursor, and opens the store again.
fn restart_within_file(disk: &FaultyVolume, store: Store) -> Store {
    let mut pass = store.begin_scrub(None);
    assert_eq!(pass.step(), ScrubStep::Read(SCRUB_STEP_BYTES));
    let record = ScrubRecord { cursor: pass.cursor(), ..ScrubRecord::default() };
    store.save_scrub_record(&record).unwrap();
    drop(pass);
    drop(store);
    driven::open(disk).unwrap()
}

fn continue_pass(store: &Store) -> u64 {
    finish(store.begin_scrub(store.scrub_record().cursor.as_ref()))
}

#[test]
fn pass_reads_each_byte_without_the_cache() {
    let (_disk, store, _model) = sealed(3);
    let cached = store.cache_bytes();
    assert_eq!(finish(store.begin_scrub(None)), store.checkpoint().unwrap().file_bytes());
    assert_eq!(store.fenced(), []);
    assert_eq!(store.cache_bytes(), cached);
}

#[test]
fn each_kind_of_damage_is_fenced() {
    let harms: [fn(&FaultyVolume, &FileMeta); 6] = [
        |disk, file| flip(disk, &file.name, 0),
        |disk, file| flip(disk, &file.name, file.bytes as usize / 2),
        |disk, file| flip(disk, &file.name, file.bytes as usize - 1),
        |disk, file| disk.open(&file.name).unwrap().set_bytes(file.bytes - 1).unwrap(),
        |disk, file| disk.open(&file.name).unwrap().set_bytes(file.bytes + 1).unwrap(),
        |disk, file| disk.remove(&file.name).unwrap(),
    ];
    let (intact, store, _model) = sealed(2);
    for file in store.checkpoint().unwrap().files() {
        for harm in harms {
            let disk = intact.crash(Survival::Everything);
            let store = driven::open(&disk).unwrap();
            harm(&disk, file);
            finish(store.begin_scrub(None));
            assert_eq!(store.fenced(), std::slice::from_ref(file));
        }
    }
}

#[test]
fn intact_blocks_of_another_file_are_found() {
    let (disk, [file, other]) = lookalikes(names::RUNS_FOLDER);
    let store = driven::open(&disk).unwrap();
    overwrite_blocks(&disk, &file.name, &other.name);
    finish(store.begin_scrub(None));
    assert_eq!(store.fenced(), [file]);
}

#[test]
fn only_lasting_read_errors_are_damage() {
    let attempts = u64::from(SCRUB_READ_ATTEMPTS);
    for (fault, times, fenced) in
        [(Fault::Eio, attempts - 1, 0), (Fault::Eio, attempts, 1), (Fault::Emfile, 2 * attempts, 0)]
    {
        let (disk, store, _model) = sealed(1);
        disk.fail(Calls::Reads, 0, times, fault);
        finish(store.begin_scrub(None));
        assert_eq!(store.fenced().len(), fenced, "{times} times {fault:?}");
    }
}

#[test]
fn files_merged_during_pass_are_no_damage() {
    let (disk, store, _model) = sealed(8);
    let before = driven::named(&store);
    let mut pass = store.begin_scrub(None);
    pass.step();
    driven::merge_all(&store).unwrap();
    assert!(before.iter().all(|name| disk.open(name).is_err()));
    finish(pass);
    assert_eq!(store.fenced(), []);
}

#[test]
fn pass_ends_while_the_store_grows() {
    let store = driven::open(&FaultyVolume::default()).unwrap();
    let mut model = Model::new(2);
    driven::seal(&store, &model.batch(3)).unwrap();
    let mut pass = store.begin_scrub(None);
    let steps = (0..5).position(|_| {
        driven::seal(&store, &model.batch(3)).unwrap();
        pass.step() == ScrubStep::Complete
    });
    assert_eq!(steps, Some(2));
}

#[test]
fn pass_continues_within_a_file_after_restart() {
    let (disk, store, _file) = with_large_file();
    let store = restart_within_file(&disk, store);
    let total = store.checkpoint().unwrap().file_bytes();
    assert_eq!(continue_pass(&store), total - SCRUB_STEP_BYTES as u64);
    assert_eq!(store.fenced(), []);
}

#[test]
fn damage_before_the_cursor_is_not_forgotten() {
    let (disk, store, file) = with_large_file();
    flip(&disk, &file.name, 100);
    let store = restart_within_file(&disk, store);
    continue_pass(&store);
    assert_eq!(store.fenced(), [file]);
}

#[test]
fn file_restored_during_restart_is_not_fenced() {
    let (disk, store, file) = with_large_file();
    flip(&disk, &file.name, 100);
    let store = restart_within_file(&disk, store);
    flip(&disk, &file.name, 100);
    continue_pass(&store);
    assert_eq!(store.fenced(), []);
}

#[test]
fn file_repaired_during_its_reading_is_not_fenced() {
    let (disk, store, file) = with_large_file();
    let (_other, peer, _file) = with_large_file();
    flip(&disk, &file.name, 100);
    let mut pass = store.begin_scrub(None);
    pass.step();
    store.fence(&file.name);
    let offered = peer.checkpoint().unwrap();
    driven::receive(&peer, &store, &offered).unwrap();
    store.replace_files(&offered, || ()).unwrap();
    finish(pass);
    assert_eq!(store.fenced(), []);
}

#[test]
fn recorded_damage_is_fenced_at_start() {
    let (disk, store, file) = with_large_file();
    let damaged_files = vec![file.name.clone(), "records/merged-since".to_owned()];
    store.save_scrub_record(&ScrubRecord { damaged_files, ..ScrubRecord::default() }).unwrap();
    drop(store);
    assert_eq!(driven::open(&disk).unwrap().fenced(), [file]);

    disk.overwrite("scrub", 0, b"torn");
    assert_eq!(driven::open(&disk).unwrap().scrub_record(), ScrubRecord::default());
}

#[test]
fn damage_is_listed_before_it_is_fenced() {
    let (disk, store, file) = with_large_file();
    flip(&disk, &file.name, 100);
    store.sealed().layers[0].record_at_or_after(0).unwrap_err();
    assert_eq!(store.fenced(), []);
    assert_eq!(store.damaged_files(), [file.name]);
}

//! Tests damaged bytes. Durable data gives an error, unsynced data is cut, and no damage causes a panic or a wrong
//! answer.

use super::disk::Survival;
use super::*;
use crate::frame::{
    FILE_HEADER_BYTES, FRAME_HEADER_BYTES, FileHeader, FrameHeader, VOTE_BYTES, frame_bytes,
};
use crate::salvage::Salvage;

/// A log of several files with all kinds of frames, closed cleanly.
fn closed_log() -> (ForgetfulDisk, Vec<Entry>) {
    let disk = ForgetfulDisk::default();
    let (mut store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, (1..=40).map(|index| group(1, index, 37)).collect());
    drive(&mut driver, store.clone().purge(log_id(1, 3))).unwrap();
    save_vote(&store, &mut driver, Vote::new(2, 1)).unwrap();
    drive(&mut driver, store.clone().truncate_after(Some(log_id(1, 35)))).unwrap();
    append_durably(&store, &mut driver, (36..=60).map(|index| group(2, index, 61)).collect());
    save_vote(&store, &mut driver, Vote::new_committed(3, 2)).unwrap();
    append_durably(&store, &mut driver, vec![group(3, 61, 5)]);
    now(store.save_committed(Some(log_id(2, 50)))).unwrap();
    let entries = entries(&store);
    store.shutdown();
    driver.run();
    (disk.crash(Survival::Everything), entries)
}

/// The end of the last byte that is not zero.
fn written(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

/// The offset of the last frame of a file.
fn last_frame(bytes: &[u8]) -> usize {
    let nonce = FileHeader::unchecked_nonce(bytes);
    (0..bytes.len()).rfind(|at| FrameHeader::read(&bytes[*at..], nonce).is_some()).unwrap()
}

#[test]
fn short_file_is_reported_or_loses_nothing() {
    let disk = ForgetfulDisk::default();
    // The files are larger than `open` makes them, and have marks between their entries.
    for first in (1..100).step_by(20) {
        let options = Options { file_bytes: 2 * FILE_BYTES_MIN, ..options() };
        let (store, mut driver) = LogStore::open_driven(Arc::new(disk.clone()), options).unwrap();
        append_durably(
            &store,
            &mut driver,
            (first..first + 20).map(|it| group(1, it, 50)).collect(),
        );
        store.shutdown();
        driver.run();
    }
    for (number, size) in disk.files() {
        // Odd sizes: a file that ends exactly behind a mark equals a full one.
        for bytes in (1..size).step_by(14).chain([0]) {
            let short = disk.crash(Survival::Everything);
            short.cut(number, bytes);
            match open(&short) {
                Ok((store, _)) => assert_eq!(entries(&store).len(), 100, "{number}: {bytes}"),
                Err(error) => assert!(error.is_damage(), "{error}"),
            }
        }
    }
}

#[test]
fn file_that_marks_have_filled_opens() {
    let disk = ForgetfulDisk::default();
    for _ in 0..FILE_BYTES_MIN / frame_bytes(0) {
        let (store, driver) = open(&disk).unwrap();
        store.shutdown();
        driver.run();
    }
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, vec![group(1, 1, 50)]);
    assert_eq!(log_ids(&open(&disk).unwrap().0), [log_id(1, 1)]);
}

#[test]
fn recovery_adds_the_proof_of_the_newest_file() {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, vec![group(1, 1, 3000), group(1, 2, 3000)]);
    let disk = disk.crash(Survival::Nothing);
    open(&disk).unwrap();
    crate::files::Disk::remove(&disk, 2).unwrap();
    assert!(open(&disk).unwrap_err().to_string().contains("log/2 at byte 0: the file is missing"));
}

#[test]
fn salvage_keeps_entries_from_checkpoint_to_gap() {
    let (disk, expected) = closed_log();
    disk.damage(1, 0, 1);
    disk.damage(1, FILE_HEADER_BYTES as usize + 1000, 1);
    let salvage = |index| Salvage::read(&disk, Some(log_id(1, index))).unwrap();
    assert_eq!(salvage(3).last_log_id(), Some(log_id(1, 7)));
    assert_eq!(salvage(3).highest_index(), 61);

    let (copy, mut driver) = open(&ForgetfulDisk::default()).unwrap();
    drive(&mut driver, salvage(20).write(copy.clone(), 1)).unwrap();
    assert_eq!(entries(&copy), expected[17..]);
}

#[test]
fn salvage_revives_no_truncated_entry() {
    let (disk, expected) = closed_log();
    for (number, size) in disk.files() {
        for offset in (FILE_HEADER_BYTES as usize..size).step_by(FRAME_HEADER_BYTES) {
            let damaged = disk.crash(Survival::Nothing);
            damaged.damage(number, offset, 1);
            let last = Salvage::read(&damaged, Some(log_id(1, 3))).unwrap().last_log_id().unwrap();
            assert!(last.index == 3 || expected.iter().any(|it| it.log_id == last), "{last}");
        }
    }
}

#[test]
fn flipped_bit_in_durable_data_is_reported() {
    let (disk, expected) = closed_log();
    let files = disk.files();
    assert!(files.len() >= 2, "{files:?}");
    let mut errors = 0;
    for (number, size) in files {
        // The last frame is a mark. Nothing proves that it was durable, and it contains no other data.
        let mark = last_frame(&disk.bytes(number));
        for offset in 0..size {
            let damaged = disk.crash(Survival::Nothing);
            damaged.damage(number, offset, 1 << (offset % 8));
            match open(&damaged) {
                Err(OpenError::Damaged { file, offset: reported, .. }) => {
                    assert!(
                        offset < mark,
                        "byte {offset} of file {number} is reported although it is not durable"
                    );
                    assert_eq!(file, format!("log/{number}"));
                    assert!(reported <= offset as u64, "{reported} is behind {offset}");
                    errors += 1;
                }
                Err(error) => panic!("byte {offset} of file {number}: {error}"),
                Ok((store, _)) => {
                    assert!(
                        offset >= mark,
                        "the damage of byte {offset} of file {number} was not detected"
                    );
                    assert_eq!(entries(&store), expected);
                    assert_eq!(vote(&store), Some(Vote::new_committed(3, 2)));
                }
            }
        }
    }
    assert!(errors > 5000, "only {errors} errors");
}

#[test]
fn missing_file_is_reported() {
    let (disk, _) = closed_log();
    let numbers: Vec<_> = disk.files().into_iter().map(|(number, _)| number).collect();
    for number in numbers {
        let damaged = disk.crash(Survival::Nothing);
        crate::files::Disk::remove(&damaged, number).unwrap();
        assert!(matches!(open(&damaged), Err(OpenError::Damaged { .. })), "file {number}");
    }
}

#[test]
fn damage_of_open_log_is_reported_to_reader() {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, (1..=5).map(|index| group(1, index, 50)).collect());
    let offset = FILE_HEADER_BYTES as usize + FRAME_HEADER_BYTES + 30;
    disk.damage(1, offset, 1);
    let mut reader = now(store.clone().get_log_reader());
    let error = now(reader.try_get_log_entries(1..2)).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    assert!(error.to_string().contains("log/1"), "{error}");
    assert_eq!(now(reader.try_get_log_entries(2..3)).unwrap(), [group(1, 2, 50)]);
}

/// A log with an unsynced group, of which one frame is torn and later ones are intact.
fn torn_log(torn_bytes: usize) -> ForgetfulDisk {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, vec![group(1, 1, 50)]);
    let torn = written(&disk.bytes(1)).next_multiple_of(8);
    disk.fail_from(disk.operations() + 1);
    append(&store, vec![group(1, 2, torn_bytes), group(1, 3, 50), group(1, 4, 50)]).unwrap();
    driver.step();

    let disk = disk.crash(Survival::Everything);
    disk.damage(1, torn + FRAME_HEADER_BYTES + 20, 1);
    disk
}

#[test]
fn torn_end_is_cut_permanently() {
    let disk = torn_log(50);
    let (store, mut driver) = open(&disk).unwrap();
    assert_eq!(log_ids(&store), [log_id(1, 1)]);

    // The new frame has the offset, the length and the sequence of the torn one.
    append_durably(&store, &mut driver, vec![group(2, 2, 50)]);
    let (store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
    assert_eq!(log_ids(&store), [log_id(1, 1), log_id(2, 2)]);
}

/// The zeroes that cut the end are lost, but the next process still reads them from the page cache.
#[test]
fn torn_end_stays_cut_after_failed_sync() {
    // With one of these sizes the next frame begins a sector, which the new frame does not write again.
    (50..50 + 512).step_by(8).for_each(check_cut_after_failed_sync);
}

fn check_cut_after_failed_sync(torn_bytes: usize) {
    for n in 0.. {
        let disk = torn_log(torn_bytes);
        disk.fail_from(n);
        let cut = open(&disk).is_ok();
        let disk = disk.crash(Survival::Process);
        let (store, mut driver) = open(&disk).unwrap();
        append_durably(&store, &mut driver, vec![group(2, 2, torn_bytes)]);
        let (store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
        assert_eq!(log_ids(&store), [log_id(1, 1), log_id(2, 2)], "operation {n}");
        if cut {
            assert!(n > 3, "{n}");
            return;
        }
    }
}

#[test]
fn interrupted_file_creation_is_repeated() {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, vec![group(1, 1, 50)]);
    crate::files::Disk::create(&disk, 2, FILE_BYTES_MIN).unwrap();

    let disk = disk.crash(Survival::Everything);
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, (2..100).map(|index| group(1, index, 50)).collect());
    let (store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
    assert_eq!(store.last_log_id(), Some(log_id(1, 99)));
}

#[test]
fn frame_at_wrong_offset_is_ignored() {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    save_vote(&store, &mut driver, Vote::new(1, 1)).unwrap();
    save_vote(&store, &mut driver, Vote::new(2, 1)).unwrap();
    let disk = disk.crash(Survival::Nothing);
    let start = FILE_HEADER_BYTES as usize;
    let frame = frame_bytes(VOTE_BYTES) as usize;
    let first = disk.bytes(1)[start..start + frame].to_vec();
    disk.overwrite(1, start + 2 * frame, &first);
    let (store, _driver) = open(&disk).unwrap();
    assert_eq!(vote(&store), Some(Vote::new(2, 1)));
}

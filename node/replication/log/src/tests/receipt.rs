//! Tests what the receipt proves about a log that was not closed.

use super::disk::{RECEIPT, Survival};
use super::*;
use crate::files::Disk as _;

/// A log of two groups, and the bytes of its file before the second one.
fn running_log() -> (ForgetfulDisk, LogStore, Vec<u8>) {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, vec![group(1, 1, 50)]);
    let older = disk.bytes(1);
    append_durably(&store, &mut driver, vec![group(1, 2, 50)]);
    (disk, store, older)
}

#[test]
fn flipped_bit_in_last_group_is_damage() {
    let (disk, _store, older) = running_log();
    let newer = disk.bytes(1);
    for offset in (0..newer.len()).filter(|at| newer[*at] != older[*at]) {
        let damaged = disk.crash(Survival::Process);
        damaged.damage(1, offset, 1);
        assert!(open(&damaged).unwrap_err().is_damage(), "byte {offset}");
    }
}

#[test]
fn older_file_is_damage_except_in_copy() {
    let (disk, store, older) = running_log();
    store.sync_receipt().unwrap();
    let disk = disk.crash(Survival::Nothing);
    disk.overwrite(1, 0, &older);
    assert!(open(&disk).unwrap_err().to_string().contains("the receipt proves"));
    LogStore::open_driven(Arc::new(disk.clone()), Options { is_copy: true, ..options() }).unwrap();
    assert_eq!(log_ids(&open(&disk.crash(Survival::Nothing)).unwrap().0), [log_id(1, 1)]);
}

#[test]
fn damaged_receipt_does_no_harm() {
    let (disk, _store, _) = running_log();
    for offset in 0..disk.bytes(RECEIPT).len() {
        let damaged = disk.crash(Survival::Process);
        damaged.damage(RECEIPT, offset, 0x10);
        assert_eq!(entries(&open(&damaged).unwrap().0).len(), 2, "byte {offset}");
    }
    disk.remove(RECEIPT).unwrap();
    assert_eq!(entries(&open(&disk).unwrap().0).len(), 2);
}

#[test]
fn files_of_another_volume_are_refused() {
    let (disk, _store, _) = running_log();
    let opened =
        LogStore::open_driven(Arc::new(disk.clone()), Options { owner: Some(7), ..options() });
    assert!(matches!(opened, Err(OpenError::Foreign)));

    // After a crash, a disk has other nonces.
    let other = ForgetfulDisk::default().crash(Survival::Nothing);
    let (store, mut driver) = open(&other).unwrap();
    append_durably(&store, &mut driver, (1..=5).map(|index| group(1, index, 50)).collect());
    disk.overwrite(1, 0, &other.bytes(1));
    assert!(matches!(open(&disk), Err(OpenError::Foreign)));
}

#[test]
fn last_commit_survives_without_another_frame() {
    for (mark, expected) in [(log_id(1, 2), Some(log_id(1, 2))), (log_id(2, 2), None)] {
        let (disk, mut store, _) = running_log();
        now(store.save_committed(Some(mark))).unwrap();
        store.write_receipt().unwrap();
        assert_eq!(open(&disk.crash(Survival::Process)).unwrap().0.committed(), expected);
    }
}

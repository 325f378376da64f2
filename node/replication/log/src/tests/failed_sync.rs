//! After a failed sync the next process reads data that the disk does not have. Recovery must make that data durable.

use std::error::Error;

use super::disk::Survival;
use super::*;
use crate::files::{Disk as _, LogFile};

/// Writes entries, votes, truncations and purges over several files, until an operation of the disk fails.
fn work(disk: &ForgetfulDisk) -> Result<(), Box<dyn Error>> {
    let (mut store, mut driver) = open(disk)?;
    for term in 1..=4 {
        save_vote(&store, &mut driver, Vote::new(term, 1))?;
        let first = store.last_log_id().map_or(1, |last| last.index + 1);
        for index in first..first + 12 {
            let flushed = append(&store, vec![group(term, index, 150)])?;
            drive(&mut driver, flushed)??;
        }
        drive(&mut driver, store.truncate_after(Some(log_id(term, first + 9))))?;
        drive(&mut driver, store.purge(log_id(term, first + 2)))?;
    }
    // Purges all entries, so that a new file replaces all others.
    drive(&mut driver, store.purge(log_id(4, 100)))?;
    Ok(())
}

#[test]
fn log_found_after_failed_sync_survives_power_loss() {
    let found = |disk: &ForgetfulDisk| {
        let (mut store, driver) = open(disk).unwrap();
        let purged = now(store.get_log_state()).unwrap().last_purged_log_id;
        (purged, log_ids(&store), vote(&store), driver)
    };
    for n in 0.. {
        let disk = ForgetfulDisk::default();
        disk.fail_from(n);
        let ended = work(&disk).is_ok();
        let disk = disk.crash(Survival::Process);
        let (purged, log_ids, vote, _driver) = found(&disk);
        for survival in [Survival::Nothing, Survival::Some(n)] {
            let after = found(&disk.crash(survival));
            assert_eq!(
                (after.0, after.1, after.2),
                (purged, log_ids.clone(), vote),
                "operation {n}"
            );
        }
        if ended {
            assert!(disk.files().iter().all(|(number, _)| *number > 3), "the log starts new files");
            return;
        }
    }
}

/// The simulated disk must behave like Linux, or the test above would prove nothing.
#[test]
fn disk_keeps_lost_data_readable() {
    let read = |file: &dyn LogFile| {
        let mut bytes = [0; 4];
        file.read_at(0, &mut bytes).unwrap();
        bytes
    };
    let disk = ForgetfulDisk::default();
    let file = disk.create(1, 4_096).unwrap();
    disk.sync().unwrap();
    file.write_at(0, b"lost").unwrap();
    disk.fail_from(disk.operations());
    file.sync_data().unwrap_err();

    let disk = disk.crash(Survival::Process);
    let file = disk.open(1).unwrap();
    assert_eq!(&read(&*file), b"lost", "the page cache has the data");
    file.sync_data().unwrap();
    let after = disk.crash(Survival::Nothing).open(1).unwrap();
    assert_eq!(read(&*after), [0; 4], "the second sync skips the data");
    file.write_at(0, b"lost").unwrap();
    file.sync_data().unwrap();
    assert_eq!(&read(&*disk.crash(Survival::Nothing).open(1).unwrap()), b"lost");
}

/// Rewriting delays the start of a member, so it must be short.
#[test]
fn restart_rewrites_only_last_group() {
    let disk = ForgetfulDisk::default();
    let wide = || Options { file_bytes: 1 << 20, ..options() };
    let (store, mut driver) = LogStore::open_driven(Arc::new(disk.clone()), wide()).unwrap();
    for index in 1..=100 {
        append_durably(&store, &mut driver, vec![group(1, index, 5_000)]);
    }
    let disk = disk.crash(Survival::Process);
    let (store, _driver) = LogStore::open_driven(Arc::new(disk.clone()), wide()).unwrap();
    assert_eq!(store.last_log_id(), Some(log_id(1, 100)));
    let most = 5_200 + crate::RECEIPT_FILE_BYTES;
    assert!((5_000..most).contains(&disk.written_bytes()), "{}", disk.written_bytes());
}

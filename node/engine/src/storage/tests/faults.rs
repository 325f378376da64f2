//! Tests of a disk that fails or is full at any call: the store keeps its state, returns the right kind of
//! error, and continues when it can.

use super::driven::{self, Model};
use crate::storage::{Store, StoreError};
use crate::testing::{Calls, Fault, FaultyVolume, Image, Survival};

/// A disk after seven seals, so that the next seal makes a merge due, and the model of its state.
fn prepared() -> (Image, Model) {
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let mut model = Model::new(4);
    for _ in 0..7 {
        let batch = model.batch(12);
        driven::seal(&store, &batch).unwrap();
        model.take(&batch);
    }
    (disk.image(), model)
}

fn work(store: &Store, batch: &driven::Batch) -> Result<(), StoreError> {
    if store.checkpoint().is_none_or(|checkpoint| checkpoint.seal < batch.seal) {
        driven::seal(store, batch)?;
    }
    driven::merge_all(store)?;
    driven::reclaim(store, "stream-2", 11)?;
    Ok(())
}

/// The next batch, and the models after its seal and after the reclaim.
fn models(before: &Model) -> (driven::Batch, Model, Model) {
    let mut sealed = before.clone();
    let batch = sealed.batch(12);
    sealed.take(&batch);
    let mut reclaimed = sealed.clone();
    reclaimed.reclaim("stream-2", 11);
    (batch, sealed, reclaimed)
}

/// Runs the work with a fault at the `n`-th call, for every `n`, until no fault occurs. Returns the number of
/// runs with a fault.
fn fail_at_every_call(
    calls: Calls,
    fault: Fault,
    times: u64,
    mut check: impl FnMut(&FaultyVolume, &Store, Result<(), StoreError>),
) -> u64 {
    let (image, model) = prepared();
    let (batch, _, _) = models(&model);
    for n in 0.. {
        let disk = image.crash(Survival::Everything);
        let store = driven::open(&disk).unwrap();
        disk.fail(calls, n, times, fault);
        let worked = work(&store, &batch);
        if disk.heal() == 0 {
            worked.unwrap();
            return n;
        }
        check(&disk, &store, worked);
    }
    unreachable!("the loop ends when no fault occurs");
}

#[test]
fn full_disk_at_any_call_is_retryable() {
    let (_, model) = prepared();
    let (batch, sealed, reclaimed) = models(&model);
    for times in [1, u64::MAX] {
        let met = fail_at_every_call(Calls::Growth, Fault::Enospc, times, |disk, store, worked| {
            if let Err(error) = worked {
                assert!(error.retryable(), "{error}");
            }
            assert!(store.poison().is_none());
            let now = [&model, &sealed, &reclaimed].into_iter().find(|model| model.is_at(store));
            now.expect("the state is one of those on the way").check(store);
            store.remove_obsolete();
            // While the disk stays full, the result of a commit can be unknown. Its files are kept until it
            // is known.
            if times == 1 {
                assert_eq!(driven::paths(disk), driven::named(store), "no partial file is left");
            }
            work(store, &batch).unwrap();
            reclaimed.check(store);
            assert_eq!(driven::paths(disk), driven::named(store));
            reclaimed.check(&driven::open(&disk.crash(Survival::Nothing)).unwrap());
        });
        assert!(met > 20, "{met}");
    }
}

#[test]
fn failed_sync_stops_all_writes() {
    let (_, model) = prepared();
    let (batch, sealed, reclaimed) = models(&model);
    let met = fail_at_every_call(Calls::Syncs, Fault::Eio, 1, |disk, store, worked| {
        let error = worked.unwrap_err();
        assert!(!error.retryable(), "{error}");
        assert!(error.to_string().contains("must stop"), "{error}");
        assert!(store.poison().is_some());
        let changes = disk.changes();
        assert!(work(store, &batch).is_err());
        assert_eq!(disk.changes(), changes, "nothing may be written after the failure");
        disk.freeze();
        for survival in [Survival::Nothing, Survival::Everything, Survival::Some(changes)] {
            let store = driven::open(&disk.crash(survival)).unwrap();
            let now = [&model, &sealed, &reclaimed].into_iter().find(|model| model.is_at(&store));
            now.expect("the state is one of those on the way").check(&store);
        }
    });
    assert!(met > 10, "{met}");
}

/// After the failed sync, another process reads all data from the page cache. The data that it uses must be
/// on the disk.
#[test]
fn state_found_after_failed_sync_survives_power_loss() {
    let (image, model) = prepared();
    let (batch, sealed, reclaimed) = models(&model);
    for n in 0.. {
        let disk = image.crash(Survival::Everything);
        disk.fail(Calls::Syncs, n, 1, Fault::Eio);
        let first = driven::open(&disk);
        let worked = first.as_ref().map(|store| work(store, &batch));
        if disk.heal() == 0 {
            worked.unwrap().unwrap();
            assert!(n > 10, "{n}");
            return;
        }
        disk.freeze();
        let disk = disk.crash(Survival::Process);
        let second = driven::open(&disk).unwrap();
        let found = [&model, &sealed, &reclaimed].into_iter().find(|model| model.is_at(&second));
        let found = found.expect("the state is one of those on the way");
        for survival in [Survival::Nothing, Survival::Some(n), Survival::Some(n + 1_000)] {
            found.check(&driven::open(&disk.crash(survival)).unwrap());
        }
        work(&second, &batch).unwrap();
        reclaimed.check(&driven::open(&disk.crash(Survival::Nothing)).unwrap());
    }
}

/// The second process continues with the files that the first one received.
#[test]
fn state_installed_after_failed_sync_survives_power_loss() {
    let sender = driven::open(&FaultyVolume::default()).unwrap();
    let mut model = Model::new(4);
    for _ in 0..3 {
        let batch = model.batch(12);
        driven::seal(&sender, &batch).unwrap();
        model.take(&batch);
    }
    let checkpoint = sender.checkpoint().unwrap();
    let install = |store: &Store| {
        driven::receive(&sender, store, &checkpoint)?;
        store.install(&checkpoint)
    };
    for n in 0.. {
        let disk = FaultyVolume::default();
        let first = driven::open(&disk).unwrap();
        disk.fail(Calls::Syncs, n, 1, Fault::Eio);
        let installed = install(&first);
        if disk.heal() == 0 {
            installed.unwrap();
            assert!(n > 10, "{n}");
            return;
        }
        disk.freeze();
        let disk = disk.crash(Survival::Process);
        install(&driven::open(&disk).unwrap()).unwrap();
        model.check(&driven::open(&disk.crash(Survival::Nothing)).unwrap());
    }
}

#[test]
fn work_continues_after_failed_write_and_restart() {
    let (_, model) = prepared();
    let (batch, _, reclaimed) = models(&model);
    fail_at_every_call(Calls::Changes, Fault::Eio, u64::MAX, |disk, store, worked| {
        if worked.is_ok() {
            // Only the removal of obsolete files failed.
            reclaimed.check(store);
        }
        disk.freeze();
        for survival in [Survival::Nothing, Survival::Everything] {
            let disk = disk.crash(survival);
            let store = driven::open(&disk).unwrap();
            work(&store, &batch).unwrap();
            reclaimed.check(&store);
            assert_eq!(driven::paths(&disk), driven::named(&store));
        }
    });
}

#[test]
fn failed_read_does_not_stop_the_store() {
    let (_, model) = prepared();
    let (batch, _, reclaimed) = models(&model);
    fail_at_every_call(Calls::Reads, Fault::Eio, 1, |disk, store, worked| {
        if let Err(error) = worked {
            assert!(error.damaged_file().is_none(), "{error}");
        }
        assert!(store.poison().is_none());
        work(store, &batch).unwrap();
        reclaimed.check(store);
        assert_eq!(driven::paths(disk), driven::named(store));
    });
}

#[test]
fn missing_file_descriptor_is_retryable() {
    let (_, model) = prepared();
    let (batch, _, reclaimed) = models(&model);
    for times in [1, u64::MAX] {
        let met = fail_at_every_call(Calls::Opens, Fault::Emfile, times, |disk, store, worked| {
            if let Err(error) = worked {
                assert!(error.retryable(), "{error}");
            }
            assert!(store.poison().is_none());
            work(store, &batch).unwrap();
            reclaimed.check(store);
            assert_eq!(driven::paths(disk), driven::named(store));
        });
        assert!(met > 10, "{met}");
    }
}

#[test]
fn seal_without_space_leaves_no_files() {
    let (image, model) = prepared();
    let (batch, sealed, _) = models(&model);
    let disk = image.crash(Survival::Everything);
    let store = driven::open(&disk).unwrap();
    let used = disk.used_bytes();
    for free in [0, 1, 500, 1000] {
        disk.set_capacity(Some(used + free));
        let error = driven::seal(&store, &batch).unwrap_err();
        assert!(error.retryable(), "{error}");
        assert_eq!(disk.used_bytes(), used);
        model.check(&store);
    }
    assert_eq!(store.available_bytes().unwrap(), 1000);
    disk.set_capacity(None);
    driven::seal(&store, &batch).unwrap();
    sealed.check(&store);
}

#[test]
fn new_files_respect_reserved_space() {
    let (image, model) = prepared();
    let (batch, mut sealed, _) = models(&model);
    let disk = image.crash(Survival::Everything);
    let store = driven::open(&disk).unwrap();
    let used = disk.used_bytes();
    disk.set_capacity(Some(used + 1_000_000));
    let error = driven::seal(&store.with_reserve(999_500), &batch).unwrap_err();
    assert!(error.retryable(), "{error}");
    assert_eq!(disk.used_bytes(), used, "no partial file is left");
    driven::seal(&store.with_reserve(500_000), &batch).unwrap();
    sealed.check(&store);

    let reclaim = |leaves| driven::reclaim(&store.with_reserve(leaves), "stream-2", 11);
    let error = reclaim(1_000_000).unwrap_err();
    assert!(error.is_temporary(), "{error}");
    sealed.check(&store);
    assert!(!reclaim(500_000).unwrap().is_empty());
    sealed.reclaim("stream-2", 11);
    sealed.check(&store);
    sealed.check_keys(&store);
}

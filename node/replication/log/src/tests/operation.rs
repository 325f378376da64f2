//! Tests new files, purges, the cache, reads, and real files.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::StreamExt as _;
use openraft::storage::RaftLogStorageExt as _;
use reckon_base::offload::Offload;

use super::disk::Survival;
use super::*;
use crate::READ_BYTES_MAX;
use crate::files::{Directory, Disk as _};
use crate::frame::ALIGNMENT;

async fn read_all(store: &LogStore) -> Vec<Entry> {
    store.clone().get_log_reader().await.try_get_log_entries(..).await.unwrap()
}

fn open_folder(folder: &Path, options: Options) -> Result<LogStore, OpenError> {
    LogStore::open(Arc::new(Directory::open(folder)?), options)
}

#[tokio::test]
async fn log_of_many_files_can_be_reopened() {
    let dir = tempfile::tempdir().unwrap();
    let syncs = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&syncs);
    let options = Options {
        on_fsync: Arc::new(move |_| {
            counted.fetch_add(1, Ordering::Relaxed);
        }),
        ..options()
    };
    let folder = dir.path().join("a/log");
    let mut store = open_folder(&folder, options.clone()).unwrap();
    for index in 1..=300 {
        store.blocking_append([group(1, index, 100)]).await.unwrap();
    }
    // This entry is larger than a file.
    store.blocking_append([group(1, 301, 3 * FILE_BYTES_MIN as usize)]).await.unwrap();
    store.save_vote(&Vote::new(2, 3)).await.unwrap();
    assert!(syncs.load(Ordering::Relaxed) >= 302);
    let before = read_all(&store).await;
    assert_eq!(before.len(), 301);
    let files = std::fs::read_dir(&folder).unwrap().map(Result::unwrap);
    // The spare file is not part of the log yet, and the receipt is not counted.
    let files = files.filter(|file| file.file_name() != "spare" && file.file_name() != "receipt");
    let bytes: u64 = files.map(|file| file.metadata().unwrap().len()).sum();
    assert_eq!(store.bytes_on_disk(), bytes);
    assert!(bytes > 10 * FILE_BYTES_MIN, "{bytes}");
    store.shutdown();

    let store = open_folder(&folder, options).unwrap();
    assert_eq!(read_all(&store).await, before);
    assert_eq!(vote(&store), Some(Vote::new(2, 3)));
    assert_eq!(store.bytes_on_disk(), bytes);
}

#[tokio::test]
async fn reopened_log_prepares_its_next_file() {
    let dir = tempfile::tempdir().unwrap();
    open_folder(dir.path(), options()).unwrap().shutdown();
    let mut store = open_folder(dir.path(), options()).unwrap();
    store
        .blocking_append([group(1, 1, FILE_BYTES_MIN as usize / 2), group(1, 2, 1)])
        .await
        .unwrap();
    let prepared = async {
        while !dir.path().join("spare").exists() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_mins(1), prepared).await.unwrap();
    assert_eq!(store.bytes_on_disk(), FILE_BYTES_MIN);
}

#[test]
fn new_files_have_requested_size_and_zeroes() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Directory::open(dir.path()).unwrap();
    for (number, bytes) in [(1, 5000), (2, 5000), (3, 3_000_000), (4, 5000), (5, 5000)] {
        let file = disk.create(number, bytes).unwrap();
        assert_eq!(file.bytes().unwrap(), bytes, "file {number}");
        let mut read = vec![1; usize::try_from(bytes).unwrap()];
        file.read_at(0, &mut read).unwrap();
        assert!(read.iter().all(|byte| *byte == 0), "file {number}");
        file.write_at(0, b"used").unwrap();
    }
    assert_eq!(disk.list().unwrap(), [1, 2, 3, 4, 5]);
    assert!(disk.create(5, 5000).is_err(), "a file is never replaced");
    drop(disk);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 5, "no spare file is left");
}

#[tokio::test]
async fn open_log_is_locked() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_folder(dir.path(), Options::default()).unwrap();
    let error = open_folder(dir.path(), Options::default()).unwrap_err();
    assert!(matches!(error, OpenError::Locked(_)), "{error}");
    // An existing reader does not keep the log open.
    let reader = store.clone().get_log_reader().await;
    drop(store);
    open_folder(dir.path(), Options::default()).unwrap();
    drop(reader);
}

#[tokio::test]
async fn closed_log_refuses_operations() {
    let mut store = LogStore::open(Arc::new(ForgetfulDisk::default()), options()).unwrap();
    store.shutdown();
    store.shutdown();
    assert!(append(&store, vec![group(1, 1, 10)]).is_err());
    assert!(store.save_vote(&Vote::new(1, 1)).await.is_err());
}

#[tokio::test]
async fn writer_can_run_as_task() {
    let disk = ForgetfulDisk::default();
    let (mut store, driver) = open(&disk).unwrap();
    let task = tokio::spawn(driver.run_as_task(Offload::inline()));
    store.blocking_append([group(1, 1, 10), group(1, 2, 10)]).await.unwrap();
    store.save_vote(&Vote::new(1, 1)).await.unwrap();
    store.shutdown();
    task.await.unwrap();
    let (store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
    assert_eq!(read_all(&store).await, [group(1, 1, 10), group(1, 2, 10)]);
}

#[test]
fn dropped_driver_ends_waiting_calls() {
    let (store, driver) = open(&ForgetfulDisk::default()).unwrap();
    let flushed = append(&store, vec![group(1, 1, 10)]).unwrap();
    drop(driver);
    assert!(now(flushed).is_err(), "the callback is dropped");
    assert!(append(&store, vec![group(1, 2, 10)]).is_err());
}

#[test]
fn purge_removes_files_but_keeps_vote() {
    let disk = ForgetfulDisk::default();
    let (mut store, mut driver) = open(&disk).unwrap();
    save_vote(&store, &mut driver, Vote::new(1, 1)).unwrap();
    append_durably(&store, &mut driver, (1..=200).map(|index| group(1, index, 100)).collect());
    let before = disk.files().len();
    drive(&mut driver, store.purge(log_id(1, 150))).unwrap();
    let after = disk.files().len();
    assert!(after < before / 2, "{before} files became {after}");
    assert_eq!(store.bytes_on_disk(), after as u64 * FILE_BYTES_MIN);

    let (mut store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
    let state = now(store.get_log_state()).unwrap();
    assert_eq!(state.last_purged_log_id, Some(log_id(1, 150)));
    assert_eq!(state.last_log_id, Some(log_id(1, 200)));
    assert_eq!(log_ids(&store).first(), Some(&log_id(1, 151)));
    assert_eq!(vote(&store), Some(Vote::new(1, 1)));
}

#[test]
fn purge_beyond_end_leaves_one_file() {
    let disk = ForgetfulDisk::default();
    let (mut store, mut driver) = open(&disk).unwrap();
    save_vote(&store, &mut driver, Vote::new(4, 2)).unwrap();
    append_durably(&store, &mut driver, (1..=100).map(|index| group(1, index, 100)).collect());
    drive(&mut driver, store.purge(log_id(3, 500))).unwrap();
    assert_eq!(disk.files().len(), 1);
    assert!(append(&store, vec![group(4, 101, 10)]).is_err(), "the entry would leave a gap");
    append_durably(&store, &mut driver, vec![group(4, 501, 10)]);

    let (store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
    assert_eq!(log_ids(&store), [log_id(4, 501)]);
    assert_eq!(vote(&store), Some(Vote::new(4, 2)));
}

/// A file can start with a frame of any kind. So the last file is filled to each possible length.
#[test]
fn log_can_be_reopened_after_any_first_frame() {
    for fill in (0..FILE_BYTES_MIN as usize).step_by(ALIGNMENT) {
        let disk = ForgetfulDisk::default();
        let (mut store, mut driver) = open(&disk).unwrap();
        append_durably(&store, &mut driver, vec![group(1, 1, 10), group(1, 2, fill)]);
        drive(&mut driver, store.purge(log_id(1, 1))).unwrap();
        save_vote(&store, &mut driver, Vote::new(2, 1)).unwrap();
        append_durably(&store, &mut driver, vec![group(1, 3, 10)]);
        drive(&mut driver, store.truncate_after(Some(log_id(1, 2)))).unwrap();
        append_durably(&store, &mut driver, vec![group(2, 3, 10)]);

        let (mut store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
        let state = now(store.get_log_state()).unwrap();
        assert_eq!(state.last_purged_log_id, Some(log_id(1, 1)), "{fill} bytes");
        assert_eq!(log_ids(&store), [log_id(1, 2), log_id(2, 3)], "{fill} bytes");
        assert_eq!(vote(&store), Some(Vote::new(2, 1)), "{fill} bytes");
    }
}

#[test]
fn truncation_is_durable_when_call_returns() {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    append_durably(&store, &mut driver, (1..=100).map(|index| group(1, index, 100)).collect());
    drive(&mut driver, store.clone().truncate_after(Some(log_id(1, 20)))).unwrap();
    let (store, mut driver) = open(&disk.crash(Survival::Nothing)).unwrap();
    assert_eq!(store.last_log_id(), Some(log_id(1, 20)));
    append_durably(&store, &mut driver, vec![group(2, 21, 10)]);
    drive(&mut driver, store.clone().truncate_after(None)).unwrap();
    assert_eq!(store.last_log_id(), None);
}

#[test]
fn read_for_peer_is_limited_but_never_empty() {
    let (store, mut driver) = open(&ForgetfulDisk::default()).unwrap();
    let large = READ_BYTES_MAX as usize + 1;
    let half = READ_BYTES_MAX as usize / 2 - 100;
    let sizes = [large, half, half, half, 10];
    let all = (1..).zip(sizes).map(|(index, bytes)| group(1, index, bytes)).collect();
    append_durably(&store, &mut driver, all);
    let mut reader = now(store.clone().get_log_reader());
    let mut read = |start, end| now(reader.limited_get_log_entries(start, end)).unwrap().len();
    assert_eq!(read(1, 6), 1);
    assert_eq!(read(2, 6), 2);
    assert_eq!(read(4, 6), 2);
    assert_eq!(read(5, 100), 1);
    assert_eq!(read(6, 100), 0);
    assert_eq!(read(3, 3), 0);
}

#[test]
fn stream_returns_whole_range() {
    let (store, mut driver) = open(&ForgetfulDisk::default()).unwrap();
    append_durably(&store, &mut driver, (1..=200).map(|index| group(1, index, 20_000)).collect());
    let mut reader = now(store.clone().get_log_reader());
    let stream = now(reader.entries_stream(3..=190));
    let read: Vec<_> = now(stream.collect::<Vec<_>>());
    let read: Vec<u64> = read.into_iter().map(|entry| entry.unwrap().log_id.index).collect();
    assert_eq!(read, (3..=190).collect::<Vec<_>>());
}

#[test]
fn cache_keeps_unflushed_and_unapplied_entries() {
    let disk = ForgetfulDisk::default();
    let bounded = Options { cache_bytes: 1000, ..options() };
    let (store, mut driver) = LogStore::open_driven(Arc::new(disk), bounded).unwrap();
    store.set_applied(0);
    let flushed = append(&store, (1..=50).map(|index| group(1, index, 100)).collect()).unwrap();
    let all = store.cached_bytes();
    assert_eq!(all, store.bytes_behind(None));
    store.set_applied(10);
    assert_eq!(store.cached_bytes(), all, "no entry is flushed");
    drive(&mut driver, flushed).unwrap().unwrap();
    assert_eq!(store.cached_bytes(), store.bytes_behind(10), "later entries are not applied");
    store.set_applied(50);
    assert!(store.cached_bytes() <= 1000);
    store.set_cache_bytes_max(200);
    assert!(store.cached_bytes() <= 200);
    assert_eq!(entries(&store), (1..=50).map(|index| group(1, index, 100)).collect::<Vec<_>>());
}

#[test]
fn lag_counts_bytes_of_later_entries() {
    let (store, mut driver) = open(&ForgetfulDisk::default()).unwrap();
    append_durably(&store, &mut driver, (1..=10).map(|index| group(1, index, 82)).collect());
    assert_eq!(store.bytes_behind(None), 1000);
    assert_eq!(store.bytes_behind(7), 300);
    assert_eq!(store.bytes_behind(10), 0);
    assert_eq!(store.bytes_behind(99), 0);
    drive(&mut driver, store.clone().purge(log_id(1, 4))).unwrap();
    assert_eq!(store.bytes_behind(2), 600);
}

#[tokio::test]
async fn appends_in_place_keep_their_order() {
    let disk = ForgetfulDisk::default();
    let store = LogStore::open(Arc::new(disk.clone()), options()).unwrap();
    store.set_in_place_bytes_max(200);
    let (mut written, mut in_place) = (Vec::new(), 0);
    while in_place < 50 {
        // The large entry goes to the thread, and the small one must not pass it.
        let mut last = None;
        for bytes in [300, 10] {
            written.push(group(1, written.len() as u64, bytes));
            last = Some(append(&store, written[written.len() - 1..].to_vec()).unwrap());
        }
        last.unwrap().await.unwrap().unwrap();
        written.push(group(1, written.len() as u64, 10));
        let mut flushed = append(&store, written[written.len() - 1..].to_vec()).unwrap();
        let is_done = futures::FutureExt::now_or_never(&mut flushed).is_some();
        in_place += usize::from(is_done);
        assert!(written.len() < 300_000, "no append is written in place");
    }
    store.shutdown();
    assert_eq!(read_all(&open(&disk).unwrap().0).await, written);
}

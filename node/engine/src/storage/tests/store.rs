//! Tests of seals, merges, reclaims and installations without disk errors.

use super::driven::{self, Model, named, paths};
use crate::event::StoredRecord;
use crate::storage::volume::Volume as _;
use crate::storage::{Checkpoint, LogPosition, RemovedPart, Share, Store, StoreError};
use crate::testing::{FaultyVolume, Survival};

/// A store after a number of seals, and the model of its state.
pub(super) fn sealed(seals: u64) -> (FaultyVolume, Store, Model) {
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let mut model = Model::new(5);
    for _ in 0..seals {
        let batch = model.batch(20);
        driven::seal(&store, &batch).unwrap();
        model.take(&batch);
    }
    (disk, store, model)
}

#[test]
fn sealed_state_survives_restart() {
    let (disk, store, mut model) = sealed(3);
    let batch = model.batch(0);
    driven::seal(&store, &batch).unwrap();
    model.take(&batch);
    model.check(&store);
    drop(store);
    let store = driven::open(&disk).unwrap();
    model.check(&store);
    assert_eq!(paths(&disk), named(&store));
}

#[test]
fn sending_fences_a_missing_or_cut_file() {
    let (disk, store, _model) = sealed(2);
    let checkpoint = store.checkpoint().unwrap();
    let [missing, cut] = [0, 1].map(|index| checkpoint.records[index].file.clone());
    assert!(store.open_for_sending(&missing).unwrap().is_some());
    disk.remove(&missing.name).unwrap();
    disk.remove(&cut.name).unwrap();
    disk.create(&cut.name).unwrap();
    for file in [&missing, &cut] {
        assert!(store.open_for_sending(file).unwrap().is_none());
    }
    assert_eq!(store.fenced(), [missing, cut]);
}

#[test]
fn seal_out_of_order_is_refused() {
    let (_disk, store, mut model) = sealed(2);
    let batch = model.batch(5);
    for wrong in [
        driven::Batch { seal: 2, ..batch.clone() },
        driven::Batch { start: batch.start + 1, ..batch.clone() },
        driven::Batch { start: 0, ..batch.clone() },
        driven::Batch { end: batch.end + 1, ..batch.clone() },
    ] {
        let error = driven::seal(&store, &wrong).unwrap_err();
        assert!(!error.retryable(), "{error}");
    }
    driven::seal(&store, &batch).unwrap();
    model.take(&batch);
    model.check(&store);
}

#[test]
fn merging_keeps_the_contents() {
    let (disk, store, mut model) = sealed(1);
    for _ in 1..70 {
        let batch = model.batch(6);
        driven::seal(&store, &batch).unwrap();
        model.take(&batch);
        driven::merge_all(&store).unwrap();
    }
    model.check(&store);
    let checkpoint = store.checkpoint().unwrap();
    let levels: Vec<_> = checkpoint.runs.iter().map(|run| run.level).collect();
    assert_eq!(levels, [2, 0, 0, 0, 0, 0, 0]);
    assert_eq!(checkpoint.records.len(), 7, "small record files must be merged");
    assert_eq!(paths(&disk), named(&store), "merged files must be removed");
    assert!(driven::open(&disk).is_ok());
}

#[test]
fn digest_is_unchanged_by_merge_and_reclaim() {
    let (_disk, store, mut model) = sealed(8);
    let before = store.checkpoint().unwrap();
    driven::merge_all(&store).unwrap();
    driven::reclaim(&store, "stream-1", 4).unwrap();
    model.reclaim("stream-1", 4);
    let after = store.checkpoint().unwrap();
    assert_ne!(before.runs, after.runs);
    assert_eq!(before.digest, after.digest);
    model.check(&store);
}

#[test]
fn files_in_use_or_pinned_are_kept() {
    let (disk, store, _model) = sealed(8);
    let before = named(&store);
    let reader = store.sealed();
    let pin = store.pin();
    driven::merge_all(&store).unwrap();
    store.remove_obsolete();
    assert!(before.iter().all(|name| paths(&disk).contains(name)));
    assert!(store.bytes().unwrap()["obsolete"] > 0);
    assert_eq!(store.obsolete_bytes(), store.bytes().unwrap()["obsolete"]);
    let meta = pin.checkpoint().unwrap().records[0].file.clone();
    assert!(store.open_for_sending(&meta).unwrap().is_some(), "a pinned file can be sent");
    drop(pin);
    store.remove_obsolete();
    assert!(before.iter().all(|name| paths(&disk).contains(name)));
    for layer in &reader.layers {
        layer.run.verify().unwrap();
    }
    drop(reader);
    store.remove_obsolete();
    assert_eq!(paths(&disk), named(&store));
    assert_eq!(store.bytes().unwrap()["obsolete"], 0);
    assert!(store.open_for_sending(&meta).unwrap().is_none());
}

#[test]
fn reclaim_keeps_positions_and_versions() {
    let (disk, store, mut model) = sealed(4);
    let used = disk.used_bytes();
    let reclaimed = driven::reclaim(&store, "stream-2", 11).unwrap();
    assert!(!reclaimed.is_empty());
    assert!(reclaimed.iter().all(|file| file.bytes_after < file.bytes_before), "{reclaimed:?}");
    assert!(disk.used_bytes() < used);
    model.reclaim("stream-2", 11);
    model.check(&store);
    model.check_keys(&store);
    let before = store.checkpoint();
    assert_eq!(driven::reclaim(&store, "stream-2", 11).unwrap(), []);
    assert_eq!(store.checkpoint(), before, "there is nothing left to reclaim");

    // This also works if no event of a file is left.
    for stream in 0..5 {
        let stream = format!("stream-{stream}");
        driven::reclaim(&store, &stream, u64::MAX).unwrap();
        model.reclaim(&stream, u64::MAX);
    }
    assert!(store.checkpoint().unwrap().records.is_empty());
    model.check(&store);
    model.check_keys(&store);
    drop(store);
    model.check(&driven::open(&disk).unwrap());
}

#[test]
fn file_with_few_removed_events_is_kept() {
    let (_disk, store, mut model) = sealed(1);
    let checkpoint = store.checkpoint().unwrap();
    let (records, run) = (&checkpoint.records[0].file.name, &checkpoint.runs[0].file.name);
    let reclaim = |share, removed: &dyn Fn(&str) -> u64| {
        let part =
            |stored: &StoredRecord| Ok(RemovedPart::before(removed(stored.record.stream_id())));
        store.reclaim_records(records, share, &part).unwrap()
    };
    let first = |stream: &str| u64::from(stream == "stream-0");
    let kept = reclaim(Share::Fifth, &first);
    assert_eq!((kept.rewritten, kept.left.events), (false, 1));
    assert!(!store.reclaim_run(run, Share::Any).unwrap().rewritten, "no event has left its file");
    assert_eq!(store.checkpoint().unwrap(), checkpoint);
    assert!(reclaim(Share::Any, &first).rewritten);
    assert!(!store.reclaim_run(run, Share::Fifth).unwrap().rewritten, "one event is too few");
    assert!(!reclaim(Share::Any, &first).rewritten, "the old file is not part of the state");
    model.reclaim("stream-0", 1);
    model.check(&store);
}

#[test]
fn merged_files_count_their_missing_events() {
    let (_disk, store, mut model) = sealed(8);
    driven::reclaim(&store, "stream-3", 9).unwrap();
    model.reclaim("stream-3", 9);
    driven::merge_all(&store).unwrap();
    assert_eq!(store.checkpoint().unwrap().runs.len(), 1);
    model.check(&store);
    model.check_keys(&store);
}

#[test]
fn installed_checkpoint_equals_sender_state() {
    let (_disk, sender, mut model) = sealed(3);
    let disk = FaultyVolume::default();
    let receiver = driven::open(&disk).unwrap();
    let first = sender.checkpoint().unwrap();
    assert_eq!(driven::receive(&sender, &receiver, &first).unwrap().len(), 6);
    assert!(receiver.missing_files(&first).is_empty());
    receiver.install(&first).unwrap();
    model.check(&receiver);

    let batch = model.batch(9);
    driven::seal(&sender, &batch).unwrap();
    model.take(&batch);
    let second = sender.checkpoint().unwrap();
    assert!(matches!(receiver.install(&second).unwrap_err(), StoreError::NotStaged { .. }));
    let fetched = driven::receive(&sender, &receiver, &second).unwrap();
    assert_eq!(fetched.len(), 2, "only missing files are received");
    receiver.install(&second).unwrap();
    model.check(&receiver);
    assert!(matches!(receiver.install(&first).unwrap_err(), StoreError::OutOfOrder { .. }));
    assert_eq!(paths(&disk), named(&receiver));
    drop(receiver);
    model.check(&driven::open(&disk).unwrap());
}

#[test]
fn obsolete_file_that_is_received_again_stays() {
    let ((_, earlier, _), (_, sender, model)) = (sealed(1), sealed(2));
    let (_disk, store, _) = sealed(2);
    let second = Checkpoint::clone(&sender.checkpoint().unwrap());
    let first =
        Checkpoint { applied: second.applied, ..Checkpoint::clone(&earlier.checkpoint().unwrap()) };
    let reader = store.sealed();
    store.install(&first).unwrap();
    driven::receive(&sender, &store, &second).unwrap();
    // This attempt moves the files, and commits nothing.
    let outdated = Checkpoint { applied: LogPosition::default(), ..second.clone() };
    assert!(matches!(store.install(&outdated).unwrap_err(), StoreError::OutOfOrder { .. }));
    drop(reader);
    store.remove_obsolete();
    store.install(&second).unwrap();
    model.check(&store);
}

#[test]
fn interrupted_transfer_of_file_is_continued() {
    let (_disk, sender, model) = sealed(1);
    let disk = FaultyVolume::default();
    let receiver = driven::open(&disk).unwrap();
    let checkpoint = sender.checkpoint().unwrap();
    let meta = checkpoint.records[0].file.clone();
    let mut bytes = vec![0; meta.bytes as usize];
    sender.open_for_sending(&meta).unwrap().unwrap().read_at(0, &mut bytes).unwrap();
    let mut staged = receiver.stage(&meta).unwrap();
    staged.write(&bytes[..100]).unwrap();
    assert!(matches!(staged.finish().unwrap_err(), StoreError::NotStaged { .. }));
    drop(receiver);

    let receiver = driven::open(&disk).unwrap();
    assert_eq!(receiver.stage(&meta).unwrap().received(), 100);
    driven::receive(&sender, &receiver, &checkpoint).unwrap();
    receiver.install(&checkpoint).unwrap();
    model.check(&receiver);
}

#[test]
fn received_file_with_wrong_digest_is_refused() {
    let (_disk, sender, _model) = sealed(1);
    let receiver = driven::open(&FaultyVolume::default()).unwrap();
    let checkpoint = sender.checkpoint().unwrap();
    let meta = checkpoint.runs[0].file.clone();
    let mut staged = receiver.stage(&meta).unwrap();
    assert!(staged.write(&vec![0; meta.bytes as usize + 1]).is_err());
    staged.write(&vec![0; meta.bytes as usize]).unwrap();
    assert!(matches!(staged.finish().unwrap_err(), StoreError::Contents { .. }));
    assert_eq!(
        receiver.stage(&meta).unwrap().received(),
        0,
        "the transfer starts from the beginning"
    );
    assert!(receiver.missing_files(&checkpoint).contains(&meta));
}

#[test]
fn received_file_of_unknown_format_is_refused() {
    let (disk, sender, _model) = sealed(1);
    let receiver = driven::open(&FaultyVolume::default()).unwrap();
    let mut checkpoint = (*sender.checkpoint().unwrap()).clone();
    driven::receive(&sender, &receiver, &checkpoint).unwrap();
    receiver.check_received(&checkpoint).unwrap();

    // The footer has 8 bytes of magic, then the format version, and a checksum at the end.
    let run = &mut checkpoint.runs[0].file;
    let mut newer = disk.contents(&run.name);
    let footer = newer.len() - 160;
    newer[footer + 8] = 2;
    let end = newer.len() - 4;
    let crc = crc32c::crc32c(&newer[footer..end]);
    newer[end..].copy_from_slice(&crc.to_le_bytes());
    run.digest = ring::digest::digest(&ring::digest::SHA256, &newer).as_ref().try_into().unwrap();
    run.name.push('0');
    let mut staged = receiver.stage(run).unwrap();
    staged.write(&newer).unwrap();
    staged.finish().unwrap();
    let refused = receiver.check_received(&checkpoint).unwrap_err();
    assert!(refused.to_string().contains("format 2"), "{refused}");
    assert_eq!(receiver.checkpoint(), None);
}

#[test]
fn damaged_file_is_fenced_and_replaced() {
    let (_disk, sender, model) = sealed(8);
    let (disk, store, _model) = sealed(8);
    let run = store.checkpoint().unwrap().runs[3].file.clone();
    disk.overwrite(&run.name, 100, &[0xaa; 64]);
    let error = store.sealed().layers[3].run.verify().unwrap_err();
    assert_eq!(error.file(), run.name);
    let plan = store.merge_due().unwrap();
    let error = store.merge(&plan).unwrap_err();
    assert_eq!(error.damaged_file(), Some(run.name.as_str()));
    assert!(store.fence(&run.name));
    assert!(!store.fence("runs/no-such"));
    assert_eq!(store.merge_due(), None, "a damaged run is not merged");
    assert!(store.open_for_sending(&run).unwrap().is_none(), "a damaged run is not sent");
    assert_eq!(store.fenced(), std::slice::from_ref(&run));

    driven::receive(&sender, &store, &sender.checkpoint().unwrap()).unwrap();
    store.replace_files(&sender.checkpoint().unwrap(), || ()).unwrap();
    assert!(store.fenced().is_empty());
    model.check(&store);
    driven::merge_all(&store).unwrap();
    model.check(&store);
}

#[test]
fn missing_file_is_fenced_at_start() {
    let (disk, store, model) = sealed(2);
    let (_other, sender, _model) = sealed(2);
    let records = store.checkpoint().unwrap().records[1].file.clone();
    drop(store);
    disk.remove(&records.name).unwrap();
    let store = driven::open(&disk).unwrap();
    assert_eq!(store.fenced(), std::slice::from_ref(&records));
    assert!(store.sealed().layers[1].record_at_or_after(0).is_err());
    driven::receive(&sender, &store, &sender.checkpoint().unwrap()).unwrap();
    store.replace_files(&sender.checkpoint().unwrap(), || ()).unwrap();
    model.check(&store);
}

#[test]
fn damaged_file_is_kept_until_it_is_replaced() {
    let (disk, store, model) = sealed(2);
    let (_other, sender, _model) = sealed(2);
    let run = store.checkpoint().unwrap().runs[0].file.clone();
    assert!(!store.set_aside("runs/no-such").unwrap());
    assert!(store.set_aside(&run.name).unwrap());
    assert!(store.set_aside(&run.name).unwrap(), "a second call changes nothing");
    drop(store);
    let disk = disk.crash(Survival::Nothing);
    let store = driven::open(&disk).unwrap();
    assert_eq!(store.fenced(), std::slice::from_ref(&run));
    let aside = |disk: &FaultyVolume| {
        disk.files().into_iter().filter(|(path, _)| path.starts_with("damaged/")).count()
    };
    assert_eq!(aside(&disk), 1);
    driven::receive(&sender, &store, &sender.checkpoint().unwrap()).unwrap();
    store.replace_files(&sender.checkpoint().unwrap(), || ()).unwrap();
    assert_eq!(aside(&disk), 0);
    model.check(&store);
}

#[test]
fn damaged_files_stay_while_any_file_is_missing() {
    let (disk, store, _model) = sealed(2);
    let [one, other] = [0, 1].map(|run| store.checkpoint().unwrap().runs[run].file.name.clone());
    drop(store);
    let remains = crate::storage::names::damaged_path(&other);
    disk.create(&remains).unwrap();
    for (from, to, is_kept) in [(&*one, "elsewhere", true), ("elsewhere", &*one, false)] {
        disk.rename(from, to).unwrap();
        driven::open(&disk).unwrap();
        assert_eq!(disk.open(&remains).is_ok(), is_kept);
    }
}

#[test]
fn replicas_create_the_same_files() {
    let (one, store, _model) = sealed(8);
    let (other, peer, _model) = sealed(8);
    driven::merge_all(&store).unwrap();
    driven::merge_all(&peer).unwrap();
    assert_eq!(store.checkpoint(), peer.checkpoint());
    assert_eq!(paths(&one), paths(&other));
    assert!(peer.missing_files(&store.checkpoint().unwrap()).is_empty());
}

#[test]
fn stopped_store_ends_merge_and_keeps_state() {
    let (_disk, store, model) = sealed(8);
    let plan = store.merge_due().unwrap();
    store.stop();
    assert!(matches!(store.merge(&plan).unwrap_err(), StoreError::Stopped));
    model.check(&store);
}

#[test]
fn installation_replaces_fenced_files() {
    let from = driven::open(&FaultyVolume::default()).unwrap();
    let disk = FaultyVolume::default();
    let to = driven::open(&disk).unwrap();
    let mut model = Model::new(4);
    for number in 0..3 {
        let batch = model.batch(10);
        driven::seal(&from, &batch).unwrap();
        if number < 2 {
            driven::seal(&to, &batch).unwrap();
        }
        model.take(&batch);
    }
    let damaged = to.checkpoint().unwrap().records[0].file.clone();
    disk.overwrite(&damaged.name, 20, &[0x5a; 64]);
    assert!(to.fence(&damaged.name));
    let checkpoint = from.checkpoint().unwrap();
    let received = driven::receive(&from, &to, &checkpoint).unwrap();
    assert!(received.contains(&damaged), "fenced files are received again");
    to.install(&checkpoint).unwrap();
    assert_eq!(to.fenced(), []);
    model.check(&to);
    assert_eq!(driven::paths(&disk), driven::named(&to));
    drop(to);
    model.check(&driven::open(&disk).unwrap());
}

#[test]
fn installation_removes_files_of_older_checkpoints() {
    let (_, from, mut model) = sealed(7);
    let disk = FaultyVolume::default();
    let to = driven::open(&disk).unwrap();
    let older = from.checkpoint().unwrap();
    driven::receive(&from, &to, &older).unwrap();
    let batch = model.batch(20);
    driven::seal(&from, &batch).unwrap();
    model.take(&batch);
    driven::merge_all(&from).unwrap();
    let newer = from.checkpoint().unwrap();
    assert!(!older.files().any(|file| newer.files().any(|other| other == file)));
    driven::receive(&from, &to, &newer).unwrap();
    to.install(&newer).unwrap();
    model.check(&to);
    assert_eq!(paths(&disk), named(&to), "the staging folder is empty");
}

//! Tests of crashes. After a crash at any moment, with any subset of the unsynced data on the disk, the store
//! has its state from before or after the interrupted change.

use super::driven::{self, Model};
use crate::storage::{FORMAT_VERSION, Identity, Origin, Store};
use crate::testing::{Calls, FaultyVolume, Image, Survival};

/// All subsets of unsynced data that are tested for one image.
fn survivals(number: u64) -> [Survival; 6] {
    [
        Survival::Nothing,
        Survival::Everything,
        Survival::Some(number),
        Survival::Some(number + 1_000_000),
        Survival::Some(number + 2_000_000),
        Survival::Torn(number),
    ]
}

/// Opens the store after each crash, and compares it with the models before and after the interrupted change.
fn check(images: &[Image], models: &[Model]) {
    for (number, image) in (0..).zip(images) {
        for survival in survivals(number) {
            let disk = image.crash(survival);
            let store = driven::open(&disk).unwrap_or_else(|error| {
                panic!("image {number} of {} with {survival:?}: {error}", images.len())
            });
            let before = image.mark as usize;
            let candidates = models[before..].iter().take(2);
            let Some(model) = candidates.into_iter().find(|model| model.is_at(&store)) else {
                panic!("image {number} with {survival:?} is not as after change {before}");
            };
            model.check(&store);
            let left = driven::paths(&disk);
            let left: Vec<_> = left.iter().filter(|path| !path.starts_with("staging/")).collect();
            assert!(left.iter().copied().eq(&driven::named(&store)), "other files must be removed");
            if number % 8 == 0 {
                continue_sealing(&store, model.clone());
            }
        }
    }
}

fn continue_sealing(store: &Store, mut model: Model) {
    let batch = model.batch(3);
    driven::seal(store, &batch).unwrap();
    model.take(&batch);
    driven::merge_all(store).unwrap();
    model.check(store);
}

/// Runs seals, merges and a reclaim. The mark of an image is the number of models whose state was reached.
fn record_images(calls: Calls, seals: u64) -> (Vec<Image>, Vec<Model>) {
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let mut models = vec![Model::new(4)];
    disk.record_before(calls);
    for number in 1..=seals {
        let mut model = models.last().unwrap().clone();
        let batch = model.batch(if number % 5 == 0 { 0 } else { 12 });
        driven::seal(&store, &batch).unwrap();
        model.take(&batch);
        models.push(model);
        disk.mark(models.len() as u64 - 1);
        driven::merge_all(&store).unwrap();
        if number == 8 {
            let mut model = models.last().unwrap().clone();
            let reclaimed = driven::reclaim(&store, "stream-2", 11).unwrap();
            assert_eq!(reclaimed.len(), 1, "a second change would need a model of its own");
            model.reclaim("stream-2", 11);
            models.push(model);
            disk.mark(models.len() as u64 - 1);
        }
    }
    models.last().unwrap().check(&store);
    let mut images = disk.take_images();
    images.push(disk.image());
    disk.freeze();
    (images, models)
}

#[test]
fn crash_at_any_sync_keeps_consistent_state() {
    let (images, models) = record_images(Calls::Syncs, 17);
    assert!(images.len() > 100, "{} images", images.len());
    check(&images, &models);
}

#[test]
fn crash_at_any_change_keeps_consistent_state() {
    let (images, models) = record_images(Calls::Changes, 9);
    check(&images, &models);
}

#[test]
fn crash_during_installation_keeps_old_or_new_state() {
    let sender = driven::open(&FaultyVolume::default()).unwrap();
    let disk = FaultyVolume::default();
    let receiver = driven::open(&disk).unwrap();
    let mut models = vec![Model::new(4)];
    disk.record_before(Calls::Changes);
    for seals in [3, 8] {
        let mut model = models.last().unwrap().clone();
        for _ in 0..seals {
            let batch = model.batch(12);
            driven::seal(&sender, &batch).unwrap();
            model.take(&batch);
        }
        driven::merge_all(&sender).unwrap();
        let checkpoint = sender.checkpoint().unwrap();
        driven::receive(&sender, &receiver, &checkpoint).unwrap();
        receiver.install(&checkpoint).unwrap();
        models.push(model);
        disk.mark(models.len() as u64 - 1);
    }
    models.last().unwrap().check(&receiver);
    let mut images = disk.take_images();
    images.push(disk.image());
    disk.freeze();
    check(&images, &models);
}

#[test]
fn crash_during_restore_leaves_full_or_empty_volume() {
    let sender = driven::open(&FaultyVolume::default()).unwrap();
    let mut model = Model::new(4);
    for _ in 0..10 {
        let batch = model.batch(12);
        driven::seal(&sender, &batch).unwrap();
        model.take(&batch);
    }
    let checkpoint = sender.checkpoint().unwrap();
    let identity = Identity {
        node_id: 1,
        cluster_id: "new".to_owned(),
        epoch: 2,
        format_version: FORMAT_VERSION,
    };
    let origin = Origin {
        cluster_id: "old".to_owned(),
        backup_id: "b".to_owned(),
        position: checkpoint.end_position,
        last_event_us: 1,
        notices: Vec::new(),
        first_group: "commands".into(),
    };
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    driven::receive(&sender, &store, &checkpoint).unwrap();
    disk.record_before(Calls::Changes);
    store.install_with_identity(&checkpoint, &identity, &origin).unwrap();
    let mut images = disk.take_images();
    images.push(disk.image());
    disk.freeze();
    let mut founders = 0;
    for (number, image) in (0..).zip(&images) {
        for survival in survivals(number) {
            let store = driven::open(&image.crash(survival)).unwrap();
            let founded = store.identity();
            let model = if founded.is_some() { model.clone() } else { Model::new(4) };
            founders += u32::from(founded.is_some());
            assert!(founded.is_none_or(|founded| founded == identity), "image {number}");
            assert_eq!(store.origin().is_some(), store.identity().is_some(), "image {number}");
            assert!(model.is_at(&store), "image {number} with {survival:?}");
            model.check(&store);
            // An interrupted restore can be repeated, and a finished one cannot be overwritten.
            if store.identity().is_none() {
                driven::receive(&sender, &store, &checkpoint).unwrap();
                store.install_with_identity(&checkpoint, &identity, &origin).unwrap();
            } else {
                let other = Identity { cluster_id: "other".to_owned(), ..identity.clone() };
                store.install_with_identity(&checkpoint, &other, &origin).unwrap_err();
            }
            assert_eq!(store.identity().as_ref(), Some(&identity));
        }
    }
    assert!(
        founders > 0 && founders < 6 * u32::try_from(images.len()).unwrap(),
        "both outcomes must occur"
    );
}

#[test]
fn writes_to_frozen_volume_have_no_effect() {
    let disk = FaultyVolume::default();
    let store = driven::open(&disk).unwrap();
    let mut model = Model::new(4);
    let batch = model.batch(5);
    driven::seal(&store, &batch).unwrap();
    model.take(&batch);
    disk.freeze();
    assert!(driven::seal(&store, &model.clone().batch(5)).is_err());
    drop(store);
    for survival in survivals(1) {
        model.check(&driven::open(&disk.crash(survival)).unwrap());
    }
}

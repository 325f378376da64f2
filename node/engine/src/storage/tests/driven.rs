//! A store that tests seal, merge and reclaim, and a model of its expected state.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ring::digest;
use uuid::Uuid;

use super::sample::{self, Feed};
use crate::event::StoredRecord;
use crate::storage::SealHash;
use crate::storage::{
    Checkpoint, FileMeta, LogPosition, OpenError, Options, Reclaimed, RemovedPart, SealInput,
    SealedRecords, Share, Store, StoreError, keys,
};
use crate::testing::FaultyVolume;

/// The expected state of a store after a number of seals.
#[derive(Debug, Clone)]
pub struct Model {
    pub feed: Feed,
    pub seal: u64,
    pub records: Vec<StoredRecord>,
    pub index: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The keys of reclaimed events. They may still be in the runs after a crash.
    old_index: BTreeMap<Vec<u8>, Vec<u8>>,
    pub digest: [u8; 32],
}

/// The input of the next seal.
#[derive(Debug, Clone)]
pub struct Batch {
    pub seal: u64,
    pub start: u64,
    pub end: u64,
    pub records: Vec<StoredRecord>,
}

pub fn open(disk: &FaultyVolume) -> Result<Store, OpenError> {
    let options = Options { cache_bytes: 1 << 20 };
    Store::open(Arc::new(disk.clone()), &options, || Uuid::from_u128(7))
}

impl Model {
    pub fn new(streams: u64) -> Self {
        Self {
            feed: Feed::new(streams),
            seal: 0,
            records: Vec::new(),
            index: BTreeMap::new(),
            old_index: BTreeMap::new(),
            digest: [0; 32],
        }
    }

    /// The records of the next seal. With a `count` of 0, only the small state is sealed.
    pub fn batch(&mut self, count: u64) -> Batch {
        let start = self.feed.position;
        let records = self.feed.take(count);
        self.seal += 1;
        Batch { seal: self.seal, start, end: self.feed.position, records }
    }

    /// Adds a sealed batch to the model.
    pub fn take(&mut self, batch: &Batch) {
        let mut hashed = self.digest.to_vec();
        for stored in &batch.records {
            let bytes = stored.record.bytes();
            let (position, version) = (stored.first_position, stored.first_version);
            for number in [position, version, stored.epoch_us, 0, bytes.len() as u64] {
                hashed.extend(number.to_le_bytes());
            }
            hashed.extend_from_slice(bytes);
        }
        if hash_of(batch.seal) == SealHash::Blake3WithHeads {
            let heads = sample::index(&batch.records).into_iter().filter(|(key, _)| key[0] == b'H');
            hashed.extend(heads.flat_map(|(key, value)| [key, value].concat()));
        }
        hashed.extend_from_slice(&state(batch.seal));
        self.digest = match hash_of(batch.seal) {
            SealHash::Sha256 => {
                digest::digest(&digest::SHA256, &hashed).as_ref().try_into().unwrap()
            }
            SealHash::Blake3 | SealHash::Blake3WithHeads => blake3::hash(&hashed).into(),
        };
        self.index.extend(sample::index(&batch.records));
        self.records.extend(batch.records.iter().cloned());
    }

    /// Removes the versions of a stream below `first_version` from the model.
    pub fn reclaim(&mut self, stream: &str, first_version: u64) {
        self.records = std::mem::take(&mut self.records)
            .into_iter()
            .filter_map(|stored| {
                let first = stored.first_version + u64::from(stored.removed);
                if stored.record.stream_id() != stream || first >= first_version {
                    return Some(stored);
                }
                let removed = (first_version - first) as u32;
                let record = stored.record.without_first_events(removed)?;
                Some(StoredRecord { record, removed: stored.removed + removed, ..stored })
            })
            .collect();
        let left = sample::index(&self.records);
        for (key, value) in std::mem::take(&mut self.index) {
            let is_kept = keys::head_stream(&key).is_some() || left.contains_key(&key);
            let index = if is_kept { &mut self.index } else { &mut self.old_index };
            index.insert(key, value);
        }
    }

    /// Checks that no run has a key of a reclaimed event.
    pub fn check_keys(&self, store: &Store) {
        for layer in &store.sealed().layers {
            for entry in layer.run.entries().unwrap() {
                let (key, _) = entry.unwrap();
                assert!(self.index.contains_key(&key[..]), "{key:?} must have left the index");
            }
            let count = |file: &SealedRecords| file.reader.events(&file.positions).unwrap();
            let events: u64 = layer.records.iter().map(count).sum();
            let positions = layer.positions.end - layer.positions.start;
            assert_eq!(layer.run.missing().unwrap(), positions - events);
        }
    }

    /// Whether the store has the state of this model.
    pub fn is_at(&self, store: &Store) -> bool {
        let (checkpoint, sealed) = store.checkpoint_and_sealed();
        let files = sealed.layers.iter().flat_map(|layer| &layer.records);
        let records = files.flat_map(|file| file.reader.entries().unwrap().map(Result::unwrap));
        checkpoint.map_or(0, |checkpoint| checkpoint.seal) == self.seal
            && records.eq(self.records.iter().cloned())
    }

    /// Compares all data of the store with the model.
    pub fn check(&self, store: &Store) {
        let (checkpoint, sealed) = store.checkpoint_and_sealed();
        if self.seal == 0 {
            assert_eq!(checkpoint, None);
            return;
        }
        let checkpoint = checkpoint.expect("a store after a seal has a checkpoint");
        assert_eq!((checkpoint.seal, checkpoint.end_position), (self.seal, self.feed.position));
        assert_eq!(checkpoint.state, state(self.seal));
        assert_eq!(checkpoint.digest, self.digest, "the digest of the contents");
        assert_eq!(Checkpoint::decode(&checkpoint.encode()).unwrap(), *checkpoint);

        let mut index = BTreeMap::new();
        let mut records = Vec::new();
        let mut end = 0;
        for layer in &sealed.layers {
            assert_eq!(layer.positions.start, end, "layers follow each other");
            end = layer.positions.end;
            layer.run.verify().unwrap();
            for entry in layer.run.entries().unwrap() {
                let (key, value) = entry.unwrap();
                index.insert(key.to_vec(), value.to_vec());
            }
            for file in &layer.records {
                file.reader.verify().unwrap();
                let stored: Vec<_> = file.reader.entries().unwrap().map(Result::unwrap).collect();
                let events = stored.iter().map(|stored| u64::from(stored.record.events_len()));
                assert_eq!(file.reader.events(&file.positions).unwrap(), events.sum::<u64>());
                records.extend(stored);
            }
        }
        index.retain(|key, value| self.old_index.get(key) != Some(&*value));
        assert_eq!(end, self.feed.position);
        assert_eq!(index, self.index, "the index");
        assert_eq!(records, self.records, "the records");
        for position in (0..self.feed.position).step_by(7) {
            let layer = sealed.layers.iter().find(|layer| layer.positions.contains(&position));
            let layer = layer.expect("layers cover all positions");
            let found = layer.record_at_or_after(position).unwrap();
            let expected = self.records.iter().find(|stored| stored.end_position() > position);
            let in_layer = |stored: &&StoredRecord| stored.first_position < layer.positions.end;
            assert_eq!(found.as_ref(), expected.filter(in_layer));
        }
    }
}

pub fn state(seal: u64) -> Bytes {
    format!("state after seal {seal}").into()
}

pub fn seal(store: &Store, batch: &Batch) -> Result<Arc<Checkpoint>, StoreError> {
    store.seal(SealInput {
        seal: batch.seal,
        positions: batch.start..batch.end,
        applied: LogPosition { term: 1, index: batch.seal * 10 },
        membership: Bytes::from_static(b"membership"),
        state: state(batch.seal),
        local_state: || Bytes::from_static(b"local"),
        records: batch.records.iter().cloned(),
        index: sample::index(&batch.records),
        keys: Arc::default(),
        hash: hash_of(batch.seal),
    })
}

/// Executes all merges that are due.
pub fn merge_all(store: &Store) -> Result<u64, StoreError> {
    let mut merges = 0;
    while let Some(plan) = store.merge_due() {
        store.merge(&plan)?;
        merges += 1;
    }
    Ok(merges)
}

/// Reclaims the versions of a stream below `first_version`. Returns the results for all rewritten record files.
pub fn reclaim(
    store: &Store,
    stream: &str,
    first_version: u64,
) -> Result<Vec<Reclaimed>, StoreError> {
    let Some(checkpoint) = store.checkpoint() else { return Ok(Vec::new()) };
    let removed_part = |stored: &StoredRecord| {
        let is_removed = stored.record.stream_id() == stream;
        Ok(RemovedPart::before(if is_removed { first_version } else { 0 }))
    };
    let mut rewritten = Vec::new();
    for records in &checkpoint.records {
        let file = &records.file.name;
        let reclaimed = store.reclaim_records(file, Share::Any, &removed_part)?;
        rewritten.extend(Some(reclaimed).filter(|reclaimed| reclaimed.rewritten));
    }
    for run in &checkpoint.runs {
        store.reclaim_run(&run.file.name, Share::Any)?;
    }
    Ok(rewritten)
}

/// The paths of all files except the catalogue.
pub fn paths(disk: &FaultyVolume) -> Vec<String> {
    let files = disk.files().into_iter().map(|(path, _)| path);
    files.filter(|path| path != "store.redb").collect()
}

/// The sorted names of the state's files.
pub fn named(store: &Store) -> Vec<String> {
    let checkpoint = store.checkpoint();
    let files = checkpoint.iter().flat_map(|checkpoint| checkpoint.files());
    let mut names: Vec<_> = files.map(|file| file.name.clone()).collect();
    names.sort_unstable();
    names
}

/// Receives all files of a checkpoint that this store lacks.
pub fn receive(
    from: &Store,
    to: &Store,
    checkpoint: &Checkpoint,
) -> Result<Vec<FileMeta>, StoreError> {
    let missing = to.missing_files(checkpoint);
    for meta in &missing {
        let file = from.open_for_sending(meta)?.expect("the sender has it");
        let mut staged = to.stage(meta)?;
        let mut rest = vec![0; (meta.bytes - staged.received()) as usize];
        file.read_at(staged.received(), &mut rest)?;
        for piece in rest.chunks(1000) {
            staged.write(piece)?;
        }
        staged.finish()?;
    }
    Ok(missing)
}

/// The store reaches feature level 8 after its second seal, and level 9 after the next.
const fn hash_of(seal: u64) -> SealHash {
    match seal {
        0..=2 => SealHash::Sha256,
        3 => SealHash::Blake3,
        _ => SealHash::Blake3WithHeads,
    }
}

//! Files of releases up to 0.2.4 have no chain of checksums. Their digests identify them.

use std::sync::Arc;

use ring::digest::{SHA256, digest};

use super::driven;
use super::store::sealed;
use super::swapped::{
    FOOTER_BYTES, assert_damaged, files_of, lookalikes, noise, overwrite_blocks, run_key,
    write_noise,
};
use crate::event::{EventDraft, StoredRecord, encode_record};
use crate::limits::{DIGEST_CHECK_QUICK_ATTEMPTS, UNSTAMPED_RUN_CHECK_BYTES_MAX};
use crate::storage::block::{self, HEADER_BYTES, Header};
use crate::storage::table::retain_saved_checksums;
use crate::storage::volume::Volume as _;
use crate::storage::{
    Checkpoint, FileMeta, Files, RecordsMeta, RecordsReader, RecordsWriter, RemovedPart, RunReader,
    Sealed, Share, StoreError, names,
};
use crate::testing::{Calls, Fault, FaultyVolume, Survival};

/// The bytes of a footer that release 0.2.4 uses, without its checksum.
const OLDER_FOOTER_BYTES: usize = 119;
const SMALL: usize = 1 << 16;
const LARGE: usize = UNSTAMPED_RUN_CHECK_BYTES_MAX as usize;
const KEYS: u64 = 8;

/// Gives a file the footer and the name that it would have in release 0.2.4.
fn make_older(disk: &FaultyVolume, name: &str) -> String {
    let contents = disk.contents(name);
    let offset = contents.len() - FOOTER_BYTES;
    let mut footer = contents[offset..][..OLDER_FOOTER_BYTES].to_vec();
    footer.resize(FOOTER_BYTES - 4, 0);
    footer.extend(crc32c::crc32c(&footer).to_le_bytes());
    disk.overwrite(name, offset, &footer);
    let digest = *digest(&SHA256, &disk.contents(name)).as_ref().first_chunk().unwrap();
    let (prefix, _stamp_and_digest) = name.rsplit_once("-s").unwrap();
    let older = format!("{prefix}-{:016x}", u64::from_be_bytes(digest));
    disk.rename(name, &older).unwrap();
    older
}

#[test]
fn pieces_of_an_older_file_cover_it() {
    let disk = FaultyVolume::default();
    let name = make_older(&disk, &write_noise(&disk, 1, 30, 5_000));
    let contents = bytes::Bytes::from(disk.contents(&name));
    let file = FileMeta { name, bytes: contents.len() as u64, digest: [0; 32] };
    let mut pending = vec![crate::storage::table::Piece::FOOTER];
    let mut covered = 0;
    while let Some(piece) = pending.pop() {
        let range = piece.range(&file);
        let stored = contents.slice(range.start as usize..range.end as usize);
        covered += stored.len();
        pending.extend(piece.check(&file, &stored).unwrap());
    }
    assert_eq!(covered, contents.len());
}

fn checksums_path(run: &str) -> String {
    names::checksums_path(names::Label::of(run).digest.unwrap())
}

/// Two runs with other values, but equal footers and equal sizes of all blocks.
struct Twins {
    disk: FaultyVolume,
    files: Files,
    own: String,
    other: String,
}

impl Twins {
    fn new(value_bytes: usize) -> Self {
        let disk = FaultyVolume::default();
        let write = |seed| write_noise(&disk, seed, KEYS, value_bytes / KEYS as usize);
        let [own, other] = [1, 2].map(|seed| make_older(&disk, &write(seed)));
        let footer = |name| *disk.contents(name).last_chunk::<FOOTER_BYTES>().unwrap();
        assert_eq!(footer(&own), footer(&other));
        Self { files: files_of(&disk), disk, own, other }
    }

    fn reader(&self, name: &str) -> RunReader {
        RunReader::new(&self.files, name, self.disk.contents(name).len() as u64)
    }

    fn swap(&self) {
        overwrite_blocks(&self.disk, &self.own, &self.other);
    }

    /// Runs the checks in the background, and returns the reported files.
    fn finish_checks(&self) -> Vec<String> {
        while let Some(mut check) = self.files.digest_checks().begin_next() {
            while check.advance() {}
        }
        self.files.reports().take().into_iter().collect()
    }
}

#[test]
fn other_run_is_refused_on_first_use() {
    for bytes in [SMALL, LARGE] {
        let twins = Twins::new(bytes);
        twins.swap();
        let reader = twins.reader(&twins.own);
        assert_damaged(reader.may_contain(&run_key(0)), &twins.own);
        assert_damaged(reader.may_have_id(&[0; 16]), &twins.own);
        assert_damaged(reader.confirm_digest(), &twins.own);
    }
}

#[test]
fn saved_checksums_replace_the_next_check() {
    let twins = Twins::new(LARGE);
    let expected = twins.reader(&twins.own).get(&run_key(1)).unwrap();
    // A check would meet this.
    twins.disk.overwrite(&twins.own, 0, b"damage");
    let restarted = twins.reader(&twins.own);
    restarted.confirm_digest().unwrap();
    assert_eq!(restarted.get(&run_key(1)).unwrap(), expected);
    assert!(twins.finish_checks().is_empty());
    twins.swap();
    assert_damaged(twins.reader(&twins.own).get(&run_key(1)), &twins.own);
}

#[test]
fn saved_checksums_accept_no_other_footer() {
    let twins = Twins::new(LARGE);
    twins.reader(&twins.own).len().unwrap();
    let contents = twins.disk.contents(&twins.own);
    let offset = contents.len() - FOOTER_BYTES;
    let mut footer = contents[offset..][..FOOTER_BYTES - 4].to_vec();
    footer[OLDER_FOOTER_BYTES - 1] ^= 1;
    footer.extend(crc32c::crc32c(&footer).to_le_bytes());
    twins.disk.overwrite(&twins.own, offset, &footer);
    assert_damaged(twins.reader(&twins.own).len(), &twins.own);
}

#[test]
fn invalid_saved_checksums_are_written_again() {
    let twins = Twins::new(LARGE);
    let [intact, foreign] = [&twins.own, &twins.other].map(|name| {
        twins.reader(name).len().unwrap();
        twins.disk.contents(&checksums_path(name))
    });
    let path = checksums_path(&twins.own);
    let mut changed = intact.clone();
    changed[0] ^= 1;
    for invalid in [foreign, changed, intact[..9].to_vec(), vec![0; intact.len()], Vec::new()] {
        twins.disk.remove(&path).unwrap();
        twins.disk.create(&path).unwrap().write_at(0, &invalid).unwrap();
        twins.reader(&twins.own).get(&run_key(0)).unwrap().unwrap();
        assert_eq!(twins.disk.contents(&path), intact);
    }
}

#[test]
fn checksums_of_received_run_are_saved_while_needed() {
    let twins = Twins::new(LARGE);
    let contents = twins.disk.contents(&twins.own);
    let digest = *digest(&SHA256, &contents).as_ref().first_chunk().unwrap();
    let file = FileMeta { name: twins.own.clone(), bytes: contents.len() as u64, digest };
    let (disk, store, _model) = sealed(1);
    let mut staged = store.stage(&file).unwrap();
    staged.write(&contents).unwrap();
    staged.finish().unwrap();
    retain_saved_checksums(&disk, [&file].into_iter());
    twins.reader(&twins.own).len().unwrap();
    let path = checksums_path(&twins.own);
    assert_eq!(disk.contents(&path), twins.disk.contents(&path));
    store.remove_unlisted_files().unwrap();
    assert!(disk.open(&path).is_err());
}

#[test]
fn scan_of_large_run_refuses_other_blocks() {
    let twins = Twins::new(LARGE);
    let reader = twins.reader(&twins.own);
    let scan = || reader.share().entries()?.try_for_each(|entry| entry.map(drop));
    scan().unwrap();
    twins.swap();
    assert_damaged(scan(), &twins.own);
    assert_damaged(reader.get(&run_key(0)), &twins.own);
}

#[test]
fn start_compares_large_runs() {
    let twins = Twins::new(LARGE);
    twins.swap();
    let mut sealed = Sealed::default();
    sealed.key_runs = vec![Arc::new(twins.reader(&twins.own))];
    sealed.identify_recent_files();
    assert_eq!(twins.files.reports().take(), [twins.own.clone()].into());
    assert_damaged(sealed.key_runs[0].get(&run_key(0)), &twins.own);
}

#[test]
fn checked_run_refuses_other_blocks() {
    for bytes in [SMALL, LARGE] {
        let twins = Twins::new(bytes);
        let reader = twins.reader(&twins.own);
        reader.get(&run_key(0)).unwrap().unwrap();
        assert!(twins.finish_checks().is_empty());
        reader.verify().unwrap();
        twins.swap();
        assert_damaged(reader.get(&run_key(1)), &twins.own);
        assert_damaged(reader.verify(), &twins.own);
    }
}

#[test]
fn salvaged_run_notices_another_footer() {
    let twins = Twins::new(SMALL);
    twins.files.digest_checks().salvage_runs();
    twins.disk.overwrite(&twins.own, 0, b"damage");
    let reader = twins.reader(&twins.own);
    reader.len().unwrap();
    twins.disk.overwrite(&twins.own, reader.bytes() as usize - 5, b"other");
    assert_damaged(reader.get(&run_key(1)), &twins.own);
}

#[test]
fn check_ends_with_the_last_reader() {
    let disk = FaultyVolume::default();
    let files = files_of(&disk);
    let reader = RecordsReader::of(&files, &write_records(&disk, 1_000, 1));
    reader.at_or_after(0).unwrap();
    let mut check = files.digest_checks().begin_next().unwrap();
    assert!(check.advance());
    drop(reader);
    assert!(!check.advance());
}

#[test]
fn failed_read_does_not_skip_the_check() {
    let twins = Twins::new(SMALL);
    let attempts = u64::from(DIGEST_CHECK_QUICK_ATTEMPTS);
    let open_with_failures = |times| {
        let reader = twins.reader(&twins.own);
        // The first calls open the file, and read its size and its footer.
        twins.disk.fail(Calls::Reads, 3, times, Fault::Eio);
        let is_served = reader.len().is_ok();
        (reader, is_served)
    };
    for (times, reports) in [(attempts - 1, 0), (10 * attempts, 1), (u64::MAX, 1)] {
        let (reader, is_served) = open_with_failures(times);
        assert_eq!(is_served, times < attempts, "{times}");
        assert_eq!(twins.files.reports().take().len(), reports, "{times}");
        twins.finish_checks();
        assert_eq!(reader.len().is_ok(), times < u64::MAX, "{times}");
    }
    twins.swap();
    for times in [attempts - 1, attempts] {
        let (reader, is_served) = open_with_failures(times);
        assert!(!is_served, "{times}");
        twins.finish_checks();
        assert_damaged(reader.len(), &twins.own);
    }
}

#[test]
fn scan_returns_no_key_out_of_order() {
    let twins = Twins::new(LARGE);
    let contents = twins.disk.contents(&twins.own);
    let bytes = HEADER_BYTES + Header::read(&contents).unwrap().stored_bytes;
    let mut first_block = Vec::new();
    block::copy(&contents[..bytes], bytes as u64, &mut first_block);
    twins.disk.overwrite(&twins.own, bytes, &first_block);
    // Otherwise the digest would refuse the file first.
    twins.disk.overwrite(&twins.own, 2 * bytes, b"damage");
    twins.files.digest_checks().salvage_runs();
    let mut entries = twins.reader(&twins.own).entries().unwrap();
    entries.next().unwrap().unwrap();
    assert_damaged(entries.next().unwrap().map(drop), &twins.own);
}

#[test]
fn damage_hides_no_blocks_of_another_run() {
    for bytes in [SMALL, LARGE] {
        let twins = Twins::new(bytes);
        twins.swap();
        twins.disk.overwrite(&twins.own, 0, b"damage");
        let reader = twins.reader(&twins.own);
        assert_damaged(reader.get(&run_key(1)), &twins.own);
        assert_damaged(reader.may_contain(&run_key(1)), &twins.own);
        assert_damaged(reader.may_have_id(&[0; 16]), &twins.own);
        assert_damaged(reader.entries().map(drop), &twins.own);
    }
}

#[test]
fn salvage_reads_intact_blocks_beside_damage() {
    let twins = Twins::new(SMALL);
    twins.files.digest_checks().salvage_runs();
    let expected = twins.reader(&twins.own).get(&run_key(1)).unwrap();
    twins.disk.overwrite(&twins.own, 0, b"damage");
    assert_eq!(twins.reader(&twins.own).get(&run_key(1)).unwrap(), expected);
    assert_eq!(twins.finish_checks(), [&*twins.own]);
}

#[test]
fn reclaim_waits_for_repair_of_damaged_run() {
    for is_damaged in [false, true] {
        let (disk, store, _model) = sealed(1);
        let mut older = Checkpoint::clone(&store.checkpoint().unwrap());
        let run = &mut older.runs[0].file;
        let copy = disk.crash(Survival::Everything);
        run.name = make_older(&copy, &run.name);
        let contents = copy.contents(&run.name);
        run.digest = *digest(&SHA256, &contents).as_ref().first_chunk().unwrap();
        let mut staged = store.stage(run).unwrap();
        staged.write(&contents).unwrap();
        staged.finish().unwrap();
        store.replace_files(&older, || ()).unwrap();
        drop(store);

        let run = &older.runs[0].file.name;
        if is_damaged {
            disk.overwrite(run, 0, b"damage");
        }
        let store = driven::open(&disk).unwrap();
        store.digest_checks().salvage_runs();
        let removes_all = |_: &StoredRecord| Ok(RemovedPart::before(u64::MAX));
        let reclaimed =
            store.reclaim_records(&older.records[0].file.name, Share::Any, &removes_all);
        let failed_file = reclaimed.as_ref().err().map(StoreError::damaged_file);
        assert_eq!(failed_file, is_damaged.then_some(Some(run.as_str())));
        assert_eq!(store.checkpoint().unwrap().records.len(), usize::from(is_damaged));
        if is_damaged {
            // The removals in memory may come from a salvaged block, so the repair is not enough.
            let mut staged = store.stage(&older.runs[0].file).unwrap();
            staged.write(&contents).unwrap();
            staged.finish().unwrap();
            store.replace_files(&older, || ()).unwrap();
            let reclaimed =
                store.reclaim_records(&older.records[0].file.name, Share::Any, &removes_all);
            assert!(matches!(reclaimed, Err(StoreError::Salvaged)), "{reclaimed:?}");
        }
    }
}

#[test]
fn positions_identify_records() {
    let (disk, [file, other]) = lookalikes(names::RECORDS_FOLDER);
    let files = files_of(&disk);
    let [own, other] = [&file, &other].map(|it| make_older(&disk, &it.name));
    RecordsReader::new(&files, &own, file.bytes).verify().unwrap();

    // The digest in this name raises no objection, like that of a large file before its check.
    let [(positions, _), (_, digest)] = [&own, &other].map(|it| it.rsplit_once('-').unwrap());
    let wrong = format!("{positions}-{digest}");
    disk.rename(&other, &wrong).unwrap();
    assert_damaged(RecordsReader::new(&files, &wrong, file.bytes).len(), &wrong);
}

/// A record file with a block for each event. The sizes of the blocks do not depend on the time.
fn write_records(disk: &FaultyVolume, events: u64, epoch_us: u64) -> RecordsMeta {
    let positions = 0..events;
    let path = format!("{}-s", names::records_prefix(&positions));
    disk.make_folder(names::RECORDS_FOLDER).unwrap();
    let mut writer = RecordsWriter::create(disk, &path).unwrap();
    let data = noise(epoch_us, 9_000);
    for position in positions.clone() {
        let event = EventDraft::new(uuid::Uuid::max(), "Noted", &data);
        let stored = StoredRecord {
            record: encode_record("stream", &[event]).unwrap(),
            first_position: position,
            first_version: position,
            epoch_us: epoch_us + position,
            removed: 0,
        };
        writer.push(&stored).unwrap();
    }
    let written = writer.finish().unwrap().file;
    let file =
        FileMeta { name: make_older(disk, &path), bytes: written.bytes, digest: written.digest };
    RecordsMeta { file, positions, epochs_us: epoch_us..=epoch_us + events - 1 }
}

/// The digest decides nothing here: the small file also has a broken block, and the large one awaits its check.
#[test]
fn times_identify_records_of_a_twin_store() {
    for events in [3, 1_000] {
        let disk = FaultyVolume::default();
        let [own, twin] = [100_000, 100_001].map(|epoch_us| write_records(&disk, events, epoch_us));
        let reader = |meta| RecordsReader::of(&files_of(&disk), meta);
        disk.overwrite(&own.file.name, 0, &disk.contents(&twin.file.name)[..12_000]);
        let overwritten = reader(&own);
        assert_damaged(overwritten.at_or_after(0).map(drop), &own.file.name);
        for position in 2..events {
            let stored = overwritten.at_or_after(position).unwrap().unwrap();
            assert_eq!(stored.epoch_us, 100_000 + position);
        }
        let replaced = RecordsMeta { file: twin.file, ..own.clone() };
        assert_damaged(reader(&replaced).len(), &replaced.file.name);
    }
}

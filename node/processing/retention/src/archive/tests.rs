use std::sync::Arc;

use object_store::memory::InMemory;
use reckon_backup::Repository;
use reckon_base::environment::Environment;
use reckon_base::limits::ARCHIVE_CALL_TIMEOUT;
use reckon_base::metrics::Metrics;
use reckon_engine::engine::archives::{Archive, ArchiveObject, Indexed, JournalEntry};
use reckon_engine::engine::{
    Command, Expectation, LogPosition, SharedEngine, StateReader, StreamAppend, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use tokio::time::Instant;
use uuid::Uuid;

use super::*;

/// A store whose stream `a` has six events with this many bytes of data.
fn store(bytes: usize) -> StateReader {
    let data = vec![b'x'; bytes];
    let drafts: Vec<_> =
        (0..6).map(|id| EventDraft::new(Uuid::from_u128(id), "happened", &data)).collect();
    let record = encode_record("a", &drafts).unwrap();
    let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
    let group = encode_group(
        7,
        &[Command::Append { appends, condition: None, checks: Vec::new() }.encode()],
    );
    let engine = SharedEngine::default();
    engine.write().apply_group(&group, LogPosition { term: 1, index: 1 }).unwrap();
    StateReader::new(engine)
}

fn pack(bytes: usize) -> Packed {
    let mut batch = Batch::default();
    assert_eq!(batch.add(&store(bytes), "a", 0..3).unwrap(), Added::All);
    batch.finish("own".to_owned(), 1, Uuid::nil()).unwrap().unwrap()
}

fn in_memory() -> Archiver {
    let archives = Some(Repository::of(Arc::new(InMemory::new())));
    let metrics = Metrics::new("tested").archives().clone();
    Archiver::new(Environment::system(), archives, metrics)
}

#[test]
fn full_batch_ends_within_a_stream() {
    let mut batch = Batch::default();
    let added = batch.add(&store(1_000_000), "a", 0..6).unwrap();
    assert_eq!((added, batch.is_full()), (Added::Before { version: 5, epoch_us: 7 }, true));
}

#[test]
fn batch_refuses_an_incomplete_range() {
    let mut batch = Batch::default();
    assert_eq!(batch.add(&store(1), "a", 4..8).unwrap(), Added::Changed);
    assert!(batch.finish("own".to_owned(), 1, Uuid::nil()).unwrap().is_none());
}

#[tokio::test]
async fn existing_object_is_never_replaced() {
    let archiver = in_memory();
    let first = archiver.write_verified(pack(1)).await.unwrap().remove(0);
    let refused = archiver.write_verified(pack(2)).await.unwrap_err();
    assert!(matches!(refused, ArchiveError::Unverified { .. }), "{refused}");
    let deadline = Instant::now() + ARCHIVE_CALL_TIMEOUT;
    let page = archiver.download(&first, 2, deadline).await.unwrap().take_page();
    assert_eq!((page.len(), page[0].version, page[0].event().data), (1, 2, b"x".as_slice()));
}

#[tokio::test(start_paused = true)]
async fn unanswered_call_ends_at_its_deadline() {
    let deadline = Instant::now() + ARCHIVE_CALL_TIMEOUT;
    let result = in_memory().within::<()>(deadline, std::future::pending()).await;
    assert!(matches!(result, Err(ArchiveError::Timeout)));
}

#[test]
fn sweep_skips_other_stores_and_epochs() {
    use JournalEntry::{Deletion, Upload};
    let object = |cluster_id: &str, epoch| ArchiveObject {
        cluster_id: cluster_id.to_owned(),
        epoch,
        ..ArchiveObject::default()
    };
    let made_at = |ms| uuid::Builder::from_unix_timestamp_millis(ms, &[0; 10]).into_uuid();
    for (entry, epoch_us, is_swept) in [
        (Upload(object("own", 2)), 11, true),
        (Upload(object("own", 2)), 9, false),
        (Upload(object("own", 1)), 11, false),
        (Upload(object("origin", 2)), 11, false),
        (Deletion(object("own", 1)), 11, true),
        (Deletion(object("origin", 2)), 11, false),
        (Deletion(ArchiveObject { id: made_at(0), ..object("own", 2) }), 11, false),
        (Deletion(ArchiveObject { id: made_at(1), ..object("own", 2) }), 11, true),
    ] {
        let indexed = Indexed { version: 0, epoch_us, entry };
        let succession =
            reckon_engine::engine::Succession { branched_us: 10, ..Default::default() };
        assert_eq!(
            sweep::own_object(&indexed, "own", 2, 10, &succession).is_some(),
            is_swept,
            "{indexed:?}"
        );
    }
}

#[test]
fn fuzzed_objects_are_detected() {
    let Packed { bytes, object, archives } = pack(5);
    let directory = object.directory;
    format::verify(&bytes, &directory, &archives).unwrap();
    for at in 0..(directory.offset + directory.compressed_bytes) as usize {
        let mut mutated = bytes.clone();
        mutated[at] ^= 1 << (at % 8);
        assert!(format::verify(&mutated, &directory, &archives).is_err(), "{at}");
        assert!(format::verify(&bytes[..at], &directory, &archives).is_err(), "{at}");
    }
}

/// The digests are correct, so the decoder of events sees the mutations.
#[test]
fn fuzzed_archived_events_never_panic() {
    let Packed { bytes, object, archives } = pack(5);
    let valid = zstd::bulk::decompress(&bytes[..object.directory.offset as usize], 1_000).unwrap();
    let decode = |original: &[u8]| {
        let mut compressed = Vec::new();
        let frame = format::put_frame(&mut compressed, original).unwrap();
        Events::decode(&Archive { frame, ..archives[0].clone() }, &compressed)
    };
    for at in 0..valid.len() {
        assert!(decode(&valid[..at]).is_err(), "{at}");
        for bit in 0..8 {
            let mut mutated = valid.clone();
            mutated[at] ^= 1 << bit;
            if let Ok(mut events) = decode(&mutated) {
                assert_eq!(events.take_page().len(), 3);
            }
        }
    }
}

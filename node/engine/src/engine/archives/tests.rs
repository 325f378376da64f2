use std::ops::Range;
use std::sync::Arc;

use uuid::Uuid;

use super::*;
use crate::engine::{
    Command, CutOutcome, Expectation, FeatureLevel, LogPosition, Outcome, Scavenge, SharedEngine,
    StateReader, StreamAppend, StreamCut, encode_group,
};
use crate::event::{EventDraft, encode_record};

struct Tested {
    engine: SharedEngine,
    reader: StateReader,
    applied: u64,
}

impl Tested {
    /// A store whose stream `a` has 20 events.
    fn new() -> Self {
        let engine = SharedEngine::default();
        let mut tested = Self { reader: StateReader::new(Arc::clone(&engine)), engine, applied: 0 };
        tested.apply(&Command::RaiseLevel(FeatureLevel::DATA));
        let drafts: Vec<_> =
            (0..20).map(|id| EventDraft::new(Uuid::from_u128(id), "happened", b"")).collect();
        let record = encode_record("a", &drafts).unwrap();
        let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
        tested.apply(&Command::Append { appends, condition: None, checks: Vec::new() });
        tested
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.applied += 1;
        let applied = LogPosition { term: 1, index: self.applied };
        let group = encode_group(1_000, &[command.encode()]);
        self.engine.write().apply_group(&group, applied).unwrap().remove(0)
    }

    fn journal(&mut self, entry: JournalEntry) -> u64 {
        match self.apply(&Command::Archive(ArchiveCommand::Journal(entry))) {
            Outcome::Archive(ArchiveOutcome::Journalled { version }) => version,
            other => panic!("{other:?}"),
        }
    }

    fn archive(&mut self, versions: Range<u64>, contiguous_from: u64) -> Outcome {
        let upload = self.journal(JournalEntry::Upload(ArchiveObject::default()));
        self.apply(&commit(upload, versions, contiguous_from))
    }
}

fn cut(stream_id: &str, versions: Range<u64>) -> Scavenge {
    let cut = StreamCut {
        stream_id: stream_id.to_owned(),
        first_version: versions.start,
        before_version: versions.end,
        first_epoch_us: None,
        needs_snapshot: false,
        holds: false,
    };
    Scavenge { subscription_changes: None, cuts: vec![cut] }
}

fn commit(upload: u64, versions: Range<u64>, contiguous_from: u64) -> Command {
    let archives = vec![Archive {
        stream_id: "a".to_owned(),
        first_version: versions.start,
        last_version: versions.end - 1,
        contiguous_from,
        ..Archive::default()
    }];
    Command::Archive(ArchiveCommand::Commit { upload, scavenge: cut("a", versions), archives })
}

#[test]
fn only_successful_cuts_are_indexed() {
    let mut tested = Tested::new();
    assert_eq!(tested.archive(0..5, 0), Outcome::Scavenged(vec![CutOutcome::Removed]));
    assert_eq!(tested.archive(0..7, 0), Outcome::Scavenged(vec![CutOutcome::Changed]));
    assert_eq!((tested.reader.events(), tested.reader.archive_count("a").unwrap()), (15, 1));
}

#[test]
fn commit_after_a_sweep_removes_nothing() {
    let mut tested = Tested::new();
    let upload = tested.journal(JournalEntry::Upload(ArchiveObject::default()));
    tested.journal(JournalEntry::Sweep);
    assert_eq!(
        tested.apply(&commit(upload, 0..5, 0)),
        Outcome::Archive(ArchiveOutcome::Superseded)
    );
    assert_eq!((tested.reader.events(), tested.reader.archive_count("a").unwrap()), (20, 0));
}

#[test]
fn ranges_reflect_gaps_and_deletions() {
    let mut tested = Tested::new();
    tested.archive(0..3, 0);
    tested.archive(3..6, 0);
    tested.apply(&Command::Scavenge(cut("a", 6..10)));
    tested.archive(10..12, 10);
    assert_eq!(tested.reader.archived_ranges("a", 9).unwrap(), [0..=5, 10..=11]);
    for (from, first) in [(2, Some(0)), (3, Some(3)), (7, Some(10)), (12, None)] {
        let found = tested.reader.archives("a", from, 1).unwrap().pop();
        assert_eq!(found.map(|it| it.entry.first_version), first, "{from}");
    }
    let (scavenge, objects) = (cut(&index_stream("a"), 0..1), vec![ArchiveObject::default()]);
    let delete = Command::Archive(ArchiveCommand::Delete { scavenge, objects });
    for _ in 0..2 {
        tested.apply(&delete);
        assert_eq!(tested.reader.archived_ranges("a", 9).unwrap(), [3..=5, 10..=11]);
        assert_eq!(tested.reader.archive_journal(9).unwrap().len(), 4);
    }
}

#[test]
fn fuzzed_archive_commands_never_panic() {
    let valid = commit(0, 0..5, 0).encode();
    for at in 0..valid.len() {
        assert!(Command::decode(&valid.slice(..at)).is_err());
        for bit in 0..8 {
            let mut mutated = valid.to_vec();
            mutated[at] ^= 1 << bit;
            if let Ok(command @ Command::Archive(_)) = Command::decode(&mutated.into()) {
                let mut tested = Tested::new();
                tested.journal(JournalEntry::Sweep);
                tested.apply(&command);
            }
        }
    }
}

//! Applies the commands about archives. Nothing changes before all files are read.

use std::collections::BTreeMap;

use super::entry::to_json;
use super::{Archive, ArchiveCommand, ArchiveOutcome, JOURNAL_STREAM, JournalEntry, index_stream};
use crate::engine::notice::notice_id;
use crate::engine::{CutOutcome, Engine, Head, Outcome, ReadError, Scavenge};
use crate::event::{EventDraft, encode_record};

const INDEX_TYPE: &str = "$EventsArchived";
const JOURNAL_TYPE: &str = "$ArchiveJournalled";

impl Engine {
    pub(in crate::engine) fn apply_archive(
        &mut self,
        command: ArchiveCommand,
    ) -> Result<Outcome, ReadError> {
        let journal = self.head(JOURNAL_STREAM)?;
        match command {
            ArchiveCommand::Journal(entry) => {
                let version = self.push_archive_entry(
                    JOURNAL_STREAM,
                    journal,
                    JOURNAL_TYPE,
                    &to_json(&entry),
                );
                Ok(Outcome::Archive(ArchiveOutcome::Journalled { version }))
            }
            ArchiveCommand::Commit { upload, scavenge, archives } => {
                if journal.is_none_or(|head| head.last_version() != Some(upload)) {
                    return Ok(Outcome::Archive(ArchiveOutcome::Superseded));
                }
                self.commit_archives(&scavenge, &archives)
            }
            ArchiveCommand::Delete { scavenge, objects } => {
                let outcome = self.scavenge(&scavenge)?;
                if matches!(&outcome, Outcome::Scavenged(cuts) if cuts.contains(&CutOutcome::Removed))
                {
                    for object in objects {
                        let data = to_json(&JournalEntry::Deletion(object));
                        self.push_archive_entry(JOURNAL_STREAM, journal, JOURNAL_TYPE, &data);
                    }
                }
                Ok(outcome)
            }
        }
    }

    fn commit_archives(
        &mut self,
        scavenge: &Scavenge,
        archives: &[Archive],
    ) -> Result<Outcome, ReadError> {
        let mut indexes = BTreeMap::new();
        for archive in archives {
            let index = index_stream(&archive.stream_id);
            let head = self.head(&index)?;
            indexes.insert(archive.stream_id.as_str(), (archive, index, head));
        }
        let outcome = self.scavenge(scavenge)?;
        if let Outcome::Scavenged(results) = &outcome {
            for (cut, result) in scavenge.cuts.iter().zip(results) {
                if *result == CutOutcome::Removed
                    && let Some((archive, index, head)) = indexes.remove(cut.stream_id.as_str())
                {
                    self.push_archive_entry(&index, head, INDEX_TYPE, &to_json(archive));
                }
            }
        }
        Ok(outcome)
    }

    /// Appends one event and returns its version. `head` is the stream's head before the command.
    fn push_archive_entry(
        &mut self,
        stream_id: &str,
        head: Option<Head>,
        event_type: &str,
        data: &[u8],
    ) -> u64 {
        let draft = EventDraft::new(notice_id(self.state.next_position), event_type, data);
        let record =
            encode_record(stream_id, &[draft]).expect("a stream name and one event make a record");
        let head = self.active.head_here(stream_id).copied().or(head);
        self.active.add_record_bytes(record.bytes().len());
        self.push(record, head)
    }
}

//! The changes that are received and not written yet, and the places between them at which a transaction may end. Pure.

use std::collections::VecDeque;

use reckon_api::v1::change_item::Kind;
use reckon_api::v1::{ChangeBatch, HistoryMark, ReaderCheckpoint};

use crate::limits::{BACKLOG_BYTES_MAX, CHANGE_OVERHEAD_BYTES, LONG_BACKLOG_BYTES};

/// A place between two atomic appends.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checkpoint {
    pub text: String,
    pub next_position: u64,
    pub caught_up: bool,
}

/// Consecutive events and removals.
#[derive(Debug, Default)]
pub struct Chunk {
    pub changes: Vec<Kind>,
    /// `None`: the transaction must continue with the next chunk.
    pub end: Option<Checkpoint>,
}

#[derive(Debug, Default)]
pub struct Backlog {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The last checkpoint that was taken.
    base: ReaderCheckpoint,
    /// The last change that was taken after it.
    open: Option<HistoryMark>,
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "most entries are events")]
enum Entry {
    /// With its memory.
    Change(Kind, usize),
    End(Checkpoint),
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub const fn is_long(&self) -> bool {
        self.bytes >= LONG_BACKLOG_BYTES
    }

    pub const fn is_full(&self) -> bool {
        self.bytes >= BACKLOG_BYTES_MAX
    }

    /// Drops erasures: they must not wait here, so the sink requests them separately.
    pub fn push(&mut self, batch: ChangeBatch) {
        let ChangeBatch { changes, checkpoint: text, next_position, caught_up, .. } = batch;
        for change in changes.into_iter().filter_map(|it| it.kind) {
            if !matches!(change, Kind::ErasedKeyId(_)) {
                let bytes = memory_of(&change);
                self.bytes += bytes;
                self.entries.push_back(Entry::Change(change, bytes));
            }
        }
        if !text.is_empty() {
            self.entries.push_back(Entry::End(Checkpoint { text, next_position, caught_up }));
        }
    }

    /// Takes at most `changes_max` changes, up to a checkpoint if there is one. Each of the positions `cuts` begins a
    /// new chunk.
    pub fn take(&mut self, changes_max: usize, cuts: &[u64]) -> Chunk {
        let (length, is_whole) = self.measure(changes_max, cuts);
        let (mut chunk, mut ended) =
            (Chunk { changes: Vec::with_capacity(length), end: None }, None);
        for entry in self.entries.drain(..length) {
            match entry {
                Entry::Change(change, bytes) => {
                    self.bytes -= bytes;
                    chunk.changes.push(change);
                }
                Entry::End(checkpoint) => ended = Some((checkpoint, chunk.changes.len())),
            }
        }
        self.open = chunk.changes.last().map_or(self.open, HistoryMark::of_change);
        if let Some((checkpoint, changes)) = ended {
            self.base = ReaderCheckpoint::parse(&checkpoint.text).unwrap_or_default();
            chunk.end = (changes == chunk.changes.len()).then_some(checkpoint);
        }
        if let Some(last) = self.open.take_if(|_| is_whole) {
            let (text, next_position) = (self.base.after(last).to_text(), last.position + 1);
            chunk.end.get_or_insert(Checkpoint { text, next_position, caught_up: false });
        }
        chunk
    }

    /// The number of entries in the next chunk, and whether it ends between two appends.
    fn measure(&self, changes_max: usize, cuts: &[u64]) -> (usize, bool) {
        let (mut open_us, mut whole, mut changes) = (self.open.map(|it| it.epoch_us), None, 0);
        let mut cut = None;
        for (index, entry) in self.entries.iter().enumerate() {
            let Entry::Change(change, _) = entry else {
                (open_us, whole) = (None, Some(index + 1));
                continue;
            };
            let (position, epoch_us) = place_of(change).unzip();
            // The events of an append have one time.
            if open_us.is_some() && open_us != epoch_us {
                whole = Some(index);
            }
            if changes == changes_max || cut.is_some_and(|cut| position >= Some(cut)) {
                return (whole.unwrap_or(index), whole.is_some());
            }
            cut = cuts.iter().copied().find(|&cut| Some(cut) > position);
            (open_us, changes) = (epoch_us, changes + 1);
        }
        (whole.unwrap_or(self.entries.len()), whole.is_some())
    }
}

impl Chunk {
    /// The first and the last position.
    pub fn positions(&self) -> Option<(u64, u64)> {
        let mut positions = self.changes.iter().filter_map(|change| Some(place_of(change)?.0));
        positions.next().map(|first| (first, positions.next_back().unwrap_or(first)))
    }
}

/// An estimate, in bytes.
pub fn memory_of(change: &Kind) -> usize {
    CHANGE_OVERHEAD_BYTES + change.encoded_len()
}

/// Position and time.
const fn place_of(change: &Kind) -> Option<(u64, u64)> {
    match change {
        Kind::Event(event) => Some((event.position, event.epoch_us)),
        Kind::Removal(removal) if removal.position > 0 => {
            Some((removal.position, removal.epoch_us))
        }
        Kind::Removal(_) | Kind::ErasedKeyId(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use reckon_api::v1;

    use super::*;

    /// A letter is an event with that time, and `|` a checkpoint. Spaces separate the chunks.
    fn chunks(received: &str, changes_max: usize, cuts: &[u64]) -> String {
        let (mut backlog, mut next_position) = (Backlog::default(), 0);
        for letter in format!("|{received}").bytes() {
            let mut batch = ChangeBatch { next_position, ..Default::default() };
            if letter == b'|' {
                batch.checkpoint =
                    ReaderCheckpoint { next_position, selection: 1, ..Default::default() }
                        .to_text();
            } else {
                let event_id = uuid::Uuid::max().to_string();
                let event = v1::Event {
                    event_id,
                    position: next_position,
                    epoch_us: letter.into(),
                    ..Default::default()
                };
                batch.changes.push(v1::ChangeItem { kind: Some(Kind::Event(event)) });
                next_position += 1;
            }
            backlog.push(batch);
        }
        backlog.take(0, &[]);
        let (mut shown, mut taken) = (Vec::new(), 0);
        while !backlog.is_empty() {
            let Chunk { changes, end } = backlog.take(changes_max, cuts);
            taken += changes.len() as u64;
            let mut text: String =
                changes.iter().map(|it| char::from(place_of(it).unwrap().1 as u8)).collect();
            if let Some(end) = end {
                let saved = ReaderCheckpoint::parse(&end.text).unwrap();
                assert_eq!((end.next_position, saved.next_position), (taken, taken));
                text.push('|');
            }
            shown.push(text);
        }
        assert_eq!(backlog.bytes, 0);
        shown.join(" ")
    }

    #[test]
    fn transactions_end_only_between_appends() {
        for (received, changes_max, cuts, expected) in [
            ("ab|cc|", 9, &[][..], "abcc|"),
            ("ab|cc", 9, &[], "ab| cc"),
            ("abbc|", 2, &[], "a| bb| c|"),
            ("aaaaab|", 2, &[], "aa aa ab|"),
            ("a|aa|", 2, &[], "a| aa|"),
            ("a|bcd|", 2, &[], "ab| cd|"),
            ("abbbc|", 9, &[2, 3], "a| b b bc|"),
            ("|||", 9, &[], ""),
        ] {
            assert_eq!(chunks(received, changes_max, cuts), expected, "{received}");
        }
    }
}

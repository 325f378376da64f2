//! Limits a page of a scavenge to the events that fit into one archive object.

use reckon_engine::engine::StateReader;

use super::cut::{Cut, Kept};
use super::job::Choice;
use crate::archive::{Added, ArchiveError, Batch};

/// The cuts of a page, and where the next page begins.
#[derive(Debug)]
pub(super) struct Chosen {
    pub choices: Vec<Choice>,
    /// The next page begins after this name; `None`: this is the last page.
    pub next_after: Option<String>,
    /// Whether the next page begins with the rest of the last stream.
    pub is_partial: bool,
}

impl Chosen {
    /// Reads the events to archive, and ends the page where the batch is full. The page began after the name `after`.
    pub fn pack(&mut self, reader: &StateReader, mut after: String) -> Result<Batch, ArchiveError> {
        let mut batch = Batch::default();
        for mut choice in std::mem::take(&mut self.choices) {
            if choice.events_to_archive() > 0 {
                if batch.is_full() {
                    self.next_after = Some(after);
                    break;
                }
                match batch.add(
                    reader,
                    &choice.stream_id,
                    choice.versions.first..choice.cut.before,
                )? {
                    Added::All => {}
                    Added::Changed => choice.cut.keep_from(choice.versions, 0, Kept::Changed),
                    Added::Before { version, epoch_us } => {
                        choice.cut = Cut { before: version, kept: None };
                        choice.first_epoch_us = Some(epoch_us);
                        self.choices.push(choice);
                        self.next_after = Some(after);
                        self.is_partial = true;
                        break;
                    }
                }
            }
            after.clone_from(&choice.stream_id);
            self.choices.push(choice);
        }
        Ok(batch)
    }
}

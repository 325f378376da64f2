//! The index of archived events. It consists of events in system streams, so it is sealed and backed up like them.
//!
//! - `$archive:<stream>` has one event for each archive of a stream, in the order of their versions. The command that
//!   removes the archived events also appends this event. Deleting archives truncates the stream.
//! - `$archives` is the journal of objects that may be unused: uploads, and objects of deleted archives. An upload can
//!   be committed only while it is the last entry. So an unused object of an earlier entry stays unused, and the leader
//!   can delete it.

mod apply;
mod command;
mod entry;
mod reader;
#[cfg(test)]
mod tests;

pub use command::{ArchiveCommand, ArchiveOutcome};
pub use entry::{Archive, ArchiveObject, Frame, Indexed, JournalEntry};

/// The system stream of objects that may be unused.
pub const JOURNAL_STREAM: &str = "$archives";
/// The prefix of the names of index streams.
pub const INDEX_PREFIX: &str = "$archive:";

/// The system stream that lists the archives of a stream.
pub fn index_stream(stream_id: &str) -> String {
    format!("{INDEX_PREFIX}{stream_id}")
}

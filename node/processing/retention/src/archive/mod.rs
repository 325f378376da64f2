//! Archives: events that scavenges have moved to an object store. `docs/archives.md` describes them for users.
//!
//! The leader adds the name of a new object to the replicated journal, writes the object, reads it back and checks it.
//! Then one command removes the events and indexes their archives. A sweep deletes only objects that the journal names,
//! so it never deletes objects of another store, also if that store had the same cluster id.

mod archiver;
mod batch;
mod copies;
mod error;
mod format;
mod sharing;
mod sweep;
#[cfg(test)]
mod tests;

pub use archiver::Archiver;
pub use batch::{Added, Batch, Packed};
pub use copies::{replacement_id, streams_with_copy};
pub use error::ArchiveError;
pub use format::{Damage, Events};

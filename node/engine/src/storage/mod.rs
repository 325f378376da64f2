//! The data folder of a node, except the Raft log: immutable sealed files, and the catalogue that lists the
//! files of the current state.
//!
//! This module does not depend on Raft, the network, the clock or the meaning of a stream's head: it handles
//! bytes and positions.

mod activity;
mod aside;
mod backend;
mod block;
pub mod blocking;
mod cache;
mod catalogue;
mod checkpoint;
mod entries;
mod error;
mod fence;
mod files;
mod filter;
mod guard;
mod handles;
mod high_water;
mod identity;
mod increment;
pub mod keys;
mod names;
pub mod pauses;
mod records;
mod recovery;
mod reports;
mod run;
mod scrub_record;
mod sealed;
mod standby;
mod store;
mod stream_cache;
mod table;
mod terms;
#[cfg(test)]
mod tests;
pub mod traces;
pub mod volume;
mod waiting;

pub use activity::RunningWrites;
pub use aside::{FOLDER as ASIDE_FOLDER, SetAside};
pub use cache::BlockCache;
pub use catalogue::{CatalogueError, FILE_NAME as CATALOGUE_FILE};
pub use checkpoint::{Checkpoint, CorruptCheckpoint, FileMeta, LogPosition, RecordsMeta, RunMeta};
pub use error::{ReadError, WriteError};
pub use fence::Fence;
pub use files::Files;
pub use filter::{FixedFilter, Probe};
pub use guard::Poison;
pub use identity::{FORMAT_VERSION, Identity, Origin};
pub use increment::Increment;
pub use names::LOG_FOLDER;
pub(crate) use records::LastBlock;
pub use records::{Amount, RecordsEntries, RecordsReader, RecordsSummary, RecordsWriter};
pub use recovery::Recovery;
pub use run::{RunEntries, RunReader, RunWriter};
pub use scrub_record::{ScrubCursor, ScrubRecord};
pub use sealed::{Sealed, SealedLayer, SealedRecords};
pub use standby::{Standby, StandbyPromotion};
pub use store::{
    CACHE_BYTES_DEFAULT, FileCheck, Interruption, KeyEntries, MergePlan, OpenError, Options, Pin,
    Rebuild, RebuildStep, Rebuilt, Reclaimed, RemovedPart, RemovedPartOf, ScrubPass, ScrubStep,
    SealHash, SealInput, SealedFile, Share, Staged, Store, StoreError,
};
pub(crate) use stream_cache::StreamCache;
pub use table::{DigestCheck, DigestChecks, Summary};
pub use terms::EntryMark;
pub(crate) use waiting::read_lock;
pub use waiting::without_waiting;

//! Backups: copies of the sealed state in a repository, and restores of new stores from them.
//!
//! A checkpoint is a list of immutable files with their digests. A backup consists of this list, its
//! manifest, and the files that the repository does not have yet. The manifest is written last: the backup
//! exists once its manifest does. A continuous backup adds an increment for each later seal, and a
//! standby follows these. `docs/backups.md` describes backups for users.
//!
//! This module does not depend on Raft or requests. Its callers pass a pinned checkpoint to back up, or an
//! empty volume to restore to.

mod alive;
mod checked;
mod connection;
mod continuous;
mod create;
pub mod digest;
mod error;
mod exclusive;
mod follower;
mod increments;
mod job;
mod keys;
mod lock;
pub mod manifest;
mod newest;
mod object;
mod old_versions;
mod owner;
mod place;
mod plan;
mod promotion;
mod prune;
mod repository;
mod restore;
mod revocations;
mod select;
mod timeline;
mod upload;
mod verify;

pub use alive::SignOfLife;
pub use connection::aws::aws_endpoint;
pub use connection::loopback::LoopbackConnector;
pub use continuous::{Tail, Uploader};
pub use create::{Created, Source, create};
pub use error::BackupError;
pub use follower::{Followed, Follower};
pub use increments::Listed;
pub use job::{Job, Phase, Progress, run_on_own_thread};
pub use keys::{KeySource, OriginKey};
pub use manifest::Manifest;
pub use newest::NewestPoint;
pub use old_versions::SoftDeletion;
pub use owner::Lineage;
pub use place::NewPlace;
pub use plan::chain::Chain;
pub use plan::removal::Keep;
pub use promotion::{Promotion, Replacement, Stage};
pub use prune::{LostEvents, Removed, delete, prune, tidy};
pub use repository::{Folder, Repository};
pub use restore::{check_fetch, check_point, fetch};
pub use revocations::{RevocationList, SavedRevocations};
pub use select::{Point, Selection, choose, choose_intact};
pub use verify::{Thoroughness, verify, verify_share};

//! Opens the engine from a checkpoint, and replaces its sealed files when they change.
//!
//! The small state is the part of the state that is not events, such as subscriptions.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::Engine;
use super::layers::{Layers, sealed_end};
use super::level::FeatureLevel;
use super::overlay::Overlay;
use super::removals::{self, RemainingRemovals, Removals, UnreadRemovals};
use super::small_state::{CorruptState, SmallState};
use crate::storage::Sealed;

/// Why the engine cannot continue from a checkpoint.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The state of the checkpoint is invalid.
    #[error("the state of the checkpoint cannot be read: {0}")]
    State(#[from] CorruptState),
    /// The state and the files of the checkpoint end at different positions.
    #[error("the checkpoint's state ends at position {state}, its files at {files}")]
    Positions { state: u64, files: u64 },
}

impl Engine {
    /// Opens the engine from a checkpoint. The log after the checkpoint must be applied next. Reads no file, so a
    /// damaged one does not prevent opening; only reads that need it fail. See [`Engine::unread_removals`].
    pub fn from_checkpoint(
        state: &[u8],
        removals: &[u8],
        sealed: Arc<Sealed>,
    ) -> Result<Self, OpenError> {
        CheckpointState::read(state, removals, sealed_end(&sealed))?.into_engine(sealed)
    }

    /// Continues with the engine of an installed checkpoint, and returns the previous one. Events that were decrypted
    /// before notice the erasures in that checkpoint.
    #[must_use = "dropping the previous engine takes long, so it should not be done under a lock"]
    pub fn replace(&mut self, mut installed: Self) -> Self {
        installed.erasures = Arc::clone(&self.erasures);
        self.erasures.fetch_add(1, Ordering::SeqCst);
        std::mem::replace(self, installed)
    }

    /// Encodes the small state, as a checkpoint contains it.
    pub fn encoded_state(&self) -> bytes::Bytes {
        self.state.encode()
    }

    /// Replaces the sealed layers, and drops the frozen overlays that they contain. The new files may contain
    /// removals that could not be read before: see [`Engine::unread_removals`].
    pub fn replace_files(&mut self, sealed: Arc<Sealed>) {
        // The files belong to an installed checkpoint that is newer than this state, which is about to be replaced.
        if sealed_end(&sealed) > self.active.start() || sealed.seal > self.state.seals {
            return;
        }
        self.layers.seal(sealed);
        self.removals.files_changed();
    }

    /// Like [`Engine::replace_files`], for files of another member. They may have removed events that are reclaimed
    /// in the files of this member.
    pub fn replace_files_from_member(&mut self, sealed: Arc<Sealed>) {
        self.removals = Arc::new(self.removals.with_other_files(sealed_end(&sealed)));
        self.survey = Arc::default();
        self.replace_files(sealed);
    }

    /// The part of a checkpoint that release 0.1.0 needs to find removed events in this member's files.
    pub fn removals_mark() -> Bytes {
        removals::encode_mark()
    }

    /// Removals that are to be read from the files, so that reads of the whole store look up fewer heads; `None` if
    /// there are none.
    pub fn unread_removals(&self) -> Option<UnreadRemovals> {
        self.removals.unread_in(self.layers.files())
    }

    /// Replaces the removals after a reclaim. The engine must use the new files already.
    pub fn replace_removals(&mut self, remaining: RemainingRemovals) {
        self.removals = Arc::new(self.removals.reclaimed(remaining, self.state.next_position));
    }
}

/// The state of a checkpoint besides its files, decoded and checked.
#[derive(Debug)]
pub struct CheckpointState {
    state: SmallState,
}

impl CheckpointState {
    /// Decodes the small state and checks the rest. `end_position`: the end of the checkpoint's files.
    pub fn read(state: &[u8], removals: &[u8], end_position: u64) -> Result<Self, OpenError> {
        let state = SmallState::decode(state)?;
        if end_position != state.next_position {
            return Err(OpenError::Positions { state: state.next_position, files: end_position });
        }
        removals::check_mark(removals).map_err(CorruptState::from)?;
        Ok(Self { state })
    }

    /// Returns an error if the store's feature level is above `level_max`, the highest that a member supports.
    pub fn check_level(&self, level_max: FeatureLevel) -> Result<(), OpenError> {
        Ok(self.state.level.check_known(level_max)?)
    }

    /// Opens the engine from this state; see [`Engine::from_checkpoint`].
    pub fn into_engine(self, sealed: Arc<Sealed>) -> Result<Engine, OpenError> {
        let Self { state } = self;
        let files = sealed_end(&sealed);
        if files != state.next_position {
            return Err(OpenError::Positions { state: state.next_position, files });
        }
        Ok(Engine {
            active: Overlay::starting_at(state.next_position),
            removals: Arc::new(Removals::unread(state.next_position)),
            removals_end: state.next_position,
            layers: Layers::sealed(sealed),
            state,
            ..Engine::default()
        })
    }
}

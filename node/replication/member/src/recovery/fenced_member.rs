//! A fenced member: its volume is open, but Raft does not run.

use reckon_engine::engine::StateReader;
use reckon_engine::storage::{Fence, Identity};
use reckon_log::LogStore;
use tokio::sync::OnceCell;

use super::holdings::Holdings;

/// A fenced member and its state, which was read once because it does not change.
#[derive(Debug, Clone)]
pub struct FencedMember {
    pub identity: Identity,
    pub fence: Fence,
    pub log: LogStore,
    pub holdings: Holdings,
    /// Created by the first read, because it keeps the replayed log in memory.
    pub(crate) reader: OnceCell<StateReader>,
}

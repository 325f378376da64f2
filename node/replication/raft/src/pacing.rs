//! Runs seals and merges with a low priority, and in [slices](reckon_base::slices) while the node has time.

use std::sync::Arc;

use reckon_base::offload::Offload;
use reckon_base::slices::{self, Load};
use reckon_engine::storage::Store;

use super::intake::Intake;
use super::snapshot::decode_membership;

/// A seal or a merge.
pub struct Paced<L> {
    pub store: Store,
    pub intake: Arc<Intake>,
    /// The size of its input.
    pub bytes: u64,
    /// Whether later work waits for it.
    pub is_late: L,
}

impl<L: Fn(&Store) -> bool + Send + 'static> Paced<L> {
    pub async fn run<T: Send + 'static>(
        self,
        offload: &Offload,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let Self { store, intake, bytes, is_late } = self;
        let has_own_thread = !offload.is_in_place();
        let paced = move || {
            if has_own_thread {
                slices::pace_thread(rank(&store).unwrap_or(0), bytes, move || {
                    let load = intake.load();
                    Load { has_backlog: load.has_backlog || is_late(&store), ..load }
                });
            }
            work()
        };
        offload.run_in_background(paced).await
    }
}

/// The number of voters with a lower id, at the last checkpoint.
fn rank(store: &Store) -> Option<usize> {
    let own = store.identity()?.node_id;
    let membership = decode_membership(&store.checkpoint()?.membership).ok()?;
    membership.voter_ids().position(|voter| voter == own)
}

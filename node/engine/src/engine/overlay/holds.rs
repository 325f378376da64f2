//! The removals in the overlay, and the holds that began or were released in it.

use super::{KEY_INDEX_BYTES, Overlay};
use crate::engine::head::Head;
use crate::engine::holds::HoldId;

impl Overlay {
    pub(in crate::engine) fn add_removal(&mut self, notice: u64, stream_id: &str, version: u64) {
        self.bytes += KEY_INDEX_BYTES + stream_id.len() as u64;
        self.removals.push((notice, stream_id.into(), version));
    }

    /// The first removal that is not below this notice and stream.
    pub(in crate::engine) fn removal_from(
        &self,
        notice: u64,
        stream_id: &str,
    ) -> Option<(u64, &str, u64)> {
        let index = self.removals.partition_point(|it| (it.0, &*it.1) < (notice, stream_id));
        self.removals
            .get(index)
            .map(|(notice, stream_id, version)| (*notice, &**stream_id, *version))
    }

    pub(in crate::engine) fn add_hold(&mut self, began_at: u64, stream_id: &str) {
        self.bytes += KEY_INDEX_BYTES + stream_id.len() as u64;
        self.holds.insert((began_at, stream_id.to_owned()));
    }

    /// Sets the head of a stream after a release from the hold that began at the position.
    pub(in crate::engine) fn set_released_head(
        &mut self,
        stream_id: &str,
        head: Head,
        began_at: u64,
    ) {
        self.set_head(stream_id, head);
        self.bytes += KEY_INDEX_BYTES + stream_id.len() as u64;
        self.released.insert(stream_id.to_owned());
        if head.hold.is_none() {
            self.holds.remove(&(began_at, stream_id.to_owned()));
        }
    }

    pub(in crate::engine) fn holds_from(
        &self,
        from: &HoldId,
    ) -> impl Iterator<Item = &HoldId> + use<'_> {
        self.holds.range(from..)
    }
}

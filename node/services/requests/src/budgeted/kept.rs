//! The shares of memory that a handler keeps for a while, and whose size changes meanwhile.

use std::sync::Arc;

use reckon_base::budget::{Budget, Part, Share};
use reckon_base::limits;
use tonic::Status;

/// What a read keeps between its pages, such as the state of an aggregation.
#[derive(Debug)]
pub struct KeptState {
    budget: Budget,
    share: Share,
    turn: Option<Arc<Share>>,
}

/// The appends that a call with many of them has received and not answered.
#[derive(Debug)]
pub struct UnansweredAppends {
    budget: Budget,
    share: Share,
    bytes: usize,
    reserve_bytes: usize,
}

impl KeptState {
    pub fn new(budget: &Budget) -> Self {
        Self { budget: budget.clone(), share: budget.charge(Part::States, 0), turn: None }
    }

    /// `turn` covers the largest state that the read can have.
    #[must_use]
    pub fn covered_by(self, turn: Option<Arc<Share>>) -> Self {
        Self { turn, ..self }
    }

    /// Fails if other reads have left no room. To wait instead could block all of them, because each keeps its state.
    pub fn resize(&mut self, bytes: usize) -> Result<(), Status> {
        let counted_bytes = if bytes > limits::SMALL_PAGE_BYTES_MAX { bytes } else { 0 };
        if self.turn.is_some() || self.share.try_resize(counted_bytes) {
            return Ok(());
        }
        Err(super::refusal(&self.budget, Part::States, bytes, "reads with a state of this size"))
    }
}

impl UnansweredAppends {
    pub fn new(budget: &Budget) -> Self {
        let reserve_bytes = budget.capacity(Part::Appends) / 2;
        Self {
            budget: budget.clone(),
            share: budget.charge(Part::Appends, 0),
            bytes: 0,
            reserve_bytes,
        }
    }

    pub fn add(&mut self, bytes: usize) {
        self.set(self.bytes + bytes);
    }

    pub fn remove(&mut self, bytes: usize) {
        self.set(self.bytes - bytes);
    }

    /// Whether the call may read a further request. It leaves half of its part to single calls, and never waits for the
    /// appends of other calls alone.
    pub fn has_room(&self) -> bool {
        self.bytes < limits::APPEND_BATCH_IN_FLIGHT_BYTES_MAX
            && (self.share.bytes() == 0 || self.budget.has_room(Part::Appends, self.reserve_bytes))
    }

    fn set(&mut self, bytes: usize) {
        self.bytes = bytes;
        self.share
            .resize(super::request_share_bytes(bytes - bytes % limits::UNANSWERED_STEP_BYTES));
    }
}

#[cfg(test)]
mod tests {
    use reckon_api::Reason;

    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn large_state_fits_once_it_is_alone() {
        let budget = Budget::new(24 << 20);
        let [mut first, mut second] = [(); 2].map(|()| KeptState::new(&budget));
        first.resize(MIB).unwrap();
        second.resize(MIB).unwrap();
        let refused = first.resize(8 * MIB).unwrap_err();
        assert_eq!(Reason::of(&refused), Some(Reason::TooManyRequests));
        assert_eq!(budget.used_bytes(), 2 * MIB);
        drop(second);
        first.resize(8 * MIB).unwrap();
        KeptState::new(&budget).resize(limits::SMALL_PAGE_BYTES_MAX).unwrap();
        drop(first);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn full_part_stops_only_calls_with_appends() {
        let budget = Budget::new(24 << 20);
        let [mut busy, mut other] = [(); 2].map(|()| UnansweredAppends::new(&budget));
        busy.add(MIB);
        other.add(200);
        assert!(!busy.has_room() && other.has_room());
        other.add(limits::UNANSWERED_STEP_BYTES);
        assert!(!other.has_room());
        busy.remove(MIB);
        assert!(busy.has_room() && other.has_room());
    }
}

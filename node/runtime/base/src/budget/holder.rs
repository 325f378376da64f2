//! The use of the budget by one call. A reader asks for a [`Room`], reads a page, and keeps the events that fit.

use std::sync::{Arc, Weak};

use super::{Budget, Call, Part, Place, Share};
use crate::limits;

/// Takes the shares of one call, so that the budget can end it if its client stalls. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Holder {
    budget: Budget,
    call: Option<Weak<dyn Call>>,
}

/// The size of the next page.
#[derive(Debug, Clone)]
pub struct Room {
    holder: Holder,
    pub events_max: usize,
    pub bytes_max: usize,
    /// The bytes that need no further share.
    covered_bytes: usize,
    turn: Option<Arc<Share>>,
}

/// The shares of a page. Keep them until the page is passed to the client's connection.
#[derive(Debug, Default)]
#[must_use]
pub struct Fitted {
    share: Option<Share>,
    _turn: Option<Arc<Share>>,
    /// If not even the first event fits: the bytes to wait for.
    wanted_bytes: usize,
}

impl Budget {
    /// `None`: no share of the holder waits for a client.
    pub fn holder(&self, call: Option<Weak<dyn Call>>) -> Holder {
        Holder { budget: self.clone(), call }
    }
}

impl Holder {
    pub const fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Ends the call if its client has stalled, also while the budget has room.
    pub fn end_if_stalled(&self) {
        if let Some(call) = self.call.as_ref().and_then(Weak::upgrade) {
            call.end_if_stalled(limits::READ_STALL_MAX);
        }
    }

    /// The room that is free now.
    pub fn room(&self) -> Room {
        let (events_max, bytes_max) =
            if self.budget.has_room(Part::Ahead, limits::READ_PAGE_BYTES_MAX) {
                (limits::READ_PAGE_EVENTS_MAX, limits::READ_PAGE_BYTES_MAX)
            } else {
                self.budget.end_stalled_calls();
                (limits::SMALL_PAGE_EVENTS_MAX, limits::SMALL_PAGE_BYTES_MAX / 2)
            };
        let covered_bytes = limits::SMALL_PAGE_BYTES_MAX;
        Room { holder: self.clone(), events_max, bytes_max, covered_bytes, turn: None }
    }

    /// The room for the page after `last`. Waits for its turn if that page has had no room for its first event.
    pub async fn room_after(&self, last: Fitted) -> Room {
        let wanted_bytes = last.wanted_bytes;
        drop(last);
        if wanted_bytes == 0 {
            return self.room();
        }
        let turn = Some(Arc::new(self.take(wanted_bytes).await));
        Room { covered_bytes: wanted_bytes, turn, ..self.room() }
    }

    /// A room that takes no share, for a page that the caller counts itself.
    pub fn uncounted_room(&self, bytes_max: usize) -> Room {
        let events_max = limits::READ_PAGE_EVENTS_MAX;
        Room { holder: self.clone(), events_max, bytes_max, covered_bytes: usize::MAX, turn: None }
    }

    /// Waits until it is the turn of this call.
    pub async fn take(&self, bytes: usize) -> Share {
        if let Some(share) = self.try_take(Part::Ahead, bytes) {
            return share;
        }
        let call = self.call.as_ref().and_then(Weak::upgrade);
        let is_proven = call.is_none_or(|call| call.has_received_much());
        let place = if is_proven { Place::Proven } else { Place::Unproven };
        self.budget.wait_in_line(bytes, place, self.call.clone()).await
    }

    pub fn try_take(&self, part: Part, bytes: usize) -> Option<Share> {
        self.budget.take_if(part, bytes, self.call.as_ref(), |ledger| ledger.has_room(part, bytes))
    }

    /// Lets the budget end the call for a share that was taken without this holder.
    pub fn adopt(&self, share: &Share) {
        let entry = self.call.clone().map(|call| (share.id, (share.part, call)));
        self.budget.0.lock().calls.extend(entry);
    }

    /// Counts an encoded answer, which replaces its page. `None`: answers that have had no turn use twice their part, and
    /// this one may be dropped.
    pub fn charge_answer(&self, bytes: usize, may_drop: impl FnOnce() -> bool) -> Option<Share> {
        if let Some(share) = self.try_take(Part::Ahead, bytes) {
            return Some(share);
        }
        self.budget.end_stalled_calls();
        let is_overdrawn = self.budget.used_by(Part::Pages) / 2 > self.budget.capacity(Part::Pages);
        let is_dropped = is_overdrawn && may_drop();
        self.budget.take_if(Part::Pages, bytes, self.call.as_ref(), |_| !is_dropped)
    }
}

impl Room {
    /// Returns how many of the first events fit, with their shares. `sizes` are in bytes.
    pub fn fit(&self, sizes: impl Iterator<Item = usize> + Clone) -> (usize, Fitted) {
        let mut totals = sizes.scan(0, |total, bytes| {
            *total += bytes + limits::PAGE_EVENT_EXTRA_BYTES;
            Some(*total)
        });
        let fitted = |share, wanted_bytes| Fitted { share, _turn: self.turn.clone(), wanted_bytes };
        let (count, bytes) = (1..).zip(totals.clone()).last().unwrap_or_default();
        if bytes <= self.covered_bytes {
            return (count, fitted(None, 0));
        }
        if let share @ Some(_) = self.holder.try_take(Part::Ahead, bytes) {
            return (count, fitted(share, 0));
        }
        let covered = totals.clone().take_while(|total| *total <= self.covered_bytes).count();
        if covered > 0 {
            return (covered, fitted(None, 0));
        }
        let first_bytes = totals.next().unwrap_or_default();
        match self.holder.try_take(Part::Pages, first_bytes) {
            None => (0, fitted(None, first_bytes)),
            share => (1, fitted(share, 0)),
        }
    }
}

impl Fitted {
    /// Whether the reader must wait for its turn.
    pub const fn lacks_room(&self) -> bool {
        self.wanted_bytes > 0
    }

    /// Whether the page was large, and the budget had room for it. Then the next one may be read ahead.
    pub fn is_spacious(&self) -> bool {
        self.share.as_ref().is_some_and(|share| share.part == Part::Ahead)
    }

    /// Gives the shares back, and keeps what [`Holder::room_after`] needs.
    pub fn released(self) -> Self {
        Self { wanted_bytes: self.wanted_bytes, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use parking_lot::Mutex;
    use tokio::time::Instant;

    use super::*;

    const MIB: usize = 1 << 20;

    /// A call whose client has read nothing since its start.
    #[derive(Debug)]
    struct Stalled(Instant, Mutex<Vec<Share>>);

    impl Call for Stalled {
        fn has_received_much(&self) -> bool {
            false
        }

        fn end_if_stalled(&self, patience: Duration) {
            if self.0.elapsed() >= patience {
                self.1.lock().clear();
            }
        }
    }

    /// A budget whose 7 MiB for pages a stalled call holds, 4 of them for pages that could be smaller.
    fn exhausted() -> (Budget, Arc<Stalled>) {
        let budget = Budget::new(24 << 20);
        let call = Arc::new(Stalled(Instant::now(), Mutex::default()));
        let holder = budget.holder(Some(Arc::downgrade(&call) as Weak<dyn Call>));
        let shares = [(Part::Ahead, 4), (Part::Pages, 3)];
        call.1.lock().extend(shares.map(|(part, mib)| holder.try_take(part, mib * MIB).unwrap()));
        (budget, call)
    }

    #[tokio::test]
    async fn small_events_pass_an_exhausted_budget() {
        let (budget, _stalled) = exhausted();
        let room = budget.holder(None).room();
        let (count, fitted) = room.fit([200, 200, MIB, 200].into_iter());
        assert!(count == 2 && !fitted.lacks_room() && !fitted.is_spacious());
        assert_eq!(budget.used_bytes(), 7 * MIB);
    }

    #[tokio::test(start_paused = true)]
    async fn large_event_gets_share_of_stalled_call() {
        let (budget, stalled) = exhausted();
        let holder = budget.holder(None);
        let (count, fitted) = holder.room().fit([MIB].into_iter());
        assert!(count == 0 && fitted.lacks_room());
        let (count, fitted) = holder.room_after(fitted).await.fit([MIB].into_iter());
        assert!(count == 1 && stalled.1.lock().is_empty());
        drop(fitted);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn cancelled_waiter_leaves_the_line() {
        let (budget, stalled) = exhausted();
        assert!(futures::FutureExt::now_or_never(budget.holder(None).take(MIB)).is_none());
        stalled.1.lock().clear();
        assert!(budget.used_bytes() == 0 && budget.has_room(Part::Ahead, MIB));
    }

    #[tokio::test]
    async fn answers_without_a_turn_are_bounded() {
        let holder = Budget::new(24 << 20).holder(None);
        let of_reads = std::iter::from_fn(|| holder.charge_answer(MIB, || true));
        let answers: Vec<_> = of_reads.take(99).collect();
        assert_eq!(answers.len(), 15);
        assert!(holder.charge_answer(MIB, || false).is_some());
    }
}

//! The events in the buffer of a subscription. Without room in the budget, it keeps only their outlines, and each delivery
//! reads a large event again. So a subscription never waits for the consumers of another one.

use std::ops::Deref;
use std::sync::Arc;

use reckon_base::budget::{Budget, Part, Share};
use reckon_base::limits;
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader};

use crate::dispatch::Offered;
use crate::source::Source;

/// The bytes of the dispatch for each event.
const ENTRY_BYTES: usize = 256;

/// An event whose data and metadata may be missing. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BufferedEvent {
    kept: RecordedEvent,
    /// The size of the whole event.
    pub whole_bytes: usize,
    _page: Arc<Share>,
}

impl BufferedEvent {
    /// Counts a page. `buffered_bytes`: what the subscription has already. It takes at most as much as it leaves to others.
    pub fn of_page(
        page: Vec<Offered<RecordedEvent>>,
        buffered_bytes: usize,
        budget: &Budget,
    ) -> impl Iterator<Item = Offered<Self>> + use<> {
        let bytes_of = |event: &RecordedEvent| event.bytes() + ENTRY_BYTES;
        let whole_bytes: usize = page.iter().map(|it| bytes_of(&it.event)).sum();
        let is_whole = budget.has_room(Part::Buffers, buffered_bytes + whole_bytes);
        let keep = |event: RecordedEvent| {
            if is_whole { event } else { event.outline(limits::OUTLINE_FIELD_BYTES_MAX) }
        };
        let page: Vec<_> = page.into_iter().map(|it| it.map(keep)).collect();
        let bytes = page.iter().map(|it| bytes_of(&it.event)).sum();
        budget.count_turnover(whole_bytes.saturating_sub(bytes));
        let share = Arc::new(budget.charge(Part::Buffers, bytes));
        page.into_iter().map(move |offered| {
            let whole_bytes = offered.weight;
            offered.map(|kept| Self { kept, whole_bytes, _page: Arc::clone(&share) })
        })
    }

    /// Like [`Self::of_page`], for one event.
    pub fn of_event(
        event: Option<Offered<RecordedEvent>>,
        budget: &Budget,
    ) -> Option<Offered<Self>> {
        Self::of_page(Vec::from_iter(event), 0, budget).next()
    }

    /// The event, unless it has to be read again.
    pub fn whole(&self) -> Option<&RecordedEvent> {
        (self.kept.bytes() >= self.whole_bytes).then_some(&self.kept)
    }

    /// May read files. `None`: the event was removed meanwhile, regardless of the subscription.
    pub fn read_whole(&self, reader: &StateReader) -> Result<Option<RecordedEvent>, ReadError> {
        match self.whole() {
            Some(event) => Ok(Some(event.clone())),
            None => Source::event_at(reader, self.kept.position),
        }
    }
}

impl Deref for BufferedEvent {
    type Target = RecordedEvent;

    fn deref(&self) -> &RecordedEvent {
        &self.kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::Definition;
    use crate::health::tests::subscription;
    use crate::source::tests::store;

    #[test]
    fn large_event_without_room_is_read_again() {
        let reader = store(&[1, 2_000]);
        let definition = Definition::of(&subscription("true")).unwrap();
        for (budget_bytes, is_whole) in [(u64::MAX, [true, true]), (1, [true, false])] {
            let budget = Budget::new(budget_bytes);
            let page = [0, 1].map(|at| definition.offer_at(at, &reader).unwrap().unwrap());
            let kept: Vec<_> = BufferedEvent::of_page(page.to_vec(), 0, &budget).collect();
            for ((kept, read), is_whole) in kept.iter().zip(page).zip(is_whole) {
                assert_eq!(kept.event.whole().is_some(), is_whole);
                assert_eq!(
                    kept.event.read_whole(&reader).unwrap().unwrap().encoded(),
                    read.event.encoded()
                );
            }
            assert!(budget.used_bytes() > 0);
            drop(kept);
            assert_eq!(budget.used_bytes(), 0);
        }
    }
}

//! Merges the erasures, events and removals of one reader into batches with checkpoints.

use std::collections::VecDeque;
use std::sync::Arc;

use reckon_api::v1::change_item::Kind;
use reckon_api::{Reason, v1};
use reckon_base::budget::{Fitted, Room};
use reckon_data::schemas::upcast::Upcaster;
use reckon_delivery::definition::Definition;
use reckon_delivery::{erasures, removals};
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, SubscriptionState};
use reckon_engine::filter::selector::Selector;
use reckon_raft::Member;
use reckon_requests::upcast::{Upcasting, upcast_message};
use reckon_requests::wire;
use tonic::Status;

use super::checkpoint;
use super::events::{Bound, EventQueue};
use super::forms::{self, FormCheck};
use super::losses::Losses;

/// The changes of one call. [`Self::open`] and [`Self::next_batch`] may read files.
pub struct Feed {
    member: Arc<Member>,
    pub selector: Arc<Selector>,
    /// The same selector. Its failures concern removed and earlier events, and are not reported.
    quiet_selector: Arc<Selector>,
    upcasts: Option<Upcasting>,
    /// It runs instead of the next batches.
    form_check: Option<FormCheck>,
    keeps_removed: bool,
    accepts_incomplete: bool,
    /// It is valid once `events` and `removals` are sent, if `is_between_appends`.
    checkpoint: v1::ReaderCheckpoint,
    is_between_appends: bool,
    queue: EventQueue,
    bound: Bound,
    /// Upcast events can need several batches.
    events: Vec<RecordedEvent>,
    removals: VecDeque<v1::Removal>,
    /// While the checkpoint lacks removals: the last stream that was examined.
    examined: Option<String>,
    /// The failed upcast that ends the call after the current batch.
    failure: Option<Status>,
}

impl Feed {
    /// Also returns the first batch. A reader without a checkpoint gets `copy_id`.
    pub fn open(
        member: Arc<Member>,
        state: &SubscriptionState,
        request: &v1::FollowChangesRequest,
        saved: Option<v1::ReaderCheckpoint>,
        upcasts: Option<Upcasting>,
        copy_id: u64,
    ) -> Result<(Self, v1::ChangeBatch), Status> {
        let compile =
            || Definition::of(state).map_err(|error| Reason::Internal.plain(error.to_string()));
        let Definition { selector, message, .. } = compile()?;
        let mut checkpoint = match saved {
            None => v1::ReaderCheckpoint { copy_id, ..checkpoint::first(&member, state) },
            Some(saved) => checkpoint::resume(&member, state, saved)?,
        };
        match (&upcasts, checkpoint.upcast) {
            (None, _) => checkpoint.upcast = Some(false),
            (Some(upcasts), None) => forms::confirm(&mut checkpoint, &upcasts.current()),
            (Some(_), Some(_)) => {}
        }
        let losses = Losses::new(
            message.name,
            Arc::clone(&selector),
            request.keep_removed,
            checkpoint.started_at,
        );
        let opened =
            EventQueue::open(&member.reader(), Arc::clone(&selector), state, &checkpoint, losses);
        let queue = opened.map_err(wire::read_failed)?;
        checkpoint.next_position = queue.source.next_position();
        let mut feed = Self {
            member,
            selector,
            quiet_selector: compile()?.selector,
            upcasts,
            form_check: None,
            keeps_removed: request.keep_removed,
            accepts_incomplete: request.accept_incomplete,
            checkpoint,
            is_between_appends: true,
            queue,
            bound: Bound {
                position: checkpoint.next_position,
                is_between_appends: true,
                is_end: false,
            },
            events: Vec::new(),
            removals: VecDeque::new(),
            examined: None,
            failure: None,
        };
        let first = feed.finish(Vec::new())?;
        Ok((feed, first))
    }

    /// After a batch that has caught up: whether the next one would have another checkpoint.
    pub fn has_news(&self) -> bool {
        let (reader, cursor) = (self.member.reader(), self.checkpoint.erasures.unwrap_or_default());
        reader.next_position() > self.checkpoint.next_position
            || reader.keys().revision() != cursor.revision
            || self.lacks_erasures()
    }

    pub fn is_in_memory(&self) -> bool {
        self.queue.source.is_in_memory(&self.member.reader())
    }

    /// The shares of the last page that was read.
    pub fn take_fitted(&mut self) -> Fitted {
        std::mem::take(&mut self.queue.fitted)
    }

    pub fn next_batch(&mut self, room: &Room) -> Result<v1::ChangeBatch, Status> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        let reader = self.member.reader();
        let upcaster = self.upcasts.as_ref().map(Upcasting::current);
        if let Some(new) = upcaster.as_ref().filter(|it| !forms::are_current(&self.checkpoint, it))
        {
            self.check_forms(&reader, new)?;
            self.bound.is_end = false;
            return self.finish(Vec::new());
        }
        let changes = self.read(&reader, upcaster.as_ref(), room).map_err(wire::read_failed)?;
        let has_event = matches!(changes.last(), Some(Kind::Event(_)));
        if let Some(failure) = self.failure.take_if(|_| !has_event) {
            return Err(failure);
        }
        self.finish(changes)
    }

    /// Compares the next part of the copy with new upcasts.
    fn check_forms(&mut self, reader: &StateReader, new: &Upcaster) -> Result<(), Status> {
        let mut check = if let Some(running) = self.form_check.take() {
            running
        } else {
            let selector = Arc::clone(&self.quiet_selector);
            FormCheck::begin(reader, selector, new.clone(), &self.checkpoint, self.keeps_removed)?
        };
        if check.advance(reader)? {
            forms::confirm(&mut self.checkpoint, &check.current);
        } else {
            self.form_check = Some(check);
        }
        Ok(())
    }

    fn read(
        &mut self,
        reader: &StateReader,
        upcaster: Option<&Upcaster>,
        room: &Room,
    ) -> Result<Vec<Kind>, ReadError> {
        let history = checkpoint::history(&self.member);
        // An event loses its data if its key is erased when it is converted. So none follows its erasure with data.
        let erased =
            erasures::list(reader, history, self.checkpoint.erasures.get_or_insert_default())?;
        let mut changes: Vec<_> = erased.into_iter().map(Kind::ErasedKeyId).collect();
        if self.events.is_empty() {
            self.advance(reader, room)?;
        }
        for event in self.convert_events(upcaster) {
            let earlier = self.removals.partition_point(|it| it.position < event.position);
            changes.extend(self.removals.drain(..earlier).map(Kind::Removal));
            changes.push(Kind::Event(event));
        }
        if self.events.is_empty() {
            changes.extend(self.removals.drain(..).map(Kind::Removal));
        }
        let newest = checkpoint::newest(reader)?;
        if matches!(changes.last(), Some(Kind::Removal(removal)) if removal.position == 0) {
            self.checkpoint.last_listing = newest.or(self.checkpoint.last_listing);
        }
        let last_change = changes.last().and_then(v1::HistoryMark::of_change);
        self.checkpoint = v1::ReaderCheckpoint {
            history,
            newest,
            last_change: last_change.or(self.checkpoint.last_change),
            ..self.checkpoint
        };
        Ok(changes)
    }

    /// Reads the next events and removals, and moves the checkpoint behind them.
    fn advance(&mut self, reader: &StateReader, room: &Room) -> Result<(), ReadError> {
        let checkpoint = &mut self.checkpoint;
        if checkpoint.lacks_removals {
            self.removals =
                removals::after_name(reader, &self.quiet_selector, &mut self.examined)?.into();
            checkpoint.lacks_removals = self.examined.is_some();
            return Ok(());
        }
        if checkpoint.next_position >= self.bound.position {
            self.bound = self.queue.read(reader, room)?;
        }
        let from = checkpoint.next_position.max(checkpoint.removals_from);
        let page = removals::within(reader, &self.quiet_selector, from..self.bound.position)?;
        checkpoint.next_position = page.ends_at.unwrap_or(self.bound.position);
        checkpoint.lacks_removals = page.lacks_removals;
        self.is_between_appends = page.ends_at.is_some() || self.bound.is_between_appends;
        self.events = self.queue.take_below(checkpoint.next_position).collect();
        self.removals = page.removals.into();
        Ok(())
    }

    fn convert_events(&mut self, upcaster: Option<&Upcaster>) -> Vec<v1::Event> {
        let Some(upcaster) = upcaster else {
            return self.events.drain(..).map(|event| wire::event(&event)).collect();
        };
        let (mut converted, failure) = upcaster.upcast_until_failure(&self.events);
        self.events.drain(..converted.len());
        if let Some(failure) = failure {
            // The events of an atomic append have one time, and the reader must not save a part of them.
            while converted.pop_if(|it| it.event.epoch_us == failure.event.epoch_us).is_some() {}
            if let Some(last) = converted.last() {
                self.end_after(last.event.position);
            }
            self.failure = Some(wire::upcast_failed(&upcaster.report(failure)));
        }
        converted.into_iter().map(upcast_message).collect()
    }

    /// Moves the checkpoint back to the end of an atomic append, and drops the later changes.
    fn end_after(&mut self, position: u64) {
        self.events.clear();
        self.removals.retain(|removal| removal.position < position);
        self.checkpoint.next_position = position + 1;
        self.checkpoint.lacks_removals = false;
        self.is_between_appends = true;
    }

    fn finish(&mut self, changes: Vec<Kind>) -> Result<v1::ChangeBatch, Status> {
        let gap = std::mem::take(&mut self.queue.losses.gap);
        let has_skipped = std::mem::take(&mut self.queue.losses.has_skipped);
        if let Some(removed) = gap.removed.filter(|_| !self.accepts_incomplete) {
            return Err(events_missing(removed));
        }
        let mut batch = v1::ChangeBatch {
            changes: changes.into_iter().map(|kind| v1::ChangeItem { kind: Some(kind) }).collect(),
            incomplete: gap.removed.is_some() || has_skipped,
            doubt: gap.doubt,
            filter_failures: self.selector.take_failures(),
            ..v1::ChangeBatch::default()
        };
        if self.is_between_appends && self.events.is_empty() {
            batch.checkpoint = self.checkpoint.to_text();
            batch.next_position = self.checkpoint.next_position;
            batch.caught_up = self.bound.is_end
                && batch.next_position == self.bound.position
                && !self.checkpoint.lacks_removals
                && !self.lacks_erasures();
        }
        Ok(batch)
    }

    fn lacks_erasures(&self) -> bool {
        let cursor = self.checkpoint.erasures.unwrap_or_default();
        erasures::are_due(&self.member.reader(), checkpoint::history(&self.member), &cursor)
    }
}

fn events_missing(removed: v1::RemovedEvents) -> Status {
    let (which, name, value) = match removed.position {
        Some(position) => ("among them that at position", "position", position),
        None => ("and the stream begins with version", "first_version", removed.first_version),
    };
    Reason::EventsMissing.status(
        format!(
            "selected events were removed before this reader got them, {which} {value}; accept an incomplete read \
             model, or use a subscription that starts later"
        ),
        [(name, value.to_string())],
    )
}

#[cfg(test)]
mod tests {
    use reckon_delivery::removals::{after_name, within};
    use reckon_engine::engine::{Command, Expectation, NOTICES_STREAM};

    use super::*;
    use crate::streams::tests::Tested;

    #[test]
    fn first_versions_replace_expired_notices() {
        let (mut tested, all) = (Tested::new(), Selector::compile("", None, None, None).unwrap());
        for stream_id in ["a", "b", "c", "d"] {
            tested.append(10, stream_id);
        }
        // The notices get the positions 4 to 7, and the last removal is that of the first notice.
        for stream_id in ["a", "b", "c", NOTICES_STREAM].map(str::to_owned) {
            tested.apply(
                20,
                &Command::Truncate { stream_id, before_version: 1, expectation: Expectation::Any },
            );
        }
        let names = |removals: Vec<v1::Removal>| {
            removals.into_iter().map(|it| it.stream_id).collect::<String>()
        };
        for (positions, expected) in
            [(0..5, ("", None, false)), (5..8, ("b", Some(6), true)), (6..8, ("c", None, false))]
        {
            let page = within(&tested.reader, &all, positions).unwrap();
            assert_eq!(
                (names(page.removals).as_str(), page.ends_at, page.lacks_removals),
                expected
            );
        }
        assert_eq!(names(after_name(&tested.reader, &all, &mut None).unwrap()), "abc");
    }
}

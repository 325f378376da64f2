//! The health of a subscription: its lag, its consumers, and whether it is stalled. This module only observes.

use std::collections::BTreeSet;

use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::encryption::KeyUnavailable;
use reckon_engine::engine::{AllRead, ReadError, Select, StateReader, SubscriptionState};

use crate::definition::{Definition, DefinitionError};
use crate::emitter::Running;
use crate::revealed_keys::RevealedKeys;
use crate::source::{Source, Start};

/// Events that the subscription has not finished processing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lag {
    pub events: u64,
    /// The count stopped early: there are at least this many.
    pub is_at_least: bool,
    /// Time at which the oldest of them was appended, in microseconds since 1970 UTC.
    pub oldest_us: Option<u64>,
    /// The count has stopped at an event that cannot be decrypted. The delivery stops there too.
    pub missing_key: Option<KeyUnavailable>,
}

/// Why the health of a subscription cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum HealthError {
    #[error(transparent)]
    Definition(#[from] DefinitionError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Counts the events that a subscription has not finished. Reads files and compiles the definition: do not call it on a
/// thread that drives requests.
pub fn lag(
    reader: &StateReader,
    state: &SubscriptionState,
    running: Option<&Running>,
) -> Result<Lag, HealthError> {
    let definition = Definition::of(state)?;
    let progress = running.map(|running| &running.progress).or(state.progress.as_ref());
    let pending = progress.map_or(&[][..], |progress| &progress.pending);
    let start = progress.map_or_else(
        || definition.start(state),
        |progress| Start::Position(progress.next_position),
    );
    // After a reset, a replayed event can also be unprocessed. It counts once.
    let is_done = |position: &u64| progress.is_some_and(|it| it.is_done(*position));
    let replayed = state.replaying.iter().copied().filter(is_done);
    let positions: BTreeSet<u64> = pending.iter().map(|it| it.position).chain(replayed).collect();
    let is_served = running.is_some_and(|running| running.served > 0);
    let (mut lag, stored) = (Lag::default(), reader.without_decryption());
    let mut key_ids = BTreeSet::new();
    for position in positions {
        // An event that was released in the meantime counts as finished.
        let Some(event) = Source::event_at(&stored, position)? else { continue };
        lag.events += 1;
        key_ids.extend(event.key_id());
        // The age of a replayed event would make a consumer look stalled from the start of the replay.
        if !(is_served && is_done(&position)) {
            lag.oldest_us.get_or_insert(event.epoch_us);
        }
    }
    // One such event must not hide the health of all subscriptions.
    let counted = count_from(&reader.with_claim(state.claim()), &definition, start, &mut lag);
    let checked = counted.and_then(|()| {
        // Without the key of one of these events, no emitter starts. A running one has decrypted them.
        let mut needed = key_ids.into_iter().filter(|_| running.is_none());
        needed.try_for_each(|id| reader.data_key(id).map(drop))?;
        // Each held key can have another master key. Without it, no held event is released.
        RevealedKeys::of(reader, &definition.message.name, state).map(drop)
    });
    match checked {
        Ok(()) => Ok(lag),
        Err(ReadError::Select(_)) => Ok(Lag { is_at_least: true, ..lag }),
        Err(ReadError::KeyUnavailable(error)) => {
            Ok(Lag { is_at_least: true, missing_key: Some(error), ..lag })
        }
        Err(error) => Err(error.into()),
    }
}

fn count_from(
    reader: &StateReader,
    definition: &Definition,
    start: Start,
    lag: &mut Lag,
) -> Result<(), ReadError> {
    let mut source = Source::new(definition.selector.clone(), start);
    // Reads the first page to find the time of the oldest event, and only counts the other events. The events of a
    // single stream are read page by page instead.
    let pages_max = if definition.selector.stream().is_some() { COUNTED_PAGES_MAX } else { 1 };
    for _ in 0..pages_max {
        let page =
            source.page(reader, limits::READ_PAGE_EVENTS_MAX, limits::READ_PAGE_BYTES_MAX)?;
        lag.events += page.events.len() as u64;
        if let Some(first) = page.events.first() {
            lag.oldest_us.get_or_insert(first.epoch_us);
        }
        if page.caught_up {
            return Ok(());
        }
    }
    if definition.selector.stream().is_some() {
        lag.is_at_least = true;
        return Ok(());
    }
    let mut next = Some(source.next_position());
    for _ in 0..COUNTED_PAGES_MAX {
        let Some(from) = next else { return Ok(()) };
        let selector: &dyn Select = definition.selector.as_ref();
        let counted = reader.count(&AllRead {
            from,
            include_system: true,
            select: Some(selector),
            ..AllRead::default()
        })?;
        lag.events += counted.events;
        if counted.events > 0 && lag.oldest_us.is_none() {
            lag.oldest_us = find_first_time(reader, definition, from)?;
        }
        next = counted.next;
    }
    lag.is_at_least = next.is_some();
    Ok(())
}

/// The time of the first selected event at or after the position. Reads up to that event.
fn find_first_time(
    reader: &StateReader,
    definition: &Definition,
    from: u64,
) -> Result<Option<u64>, ReadError> {
    let mut source = Source::new(definition.selector.clone(), Start::Position(from));
    loop {
        let page = source.page(reader, 1, limits::READ_PAGE_BYTES_MAX)?;
        if page.caught_up || !page.events.is_empty() {
            return Ok(page.events.first().map(|event| event.epoch_us));
        }
    }
}

/// Maximum number of pages that are counted for the lag of one subscription. Each page covers a bounded number of
/// records.
const COUNTED_PAGES_MAX: usize = 20;

/// The health of a subscription, without its key. `running` is the state of its emitter, if one runs.
pub fn health(
    definition: &v1::SubscriptionDefinition,
    state: &SubscriptionState,
    running: Option<Running>,
    lag: Lag,
    now_us: u64,
) -> v1::SubscriptionHealth {
    let has_emitter = running.is_some();
    let running = running.unwrap_or_default();
    let consumers = running.served + running.standby;
    let lag_ms = lag.oldest_us.map_or(0, |oldest| now_us.saturating_sub(oldest) / 1_000);
    let unprocessed_ms = if has_emitter { running.processed_ms_ago } else { u64::MAX };
    let held_keys = state.held.len() as u64;
    // Reading continues once parked events are replayed or discarded.
    let reading_is_paused =
        definition.hold_key() && held_keys >= limits::SUBSCRIPTION_HELD_KEYS_MAX as u64;
    // The lag has no age for a replayed event.
    let is_overdue = lag_ms.max(running.failing_ms).min(unprocessed_ms) > definition.ack_timeout_ms;
    let is_reader_stopped = running.reader_problem.as_ref().is_some_and(|it| !it.is_warning);
    let stalled = is_reader_stopped
        || lag.missing_key.is_some()
        || (lag.events > 0 && (is_overdue || reading_is_paused));
    let capacity = u64::from(definition.buffer_size);
    let buffer_warning =
        running.buffered * 100 >= capacity * u64::from(definition.buffer_warning_percent);
    let reason = match (stalled, consumers) {
        _ if let Some(error) = lag.missing_key => error.to_string(),
        _ if let Some(problem) = &running.reader_problem
            && stalled == is_reader_stopped =>
        {
            format!("{}: {}", problem.reason, problem.message)
        }
        _ if reading_is_paused => format!(
            "{held_keys} keys are held behind parked events, so no more events are read: replay or discard some of \
             them"
        ),
        (true, 0) => "no consumer is connected".to_owned(),
        (_, 1..) if let Some(outage) = running.outage.as_ref().filter(|_| lag.events > 0) => {
            format!("the service is unavailable: {outage}")
        }
        (true, _) if let Some(failing) = &running.failing => {
            format!(
                "the event at position {} keeps failing, and no other is processed",
                failing.position
            )
        }
        (true, _) => format!("no event was settled for {} s", unprocessed_ms / 1_000),
        (false, _) if held_keys > 0 && definition.hold_key() => {
            format!("keys wait behind parked events: {held_keys}; replay or discard these events")
        }
        (false, _) => String::new(),
    };
    let mode = match (consumers, running.caught_up) {
        (0, _) => v1::SubscriptionMode::Idle,
        (_, false) => v1::SubscriptionMode::CatchingUp,
        (_, true) => v1::SubscriptionMode::Live,
    };
    let counters = running.counters;
    v1::SubscriptionHealth {
        name: definition.name.clone(),
        r#type: definition.r#type.clone(),
        lag_events: lag.events,
        lag_is_at_least: lag.is_at_least,
        lag_ms,
        consumers: running.served,
        standby: running.standby,
        mode: mode.into(),
        buffered: running.buffered,
        capacity,
        buffer_warning: buffer_warning && has_emitter,
        demand: running.wanted.unwrap_or_default(),
        demand_unlimited: has_emitter && running.wanted.is_none(),
        in_flight: running.in_flight,
        parked: state.parked.len(),
        held_keys,
        dropped: state.dropped,
        delivered: counters.delivered,
        redelivered: counters.redelivered,
        acknowledged: counters.acknowledged,
        skipped: counters.skipped,
        filter_failures: running.filter_failures,
        reader_problem: running.reader_problem,
        failing: running.failing,
        failing_events: running.failing_events,
        stalled,
        reason,
        checkpoint_position: state.progress.as_ref().map_or(0, |it| it.next_position),
        checkpoint_at_us: state.progress.as_ref().map_or(0, |it| it.at_us),
        last_settled_at_us: running
            .settled_ms_ago
            .map_or(0, |ago| now_us.saturating_sub(ago.saturating_mul(1_000))),
        ..v1::SubscriptionHealth::default()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;

    use prost::Message as _;
    use reckon_engine::engine::Progress;
    use reckon_engine::limits::READ_PAGE_WORK_MAX;

    use super::*;
    use crate::source::tests::{COSTLY, store};

    #[expect(
        clippy::default_trait_access,
        reason = "the types of the empty sets do not matter here"
    )]
    pub fn subscription(expression: &str) -> SubscriptionState {
        let payload =
            v1::EventPayload { expression: expression.to_owned(), conditions: Vec::new() };
        let selector = Some(v1::Selector { kind: Some(v1::selector::Kind::EventPayload(payload)) });
        let definition = v1::SubscriptionDefinition { selector, ..Default::default() };
        SubscriptionState {
            id: 0,
            definition: definition.encode_to_vec().into(),
            revision: 1,
            generation: 0,
            term: 0,
            created_at_us: 0,
            updated_at_us: 0,
            progress: None,
            parked: Default::default(),
            replaying: Default::default(),
            held: Default::default(),
            dropped: 0,
            reader: None,
        }
    }

    #[test]
    fn event_behind_many_unselected_ones_has_an_age() {
        let reader = store(&[vec![0; READ_PAGE_WORK_MAX + 1], vec![1]].concat());
        let lag = lag(&reader, &subscription("event.data.l.size() == 1"), None).unwrap();
        let last = reader.event_at(reader.next_position() - 1).unwrap().unwrap();
        assert_eq!(lag, Lag { events: 1, oldest_us: Some(last.epoch_us), ..Lag::default() });
    }

    #[test]
    fn too_costly_event_makes_lag_a_lower_bound() {
        let lag = lag(&store(&[1, 200, 1]), &subscription(COSTLY), None).unwrap();
        assert!(lag.is_at_least && lag.events == 1, "{lag:?}");
    }

    #[test]
    fn missing_key_of_later_held_key_is_reported() {
        let held = ["$protected::readable", "$protected:f000000000000001:AAAA"];
        let held = Arc::new(held.map(|it| (it.into(), 1)).into());
        let state = SubscriptionState { held, ..subscription("true") };
        for running in [None, Some(Running::default())] {
            let lag = lag(&store(&[1]), &state, running.as_ref()).unwrap();
            assert!(lag.missing_key.is_some(), "{lag:?}");
        }
    }

    #[test]
    fn subscription_that_only_retries_is_stalled() {
        let definition = v1::SubscriptionDefinition { ack_timeout_ms: 100, ..Default::default() };
        for (oldest_us, failing_ms, processed_ms_ago, is_stalled) in [
            (Some(0), 0, 101, true),
            (None, 101, 101, true),
            (None, 100, 101, false),
            (Some(0), 101, 100, false),
        ] {
            let running = Running {
                served: 1,
                settled_ms_ago: Some(0),
                processed_ms_ago,
                failing_ms,
                ..Running::default()
            };
            let lag = Lag { events: 1, oldest_us, ..Lag::default() };
            let health = health(&definition, &subscription("true"), Some(running), lag, 101_000);
            assert_eq!(health.stalled, is_stalled, "{oldest_us:?} {failing_ms} {processed_ms_ago}");
        }
    }

    #[test]
    fn replay_has_an_age_only_without_consumers() {
        let state = SubscriptionState { replaying: Arc::new([0].into()), ..subscription("true") };
        for served in [0, 1] {
            let running = Running { served, progress: Progress::upto(2), ..Running::default() };
            let lag = lag(&store(&[1, 1]), &state, Some(&running)).unwrap();
            assert_eq!((lag.events, lag.oldest_us.is_some()), (1, served == 0));
        }
    }
}

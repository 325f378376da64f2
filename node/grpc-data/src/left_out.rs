//! Finds what a follower stream, a subscription or a link does not deliver, although its start suggests it.

use reckon_api::v1;
use reckon_delivery::links::definition::source_of;
use reckon_delivery::source::Start;
use reckon_engine::engine::links::LinkState;
use reckon_engine::engine::{ReadError, Select as _, StateReader};
use reckon_engine::filter::selector::Selector;

use crate::overtaking::Overtaking;
use crate::streams::stream_part::removed_below;

/// `None`: every selected event from the start on is delivered. May read files.
pub(crate) fn left_out(
    reader: &StateReader,
    selector: &Selector,
    start: Start,
) -> Result<Option<v1::LeftOut>, ReadError> {
    let (position, since_us) = match start {
        Start::End => return Ok(None),
        Start::Beginning | Start::Version(_) => (0, 0),
        Start::Position(position) => (position, 0),
        Start::Time(time_us) => (0, time_us),
    };
    let removed = if let Some(stream_id) = selector.stream() {
        let first_version = reader.stream(stream_id)?.summary().map_or(0, |it| it.first_version);
        let lacks = match start {
            // Also if the stream is deleted now: the caller has asked for one of its events.
            Start::Version(version) => version < first_version,
            _ => reader.lacks_events_from(stream_id, position, since_us)?,
        };
        lacks.then(|| removed_below(reader, stream_id, first_version)).transpose()?
    } else {
        let is_selected = |stream_id: &str| !selector.rules_out_stream(stream_id);
        let may_lack = reader.may_lack_events_from(position, since_us, &is_selected)?;
        may_lack.then(v1::RemovedEvents::default)
    };
    let future_positions = position.saturating_sub(reader.next_position());
    Ok(unless_empty(v1::LeftOut { removed, future_positions, future_versions: 0 }))
}

/// Like [`left_out`], for a follower stream. It continues one stream by version, and a subscription by position.
pub(crate) fn left_out_by_follower(
    reader: &StateReader,
    selector: &Selector,
    start: Start,
    is_resumed: bool,
) -> Result<Option<v1::LeftOut>, ReadError> {
    if let (None, Start::Position(position), true) = (selector.stream(), start, is_resumed) {
        // The first page reports the removals, after a search that is complete and considers types and tags.
        let future_positions = position.saturating_sub(reader.next_position());
        return Ok(unless_empty(v1::LeftOut { future_positions, ..Default::default() }));
    }
    let mut found = left_out(reader, selector, start)?.unwrap_or_default();
    if let (Some(stream_id), Start::Version(version)) = (selector.stream(), start) {
        let last = reader.stream(stream_id)?.summary().and_then(|it| it.last_version);
        found.future_versions = version.saturating_sub(last.map_or(0, |last| last + 1));
    }
    if let (None, Start::Position(position @ 1..), None) = (selector.stream(), start, found.removed)
    {
        // A follower with a saved position can have earlier events of a stream that is deleted now. The search above
        // has reached the position, so there are few notices.
        let is_selected = |stream_id: &str| !selector.rules_out_stream(stream_id);
        let mut overtaking = Overtaking::resume(reader, position)?;
        let lacks =
            overtaking.check_store(reader, position, &is_selected, selector.candidates())?;
        found.removed = lacks.then(v1::RemovedEvents::default);
    }
    Ok(unless_empty(found))
}

/// The source events that were removed before a link has processed them. May read files.
pub(crate) fn removed_sources(
    reader: &StateReader,
    link: &LinkState,
    has_backfill: bool,
) -> Result<Option<v1::RemovedEvents>, ReadError> {
    let (Some(from), Ok(source)) = (link.next_position, source_of(link)) else { return Ok(None) };
    let reader = &reader.with_claim(link.claim);
    let start = match source.stream().filter(|_| has_backfill) {
        None => Start::Position(from),
        Some(stream_id) if link.tally.processed < reader.first_version_from(stream_id, from)? => {
            Start::Beginning
        }
        Some(_) => return Ok(None),
    };
    Ok(left_out(reader, &source, start)?.and_then(|left_out| left_out.removed))
}

fn unless_empty(found: v1::LeftOut) -> Option<v1::LeftOut> {
    (found != v1::LeftOut::default()).then_some(found)
}

//! Finds what a follower stream, a subscription or a link does not deliver, although its start suggests it.

use reckon_api::v1;
use reckon_delivery::links::definition::source_of;
use reckon_delivery::source::Start;
use reckon_engine::engine::links::LinkState;
use reckon_engine::engine::{ReadError, Select as _, StateReader};
use reckon_engine::filter::selector::Selector;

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
        let is_after = matches!(start, Start::Version(version) if version >= first_version);
        let lacks = !is_after && reader.lacks_events_from(stream_id, position, since_us)?;
        lacks.then(|| removed_below(reader, stream_id, first_version)).transpose()?
    } else {
        let is_selected = |stream_id: &str| !selector.rules_out_stream(stream_id);
        let may_lack = reader.may_lack_events_from(position, since_us, &is_selected)?;
        may_lack.then(v1::RemovedEvents::default)
    };
    let future_positions = position.saturating_sub(reader.next_position());
    let found = v1::LeftOut { removed, future_positions };
    Ok((found != v1::LeftOut::default()).then_some(found))
}

/// The source events that were removed before a link has processed them. May read files.
pub(crate) fn removed_sources(
    reader: &StateReader,
    link: &LinkState,
    has_backfill: bool,
) -> Result<Option<v1::RemovedEvents>, ReadError> {
    let (Some(from), Ok(source)) = (link.next_position, source_of(link)) else { return Ok(None) };
    let start = match source.stream().filter(|_| has_backfill) {
        None => Start::Position(from),
        Some(stream_id) if link.tally.processed < reader.first_version_from(stream_id, from)? => {
            Start::Beginning
        }
        Some(_) => return Ok(None),
    };
    Ok(left_out(reader, &source, start)?.and_then(|left_out| left_out.removed))
}

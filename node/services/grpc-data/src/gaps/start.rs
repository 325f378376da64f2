//! Finds what a follower stream, a subscription or a link does not deliver, although its start suggests it.

use std::sync::Arc;

use reckon_api::v1;
use reckon_delivery::links::definition::source_of;
use reckon_delivery::source::Start;
use reckon_engine::engine::links::LinkState;
use reckon_engine::engine::{ReadError, Select, StateReader, StreamRead};
use reckon_engine::filter::selector::Selector;

use super::{Coverage, EVERYWHERE, Gap, Gaps, Scope, first_version};

impl Gaps {
    /// The gaps of a selector, and the one from its start on. For `deleted_since`, see [`Scope`].
    pub fn from_start(
        reader: &StateReader,
        selector: &Arc<Selector>,
        start: Start,
        deleted_since: u64,
        coverage: Coverage,
    ) -> Result<(Self, Gap), ReadError> {
        let (position, since_us, deleted_since) = match start {
            Start::Beginning | Start::End => (0, 0, deleted_since),
            // The caller has asked for an event of the stream, also if that is deleted now.
            Start::Version(_) => (0, 0, 0),
            Start::Position(position) => (position, 0, deleted_since),
            Start::Time(time_us) => (0, time_us, deleted_since),
        };
        let gaps = Self::new(Scope {
            select: (!selector.selects_every_event())
                .then(|| Arc::clone(selector) as Arc<dyn Select>),
            include_system: selector.includes_system(),
            positions: position..=u64::MAX,
            times: since_us..=u64::MAX,
            deleted_since,
        });
        let gap = match (selector.stream(), start) {
            (_, Start::End) => Gap::default(),
            (None, _) => gaps.check(reader, EVERYWHERE, coverage)?,
            (Some(stream_id), Start::Position(_) | Start::Time(_)) => {
                gaps.check_stream(reader, stream_id, 0)?
            }
            (Some(stream_id), Start::Version(version))
                if version < first_version(reader, stream_id)? =>
            {
                gaps.check_versions(reader, stream_id, position_of(reader, stream_id, version))?
            }
            (Some(stream_id), Start::Beginning)
                if first_version(reader, stream_id)? > reader.life_start(stream_id)? =>
            {
                gaps.check_versions(reader, stream_id, 0)?
            }
            (Some(_), Start::Version(_) | Start::Beginning) => Gap::default(),
        };
        Ok((gaps, gap))
    }
}

/// The gap of a subscription that starts now.
pub(crate) fn subscription_gaps(
    reader: &StateReader,
    selector: &Arc<Selector>,
    start: Start,
) -> Result<Gap, ReadError> {
    Ok(Gaps::from_start(reader, selector, start, u64::MAX, Coverage::Unread)?.1)
}

/// The source events that were removed before a link has processed them.
pub(crate) fn link_gaps(
    reader: &StateReader,
    link: &LinkState,
    definition: &v1::LinkDefinition,
) -> Result<Gap, ReadError> {
    let (Some(from), Ok(source)) = (link.next_position, source_of(link)) else {
        return Ok(Gap::default());
    };
    let reader = &reader.with_claim(link.claim);
    let start = match source.stream().filter(|_| definition.backfill) {
        None => Start::Position(from),
        Some(stream_id) if link.tally.processed < reader.first_version_from(stream_id, from)? => {
            Start::Beginning
        }
        Some(_) => Start::End,
    };
    let gap = subscription_gaps(reader, &source, start)?;
    // No expression is evaluated for a removed event.
    Ok(if definition.filter.is_empty() {
        gap
    } else {
        Gap { removed: None, doubt: !gap.is_empty() }
    })
}

/// `None`: every selected event from the start on is delivered.
pub(crate) fn left_out(
    reader: &StateReader,
    start: Start,
    removed: Option<v1::RemovedEvents>,
    future_versions: u64,
) -> Option<v1::LeftOut> {
    let position = if let Start::Position(position) = start { position } else { 0 };
    let future_positions = position.saturating_sub(reader.next_position());
    Some(v1::LeftOut { removed, future_positions, future_versions })
        .filter(|it| *it != v1::LeftOut::default())
}

/// The position of a removed version; 0 if it is reclaimed.
fn position_of(reader: &StateReader, stream_id: &str, version: u64) -> u64 {
    let read = StreamRead { from: version, events_max: 1, ..StreamRead::of(stream_id) };
    let page =
        reader.with_removed_from(0).without_decryption().read_stream(&read).unwrap_or_default();
    page.events.first().filter(|event| event.version == version).map_or(0, |event| event.position)
}

//! Reads the removals that concern a selector: from their notices, or else from the first versions of the streams.

use std::ops::Range;

use reckon_api::v1;
use reckon_engine::engine::{
    AllRead, Listing, LossWatch, Missing, NOTICES_STREAM, PageWork, ReadError, Select as _,
    StateReader, StreamRead, StreamStatus, StreamSummary, SubscriptionState, streams_of_notice,
};
use reckon_engine::filter::selector::Selector;

use crate::definition::Definition;
use crate::health::HealthError;

#[derive(Debug, Default)]
pub struct RemovalPage {
    pub removals: Vec<v1::Removal>,
    /// The position after the last notice, if the page ends there.
    pub ends_at: Option<u64>,
    /// Notices before this page may have expired.
    pub lacks_removals: bool,
}

/// The first removals within some positions. May read files.
pub fn within(
    reader: &StateReader,
    selector: &Selector,
    positions: Range<u64>,
) -> Result<RemovalPage, ReadError> {
    if positions.is_empty() || !reader.may_have_events_from(NOTICES_STREAM, positions.start) {
        return Ok(RemovalPage::default());
    }
    let from = reader.first_version_from(NOTICES_STREAM, positions.start)?;
    let end = reader.first_version_from(NOTICES_STREAM, positions.end)?;
    if from >= end {
        return Ok(RemovalPage::default());
    }
    let all = StreamRead::of(NOTICES_STREAM);
    let read = StreamRead { from, events_max: all.events_max.min((end - from) as usize), ..all };
    let mut notices = reader.read_stream(&read)?.events;
    // After the read, because notices can expire during it. The oldest remaining notice stands for all expired ones.
    let lacks_removals =
        reader.stream(NOTICES_STREAM)?.summary().is_some_and(|it| it.first_version >= from.max(1));
    notices.retain(|notice| {
        notice.position < positions.end && (notice.version == from || !lacks_removals)
    });
    let mut ends_at = notices
        .last()
        .filter(|it| lacks_removals || it.version + 1 < end)
        .map(|it| it.position + 1);
    let mut removals = Vec::new();
    let mut work = PageWork::default();
    for (number, notice) in (1..).zip(&notices) {
        let (position, epoch_us) = (notice.position, notice.epoch_us);
        let found = of_streams(reader, streams_of_notice(notice), selector, &mut work)?.into_iter();
        removals.extend(found.map(|removal| v1::Removal { position, epoch_us, ..removal }));
        if work.is_spent() && number < notices.len() {
            ends_at = Some(position + 1);
            break;
        }
    }
    Ok(RemovalPage { removals, ends_at, lacks_removals })
}

/// The time of the first removal after the checkpoint of a subscription. Reads only one page of notices.
pub(crate) fn first_unacknowledged_us(
    reader: &StateReader,
    state: &SubscriptionState,
) -> Result<Option<u64>, HealthError> {
    let from = state.progress.as_ref().map_or(0, |it| it.next_position).max(state.id);
    match within(reader, &Definition::of(state)?.selector, from..reader.next_position()) {
        Ok(page) => Ok(page.removals.first().map(|it| it.epoch_us)),
        // One such event must not hide the health of all subscriptions.
        Err(ReadError::Select(_) | ReadError::KeyUnavailable(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// One removal for each stream after a name that has removed events. Advances the name; to `None` at the end.
pub fn after_name(
    reader: &StateReader,
    selector: &Selector,
    name: &mut Option<String>,
) -> Result<Vec<v1::Removal>, ReadError> {
    let mut work = PageWork::default();
    if let Some(stream_id) = selector.stream() {
        let stream = reader.stream(stream_id)?.summary().cloned();
        return of_streams(reader, stream, selector, &mut work);
    }
    let page = reader.list_streams(&Listing {
        after: name.as_deref(),
        prefix: selector.stream_prefix(),
        include_system: selector.includes_system(),
        include_deleted: true,
        ..Listing::default()
    })?;
    *name = page.next_after;
    let mut removals = Vec::new();
    for stream in page.streams {
        let stream_id = stream.stream_id.clone();
        removals.extend(of_streams(reader, [stream], selector, &mut work)?);
        if work.is_spent() {
            *name = Some(stream_id);
            break;
        }
    }
    Ok(removals)
}

fn of_streams(
    reader: &StateReader,
    streams: impl IntoIterator<Item = StreamSummary>,
    selector: &Selector,
    work: &mut PageWork,
) -> Result<Vec<v1::Removal>, ReadError> {
    let mut removals = Vec::new();
    for StreamSummary { stream_id, first_version, status, .. } in streams {
        if first_version > 0 && may_concern(reader, &stream_id, first_version, selector, work)? {
            removals.push(v1::Removal {
                stream_id,
                first_version,
                deleted: status != StreamStatus::Live,
                ..Default::default()
            });
        }
    }
    Ok(removals)
}

/// False only if no removed event of the stream is selected. The reader may have no right to know other streams.
fn may_concern(
    reader: &StateReader,
    stream_id: &str,
    first_version: u64,
    selector: &Selector,
    work: &mut PageWork,
) -> Result<bool, ReadError> {
    if let Some(is_selected) = selector.selects_stream(stream_id) {
        return Ok(is_selected);
    }
    let watch = LossWatch::new(0..=u64::MAX, 0);
    let read = AllRead { include_system: true, select: Some(selector), ..AllRead::default() };
    reader.with_watch(&watch).find_in_stream(stream_id, &read)?;
    let Missing { lost, doubt } = watch.take();
    Ok(lost.is_some()
        || (doubt.is_some() && !selects_none(reader, stream_id, first_version, selector, work)))
}

/// Evaluates a selector on the data below a version. False if that exceeds a page, or is reclaimed, erased or unreadable.
fn selects_none(
    reader: &StateReader,
    stream_id: &str,
    end: u64,
    selector: &Selector,
    work: &mut PageWork,
) -> bool {
    let read = StreamRead { last: end - 1, ..StreamRead::of(stream_id) };
    end <= read.events_max as u64
        && reader.with_removed_from(0).read_stream(&read).is_ok_and(|page| {
            page.events.len() as u64 == end
                && page
                    .events
                    .iter()
                    .all(|it| !it.is_erased() && matches!(selector.evaluate(it, work), Ok(false)))
        })
}

//! Lists streams by their last event. No index has that order, so it searches the events backward.

use std::collections::{BTreeMap, HashSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckon_api::selector::literal_pattern;
use reckon_api::v1::filter_term::Kind;
use reckon_api::{Client, v1};
use tokio::time::Instant;

use crate::limits::{self, PAGE_ROWS};
use crate::{Failure, reading};

/// Returns the streams whose last events are at most at the position `to`, and the position at which to continue.
pub(crate) async fn find(
    client: &Client,
    wanted: v1::ListStreamsRequest,
    mut to: Option<u64>,
) -> Result<(Vec<v1::StreamInfo>, Option<u64>), Failure> {
    let is_first_page = to.is_none();
    let deadline =
        Instant::now() + if is_first_page { limits::SCAN_TIME } else { limits::FURTHER_SCAN_TIME };
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    let kinds = [
        given(wanted.prefix).map(Kind::StreamPrefix),
        given(wanted.pattern).map(Kind::StreamPattern),
    ];
    let mut terms: Vec<_> = kinds
        .into_iter()
        .flatten()
        .map(|it| v1::FilterTerm { negate: false, kind: Some(it) })
        .collect();
    let terms_max = terms.len() + limits::BUSY_STREAMS_MAX;
    let (mut streams, mut seen) = (Vec::new(), HashSet::new());
    loop {
        let filter = (!terms.is_empty()).then(|| v1::Filter { terms: terms.clone() });
        let range = v1::CountRequest {
            to_position: to,
            filter,
            include_system: wanted.include_system,
            ..Default::default()
        };
        let mut found = reading::scan(client, range, deadline - Instant::now()).await?;
        terms.extend(skip_busy_streams(&found.events));
        terms.truncate(terms_max);
        found.events.retain(|event| seen.insert(event.stream_id.clone()));
        let mut described = stream::iter(found.events)
            .map(|event| describe(client, event))
            .buffered(limits::LOOK_UPS_IN_FLIGHT);
        while let Some((event, stream)) = described.try_next().await? {
            if streams.len() == PAGE_ROWS as usize {
                return Ok((streams, Some(event.position)));
            }
            // Otherwise an earlier page has the stream.
            if is_first_page || stream.last_version == event.version.cast_signed() {
                streams.push(stream);
            }
        }
        to = found.continue_at;
        if to.is_none() || Instant::now() >= deadline {
            return Ok((streams, to));
        }
    }
}

async fn describe(
    client: &Client,
    event: v1::Event,
) -> Result<(v1::Event, v1::StreamInfo), Failure> {
    let request = v1::GetStreamRequest { stream_id: event.stream_id.clone(), consistency: None };
    Ok((event, client.get_stream(request).await?))
}

fn skip_busy_streams(events: &[v1::Event]) -> impl Iterator<Item = v1::FilterTerm> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for event in events {
        *counts.entry(&event.stream_id).or_default() += 1;
    }
    let busy = counts.into_iter().filter(|(_, events)| *events >= limits::BUSY_STREAM_EVENTS);
    busy.map(|(name, _)| v1::FilterTerm {
        negate: true,
        kind: Some(Kind::StreamPattern(literal_pattern(name))),
    })
}

//! Checks filtered reads: compares their results with the events that a read of the whole store returned.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use reckon_api::{
    Client,
    v1::{Event, EventTypes, Filter, FilterTerm, ReadAllRequest, Tags, filter_term::Kind},
};
use serde::Serialize;

use super::{
    verify::is_user_event,
    writer::{EVENT_TYPE, TENTH},
};

/// The result of one filtered read.
#[derive(Clone, Debug, Serialize)]
pub struct Found {
    /// A description of the filter.
    pub asked: String,
    /// The number of events found.
    pub events: u64,
    /// The time from the request to the last event, in seconds.
    pub seconds: f64,
}

/// The results of the filtered reads.
#[derive(Clone, Debug, Serialize)]
pub struct Selection {
    /// Events with a given type and tag.
    pub filtered: Found,
    /// Events that were appended in the time of the middle third of all events.
    pub by_time: Found,
}

/// Reads events by type and tag, and by time. Fails if a result is empty, or differs from the matching events in `all`.
pub async fn check_selections(client: &Client, all: &[Event]) -> Result<Selection> {
    let times = all.iter().filter(|event| is_user_event(event)).map(|event| event.epoch_us);
    let times: Vec<u64> = times.collect();
    let since_us = *times.get(times.len() / 3).context("the store is empty")?;
    let until_us = times[times.len() * 2 / 3];

    let types = Kind::Types(EventTypes { types: vec![EVENT_TYPE.to_owned()] });
    let tags = Kind::Tags(Tags { tags: vec![TENTH.to_owned()], all: true });
    let terms = [types, tags].map(|kind| FilterTerm { negate: false, kind: Some(kind) });
    let filter = Some(Filter { terms: terms.into() });
    let filtered = find(
        client,
        ReadAllRequest { filter, ..ReadAllRequest::default() },
        format!("type {EVENT_TYPE} and tag {TENTH}"),
        all.iter().filter(|event| {
            event.event_type == EVENT_TYPE && event.tags.iter().any(|tag| tag == TENTH)
        }),
    )
    .await?;
    let by_time = find(
        client,
        ReadAllRequest {
            since_us: Some(since_us),
            until_us: Some(until_us),
            ..ReadAllRequest::default()
        },
        format!(
            "the middle third, {:.1} s",
            Duration::from_micros(until_us - since_us).as_secs_f64()
        ),
        all.iter().filter(|event| {
            is_user_event(event) && (since_us..=until_us).contains(&event.epoch_us)
        }),
    )
    .await?;
    Ok(Selection { filtered, by_time })
}

async fn find<'a>(
    client: &Client,
    request: ReadAllRequest,
    asked: String,
    expected: impl Iterator<Item = &'a Event>,
) -> Result<Found> {
    let started = Instant::now();
    let mut reading = client.read_all(request).await.with_context(|| asked.clone())?;
    let mut found = Vec::new();
    while let Some(event) = reading.next().await {
        found.push(event.with_context(|| asked.clone())?.position);
    }
    let seconds = started.elapsed().as_secs_f64();
    let expected: Vec<u64> = expected.map(|event| event.position).collect();
    ensure!(!expected.is_empty(), "no event matches `{asked}`, so its read proves nothing");
    ensure!(
        found == expected,
        "the read with the filter `{asked}` returned {} events, which differ from the {} expected ones",
        found.len(),
        expected.len()
    );
    Ok(Found { asked, events: found.len() as u64, seconds })
}

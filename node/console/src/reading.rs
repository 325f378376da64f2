//! Reads one page of events with bounded work.

use futures::{Stream, TryStreamExt as _};
use reckon_api::client::Error;
use reckon_api::{Client, v1};
use tokio::time::{Duration, Instant, timeout_at};

use crate::limits;

/// Events, the newest first, and what they lack.
#[derive(Debug, Default)]
pub struct Found {
    pub events: Vec<v1::Event>,
    /// The position at which older events may follow.
    pub continue_at: Option<u64>,
    /// The time of the scan has ended before the page was full.
    pub is_unfinished: bool,
    pub lacks_removed: bool,
    pub doubt: bool,
    pub filter_failures: Option<v1::FilterFailures>,
    /// The end of the store when the search began.
    pub next_position: u64,
}

impl Found {
    /// Adds events until the page is full. Returns the first one that does not fit.
    pub async fn fill(
        &mut self,
        source: &mut (impl Stream<Item = Result<v1::Event, Error>> + Unpin),
        rows: u32,
    ) -> Result<Option<v1::Event>, Error> {
        while let Some(event) = source.try_next().await? {
            let bytes: usize = self.events.iter().map(|it| it.data.len() + it.metadata.len()).sum();
            if self.events.len() >= rows as usize || bytes >= limits::PAGE_BYTES_MAX {
                return Ok(Some(event));
            }
            self.events.push(event);
        }
        Ok(None)
    }

    /// Adds at most `limit` events from the end of the range on. A read has no lower bound of positions.
    async fn read(
        &mut self,
        client: &Client,
        range: v1::CountRequest,
        limit: u64,
        rows: u32,
    ) -> Result<(u64, Option<v1::FilterFailures>), Error> {
        let request = v1::ReadAllRequest {
            direction: v1::Direction::Backward.into(),
            from: range.to_position.map(start_at),
            limit: limit.min(u64::from(rows) + 1 - self.events.len() as u64),
            since_us: range.since_us,
            until_us: range.until_us,
            filter: range.filter,
            include_system: range.include_system,
            ..Default::default()
        };
        let mut source = client.read_all(request).await?;
        self.continue_at = self.fill(&mut source, rows).await?.map(|event| event.position);
        self.lacks_removed |= source.header().removed.is_some() || source.is_overtaken();
        self.doubt |= source.has_doubt();
        Ok((source.header().next_position, source.take_filter_failures()))
    }
}

pub fn start_at(number: u64) -> v1::ReadFrom {
    v1::ReadFrom { kind: Some(v1::read_from::Kind::At(number)) }
}

/// Finds the newest events for a filter that indexes answer.
pub(crate) async fn look_up(
    client: &Client,
    range: v1::CountRequest,
    rows: u32,
) -> Result<Found, Error> {
    let mut found = Found::default();
    (found.next_position, _) = found.read(client, range, u64::MAX, rows).await?;
    Ok(found)
}

/// Finds the newest events for any filter within about `time`. A read could examine the whole store without reporting
/// its progress, so each step first counts the matches in a range of positions.
pub(crate) async fn scan(
    client: &Client,
    range: v1::CountRequest,
    time: Duration,
) -> Result<Found, Error> {
    let deadline = Instant::now() + time;
    let part = |from, to| v1::CountRequest {
        from_position: Some(from),
        to_position: Some(to),
        ..range.clone()
    };
    let next_position = client.count(part(0, 0)).await?.next_position;
    // The positions of times only save steps, so a caller without the right to all streams can do without them.
    let position_at = |since_us: Option<u64>| async move {
        let include_system = range.include_system;
        let request =
            v1::AnyRequest { since_us: Some(since_us?), include_system, ..Default::default() };
        Some(client.any(request).await.ok()?.position.unwrap_or(next_position))
    };
    let first = range.from_position.max(position_at(range.since_us).await).unwrap_or(0);
    let after = |last: u64| last.saturating_add(1);
    let ends = [range.to_position.map(after), position_at(range.until_us.map(after)).await];
    let mut end = ends.into_iter().flatten().fold(next_position, u64::min);

    let mut found = Found { next_position, ..Found::default() };
    let mut step = limits::SCAN_STEP_MIN;
    while end > first && found.continue_at.is_none() {
        let start = end.saturating_sub(step).max(first);
        let counting = client.count(part(start, end - 1));
        // The first step has no deadline, so that each page advances.
        let is_first = step == limits::SCAN_STEP_MIN;
        let counted =
            if is_first { Ok(counting.await) } else { timeout_at(deadline, counting).await };
        let Ok(counted) = counted else {
            return Ok(Found { continue_at: Some(end - 1), is_unfinished: true, ..found });
        };
        let v1::CountResponse { events, removed, doubt, mut filter_failures, .. } = counted?;
        if events > 0 {
            let (_, failures) =
                found.read(client, part(start, end - 1), events, limits::PAGE_ROWS).await?;
            if found.continue_at.is_some() {
                filter_failures = failures;
            } else {
                // After a removal since the count, the read has reached the events of the next step.
                found.events.retain(|event| event.position >= start);
            }
        }
        found.lacks_removed |= removed.is_some();
        found.doubt |= doubt;
        found.filter_failures = v1::FilterFailures::sum(found.filter_failures, filter_failures);
        (end, step) = (start, (step * 2).min(limits::SCAN_STEP_MAX));
    }
    Ok(found)
}

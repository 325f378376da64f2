//! `Read`: directions, start positions, bounds and refusals.

use reckon_api::{Reason, v1};
use v1::read_from::Kind;

use super::calls::Calls;
use super::unable::{SHORT_TIMEOUT, expect_reads_time_out};
use crate::messages::{
    at_least, events_to, expect_refusal, expect_refused_field, from, stale, unique, value, versions,
};

const BACKWARD: i32 = v1::Direction::Backward as i32;

fn of(stream_id: &str) -> v1::ReadRequest {
    v1::ReadRequest { stream_id: stream_id.to_owned(), ..v1::ReadRequest::default() }
}

pub async fn reads_both_directions_from_every_start(calls: Calls) {
    let name = unique("read");
    calls.append(events_to(&name, 4)).await.unwrap();
    calls.append(events_to(&name, 3)).await.unwrap();
    let table: [(i32, Option<Kind>, u64, &[u64]); 12] = [
        (0, None, 0, &[0, 1, 2, 3, 4, 5, 6]),
        (0, None, 2, &[0, 1]),
        (0, Some(Kind::Start(true)), 0, &[0, 1, 2, 3, 4, 5, 6]),
        (0, Some(Kind::At(2)), 3, &[2, 3, 4]),
        (0, Some(Kind::End(true)), 0, &[]),
        (0, Some(Kind::TimeUs(0)), 1, &[0]),
        (BACKWARD, None, 3, &[6, 5, 4]),
        (BACKWARD, Some(Kind::End(true)), 0, &[6, 5, 4, 3, 2, 1, 0]),
        (BACKWARD, Some(Kind::At(2)), 0, &[2, 1, 0]),
        (BACKWARD, Some(Kind::At(99)), 2, &[6, 5]),
        (BACKWARD, Some(Kind::Start(true)), 0, &[0]),
        (BACKWARD, Some(Kind::TimeUs(u64::MAX)), 1, &[6]),
    ];
    for (direction, kind, limit, expected) in table {
        let from = kind.and_then(from);
        let request = v1::ReadRequest { direction, from, limit, ..of(&name) };
        let (_, events) = calls.read(request).await.unwrap();
        assert_eq!(versions(&events), expected, "{direction} from {kind:?} limit {limit}");
    }
}

pub async fn read_time_bounds_are_inclusive(calls: Calls) {
    let name = unique("times");
    let mut times = Vec::new();
    for _ in 0..3 {
        let epoch_us = calls.append(events_to(&name, 1)).await.unwrap().epoch_us;
        times.push(epoch_us);
    }
    let (first, last) = (times[0], times[2]);
    let read = async |since_us, until_us, direction| {
        let request = v1::ReadRequest { since_us, until_us, direction, ..of(&name) };
        versions(&calls.read(request).await.unwrap().1)
    };
    let within = |since: u64, until: u64| {
        let times = times.iter().enumerate();
        let within = times.filter(move |(_, time)| (since..=until).contains(*time));
        within.map(|(version, _)| version as u64).collect::<Vec<_>>()
    };
    for (since, until) in [(first, last), (first + 1, last), (first, last - 1), (0, first - 1)] {
        assert_eq!(read(Some(since), Some(until), 0).await, within(since, until));
        let mut backward = read(Some(since), Some(until), BACKWARD).await;
        backward.reverse();
        assert_eq!(backward, within(since, until));
    }
    assert_eq!(read(Some(last), None, 0).await, within(last, u64::MAX));
    assert_eq!(read(None, Some(first), 0).await, within(0, first));
    assert_eq!(read(Some(last + 1), None, 0).await, [0_u64; 0]);

    let request = v1::ReadRequest { since_us: Some(2), until_us: Some(1), ..of(&name) };
    let status = expect_refusal(calls.read(request).await, Reason::InvalidArgument);
    assert!(status.message().contains("since_us") && status.message().contains("until_us"));
}

pub async fn read_header_reports_version_range(calls: Calls) {
    let name = unique("header");
    let appended = calls.append(events_to(&name, 5)).await.unwrap();
    let (header, _) = calls.read(of(&name)).await.unwrap();
    assert_eq!((header.first_version, header.last_version), (0, 4));
    assert!(header.next_position > appended.last_position);
    let truncate =
        v1::TruncateRequest { stream_id: name.clone(), before_version: 2, expectation: None };
    calls.truncate(truncate).await.unwrap();
    let (header, events) = calls.read(of(&name)).await.unwrap();
    assert_eq!((header.first_version, header.last_version), (2, 4));
    assert_eq!(versions(&events), [2, 3, 4]);
}

pub async fn read_past_the_end_is_empty(calls: Calls) {
    let name = unique("short");
    calls.append(events_to(&name, 2)).await.unwrap();
    let request = v1::ReadRequest { from: from(Kind::At(2)), ..of(&name) };
    assert!(calls.read(request).await.unwrap().1.is_empty());
    let request = v1::ReadRequest { from: from(Kind::At(u64::MAX)), ..of(&name) };
    assert!(calls.read(request).await.unwrap().1.is_empty());
    let request = v1::ReadRequest { from: from(Kind::TimeUs(u64::MAX)), ..of(&name) };
    assert!(calls.read(request).await.unwrap().1.is_empty());
}

pub async fn missing_deleted_and_tombstoned_streams_are_distinguished(calls: Calls) {
    let name = unique("life");
    let refuse = async |reason| {
        let status = expect_refusal(calls.read(of(&name)).await, reason);
        assert_eq!(value(&status, "stream"), name);
    };
    refuse(Reason::StreamNotFound).await;
    calls.append(events_to(&name, 1)).await.unwrap();
    calls.delete(v1::DeleteRequest { stream_id: name.clone(), expectation: None }).await.unwrap();
    refuse(Reason::StreamDeleted).await;
    let tombstone = v1::TombstoneRequest { stream_id: name.clone(), expectation: None };
    calls.tombstone(tombstone).await.unwrap();
    refuse(Reason::StreamTombstoned).await;
}

pub async fn invalid_read_is_refused_with_field(calls: Calls) {
    let refuse = async |request, reason, field: &str| {
        expect_refused_field(calls.read(request).await, reason, field);
    };
    refuse(of(""), Reason::InvalidArgument, "stream_id").await;
    refuse(of(&"s".repeat(513)), Reason::LimitExceeded, "stream_id").await;
    let request = v1::ReadRequest { direction: 9, ..of("s") };
    refuse(request, Reason::InvalidArgument, "direction").await;
}

pub async fn read_waiting_for_position_respects_its_deadline(calls: Calls) {
    let name = unique("waited");
    let position = calls.append(events_to(&name, 1)).await.unwrap().last_position;
    let request = v1::ReadRequest { consistency: at_least(position), ..of(&name) };
    assert_eq!(calls.read(request).await.unwrap().1.len(), 1);
    let request = v1::ReadRequest { consistency: stale(), ..of(&name) };
    assert_eq!(calls.read(request).await.unwrap().1.len(), 1, "a single node is never stale");

    expect_reads_time_out(&calls.with_timeout(SHORT_TIMEOUT), at_least(u64::MAX - 1)).await;
}

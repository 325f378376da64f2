//! Reads by prefix and counts by type use the indexes, and have the result of a scan.

use std::time::Duration;

use reckon_api::v1;

use super::files::{open, reclaim, run, seal};
use super::*;
use crate::compaction::Compaction;
use crate::filter::Filter;
use crate::storage::{Store, without_waiting};

const TYPES: [&str; 3] = ["Placed", "Paid", "Sent"];
const PREFIXES: [&str; 9] =
    ["order-", "order-1", "order-17", "order", "invoice-", "invoice-3", "-", "plain", "none-"];

/// Appends records of one to three events. Orders are dense, and all other streams sparse.
fn fill(tested: &mut Tested, records: u64) {
    for _ in 0..records {
        let first = tested.next_position();
        let random = first.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        let stream = match random % 50 {
            0 => format!("invoice-{}", random % 7),
            1 => format!("plain{}", random % 3),
            2 => ["-x", "order", "orders-1"][(random % 3) as usize].to_owned(),
            _ => format!("order-{}", random % 499),
        };
        let of = |position: u64| Given {
            event_type: TYPES[(position * 7 % 11 % 3) as usize],
            ..event(u128::from(position) + 1, "{}")
        };
        let events: Vec<_> = (first..=first + random % 3).map(of).collect();
        tested.append(vec![part_of(Expectation::Any, &stream, &events)]);
    }
}

fn filter(prefix: &str, event_type: Option<&str>) -> Filter {
    use v1::filter_term::Kind;
    let types = event_type.map(|it| Kind::Types(v1::EventTypes { types: vec![it.to_owned()] }));
    let kinds = [Kind::StreamPrefix(prefix.to_owned())].into_iter().chain(types);
    let terms = kinds.map(|kind| v1::FilterTerm { negate: false, kind: Some(kind) }).collect();
    Filter::compile(&v1::Filter { terms }).unwrap()
}

fn read(tested: &Tested, mut read: AllRead<'_>) -> Vec<RecordedEvent> {
    let mut events = Vec::new();
    loop {
        let page = tested.reader.read_all(&read).unwrap();
        events.extend(page.events);
        let Some(next) = page.next else { return events };
        read.from = next;
    }
}

/// Compares with a scan. Returns how many events the tallies have counted.
fn check(tested: &Tested) -> u64 {
    let (all, end) = (read(tested, AllRead::default()), tested.next_position());
    assert_eq!(tested.reader.types_after("P", 2).unwrap(), ["Paid", "Placed"]);
    assert_eq!(tested.reader.types_after("Paid", 2).unwrap(), ["Placed", "Sent"]);
    for (prefix, event_type) in PREFIXES.iter().flat_map(|it| [(it, None), (it, Some("Paid"))]) {
        let filter = filter(prefix, event_type);
        let (first, last) = (end / 7, end - 5);
        let selected = all.iter().filter(|it| (first..=last).contains(&it.position));
        let selected = selected.filter(|it| filter.selects(it).unwrap());
        let mut expected: Vec<_> = selected.map(|it| it.position).collect();
        for (direction, from) in [(Direction::Forward, 0), (Direction::Backward, u64::MAX)] {
            let (select, events_max) = (Some(&filter as &dyn Select), 97);
            let asked =
                AllRead { from, first, last, direction, select, events_max, ..AllRead::default() };
            let found: Vec<_> = read(tested, asked).iter().map(|it| it.position).collect();
            assert_eq!(found, expected, "{prefix} {event_type:?} {direction:?}");
            expected.reverse();
        }
    }
    let types = ["Paid".to_owned(), "Sent".to_owned()];
    let scan = |positions: &std::ops::Range<u64>| {
        let within = all.iter().filter(|it| positions.contains(&it.position));
        within.filter(|it| TYPES[1..].contains(&it.event().event_type)).count() as u64
    };
    let counts = [end / 3..end - end / 3, 0..end].map(|positions| {
        let tallied = tested.reader.count_by_tallies(&types, positions.clone()).unwrap();
        assert_eq!(tallied.events + tallied.rest.iter().map(scan).sum::<u64>(), scan(&positions));
        tallied.events
    });
    counts[1]
}

fn merge(tested: &Tested, store: &Store) {
    run(tested, store, &mut Compaction::new(store, Duration::from_hours(1)));
    tested.shared.write().replace_files(store.sealed());
}

#[test]
fn indexes_agree_with_scan_after_each_change() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), Tested::default());
    tested.command(Command::RaiseLevel(FeatureLevel::DEFINITION_NOTICES));
    fill(&mut tested, 200);
    seal(&mut tested, &store);
    assert_eq!(check(&tested), 0);

    tested.command(Command::RaiseLevel(FeatureLevel::NEWEST));
    for number in 0..16_u128 {
        tested.append_one(&format!("single-{number}"), u128::MAX - number);
        tested.append_one(&format!("single-{number}"), u128::MAX / 2 - number);
        fill(&mut tested, 200);
        seal(&mut tested, &store);
    }
    fill(&mut tested, 50);
    merge(&tested, &store);
    assert_eq!(store.sealed().layers.len(), 3);
    let whole = check(&tested);
    assert!(whole > tested.next_position() / 2);

    tested.delete("single-2");
    tested.tombstone("single-9");
    tested.truncate("single-15", 1);
    assert_eq!(check(&tested), whole, "the removed events have another type");
    tested.append(vec![part_of(
        Expectation::Any,
        "paid",
        &[Given { event_type: TYPES[1], ..event(u128::MAX / 3, "") }],
    )]);
    seal(&mut tested, &store);
    assert!(check(&tested) > whole);
    tested.delete("paid");
    assert_eq!(check(&tested), whole);
    seal(&mut tested, &store);
    reclaim(&tested, &store);
    check(&tested);
}

#[test]
fn sparse_streams_are_read_without_other_records() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let (mut tested, data) = (Tested::default(), "x".repeat(4_000));
    tested.command(Command::RaiseLevel(FeatureLevel::NEWEST));
    for id in 0..2_000 {
        let stream = if id % 500 == 0 { format!("invoice-{id}") } else { format!("order-{id}") };
        tested.append(vec![part(Expectation::Any, &stream, &[(id + 1, &data)])]);
    }
    seal(&mut tested, &store);
    for (prefix, events) in [("invoice-", 4), ("order-123", 11), ("inv", 4)] {
        let (before, filter) = (store.blocks_read(), filter(prefix, None));
        let found = read(&tested, AllRead { select: Some(&filter), ..AllRead::default() });
        assert_eq!(found.len(), events);
        let blocks = store.blocks_read() - before;
        assert!(blocks < 30, "{blocks} of 1,000 blocks for {prefix}");
    }
}

#[test]
fn recently_read_stream_needs_no_more_blocks() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), Tested::with_two_streams());
    seal(&mut tested, &store);
    let ids = tested.stream_ids("a");
    assert_eq!(without_waiting(|| tested.stream_ids("a")), Some(ids));

    store.set_cache_bytes_max(0);
    let before = store.blocks_read();
    assert!(matches!(tested.reader.stream("a").unwrap(), StreamState::Live(_)));
    assert_eq!(store.blocks_read(), before);
}

#[test]
fn selected_event_keeps_no_large_record() {
    let mut tested = Tested::default();
    let data = format!("\"{}\"", "x".repeat(1_000));
    let of = |id: u128| Given { event_type: TYPES[usize::from(id == 7)], ..event(id, &data) };
    let events: Vec<_> = (1..=100).map(of).collect();
    tested.append(vec![part_of(Expectation::Any, "order-1", &events)]);
    let filter = filter("order-", Some(TYPES[1]));
    let [found] =
        read(&tested, AllRead { select: Some(&filter), ..AllRead::default() }).try_into().unwrap();
    let stored = read(&tested, AllRead::default()).swap_remove(6);
    assert_eq!(
        (found.stream_id(), found.position, found.event()),
        ("order-1", stored.position, stored.event())
    );
    assert!(found.record().bytes().len() < 1_100);
}

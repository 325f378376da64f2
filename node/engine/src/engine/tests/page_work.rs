//! Pages end by their work, and the next pages have the rest.

use reckon_api::v1;
use reckon_api::v1::filter_term::Kind;

use super::encrypted::data_key;
use super::*;
use crate::filter::Filter;
use crate::limits::{EVENT_BYTES_MAX, READ_PAGE_WORK_MAX, SEARCH_BYTES_PER_WORK};

const LARGE_BYTES: usize = EVENT_BYTES_MAX - 1_000;
/// So many large events have more bytes than one page examines.
const LARGE_EVENTS: u128 = (READ_PAGE_WORK_MAX * SEARCH_BYTES_PER_WORK / LARGE_BYTES + 5) as u128;

fn filter(kind: Kind) -> Filter {
    let terms = vec![v1::FilterTerm { negate: false, kind: Some(kind) }];
    Filter::compile(&v1::Filter { terms }).unwrap()
}

fn expression(text: &str) -> Filter {
    filter(Kind::Expression(text.to_owned()))
}

/// Has each of the large events in a record of its own. `name` gives the stream of an event id.
fn with_large_events(name: impl Fn(u128) -> String) -> Tested {
    let mut tested = Tested::default();
    let data = "x".repeat(LARGE_BYTES);
    for id in 0..LARGE_EVENTS {
        tested.append(vec![part(Expectation::Any, &name(id), &[(id, &data)])]);
    }
    tested
}

/// Reads and counts in both directions. Each needs several pages, and has these event ids.
#[track_caller]
fn check_pages(tested: &Tested, select: Option<&dyn Select>, expect: &[u128]) {
    for (direction, from) in [(Direction::Forward, 0), (Direction::Backward, u64::MAX)] {
        let mut read = AllRead { from, direction, select, ..AllRead::default() };
        let mut found = Vec::new();
        loop {
            let page = tested.reader.read_all(&read).unwrap();
            let counted = Counted { events: page.events.len() as u64, next: page.next };
            if select.is_some() {
                assert_eq!(tested.reader.count(&read).unwrap(), counted);
            }
            found.extend(ids(&page));
            let Some(next) = page.next else { break };
            assert!(direction.before(read.from, next), "the page advances");
            read.from = next;
        }
        assert_ne!(read.from, from, "the first page ends early");
        if direction == Direction::Backward {
            found.reverse();
        }
        assert_eq!(found, expect);
    }
}

#[test]
fn steps_end_a_page_within_a_record() {
    let mut tested = Tested::default();
    let data = format!("[{}1]", "10000,".repeat(1_000));
    let events: Vec<_> = (0..200).map(|id| (id, data.as_str())).collect();
    tested.append(vec![part(Expectation::Any, "s", &events)]);
    let costly = expression("event.data.exists(it, it < 1) || event.version % 3 == 0");
    let expect: Vec<_> = (0..200).step_by(3).collect();
    check_pages(&tested, Some(&costly), &expect);
}

#[test]
fn parsed_bytes_end_a_page() {
    let mut tested = Tested::default();
    let data = format!("{{\"total\": 1, \"text\": \"{}\"}}", "x".repeat(LARGE_BYTES));
    for id in 0..6 {
        tested.append(vec![part(Expectation::Any, "s", &[(id, &data)])]);
    }
    tested.append(vec![part(Expectation::Any, "s", &[(6, "{\"total\": 2}")])]);
    check_pages(&tested, Some(&expression("event.data.total > 1")), &[6]);
}

#[test]
fn bytes_of_unselected_events_end_a_page() {
    let mut tested = with_large_events(|_| "reports".to_owned());
    tested.append_one("order", 100);
    check_pages(&tested, Some(&filter(Kind::StreamSuffix("der".to_owned()))), &[100]);
}

#[test]
fn bytes_of_removed_events_end_a_page() {
    let mut tested = Tested::default();
    tested.append_at(500, vec![part(Expectation::Any, "order", &[(100, "")])]);
    let data = "x".repeat(LARGE_BYTES);
    for id in 0..LARGE_EVENTS {
        tested.append(vec![part(Expectation::Any, "reports", &[(id, &data)])]);
    }
    let last = tested.next_position() - 1;
    tested.delete("reports");
    check_pages(&tested, None, &[100]);
    assert_eq!(tested.reader.last_time_up_to(last).unwrap(), Some(500));
}

#[test]
fn decrypted_bytes_end_a_page() {
    let mut tested = Tested::with_secret();
    let data = "x".repeat(LARGE_BYTES);
    // Their stored bytes alone do not end a page.
    for id in 0..LARGE_EVENTS * 2 / 3 {
        let plain = part(Expectation::Any, "user-1", &[(100 + id, &data)]);
        let record = data_key(1).encrypt_record(&plain.record);
        tested.append(vec![StreamAppend { record, ..plain }]);
    }
    let first = expression("event.version == 0");
    let read = AllRead { select: Some(&first), ..AllRead::default() };
    assert_eq!(tested.reader.without_decryption().count(&read).unwrap().next, None);
    check_pages(&tested, Some(&first), &[1]);
}

#[test]
fn large_records_pause_conditions_except_in_apply() {
    let mut tested = with_large_events(|_| "reports".to_owned());
    tested.delete("reports");
    let position = tested.next_position();
    tested.append_one("order", 100);
    let item = QueryItem { types: vec!["happened".to_owned()], tags: Vec::new() };
    let query = Query { items: vec![item] };
    let condition = AppendCondition { query, after_position: None, accept_incomplete: false };
    let mut entries_left = usize::MAX;
    let mut scan = |from| tested.reader.scan_condition(&condition, from, &mut entries_left);
    let ConditionScan::Paused(next) = scan(0).unwrap() else { panic!("the scan has not paused") };
    assert_eq!(scan(next).unwrap(), ConditionScan::Match(position));
    let refusal = crate::engine::condition::refusal(&tested.shared.read(), &condition).unwrap();
    assert_eq!(refusal, Some(Refusal::AppendConditionFailed { position }));
}

#[test]
fn large_first_events_end_pages_of_notices() {
    let tested = with_large_events(|id| format!("report-{id}"));
    let first = tested.reader.notices(0, NoticeScope::default(), usize::MAX).unwrap();
    assert!(first.more);
    let second = tested.reader.notices(first.next, NoticeScope::default(), usize::MAX).unwrap();
    assert_eq!((first.notices.len() + second.notices.len()) as u128, LARGE_EVENTS);
}

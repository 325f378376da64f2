//! Tests that removed events are noticed, with an engine.

use reckon_data::aggregate::StreamSet;
use reckon_engine::engine::{Command, Direction, Expectation};
use reckon_requests::wire::{Positions, Times, Versions};

use crate::aggregates::selection::{Events, Selected, Selection};
use crate::streams::tests::Tested;

fn truncate(stream_id: &str, before_version: u64) -> Command {
    Command::Truncate {
        stream_id: stream_id.to_owned(),
        before_version,
        expectation: Expectation::Any,
    }
}

fn delete(stream_id: &str) -> Command {
    Command::Delete { stream_id: stream_id.to_owned(), expectation: Expectation::Any }
}

/// An engine with the events `a` 0, `a` 1, `b` 0, `a` 2 and `b` 1, at the positions 0 to 4.
fn five_events() -> Tested {
    let mut tested = Tested::new();
    for (epoch_us, stream_id) in [(10, "a"), (20, "a"), (30, "b"), (40, "a"), (50, "b")] {
        tested.append(epoch_us, stream_id);
    }
    tested
}

fn open(tested: &Tested, source: Selected) -> Events {
    let selection = Selection {
        source,
        times: Times::default(),
        direction: Direction::Forward,
        from_snapshot: None,
        accept_incomplete: false,
    };
    selection.open(&tested.reader, None).unwrap()
}

fn of_stream(from: Option<u64>, to: Option<u64>) -> Selected {
    Selected::Stream { stream_id: "a".to_owned(), versions: Versions { from, to } }
}

fn of_store(from: Option<u64>) -> Selected {
    let positions = Positions { from, to: None };
    Selected::Store { positions, filter: None, include_system: false }
}

/// Reads all positions and the streams of the selected events.
fn read(tested: &Tested, events: &Events) -> (Vec<u64>, StreamSet) {
    let (mut positions, mut streams) = (Vec::new(), StreamSet::default());
    let mut next = events.first;
    while let Some(from) = next {
        let page = events.page(&tested.reader, from).unwrap();
        for event in &page.events {
            positions.push(event.position);
            streams.add(event.stream_id());
        }
        next = page.next;
    }
    (positions, streams)
}

#[test]
fn selection_is_limited_by_versions_and_positions() {
    let tested = five_events();
    for (source, expected) in [
        (of_stream(None, None), vec![0, 1, 3]),
        (of_stream(Some(1), Some(1)), vec![1]),
        (of_stream(Some(3), None), vec![]),
        (of_stream(None, Some(99)), vec![0, 1, 3]),
        (of_store(None), vec![0, 1, 2, 3, 4]),
        (of_store(Some(3)), vec![3, 4]),
        (of_store(Some(5)), vec![]),
    ] {
        let shown = format!("{source:?}");
        assert_eq!(read(&tested, &open(&tested, source)).0, expected, "{shown}");
    }
}

#[test]
fn only_removals_of_selected_events_matter() {
    for (source, removal, expected) in [
        (of_stream(None, None), truncate("a", 1), false),
        (of_stream(None, None), delete("a"), false),
        (of_stream(None, None), delete("b"), true),
        (of_stream(Some(1), None), truncate("a", 1), true),
        (of_stream(Some(1), None), truncate("a", 2), false),
        (of_stream(Some(3), None), delete("a"), true),
        (of_store(None), truncate("a", 1), false),
        (of_store(None), delete("b"), false),
        // Version 1 of `a`, at position 1, remains: so the removed event is below the range.
        (of_store(Some(2)), truncate("a", 1), true),
        (of_store(Some(2)), truncate("a", 3), false),
        (of_store(Some(4)), delete("a"), true),
    ] {
        let mut tested = five_events();
        let shown = format!("{source:?} {removal:?}");
        let events = open(&tested, source);
        let (_, streams) = read(&tested, &events);
        let streams = events.streams().map(|_empty| streams);
        tested.append(60, "a");
        assert!(events.are_complete(&tested.reader, streams.as_ref()).unwrap(), "{shown}");
        tested.apply(70, &removal);
        let are_complete = events.are_complete(&tested.reader, streams.as_ref()).unwrap();
        assert_eq!(are_complete, expected, "{shown}");
    }
}

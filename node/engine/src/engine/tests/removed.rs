//! Whether a removal has taken events that a reader had yet to reach.

use super::files::{open, reclaim, seal};
use super::*;

type Removal = fn(&mut Tested) -> Outcome;

/// Stream `a` has the positions 0 to 2, 4 and 6. Only position 1 has the type `rare`.
fn interleaved_streams() -> Tested {
    let mut tested = Tested::default();
    let events = [event(1, ""), Given { event_type: "rare", ..event(2, "") }, event(3, "")];
    tested.append(vec![part_of(Expectation::Any, "a", &events)]);
    for (id, stream) in (4..).zip(["b", "a", "b", "a", "b"]) {
        tested.append_one(stream, id);
    }
    tested
}

/// The number of positions from which on a reader is told about a removal. These must be the lowest ones.
fn count_reports(tested: &Tested, event_type: Option<&str>) -> usize {
    let items = event_type.map(|it| vec![QueryItem { types: vec![it.into()], tags: Vec::new() }]);
    let reports: Vec<bool> = (0..=tested.next_position())
        .map(|from| tested.reader.was_removed_from(0, from, &|_| true, items.as_deref()).unwrap())
        .collect();
    assert!(reports.iter().rev().is_sorted(), "{reports:?}");
    reports.partition_point(|is_reported| *is_reported)
}

#[test]
fn removal_reports_are_exact_until_the_reclaim() {
    let cases: [(Removal, [usize; 3], [usize; 3]); 7] = [
        (|it| it.truncate("a", 1), [1, 0, 0], [1, 1, 1]),
        (|it| it.truncate("a", 2), [2, 2, 0], [2, 2, 2]),
        (|it| it.truncate("a", 4), [5, 2, 0], [6, 6, 6]),
        (|it| it.truncate("a", 5), [7, 2, 0], [8, 8, 8]),
        (|it| it.delete("a"), [7, 2, 0], [8, 8, 8]),
        (|it| it.tombstone("a"), [7, 2, 0], [7, 7, 7]),
        (|it| it.tombstone("unused"), [0, 0, 0], [0, 0, 0]),
    ];
    let count = |it: &Tested| [None, Some("rare"), Some("other")].map(|of| count_reports(it, of));
    for (index, (remove, exact, reclaimed)) in cases.into_iter().enumerate() {
        let folder = tempfile::tempdir().unwrap();
        let (store, mut tested) = (open(&folder), interleaved_streams());
        remove(&mut tested);
        assert_eq!(count(&tested), exact, "{index}: removed");
        tested.append_one("a", 100);
        assert_eq!(count(&tested), exact, "{index}: appended");
        seal(&mut tested, &store);
        assert_eq!(count(&tested), exact, "{index}: sealed");
        reclaim(&tested, &store);
        assert_eq!(count(&tested), reclaimed, "{index}: reclaimed");
    }
}

#[test]
fn reused_stream_lacks_nothing_after_its_deleted_events() {
    let mut tested = interleaved_streams();
    tested.delete("a");
    tested.append_one("a", 100);
    let may_lack = |from| tested.reader.may_lack_events_from(from, 0, &|_| true).unwrap();
    assert_eq!([6, 7].map(may_lack), [true, false]);
}

#[test]
fn too_many_removed_records_count_as_selected() {
    let mut tested = Tested::default();
    for id in 0..=crate::limits::REMOVED_RECORDS_EXAMINED_MAX {
        tested.append_one("a", id as u128 + 1);
    }
    tested.delete("a");
    assert_eq!(count_reports(&tested, Some("other")), 1);
}

//! Append conditions (dynamic consistency boundaries).

use super::*;

/// Parses a query. Items are separated by `|`; each has its types, `/`, and its tags.
fn query(items: &str) -> Query {
    let texts = |texts: &str| texts.split_terminator(',').map(str::to_owned).collect();
    let item = |item: &str| {
        let (types, tags) = item.split_once('/').unwrap();
        QueryItem { types: texts(types), tags: texts(tags) }
    };
    Query { items: items.split('|').map(item).collect() }
}

fn condition_on(query: Query, after_position: Option<u64>) -> AppendCondition {
    AppendCondition { query, after_position, accept_incomplete: false }
}

/// Positions 0 to 3: two records in two streams, with the types `placed` and `paid` and the tags `x` and `y`.
/// Position 4: an event of a system stream.
fn tagged() -> Tested {
    let mut tested = Tested::default();
    let given = |id, event_type, tags| Given { id, event_type, tags, data: "" };
    for (stream, events) in [
        ("a", [given(1, "placed", &["x"] as &[&str]), given(2, "paid", &["y"])]),
        ("b", [given(3, "placed", &["x", "y"]), given(4, "paid", &[])]),
    ] {
        tested.append(vec![part_of(Expectation::Any, stream, &events)]);
    }
    let own = part_of(Expectation::Any, "$own", &[given(5, "placed", &["z"])]);
    tested.append(vec![own]);
    tested
}

fn append_if(tested: &mut Tested, query: Query, after_position: Option<u64>) -> Option<u64> {
    let appends = vec![part(Expectation::Any, "new", &[(99, "")])];
    let condition = Some(condition_on(query, after_position));
    match tested.command(Command::Append { appends, condition, checks: Vec::new() }) {
        Outcome::Refused(Refusal::AppendConditionFailed { position }) => Some(position),
        Outcome::Appended(_) => None,
        other => panic!("{other:?}"),
    }
}

#[test]
fn condition_fails_at_first_matching_event() {
    for (items, after, first) in [
        ("placed/", None, Some(0)),
        ("placed/", Some(0), Some(2)),
        ("placed/", Some(2), None),
        ("paid/y", None, Some(1)),
        // No single event has both the tag and the type, but the record has.
        ("paid/x", None, None),
        ("/x,y", None, Some(2)),
        ("/z", None, None),
        ("unknown/|/y", Some(1), Some(2)),
        ("unknown,paid/", Some(1), Some(3)),
        ("/", Some(2), Some(3)),
        ("/", Some(3), None),
        ("/", Some(u64::MAX), None),
    ] {
        let found = append_if(&mut tagged(), query(items), after);
        assert_eq!(found, first, "{items:?} after {after:?}");
    }
}

#[test]
fn removed_events_match_only_from_level_ten() {
    let mut tested = tagged();
    tested.truncate("a", 1);
    assert_eq!(append_if(&mut tested, query("placed/"), None), Some(2));
    tested.delete("b");
    assert_eq!(append_if(&mut tested, query("placed/"), None), None);
}

#[test]
fn truncated_events_match_until_their_deletion() {
    let mut tested = tagged();
    tested.command(Command::RaiseLevel(FeatureLevel::EXACT_TRACES));
    let refusal = |tested: &Tested, accept_incomplete| {
        let condition =
            AppendCondition { accept_incomplete, ..condition_on(query("paid/y"), None) };
        super::super::condition::refusal(&tested.shared.read(), &condition).unwrap()
    };
    tested.truncate("a", 2);
    assert_eq!(refusal(&tested, false), Some(Refusal::RemovedEventMatches { position: 1 }));
    assert_eq!(refusal(&tested, true), None);
    tested.delete("a");
    tested.append_one("a", 100);
    assert_eq!(refusal(&tested, false), None);
    tested.command(Command::Seal);
    assert_eq!(refusal(&tested, false), Some(Refusal::Outdated), "a member may have reclaimed it");
    assert_eq!(refusal(&tested, true), None);
}

#[test]
fn accepting_condition_needs_level_ten() {
    for (accept_incomplete, level) in
        [(false, FeatureLevel::FIRST), (true, FeatureLevel::EXACT_TRACES)]
    {
        let condition = AppendCondition { accept_incomplete, ..condition_on(query("t/"), None) };
        let appends = vec![part(Expectation::Any, "new", &[(99, "")])];
        let append = Command::Append { appends, condition: Some(condition), checks: Vec::new() };
        let carrying = with_condition_from(&append.encode(), 7).unwrap();
        assert_eq!(level_needed(&carrying), level);
        assert_eq!(condition_of(&carrying).unwrap().accept_incomplete, accept_incomplete);
    }
}

#[test]
fn retries_and_expectations_precede_the_condition() {
    let mut tested = tagged();
    let condition = || Some(condition_on(query("placed/"), Some(2)));
    let append = |expectation| Command::Append {
        appends: vec![part(expectation, "new", &[(9, "9")])],
        condition: condition(),
        checks: Vec::new(),
    };
    assert_eq!(
        tested.command(append(Expectation::StreamExists)),
        unexpected("new", Expectation::StreamExists, -1)
    );
    let first = tested.command(append(Expectation::NoStream));
    tested.append(vec![part_of(
        Expectation::Any,
        "c",
        &[Given { event_type: "placed", ..event(10, "") }],
    )]);
    // The condition would fail, but the append is a retry.
    assert_eq!(tested.command(append(Expectation::NoStream)), first);
}

/// Scans for a condition in steps, as the leader does before it proposes the append. Returns the result and the
/// number of steps.
fn looked_at(tested: &Tested, query: &Query) -> (ConditionScan, usize) {
    let condition = condition_on(query.clone(), None);
    let (mut from, mut steps) = (0, 0);
    loop {
        let mut work_left = 7;
        steps += 1;
        match tested.reader.scan_condition(&condition, from, &mut work_left).unwrap() {
            ConditionScan::Paused(position) => {
                assert!(position > from, "every step makes progress");
                from = position;
            }
            ended => return (ended, steps),
        }
    }
}

#[test]
fn scan_in_steps_agrees_with_apply() {
    let mut tested = Tested::default();
    for id in 0..40_u128 {
        let tags: &[&str] = if id % 2 == 0 { &["even"] } else { &["odd"] };
        let tags = if id == 30 { &["even", "odd"] as &[&str] } else { tags };
        let given = Given { id, event_type: "t", tags, data: "" };
        tested.append(vec![part_of(Expectation::Any, &format!("s{}", id % 3), &[given])]);
        if id % 11 == 10 {
            tested.command(Command::Seal);
        }
    }
    let end = tested.next_position();
    for (items, found) in [
        ("t/even", ConditionScan::Match(0)),
        ("t/even,odd", ConditionScan::Match(30)),
        ("t/never", ConditionScan::Clear(end)),
        ("never/", ConditionScan::Clear(end)),
    ] {
        let (look, steps) = looked_at(&tested, &query(items));
        assert_eq!(look, found, "{items}");
        assert!(steps > 1 || look == ConditionScan::Match(0) || items.contains("never"), "{items}");
        let (ConditionScan::Match(from) | ConditionScan::Clear(from)) = look else { panic!() };
        // The command that contains the position must be decided like the original command.
        let append = Command::Append {
            appends: vec![part(Expectation::Any, "new", &[(99, "")])],
            condition: Some(condition_on(query(items), None)),
            checks: Vec::new(),
        };
        let asked = append.encode();
        let carrying = with_condition_from(&asked, from).unwrap();
        let condition = condition_of(&carrying).unwrap();
        assert_eq!((condition.from(), condition.query), (Some(from), query(items)));
        let expected = match look {
            ConditionScan::Match(position) => Some(Refusal::AppendConditionFailed { position }),
            _ => None,
        };
        let engine = tested.shared.read();
        let condition = condition_of(&carrying).unwrap();
        assert_eq!(super::super::condition::refusal(&engine, &condition).unwrap(), expected);
    }
}

#[test]
fn condition_from_position_zero_covers_all_events() {
    let append = Command::Append {
        appends: vec![part(Expectation::Any, "new", &[(99, "")])],
        condition: Some(condition_on(query("t/"), Some(300))),
        checks: Vec::new(),
    };
    let carrying = with_condition_from(&append.encode(), 0).unwrap();
    assert_eq!(condition_of(&carrying).unwrap().after_position, None);
    let Command::Append { appends, .. } = append else { panic!() };
    let plain =
        Command::Append { appends: appends.clone(), condition: None, checks: Vec::new() }.encode();
    assert_eq!(condition_of(&plain), None);
    let Ok(Command::Append { appends: same, .. }) = Command::decode(&carrying) else { panic!() };
    assert_eq!(same, appends);
}

//! What the store knows about removed events. The model test compares its reports in random histories.

use super::files::{open, reclaim, seal};
use super::*;
use crate::limits::SURVEY_STEP_WORK_MAX;

fn missing(tested: &Tested, first: u64) -> Missing {
    let (watch, read) =
        (LossWatch::new(0..=u64::MAX, u64::MAX), AllRead { first, ..AllRead::default() });
    let reader = tested.reader.with_watch(&watch);
    reader.find_hidden_or_doubt(&read).unwrap();
    reader.find_reclaimed(&read, true).unwrap();
    watch.take()
}

#[test]
fn stream_deleted_at_first_level_is_gone() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), Tested::with_two_streams());
    tested.delete("a");
    tested.append_one("a", 100);
    assert_eq!(
        (tested.reader.life_start("a").unwrap(), missing(&tested, 0)),
        (3, Missing::default())
    );
    seal(&mut tested, &store);
    reclaim(&tested, &store);
    assert_eq!(missing(&tested, 0), Missing::default());
}

#[test]
fn reclaim_below_level_eight_leaves_a_doubt() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), Tested::with_two_streams());
    tested.truncate("a", 1);
    seal(&mut tested, &store);
    assert_eq!(missing(&tested, 0).lost, Some(0));
    reclaim(&tested, &store);
    assert_eq!(store.checkpoint().unwrap().traces, None);
    assert_eq!(missing(&tested, 0), Missing { lost: None, doubt: Some(0) });

    tested.command(Command::RaiseLevel(FeatureLevel::HOLDS));
    let traced_from = tested.next_position();
    tested.append_one("b", 100);
    tested.delete("b");
    seal(&mut tested, &store);
    reclaim(&tested, &store);
    assert_eq!([0, traced_from].map(|first| missing(&tested, first).doubt), [Some(0), None]);
}

#[test]
fn reclaim_leaves_no_readable_tag() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), Tested::default());
    tested.command(Command::RaiseLevel(FeatureLevel::NEWEST));
    let events =
        [Given { tags: &["secret"], ..event(1, "") }, Given { tags: &["public"], ..event(2, "") }];
    tested.append(vec![part_of(Expectation::Any, "a", &events)]);
    tested.truncate("a", 1);
    seal(&mut tested, &store);
    reclaim(&tested, &store);
    let sealed = store.sealed();
    let entries = [&sealed.layers[0].run, &sealed.trace_runs[0]].map(|run| run.entries().unwrap());
    let text = format!("{:?}", entries.into_iter().flatten().collect::<Vec<_>>());
    assert!(text.contains("public") && !text.contains("secret"), "{text}");
}

#[test]
fn other_removals_leave_tallies_valid() {
    let folder = tempfile::tempdir().unwrap();
    let (store, mut tested) = (open(&folder), Tested::default());
    tested.command(Command::RaiseLevel(FeatureLevel::NEWEST));
    tested.append(vec![part_of(
        Expectation::Any,
        "a",
        &[Given { event_type: "kept", ..event(1, "") }],
    )]);
    for id in 2..2 * SURVEY_STEP_WORK_MAX as u128 {
        tested.append_one(&format!("cart-{id}"), id);
        tested.delete(&format!("cart-{id}"));
    }
    assert!(!tested.reader.survey_removals().unwrap());
    seal(&mut tested, &store);
    while !tested.reader.survey_removals().unwrap() {}
    let tally = |name: &str| {
        let tallied =
            tested.reader.count_by_tallies(&[name.to_owned()], 0..tested.next_position()).unwrap();
        (tallied.events, tallied.rest.len())
    };
    assert_eq!(["kept", "happened"].map(tally), [(1, 0), (0, 1)]);
    reclaim(&tested, &store);
    tested.shared.write().replace_files_from_member(store.sealed());
    while !tested.reader.survey_removals().unwrap() {}
    assert_eq!(["kept", "happened"].map(tally), [(1, 0), (0, 1)]);
}

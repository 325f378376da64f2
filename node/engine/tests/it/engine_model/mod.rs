//! Compares the engine with a simple model: one list of events that is searched linearly.
//!
//! Random histories of appends, conditions, retries, removals and groups must have the same outcomes and reads in both.
//! Events may be in memory or in files that were merged, rewritten and opened again.

mod compaction;
mod conditions;
mod files;
mod increments;
mod losses;

use bytes::Bytes;
use proptest::prelude::*;
use proptest::sample::Index;
use reckon_engine::engine::{Command, Engine, LogPosition};
use reckon_testkit::engine_model::apply_steps;
use reckon_testkit::engine_model::checks::{ReadCheck, check_notices};
use reckon_testkit::engine_model::history::{History, items_of};
use reckon_testkit::engine_model::node::Node;
use reckon_testkit::engine_model::plan::{Step, command, query, step};
use reckon_testkit::engine_model::snapshots::check_snapshots;

fn read_check() -> impl Strategy<Value = ReadCheck> {
    let items = prop::option::weighted(0.8, query());
    let indexes = (any::<Index>(), any::<Index>(), any::<Index>());
    (indexes, items, any::<bool>(), 1_usize..6, 0_usize..200).prop_map(
        |((from, first, last), items, with_candidates, page, bytes_max)| ReadCheck {
            from,
            first,
            last,
            items: items.as_ref().map(items_of),
            with_candidates,
            page,
            bytes_max,
        },
    )
}

/// Compares the reads and notices of the node with the model.
fn check(node: &Node, history: &History, read_check: &ReadCheck) -> Result<(), TestCaseError> {
    read_check.check(&node.reader, history)?;
    check_snapshots(&node.reader, &history.model)?;
    let from = read_check.from.index(history.model.events.len() + 2) as u64;
    check_notices(&node.reader, &history.model, (from, read_check.page), node.reclaimed)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn engine_matches_the_model(
        steps in prop::collection::vec(command(), 1..80),
        read_check in read_check(),
    ) {
        let mut history = History::new();
        let mut node = Node::default();
        apply_steps(&mut node, &mut history, &steps)?;
        check(&node, &history, &read_check)?;
    }

    #[test]
    fn sealed_files_do_not_change_results(
        steps in prop::collection::vec(step(), 1..160),
        read_checks in prop::array::uniform3(read_check()),
    ) {
        let mut history = History::new();
        let mut node = Node::default();
        let part = steps.len().div_ceil(read_checks.len());
        for (steps, read_check) in steps.chunks(part).zip(&read_checks) {
            apply_steps(&mut node, &mut history, steps)?;
            check(&node, &history, read_check)?;
        }
    }

    /// Replicas write, merge and reclaim at different times, and must still have equal seals.
    #[test]
    fn same_groups_produce_the_same_seals(steps in prop::collection::vec(step(), 1..120)) {
        let mut history = History::new();
        let mut first = Node::default();
        apply_steps(&mut first, &mut history, &steps)?;
        let mut second = Node::default();
        for group in first.log.clone() {
            let expected = group.expected.clone();
            prop_assert_eq!(second.apply(group), expected);
        }
        prop_assert_eq!(&second.seals, &first.seals);
    }

    #[test]
    fn damaged_groups_are_refused_without_panic(
        steps in prop::collection::vec(command(), 1..20),
        at in any::<Index>(),
        flip in 1_u8..,
    ) {
        let mut history = History::new();
        let groups: Vec<_> = steps.iter().filter_map(|step| history.step(step)).collect();
        let group = groups.first().cloned().unwrap_or_else(|| history.end_group(0)).bytes;
        let mut damaged = group.to_vec();
        let at = at.index(damaged.len());
        damaged[at] ^= flip;
        let mut engine = Engine::default();
        let applied = LogPosition { term: 1, index: 1 };
        engine.apply_group(&Bytes::from(damaged), applied).unwrap_err();
        engine.apply_group(&group.slice(..at), applied).unwrap_err();
        prop_assert_eq!(engine.next_position(), 0);
        prop_assert_eq!(engine.overlay_bytes(), 0);
    }

    #[test]
    fn decoding_random_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        // With a valid version and kind, the bytes reach the decoders of single commands.
        for kind in [1, 4, 5, 7, 11, 12, 13] {
            let mut command = vec![1, kind];
            command.extend(&bytes);
            let _ = Command::decode(&Bytes::from(command));
        }
        let _ = Command::decode(&Bytes::from(bytes));
    }
}

/// Creates enough seals for two levels of runs, with removals in all of them.
#[test]
fn merged_and_reclaimed_files_match_the_model() {
    use proptest::strategy::ValueTree as _;
    use proptest::test_runner::TestRunner;

    let mut runner = TestRunner::deterministic();
    let mut history = History::new();
    let mut node = Node::default();
    let (mut merged, mut reclaimed) = (false, false);
    let parts = prop::collection::vec(command(), 6);
    for round in 0..70 {
        let mut steps = parts.new_tree(&mut runner).unwrap().current();
        steps.push(Step::Seal);
        apply_steps(&mut node, &mut history, &steps).unwrap();
        node.write();
        merged |= node.compact();
        if round % 9 == 8 {
            reclaimed |= node.reclaim();
            node.check_footers();
            node.reopen();
            let read_check = read_check().new_tree(&mut runner).unwrap().current();
            check(&node, &history, &read_check).unwrap();
        }
    }
    assert!(merged && reclaimed && node.reclaimed);
    assert!(history.model.seals > 64, "{} seals", history.model.seals);
}

//! An append condition fails if and only if the model has a readable, truncated or scavenged event that matches.

use std::cell::Cell;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use reckon_engine::engine::{ConditionScan, FeatureLevel, StateReader};
use reckon_testkit::engine_model::apply_steps;
use reckon_testkit::engine_model::history::{History, condition_of};
use reckon_testkit::engine_model::model::{Condition, Items, Model, TAGS, TYPES};
use reckon_testkit::engine_model::node::Node;
use reckon_testkit::engine_model::plan::{Step, step};

/// A fault that the property must catch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    TracesIgnored,
    /// The traces of the level before, which do not tell whether one event had two tags.
    InexactTraces,
}

#[test]
fn conditions_match_the_model_after_removals() {
    let only_removed = run(None).unwrap();
    assert!(only_removed > 100, "only {only_removed} conditions depend on removed events");
}

#[test]
fn planted_bugs_are_caught() {
    assert!(run(Some(Bug::TracesIgnored)).unwrap_err().contains("wrong success"));
    assert!(run(Some(Bug::InexactTraces)).unwrap_err().contains("doubt"));
}

/// Returns the number of conditions that only removed events have failed.
fn run(bug: Option<Bug>) -> Result<usize, String> {
    let config =
        Config { cases: 40, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let is_inexact = bug == Some(Bug::InexactTraces);
    let level = if is_inexact { FeatureLevel::COMPARED_HEADS } else { FeatureLevel::NEWEST };
    let reclaim = [Step::Seal, Step::EndGroup { clock_moves_us: 1 }, Step::Write, Step::Reclaim];
    let part = (prop::collection::vec(step(), 20..60), any::<prop::sample::Index>());
    let only_removed = Cell::new(0);
    let result = runner.run(&prop::array::uniform3(part), |parts| {
        let mut history = History::new();
        let mut node = Node::default();
        apply_steps(&mut node, &mut history, &vec![Step::RaiseLevel; level.number() as usize - 1])?;
        for (mut steps, border) in parts {
            steps.retain(|step| !matches!(step, Step::RaiseLevel));
            for steps in [steps.as_slice(), &reclaim] {
                apply_steps(&mut node, &mut history, steps)?;
                let border = border.index(history.model.events.len() + 1) as u64;
                for condition in conditions(border) {
                    let needs_removed = check(&node.reader, &history.model, &condition, bug)?;
                    only_removed.update(|count| count + usize::from(needs_removed));
                }
            }
        }
        Ok(())
    });
    result.map_err(|error| error.to_string().chars().take(1_000).collect::<String>())?;
    Ok(only_removed.get())
}

/// Each set of tags with each type and without one, from the beginning and from a position on.
fn conditions(border: u64) -> Vec<Condition> {
    let mut all = Vec::new();
    for bits in 0..1 << TAGS.len() {
        let chosen = TAGS.into_iter().enumerate().filter(|(at, _)| bits & (1 << at) != 0);
        let tags: Vec<_> = chosen.map(|(_, tag)| tag).collect();
        for types in TYPES.map(|name| vec![name]).into_iter().chain([Vec::new()]) {
            for (after_position, accept_incomplete) in
                [(None, false), (Some(border), false), (None, true)]
            {
                let items = Items(vec![(types.clone(), tags.clone())]);
                all.push(Condition { items, after_position, accept_incomplete });
            }
        }
    }
    all
}

/// Checks a condition as the leader does. Returns whether only removed events fail it.
fn check(
    reader: &StateReader,
    model: &Model,
    condition: &Condition,
    bug: Option<Bug>,
) -> Result<bool, TestCaseError> {
    let asked = condition_of(condition);
    let mut from = asked.from().unwrap();
    let scanned = loop {
        match reader.scan_condition(&asked, from, &mut 50).unwrap() {
            ConditionScan::Paused(position) => from = position,
            ConditionScan::Match(position) | ConditionScan::Removed(position) => {
                break Some(position);
            }
            ConditionScan::Clear(_) => break None,
        }
    };
    let reclaimed = reader.find_reclaimed_match(&asked).unwrap();
    prop_assert!(reclaimed.doubt.is_none(), "doubt: {condition:?} {reclaimed:?}");
    let lost = reclaimed.lost.filter(|_| bug != Some(Bug::TracesIgnored));
    let matching: Vec<_> = model.matching(condition).collect();
    for position in scanned.into_iter().chain(lost) {
        let is_matching = matching.iter().any(|stored| stored.position == position);
        prop_assert!(is_matching, "false alarm at {position}: {condition:?}");
    }
    let is_refused = scanned.or(lost).is_some();
    prop_assert!(is_refused || matching.is_empty(), "wrong success: {condition:?} {matching:?}");
    Ok(is_refused && matching.iter().all(|stored| !model.is_readable(stored)))
}

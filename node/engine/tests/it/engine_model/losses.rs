//! A read reports a loss if and only if the model has a removed event that it selects.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use reckon_api::v1;
use reckon_api::v1::filter_term::Kind;
use reckon_engine::engine::{AllRead, FeatureLevel, LossWatch, Missing, StateReader};
use reckon_engine::filter::Filter;
use reckon_testkit::engine_model::apply_steps;
use reckon_testkit::engine_model::history::{History, items_of, query_of};
use reckon_testkit::engine_model::model::{Content, Items, Model, Stored, TAGS, TYPES, is_system};
use reckon_testkit::engine_model::node::Node;
use reckon_testkit::engine_model::plan::{Step, query, step};

/// A wrong use of the engine, which the property must catch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bug {
    TracesIgnored,
    DeletionsReported,
}

#[derive(Debug)]
struct Asked<'a> {
    items: Option<&'a Items>,
    prefix: &'a str,
    first: u64,
    last: u64,
    since_us: u64,
    with_deleted: bool,
}

#[test]
fn reports_match_the_model_in_both_directions() {
    run(None).unwrap();
}

#[test]
fn planted_bugs_are_caught() {
    assert!(run(Some(Bug::TracesIgnored)).unwrap_err().contains("unreported loss"));
    assert!(run(Some(Bug::DeletionsReported)).unwrap_err().contains("false alarm"));
}

fn run(bug: Option<Bug>) -> Result<(), String> {
    let config =
        Config { cases: 40, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let part = (prop::collection::vec(step(), 20..60), query(), any::<prop::sample::Index>());
    let result = runner.run(&prop::array::uniform3(part), |parts| {
        let (mut history, mut node) = (History::new(), Node::default());
        apply_steps(
            &mut node,
            &mut history,
            &vec![Step::RaiseLevel; FeatureLevel::NEWEST.number() as usize],
        )?;
        for (steps, query, border) in parts {
            for steps in [
                steps.as_slice(),
                &[Step::Seal, Step::EndGroup { clock_moves_us: 1 }, Step::Write, Step::Reclaim],
            ] {
                apply_steps(&mut node, &mut history, steps)?;
                if !history.model.events.is_empty() {
                    check(
                        &node,
                        &history.model,
                        items_of(&query),
                        border.get(&history.model.events),
                        bug,
                    )?;
                }
            }
        }
        Ok(())
    });
    result.map_err(|error| error.to_string().chars().take(1_000).collect())
}

pub(super) fn check(
    node: &Node,
    model: &Model,
    query: Items,
    border: &Stored,
    bug: Option<Bug>,
) -> Result<(), TestCaseError> {
    let single =
        [(vec![TYPES[0]], vec![]), (vec![], vec![TAGS[1]]), (vec![TYPES[1]], vec![TAGS[0]])];
    let queries: Vec<_> = single.into_iter().map(|item| Items(vec![item])).chain([query]).collect();
    let (at, end) = (border.position, u64::MAX);
    for items in queries.iter().map(Some).chain([None]) {
        for (first, last, since_us) in
            [(0, end, 0), (at, end, 0), (0, at, 0), (0, end, border.epoch_us), (at, at + 9, 0)]
        {
            for (prefix, with_deleted) in
                [("", false), ("orders-1", false), ("", true), ("orders", true)]
            {
                let asked = Asked { items, prefix, first, last, since_us, with_deleted };
                let lost: Vec<_> = model
                    .events
                    .iter()
                    .filter(|it| asked.lacks(model, it))
                    .map(|it| it.position)
                    .collect();
                for found in [false, true].map(|reads| asked.search(&node.reader, reads, bug)) {
                    let is_unknown = found.doubt.is_some() && found.lost.is_none();
                    prop_assert!(
                        found.lost.is_none_or(|at| lost.contains(&at)),
                        "false alarm: {asked:?} {found:?}"
                    );
                    prop_assert!(
                        lost.is_empty() || found != Missing::default(),
                        "unreported loss: {asked:?} {lost:?}"
                    );
                    prop_assert!(
                        !is_unknown || (node.reclaimed && asked.may_doubt()),
                        "doubt: {asked:?} {lost:?}"
                    );
                }
            }
        }
    }
    Ok(())
}

impl Asked<'_> {
    fn lacks(&self, model: &Model, stored: &Stored) -> bool {
        let deleted = model.deleted_before.get(&stored.stream).filter(|_| !self.with_deleted);
        stored.content != Content::Hidden
            && !is_system(&stored.stream)
            && (deleted.copied().unwrap_or(0)..model.streams[&stored.stream].first_version)
                .contains(&stored.version)
            && stored.stream.starts_with(self.prefix)
            && (self.first..=self.last).contains(&stored.position)
            && stored.epoch_us >= self.since_us
            && self.items.is_none_or(|items| items.matches(stored))
    }

    /// Whether the traces may be unable to decide.
    fn may_doubt(&self) -> bool {
        let is_combined = |Items(items): &Items| {
            let has_several_tags = items.iter().any(|(_, tags)| tags.len() > 1);
            self.with_deleted && (has_several_tags || self.since_us > 0 || !self.prefix.is_empty())
        };
        (self.first > 0 && self.last < u64::MAX) || self.items.is_some_and(is_combined)
    }

    /// `reads`: whether the pages are read. Otherwise the survey leads to the hidden events.
    fn search(&self, reader: &StateReader, reads: bool, bug: Option<Bug>) -> Missing {
        let with_deleted = self.with_deleted || bug == Some(Bug::DeletionsReported);
        let watch =
            LossWatch::new(self.since_us..=u64::MAX, if with_deleted { 0 } else { u64::MAX });
        let (reader, filter) = (reader.with_watch(&watch), self.filter());
        let read = AllRead {
            first: self.first,
            last: self.last,
            select: Some(&filter),
            ..AllRead::default()
        };
        let rest = if reads {
            reader.count(&read).unwrap().next
        } else {
            reader.find_hidden(&read).unwrap()
        };
        assert_eq!(rest, None);
        if bug != Some(Bug::TracesIgnored) {
            reader.find_reclaimed(&read, true).unwrap();
        }
        watch.take()
    }

    fn filter(&self) -> Filter {
        let query = self.items.map(|items| {
            let items = query_of(items).items.into_iter();
            Kind::Query(v1::Query {
                items: items.map(|it| v1::QueryItem { types: it.types, tags: it.tags }).collect(),
            })
        });
        let prefix = (!self.prefix.is_empty()).then(|| Kind::StreamPrefix(self.prefix.to_owned()));
        let terms = query
            .into_iter()
            .chain(prefix)
            .map(|kind| v1::FilterTerm { negate: false, kind: Some(kind) });
        Filter::compile(&v1::Filter { terms: terms.collect() }).unwrap()
    }
}

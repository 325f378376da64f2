//! Compares sources of deliveries with the model while events are appended, truncated, sealed, merged and reclaimed.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use reckon_api::v1;
use reckon_api::v1::selector::Kind;
use reckon_node::delivery::interests::{Interests, dispatch};
use reckon_node::delivery::source::{Source, Start};
use reckon_node::filter::selector::Interest;
use reckon_node::filter::selector::Selector;
use reckon_node::raft::state_machine::Applied;
use reckon_testkit::engine_model::apply_steps;
use reckon_testkit::engine_model::checks::equals_model;
use reckon_testkit::engine_model::history::History;
use reckon_testkit::engine_model::model::{
    Content, Model, SCAVENGE_TYPE, STREAMS, Stored, TAGS, TYPES, is_system, notice_type,
};
use reckon_testkit::engine_model::node::Node;
use reckon_testkit::engine_model::plan::{Step, command, step};
use tokio::sync::watch;

/// The selector and start of a source, and how it is read.
#[derive(Debug, Clone)]
struct SourcePlan {
    choice: Choice,
    start: StartPlan,
    page: usize,
    bytes_max: usize,
    /// Whether it reads only one page after each part of the history.
    lags: bool,
    /// Whether a new source continues at the last position after each part of the history.
    resumes: bool,
}

#[derive(Debug, Clone)]
enum Choice {
    All { system: bool },
    Stream(&'static str),
    StreamWithTag(&'static str, &'static str),
    Type(&'static str),
    Tags(Vec<&'static str>, bool),
}

#[derive(Debug, Clone, Copy)]
enum StartPlan {
    Beginning,
    End,
    Position(Index),
    Version(u64),
    Time(Index, i64),
}

fn source_plan() -> impl Strategy<Value = SourcePlan> {
    let stream =
        || prop::sample::select(STREAMS.into_iter().chain(["$streams"]).collect::<Vec<_>>());
    let tag = || prop::sample::select(TAGS.to_vec());
    let choice = prop_oneof![
        any::<bool>().prop_map(|system| Choice::All { system }),
        stream().prop_map(Choice::Stream),
        (stream(), tag()).prop_map(|(stream, tag)| Choice::StreamWithTag(stream, tag)),
        prop::sample::select(TYPES.to_vec()).prop_map(Choice::Type),
        (prop::collection::vec(tag(), 1..3), any::<bool>())
            .prop_map(|(tags, all)| Choice::Tags(tags, all)),
    ];
    let start = prop_oneof![
        Just(StartPlan::Beginning),
        Just(StartPlan::End),
        any::<Index>().prop_map(StartPlan::Position),
        (0_u64..12).prop_map(StartPlan::Version),
        (any::<Index>(), -2_i64..200_000).prop_map(|(of, by)| StartPlan::Time(of, by)),
    ];
    (choice, start, 1_usize..6, 0_usize..300, any::<bool>(), any::<bool>()).prop_map(
        |(choice, start, page, bytes_max, lags, resumes)| SourcePlan {
            choice,
            start,
            page,
            bytes_max,
            lags,
            resumes,
        },
    )
}

impl Choice {
    fn selector(&self) -> Selector {
        let owned = |tags: &[&str]| tags.iter().map(|&tag| tag.to_owned()).collect();
        let mut filter = None;
        let kind = match self {
            Self::All { .. } => Kind::All(true),
            Self::Stream(stream) => Kind::Stream((*stream).to_owned()),
            Self::StreamWithTag(stream, tag) => {
                let tags = v1::Tags { tags: owned(&[tag]), all: false };
                let kind = Some(v1::filter_term::Kind::Tags(tags));
                filter = Some(v1::Filter { terms: vec![v1::FilterTerm { negate: false, kind }] });
                Kind::Stream((*stream).to_owned())
            }
            Self::Type(event_type) => Kind::EventType((*event_type).to_owned()),
            Self::Tags(tags, all) => Kind::Tags(v1::Tags { tags: owned(tags), all: *all }),
        };
        let selector = v1::Selector { kind: Some(kind) };
        let compiled = Selector::compile("", Some(&selector), None, filter.as_ref()).unwrap();
        compiled.including_system(matches!(self, Self::All { system: true }))
    }

    fn matches(&self, stored: &Stored) -> bool {
        let (event_type, tags) = match &stored.content {
            Content::Appended(event) => (event.event_type, event.tags.clone()),
            Content::Notice { change, .. } => (notice_type(*change), [].into()),
            Content::Scavenged(_) => (SCAVENGE_TYPE, [].into()),
            Content::Hidden => return false,
        };
        let of_users = !is_system(&stored.stream);
        match self {
            Self::All { system } => *system || of_users,
            Self::Stream(stream) => stored.stream == *stream,
            Self::StreamWithTag(stream, tag) => stored.stream == *stream && tags.contains(*tag),
            Self::Type(wanted) => of_users && event_type == *wanted,
            Self::Tags(wanted, true) => of_users && wanted.iter().all(|&tag| tags.contains(tag)),
            Self::Tags(wanted, false) => of_users && wanted.iter().any(|&tag| tags.contains(tag)),
        }
    }
}

/// A running source, and the events that it has returned.
#[derive(Debug)]
struct RunningSource {
    plan: SourcePlan,
    start: Start,
    selector: Arc<Selector>,
    source: Source,
    /// The next position of the store when the source started.
    begins: u64,
    returned_events: BTreeMap<u64, u64>,
}

impl RunningSource {
    fn begin(plan: &SourcePlan, node: &Node, model: &Model) -> Self {
        let end = model.next_position();
        let start = match plan.start {
            StartPlan::Beginning => Start::Beginning,
            StartPlan::End => Start::End,
            StartPlan::Position(index) => Start::Position(index.index(end as usize + 10) as u64),
            StartPlan::Version(version) => Start::Version(version),
            StartPlan::Time(_, by) if model.events.is_empty() => {
                Start::Time(model.epoch_us.saturating_add_signed(by))
            }
            StartPlan::Time(of, by) => {
                Start::Time(of.get(&model.events).epoch_us.saturating_add_signed(by))
            }
        };
        let selector = Arc::new(plan.choice.selector());
        let mut source = Source::new(Arc::clone(&selector), start);
        source.begin(&node.reader).unwrap();
        let returned_events = BTreeMap::new();
        Self { plan: plan.clone(), start, selector, source, begins: end, returned_events }
    }

    fn must_return(&self, stored: &Stored) -> bool {
        let of_stream = self.selector.stream().is_some();
        let from_start = match self.start {
            Start::Beginning => true,
            Start::End => stored.position >= self.begins,
            Start::Position(position) => stored.position >= position,
            Start::Version(version) => !of_stream || stored.version >= version,
            Start::Time(time_us) => stored.epoch_us >= time_us,
        };
        from_start && self.plan.choice.matches(stored)
    }

    /// Reads all new events, or one page, and compares them with the model.
    fn check_next(&mut self, node: &Node, model: &Model) -> Result<(), TestCaseError> {
        if self.plan.resumes && !self.returned_events.is_empty() {
            let start = Start::Position(self.source.next_position());
            self.source = Source::new(Arc::clone(&self.selector), start);
        }
        let mut caught_up = false;
        // An empty page does not end the source: later pages may have events.
        for _ in 0..10_000 {
            let (page, bytes_max) = (self.plan.page, self.plan.bytes_max);
            let read = |source: &mut Source| source.page(&node.reader, page, bytes_max).unwrap();
            let page = if self.source.is_in_memory(&node.reader) {
                node.with_failing_reads(|| read(&mut self.source))
            } else {
                read(&mut self.source)
            };
            prop_assert!(page.events.len() <= self.plan.page);
            for event in &page.events {
                let stored = &model.events[event.position as usize];
                prop_assert!(equals_model(event, stored), "{:?} is not {:?}", event, stored);
                prop_assert!(model.is_readable(stored), "{:?} was removed", event);
                prop_assert!(self.must_return(stored), "{:?} is not selected", stored);
                let last = self.returned_events.last_key_value().map(|(position, _)| *position);
                prop_assert!(last < Some(event.position), "events are returned once and in order");
                self.returned_events.insert(event.position, event.version);
            }
            let next_position = self.source.next_position();
            for stored in model.readable().filter(|stored| stored.position < next_position) {
                let is_returned = self.returned_events.contains_key(&stored.position);
                prop_assert_eq!(
                    is_returned,
                    self.must_return(stored),
                    "{:?} below {}",
                    stored,
                    next_position
                );
            }
            caught_up = page.caught_up;
            if caught_up || self.plan.lags {
                break;
            }
        }
        if self.plan.lags {
            return Ok(());
        }
        prop_assert!(caught_up, "a source catches up");
        prop_assert!(self.source.next_position() >= model.next_position());
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn sources_return_the_events_of_the_model(
        parts in prop::collection::vec(prop::collection::vec(step(), 0..30), 1..8),
        plans in prop::collection::vec((source_plan(), 0_usize..4), 1..12),
    ) {
        let mut history = History::new();
        let mut node = Node::default();
        let mut sources: Vec<RunningSource> = Vec::new();
        for (number, steps) in parts.iter().enumerate() {
            apply_steps(&mut node, &mut history, steps)?;
            let new = plans.iter().filter(|(_, begins)| *begins == number);
            sources.extend(new.map(|(plan, _)| RunningSource::begin(plan, &node, &history.model)));
            for source in &mut sources {
                source.check_next(&node, &history.model)?;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn all_interests_are_notified_when_dispatcher_lags() {
    let mut history = History::new();
    let mut node = Node::default();
    let applied = watch::Sender::<Applied>::default();
    let interests = Interests::default();
    tokio::spawn(dispatch(interests.clone(), node.reader.clone(), applied.subscribe()));
    let registered = interests.register(Interest::Stream("nothing".to_owned()));
    // The dispatcher notifies every interest when it starts.
    registered.notified().await;
    // The new events are in files before the dispatcher reads them from memory.
    let strategy = prop::collection::vec(command(), 40);
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut steps =
        proptest::strategy::ValueTree::current(&strategy.new_tree(&mut runner).unwrap());
    steps.push(Step::Seal);
    apply_steps(&mut node, &mut history, &steps).unwrap();
    while node.write() {}
    let next_position = node.reader.next_position();
    assert!(next_position > 0 && node.reader.memory_start() == next_position);
    applied.send_replace(Applied { next_index: 1, next_position });
    registered.notified().await;
}

//! Random steps of a history. Versions, ids and positions are chosen later, when the state of the model is known.

use proptest::prelude::*;
use proptest::sample::Index;

use super::scavenges::{ScavengePlan, scavenge};
use super::snapshots::{SnapshotPlan, snapshot};

/// The events of a random append to one stream.
#[derive(Debug, Clone)]
pub struct PartPlan {
    pub stream: Index,
    pub expectation: ExpectationPlan,
    pub events: Vec<EventPlan>,
}

#[derive(Debug, Clone, Copy)]
pub struct EventPlan {
    pub event_type: Index,
    /// The event's tags, one bit for each of `TAGS`.
    pub tags: u8,
    pub data_bytes: usize,
    /// Reuses the id of an earlier event.
    pub id_of: Option<Index>,
}

#[derive(Debug, Clone, Copy)]
pub enum ExpectationPlan {
    Any,
    NoStream,
    StreamExists,
    /// The last version at that moment plus this number.
    Current(i64),
}

/// Query items: one bit for each of `TYPES` and of `TAGS`.
#[derive(Debug, Clone)]
pub struct QueryPlan(pub Vec<(u8, u8)>);

/// How a retry differs from the original append.
#[derive(Debug, Clone, Copy)]
pub enum Retry {
    Whole,
    /// With an expectation that does not match.
    OtherExpectations,
    WithoutFirstEvent,
    WithoutLastEvent,
    WithNewEventBehind,
    OtherContent,
    OtherTags,
    OtherStream,
    EventsSwapped,
    EventRepeated,
    PartsReversed,
    OnePartOnly,
}

#[derive(Debug, Clone)]
pub enum Step {
    Append {
        parts: Vec<PartPlan>,
        condition: Option<(QueryPlan, Option<Index>)>,
    },
    Retry {
        of: Index,
        how: Retry,
    },
    Delete {
        stream: Index,
        expectation: ExpectationPlan,
    },
    Tombstone {
        stream: Index,
        expectation: ExpectationPlan,
    },
    Truncate {
        stream: Index,
        expectation: ExpectationPlan,
        before_version: Index,
    },
    Snapshot(SnapshotPlan),
    Scavenge(ScavengePlan),
    /// Raises the feature level by one, as an upgrade of all members allows it.
    RaiseLevel,
    Activate,
    AllocateNodeId(u8),
    Seal,
    /// Ends the group. All commands since the last end are applied together.
    EndGroup {
        clock_moves_us: i64,
    },
    /// Writes the oldest pending seal to the store.
    Write,
    /// Merges and reclaims all files that are due.
    Merge,
    /// Rewrites files without removed events.
    Reclaim,
    /// Restarts from the store and the log.
    Reopen,
}

fn expectation() -> impl Strategy<Value = ExpectationPlan> {
    prop_oneof![
        6 => Just(ExpectationPlan::Any),
        2 => Just(ExpectationPlan::NoStream),
        2 => Just(ExpectationPlan::StreamExists),
        6 => Just(ExpectationPlan::Current(0)),
        2 => (-2_i64..3).prop_map(ExpectationPlan::Current),
    ]
}

fn event() -> impl Strategy<Value = EventPlan> {
    let id_of = prop::option::weighted(0.05, any::<Index>());
    (any::<Index>(), 0_u8..8, 0_usize..40, id_of).prop_map(
        |(event_type, tags, data_bytes, id_of)| EventPlan { event_type, tags, data_bytes, id_of },
    )
}

fn part() -> impl Strategy<Value = PartPlan> {
    let events = prop::collection::vec(event(), 1..5);
    (any::<Index>(), expectation(), events).prop_map(|(stream, expectation, events)| PartPlan {
        stream,
        expectation,
        events,
    })
}

pub fn query() -> impl Strategy<Value = QueryPlan> {
    prop::collection::vec((0_u8..16, 0_u8..8), 1..4).prop_map(QueryPlan)
}

fn retry() -> impl Strategy<Value = Retry> {
    prop_oneof![
        4 => Just(Retry::Whole),
        2 => Just(Retry::OtherExpectations),
        1 => Just(Retry::WithoutFirstEvent),
        1 => Just(Retry::WithoutLastEvent),
        1 => Just(Retry::WithNewEventBehind),
        1 => Just(Retry::OtherContent),
        1 => Just(Retry::OtherTags),
        1 => Just(Retry::OtherStream),
        1 => Just(Retry::EventsSwapped),
        1 => Just(Retry::EventRepeated),
        1 => Just(Retry::PartsReversed),
        1 => Just(Retry::OnePartOnly),
    ]
}

/// Steps that are commands in the log.
pub fn command() -> impl Strategy<Value = Step> {
    let condition = prop::option::weighted(0.3, (query(), prop::option::of(any::<Index>())));
    let append = (prop::collection::vec(part(), 1..4), condition)
        .prop_map(|(parts, condition)| Step::Append { parts, condition });
    let on_stream = || (any::<Index>(), expectation());
    prop_oneof![
        20 => append,
        8 => (any::<Index>(), retry()).prop_map(|(of, how)| Step::Retry { of, how }),
        2 => on_stream().prop_map(|(stream, expectation)| Step::Delete { stream, expectation }),
        1 => on_stream().prop_map(|(stream, expectation)| Step::Tombstone { stream, expectation }),
        3 => (on_stream(), any::<Index>()).prop_map(|((stream, expectation), before_version)| {
            Step::Truncate { stream, expectation, before_version }
        }),
        8 => snapshot().prop_map(Step::Snapshot),
        4 => scavenge().prop_map(Step::Scavenge),
        4 => Just(Step::RaiseLevel),
        1 => Just(Step::Activate),
        1 => (0_u8..4).prop_map(Step::AllocateNodeId),
        4 => Just(Step::Seal),
        12 => (-50_i64..200).prop_map(|clock_moves_us| Step::EndGroup { clock_moves_us }),
    ]
}

/// Commands in the log and actions of the node.
pub fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        40 => command(),
        5 => Just(Step::Write),
        2 => Just(Step::Merge),
        2 => Just(Step::Reclaim),
        2 => Just(Step::Reopen),
    ]
}

//! Scavenges in the model: each removes the oldest events of several streams, and appends one notice.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::Index;
use reckon_engine::engine::{
    CutOutcome, FeatureLevel, NOTICES_STREAM, Outcome, Refusal, Scavenge, StreamCut, StreamStatus,
};

use super::model::{Content, Model, STREAMS, ScavengedStream};

/// A random scavenge.
#[derive(Debug, Clone)]
pub struct ScavengePlan {
    cuts: Vec<CutPlan>,
    /// The counter of the subscriptions' changes. The history has no subscriptions, so only 0 is correct.
    subscription_changes: Option<u64>,
}

/// A random cut of one stream.
#[derive(Debug, Clone)]
struct CutPlan {
    stream: Index,
    before_version: Index,
    /// The leader saw another first version.
    is_late: bool,
    /// The command contains the time of the first event that remains.
    has_time: bool,
    needs_snapshot: bool,
}

pub fn scavenge() -> impl Strategy<Value = ScavengePlan> {
    let often = prop::bool::weighted(0.1);
    let cut = (any::<Index>(), any::<Index>(), often, any::<bool>(), any::<bool>()).prop_map(
        |(stream, before_version, is_late, has_time, needs_snapshot)| CutPlan {
            stream,
            before_version,
            is_late,
            has_time,
            needs_snapshot,
        },
    );
    let changes = prop_oneof![4 => Just(None), 4 => Just(Some(0)), 1 => Just(Some(1))];
    (prop::collection::vec(cut, 0..6), changes)
        .prop_map(|(cuts, subscription_changes)| ScavengePlan { cuts, subscription_changes })
}

impl Model {
    /// Converts the plan to a command with the expected outcome. `None`: the store has a lower feature level, at which
    /// services refuse the request.
    pub fn scavenge(&mut self, plan: &ScavengePlan) -> Option<(Scavenge, Outcome)> {
        if self.level < FeatureLevel::SCAVENGES {
            return None;
        }
        let cuts: Vec<_> = plan.cuts.iter().map(|cut| self.cut(cut)).collect();
        let subscription_changes = plan.subscription_changes;
        let command = Scavenge { subscription_changes, cuts: cuts.clone() };
        if subscription_changes.is_some_and(|changes| changes > 0) {
            return Some((command, Outcome::Refused(Refusal::SubscriptionsChanged)));
        }
        let mut outcomes = Vec::new();
        let mut truncated = BTreeMap::new();
        for cut in cuts {
            let outcome = if truncated.contains_key(&cut.stream_id) {
                CutOutcome::Changed
            } else {
                self.outcome_of(&cut)
            };
            if outcome == CutOutcome::Removed {
                truncated.insert(cut.stream_id, cut.before_version);
            }
            outcomes.push(outcome);
        }
        if !truncated.is_empty() {
            self.truncate_all(truncated);
        }
        Some((command, Outcome::Scavenged(outcomes)))
    }

    fn cut(&self, plan: &CutPlan) -> StreamCut {
        let streams: Vec<_> = STREAMS.into_iter().chain([NOTICES_STREAM]).collect();
        let stream = streams[plan.stream.index(streams.len())];
        let versions = usize::try_from(self.last_version(stream) + 3).unwrap();
        let before_version = plan.before_version.index(versions) as u64;
        let known = self.streams.get(stream);
        let mut events = self.events.iter().filter(|stored| stored.stream == stream);
        let first = events.find(|stored| stored.version == before_version);
        StreamCut {
            stream_id: stream.to_owned(),
            first_version: known.map_or(0, |it| it.first_version) + u64::from(plan.is_late),
            before_version,
            first_epoch_us: first.filter(|_| plan.has_time).map(|stored| stored.epoch_us),
            needs_snapshot: plan.needs_snapshot,
            holds: false,
        }
    }

    fn outcome_of(&self, cut: &StreamCut) -> CutOutcome {
        let Some(known) = self.streams.get(&cut.stream_id) else { return CutOutcome::Changed };
        let is_unchanged =
            known.status == StreamStatus::Live && known.first_version == cut.first_version;
        let valid = known.first_version + 1..=known.next_version;
        if !is_unchanged || !valid.contains(&cut.before_version) {
            return CutOutcome::Changed;
        }
        let snapshots = self.snapshots.get(&cut.stream_id);
        let newest = snapshots.and_then(|snapshots| snapshots.keys().next_back());
        let is_included = newest.is_some_and(|newest| newest + 1 >= cut.before_version);
        if cut.needs_snapshot && !is_included {
            return CutOutcome::NoSnapshot;
        }
        CutOutcome::Removed
    }

    /// Removes the versions of each stream below the given one, and appends one notice.
    fn truncate_all(&mut self, truncated: BTreeMap<String, u64>) {
        let position = self.next_position();
        let mut streams = Vec::new();
        for (stream, first_version) in truncated {
            let known = self.streams.get_mut(&stream).unwrap();
            known.first_version = first_version;
            known.notice_position = Some(position);
            let last_version = known.last_version();
            streams.push(ScavengedStream { stream, first_version, last_version });
        }
        self.push(NOTICES_STREAM, vec![Content::Scavenged(streams)]);
    }
}

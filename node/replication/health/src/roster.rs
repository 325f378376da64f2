//! The members that this node probes, the state of each, and the latest changes. Pure: callers pass the time.

use std::collections::{BTreeMap, VecDeque};

use reckon_api::v1::{self, HealthState};
use reckon_base::limits;

use crate::standing::{Change, Standing};

/// The outcome of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Start time, in microseconds since 1970 UTC.
    pub at_us: u64,
    /// Time until the answer or the failure, in microseconds.
    pub took_us: u64,
    /// `Err` holds the reason of the failure.
    pub answer: Result<(), String>,
}

/// All members that this node probes.
#[derive(Debug, Default)]
pub struct Roster {
    members: BTreeMap<u64, Tracked>,
    notices: VecDeque<v1::HealthNotice>,
    /// Number of all notices since the start, including those that are dropped.
    noticed: u64,
}

#[derive(Debug)]
struct Tracked {
    member: v1::Member,
    standing: Standing,
    since_us: u64,
    probed_at_us: u64,
    latency_us: u64,
    error: String,
}

impl Roster {
    /// Replaces the list of members. A new member starts as unknown, and a removed member is dropped. All others keep
    /// their state, unless the member has a different volume.
    pub fn set_members(&mut self, members: impl IntoIterator<Item = v1::Member>, now_us: u64) {
        let mut before = std::mem::take(&mut self.members);
        for member in members {
            let known = before.remove(&member.node_id);
            let known = known.filter(|known| known.member.volume_id == member.volume_id);
            let tracked = match known {
                Some(known) => Tracked { member, ..known },
                None => Tracked {
                    member,
                    standing: Standing::default(),
                    since_us: now_us,
                    probed_at_us: 0,
                    latency_us: 0,
                    error: String::new(),
                },
            };
            self.members.insert(tracked.member.node_id, tracked);
        }
    }

    /// Records the outcome of a probe and returns the change of state, if there is one. Ignores a member that was
    /// removed in the meantime.
    pub fn record(&mut self, node_id: u64, outcome: &Outcome, failures_max: u32) -> Option<Change> {
        let tracked = self.members.get_mut(&node_id)?;
        tracked.probed_at_us = outcome.at_us;
        match &outcome.answer {
            Ok(()) => {
                tracked.latency_us = outcome.took_us;
                tracked.error.clear();
            }
            Err(why) => why.clone_into(&mut tracked.error),
        }
        let change = tracked.standing.record(outcome.answer.is_ok(), failures_max)?;
        tracked.since_us = outcome.at_us.saturating_add(outcome.took_us);
        if change.causes_notice() {
            self.noticed += 1;
            if self.notices.len() == limits::HEALTH_NOTICES_MAX {
                self.notices.pop_front();
            }
            self.notices.push_back(v1::HealthNotice {
                number: self.noticed,
                node_id,
                name: tracked.member.name.clone(),
                from: change.from.into(),
                to: change.to.into(),
                at_us: tracked.since_us,
                error: tracked.error.clone(),
                client_address: tracked.member.client_address.clone(),
            });
        }
        Some(change)
    }

    /// The health of all members, ordered by node id.
    pub fn members(&self) -> Vec<v1::MemberHealth> {
        let described = self.members.values().map(|tracked| v1::MemberHealth {
            node_id: tracked.member.node_id,
            name: tracked.member.name.clone(),
            peer_address: tracked.member.peer_address.clone(),
            voter: tracked.member.voter,
            state: tracked.standing.state().into(),
            since_us: tracked.since_us,
            failures: tracked.standing.failures(),
            probed_at_us: tracked.probed_at_us,
            latency_us: tracked.latency_us,
            error: tracked.error.clone(),
            client_address: tracked.member.client_address.clone(),
        });
        described.collect()
    }

    /// The node ids with their client addresses.
    pub fn addresses(&self) -> Vec<(u64, String)> {
        self.members.iter().map(|(id, it)| (*id, it.member.client_address.clone())).collect()
    }

    /// The state of a member; `Unknown` if there is no such member.
    pub fn state(&self, node_id: u64) -> HealthState {
        self.members.get(&node_id).map_or_default(|tracked| tracked.standing.state())
    }

    /// The number of members in a state.
    pub fn count(&self, state: HealthState) -> usize {
        self.members.values().filter(|tracked| tracked.standing.state() == state).count()
    }

    /// Number of all notices since the start, including those that are dropped.
    pub const fn noticed(&self) -> u64 {
        self.noticed
    }

    /// The latest notices, at most [`limits::HEALTH_NOTICES_MAX`], oldest first.
    pub fn notices(&self) -> impl Iterator<Item = &v1::HealthNotice> {
        self.notices.iter()
    }

    /// The notices after the one with this number; `None` if some of them are already dropped.
    pub fn notices_after(&self, number: u64) -> Option<Vec<v1::HealthNotice>> {
        let behind = self.notices.iter().filter(|notice| notice.number > number);
        let behind: Vec<_> = behind.cloned().collect();
        (behind.len() as u64 == self.noticed.saturating_sub(number)).then_some(behind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(node_id: u64, volume_id: &str) -> v1::Member {
        v1::Member {
            node_id,
            name: format!("orders-{}", node_id - 1),
            volume_id: volume_id.to_owned(),
            client_address: format!("orders-{}:7430", node_id - 1),
            voter: true,
            ..v1::Member::default()
        }
    }

    fn outcome(at_us: u64, answered: bool) -> Outcome {
        let answer = if answered { Ok(()) } else { Err("connection refused".to_owned()) };
        Outcome { at_us, took_us: 5, answer }
    }

    /// A roster of two healthy members.
    fn healthy() -> Roster {
        let mut roster = Roster::default();
        roster.set_members([member(2, "b"), member(3, "c")], 10);
        assert_eq!(roster.state(2), HealthState::Unknown);
        for node_id in [2, 3] {
            roster.record(node_id, &outcome(20, true), 2);
        }
        roster
    }

    #[test]
    fn notices_carry_state_reason_and_time() {
        let mut roster = healthy();
        assert_eq!(roster.noticed(), 0, "a first answer causes no notice");
        for (at_us, answered) in [(30, false), (40, false), (50, false), (60, true)] {
            roster.record(3, &outcome(at_us, answered), 2);
        }
        let notices: Vec<_> = roster
            .notices()
            .map(|notice| (notice.number, notice.to(), notice.at_us, notice.error.as_str()))
            .collect();
        assert_eq!(
            notices,
            [
                (1, HealthState::Suspect, 35, "connection refused"),
                (2, HealthState::Failed, 45, "connection refused"),
                (3, HealthState::Healthy, 65, ""),
            ]
        );
        assert!(roster.notices().all(|notice| notice.client_address == "orders-2:7430"));
        assert_eq!(roster.state(2), HealthState::Healthy, "the other member is unaffected");
    }

    #[test]
    fn member_health_describes_last_probes() {
        let mut roster = healthy();
        roster.record(3, &outcome(30, false), 2);
        let described = &roster.members()[1];
        assert_eq!((described.node_id, described.state()), (3, HealthState::Suspect));
        assert_eq!((described.failures, described.probed_at_us, described.since_us), (1, 30, 35));
        assert_eq!(described.latency_us, 5, "the latency is that of the last answered probe");
        assert_eq!(described.error, "connection refused");
        assert_eq!(described.client_address, "orders-2:7430");
        assert_eq!(roster.count(HealthState::Healthy), 1);
    }

    #[test]
    fn removed_member_is_dropped_new_one_is_unknown() {
        let mut roster = healthy();
        roster.set_members([member(3, "c"), member(4, "d")], 100);
        let states: Vec<_> =
            roster.members().iter().map(|member| (member.node_id, member.state())).collect();
        assert_eq!(states, [(3, HealthState::Healthy), (4, HealthState::Unknown)]);
        assert_eq!(roster.record(2, &outcome(110, false), 1), None);
        roster.set_members([member(3, "another")], 120);
        assert_eq!(
            roster.state(3),
            HealthState::Unknown,
            "a member on another volume starts again as unknown"
        );
    }

    #[test]
    fn missed_notices_are_reported_as_missing() {
        let mut roster = healthy();
        for number in 0..limits::HEALTH_NOTICES_MAX as u64 {
            roster.record(2, &outcome(number, number % 2 == 1), 1);
        }
        assert_eq!(roster.notices_after(0).map(|all| all.len()), Some(64));
        assert_eq!(roster.notices_after(64), Some(Vec::new()));
        roster.record(2, &outcome(99, false), 1);
        assert_eq!(roster.notices_after(0), None);
        assert_eq!(roster.notices_after(64).map(|last| last[0].number), Some(65));
    }
}

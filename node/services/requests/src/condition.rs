//! Checks the append condition of an append before the append is proposed.
//!
//! Commands are applied sequentially, so a condition that must check many events would delay all other appends. The
//! leader therefore checks these events first, concurrently with apply. It then proposes the append with the position
//! up to which no event matches, and apply checks only the few events after it. If an event matches, the proposed
//! position is that of the event, so apply finds it immediately.
//!
//! Apply cannot see the events that are reclaimed on some members. So the leader itself refuses an append if a removed
//! event before the proposed position matches.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use reckon_api::Reason;
use reckon_base::limits;
use reckon_engine::engine::{
    self, AppendCondition, ConditionScan, FeatureLevel, Missing, Refusal, StateReader,
};
use reckon_raft::Member;
use tokio::time::Instant;
use tonic::Status;

use crate::{admission, consistency, wire};

/// Whether apply can check the command's condition without a previous check. True for a command without a condition.
pub fn is_cheap(member: &Member, command: &[u8]) -> bool {
    let Some(condition) = engine::condition_of(command) else { return true };
    let lacks_level = condition.accept_incomplete && !counts_removed(member);
    !lacks_level && condition.from().is_none_or(|from| member.reader().is_near_end(from))
}

/// Below this level, every condition ignores removed events, and members cannot decode `accept_incomplete`.
fn counts_removed(member: &Member) -> bool {
    member.levels().current() >= FeatureLevel::EXACT_TRACES
}

/// The ranges of positions in which this node has already scanned for conditions, the most recent first. A result stays
/// valid, because new events are only added after the range, and deleted events never count again. A retry, or another
/// append with the same query, therefore continues at the end of the range.
#[derive(Debug, Clone)]
pub struct Conditions {
    ranges: Arc<Mutex<VecDeque<KeptRange>>>,
    /// How many index entries and records the check of one condition may read.
    work_max: usize,
}

type KeptRange = (Arc<AppendCondition>, CheckedRange);

/// No event from `from` to `upto` (exclusive) matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CheckedRange {
    from: u64,
    upto: u64,
    /// How many index entries and records the current check has read so far. Reset to 0 when the check ends.
    work: usize,
}

/// What the leader does with an append.
#[derive(Debug)]
enum Verdict {
    /// Proposes it as it is.
    Unchanged,
    /// Proposes it with a condition that begins at this position.
    CheckFrom(u64),
    Refuse(Status),
}

impl Verdict {
    fn of(scanned: ConditionScan, reclaimed: Missing) -> Self {
        use ConditionScan::{Clear, Match, Paused, Removed};
        let refusal = match (scanned, reclaimed.lost, reclaimed.doubt) {
            (Clear(position) | Paused(position) | Match(position), None, None) => {
                return Self::CheckFrom(position);
            }
            // Apply would accept the append if the stream of this event were deleted meanwhile.
            (Match(position), ..) => Refusal::AppendConditionFailed { position },
            (Removed(position), ..) | (_, Some(position), _) => {
                Refusal::RemovedEventMatches { position }
            }
            (_, None, Some(position)) => return Self::Refuse(wire::condition_in_doubt(position)),
        };
        Self::Refuse(wire::refusal_status(&refusal))
    }
}

impl Conditions {
    pub fn new(work_max: usize) -> Self {
        Self { ranges: Arc::default(), work_max }
    }

    /// Checks the condition and returns the command to propose. Refuses the append if a removed event matches or may
    /// match, or if the check exceeds `limits.condition_work_max`.
    pub async fn checked(
        &self,
        member: &Member,
        mut command: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Status> {
        let Some(mut condition) = engine::condition_of(&command) else { return Ok(command) };
        if !counts_removed(member) {
            condition.accept_incomplete = true;
            command = engine::without_accept_incomplete(&command).expect("it was decoded before");
        }
        let condition = Arc::new(condition);
        let mut verdict = self.check(member, &command, &condition, deadline).await?;
        if let Verdict::Refuse(_) = verdict {
            // Apply never sees this refusal, so it must be based on the state of a confirmed leader.
            consistency::ensure(member, None, deadline).await?;
            // The survey can rule out a doubt.
            while !admission::read_state(member, deadline, StateReader::survey_removals).await? {}
            verdict = self.check(member, &command, &condition, deadline).await?;
        }
        match verdict {
            Verdict::Unchanged => Ok(command),
            Verdict::CheckFrom(position) => Ok(engine::with_condition_from(&command, position)
                .expect("the command was decoded before")),
            Verdict::Refuse(status) => Err(status),
        }
    }

    async fn check(
        &self,
        member: &Member,
        command: &Bytes,
        condition: &Arc<AppendCondition>,
        deadline: Instant,
    ) -> Result<Verdict, Status> {
        let Some(from) = condition.from().filter(|from| !member.reader().is_near_end(*from)) else {
            return Ok(Verdict::Unchanged);
        };
        let asked = command.clone();
        // A retry returns the first result, even if an event matches the condition meanwhile.
        let known =
            admission::read_state(member, deadline, move |reader| reader.has_append(&asked));
        if known.await? {
            return Ok(Verdict::Unchanged);
        }
        let scanned = self.scan(member, condition, from, deadline).await?;
        let asked = Arc::clone(condition);
        let reclaimed =
            admission::read_state(member, deadline, move |it| it.find_reclaimed_match(&asked));
        Ok(Verdict::of(scanned, reclaimed.await?))
    }

    /// Scans until an event matches, or until so few events are left that apply can check them.
    async fn scan(
        &self,
        member: &Member,
        condition: &Arc<AppendCondition>,
        from: u64,
        deadline: Instant,
    ) -> Result<ConditionScan, Status> {
        let mut range = self.checked_range(condition, from);
        while !member.reader().is_near_end(range.upto) {
            let (asked, upto) = (Arc::clone(condition), range.upto);
            let mut left = self.work_max.saturating_sub(range.work);
            if left == 0 {
                self.keep_range(condition, CheckedRange { work: 0, ..range });
                return Err(self.too_broad(range.upto));
            }
            let step = admission::read_state(member, deadline, move |reader| {
                let result = reader.scan_condition(&asked, upto, &mut left)?;
                Ok((result, left))
            });
            let (result, left) = step.await?;
            range.work = self.work_max - left;
            range.upto = match result {
                ConditionScan::Match(_) | ConditionScan::Removed(_) => return Ok(result),
                ConditionScan::Clear(position) | ConditionScan::Paused(position) => position,
            };
            self.keep_range(condition, range);
        }
        self.keep_range(condition, CheckedRange { work: 0, ..range });
        Ok(ConditionScan::Clear(range.upto))
    }

    /// Returns the range that was already scanned for the same events, if it contains `from`. Otherwise returns an empty
    /// range at `from`.
    fn checked_range(&self, condition: &AppendCondition, from: u64) -> CheckedRange {
        let kept = self.ranges.lock();
        let known = kept.iter().find(|(kept, _)| count_the_same(kept, condition));
        let reaches =
            known.map(|(_, range)| *range).filter(|it| (it.from..=it.upto).contains(&from));
        reaches.unwrap_or(CheckedRange { from, upto: from, work: 0 })
    }

    fn keep_range(&self, condition: &Arc<AppendCondition>, range: CheckedRange) {
        let mut kept = self.ranges.lock();
        kept.retain(|(kept, _)| !count_the_same(kept, condition));
        kept.truncate(limits::CONDITIONS_KEPT_MAX - 1);
        kept.push_front((Arc::clone(condition), range));
    }

    fn too_broad(&self, position: u64) -> Status {
        let maximum = self.work_max;
        Reason::LimitExceeded.status(
            format!(
                "the condition requires more than {maximum} index entries (limits.condition_work_max), and was checked up \
                 to position {position}: set `from_position` to the `next_position` of the read on which the append is \
                 based, or use a rarer type or tag"
            ),
            [
                ("limit", "condition_work_max".to_owned()),
                ("maximum", maximum.to_string()),
                ("position", position.to_string()),
            ],
        )
    }
}

/// Whether two conditions differ at most in their positions.
fn count_the_same(one: &AppendCondition, other: &AppendCondition) -> bool {
    one.query == other.query && one.accept_incomplete == other.accept_incomplete
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::{Query, QueryItem};

    use super::*;

    fn condition(name: usize) -> Arc<AppendCondition> {
        let items = vec![QueryItem { types: vec![name.to_string()], tags: Vec::new() }];
        Arc::new(AppendCondition {
            query: Query { items },
            after_position: None,
            accept_incomplete: false,
        })
    }

    #[test]
    fn reclaimed_match_or_doubt_refuses_the_append() {
        use ConditionScan::{Clear, Match, Removed};
        let none = Missing::default();
        let lost = Missing { lost: Some(3), doubt: None };
        let doubt = Missing { lost: None, doubt: Some(4) };
        for (scanned, reclaimed, expected) in [
            (Clear(9), none, Ok(9)),
            (Match(7), none, Ok(7)),
            (Removed(5), none, Err(Reason::AppendConditionFailed)),
            (Clear(9), lost, Err(Reason::AppendConditionFailed)),
            (Match(7), doubt, Err(Reason::AppendConditionFailed)),
            (Clear(9), doubt, Err(Reason::EventsMissing)),
        ] {
            let actual = match Verdict::of(scanned, reclaimed) {
                Verdict::CheckFrom(position) => Ok(position),
                Verdict::Refuse(status) => Err(Reason::of(&status).unwrap()),
                Verdict::Unchanged => panic!("the position of the scan is lost"),
            };
            assert_eq!(actual, expected, "{scanned:?} {reclaimed:?}");
        }
    }

    #[test]
    fn check_continues_at_end_of_previous_one() {
        let conditions = Conditions::new(100);
        let range = CheckedRange { from: 10, upto: 90, work: 7 };
        conditions.keep_range(&condition(0), range);
        let known = |from| conditions.checked_range(&condition(0), from);
        assert_eq!((known(10), known(90)), (range, range));
        for from in [9, 91] {
            assert_eq!(
                known(from),
                CheckedRange { from, upto: from, work: 0 },
                "not checked before"
            );
        }
        assert_eq!(conditions.checked_range(&condition(1), 10).upto, 10);
        let lenient = AppendCondition { accept_incomplete: true, ..(*condition(0)).clone() };
        assert_eq!(conditions.checked_range(&lenient, 10).upto, 10);
        for other in 1..=limits::CONDITIONS_KEPT_MAX {
            assert_eq!(known(10), range);
            conditions.keep_range(&condition(other), range);
        }
        assert_eq!(known(10).upto, 10, "the least recently used range is removed");
    }
}

//! Checks the append condition of an append before the append is proposed.
//!
//! Commands are applied sequentially, so a condition that must check many events would delay all other appends. The
//! leader therefore checks these events first, concurrently with apply. It then proposes the append with the position
//! up to which no event matches, and apply checks only the few events after it. If an event matches, the proposed
//! position is that of the event, so apply finds it immediately.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use reckon_api::Reason;
use reckon_base::limits;
use reckon_engine::engine::{self, AppendCondition, ConditionScan, Query};
use reckon_raft::Member;
use tokio::time::Instant;
use tonic::Status;

use crate::admission;

/// Whether apply can check the command's condition without a previous check. True for a command without a condition.
pub fn is_cheap(member: &Member, command: &[u8]) -> bool {
    let from = engine::condition_of(command).and_then(|condition| condition.from());
    from.is_none_or(|from| member.reader().is_near_end(from))
}

/// The ranges of positions in which this node has already checked conditions, the most recent first. A result stays
/// valid, because new events are only added after the range, and removed events cannot match. A retry, or another
/// append with the same query, therefore continues at the end of the range.
#[derive(Debug, Clone)]
pub struct Conditions {
    ranges: Arc<Mutex<VecDeque<(Query, CheckedRange)>>>,
    /// How many index entries and records the check of one condition may read.
    work_max: usize,
}

/// No event from `from` to `upto` (exclusive) matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CheckedRange {
    from: u64,
    upto: u64,
    /// How many index entries and records the current check has read so far. Reset to 0 when the check ends.
    work: usize,
}

impl Conditions {
    pub fn new(work_max: usize) -> Self {
        Self { ranges: Arc::default(), work_max }
    }

    /// Checks the condition and returns the command to propose. Refuses the append if the check exceeds
    /// `limits.condition_work_max`.
    pub async fn checked(
        &self,
        member: &Member,
        command: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Status> {
        let Some(condition) = engine::condition_of(&command) else { return Ok(command) };
        let Some(from) = condition.from() else { return Ok(command) };
        let reader = member.reader();
        if reader.is_near_end(from) {
            return Ok(command);
        }
        let asked = command.clone();
        // A retry returns the first result, even if an event matches the condition meanwhile.
        let known =
            admission::read_state(member, deadline, move |reader| reader.has_append(&asked));
        if known.await? {
            return Ok(command);
        }
        let mut range = self.checked_range(&condition.query, from);
        let condition = Arc::new(condition);
        while !reader.is_near_end(range.upto) {
            let (asked, upto) = (Arc::clone(&condition), range.upto);
            let mut left = self.work_max.saturating_sub(range.work);
            if left == 0 {
                self.keep_range(&condition, CheckedRange { work: 0, ..range });
                return Err(self.too_broad(range.upto));
            }
            let step = admission::read_state(member, deadline, move |reader| {
                let result = reader.scan_condition(&asked, upto, &mut left)?;
                Ok((result, left))
            });
            let (result, left) = step.await?;
            range.work = self.work_max - left;
            range.upto = match result {
                ConditionScan::Match(position) => return Ok(with_from(&command, position)),
                ConditionScan::Clear(position) | ConditionScan::Paused(position) => position,
            };
            self.keep_range(&condition, range);
        }
        self.keep_range(&condition, CheckedRange { work: 0, ..range });
        Ok(with_from(&command, range.upto))
    }

    /// Returns the range that was already checked for a query, if it contains `from`. Otherwise returns an empty range
    /// at `from`.
    fn checked_range(&self, query: &Query, from: u64) -> CheckedRange {
        let kept = self.ranges.lock();
        let known = kept.iter().find(|(kept, _)| kept == query).map(|(_, range)| *range);
        let reaches = known.filter(|known| (known.from..=known.upto).contains(&from));
        reaches.unwrap_or(CheckedRange { from, upto: from, work: 0 })
    }

    fn keep_range(&self, condition: &AppendCondition, range: CheckedRange) {
        let mut kept = self.ranges.lock();
        kept.retain(|(query, _)| *query != condition.query);
        kept.truncate(limits::CONDITIONS_KEPT_MAX - 1);
        kept.push_front((condition.query.clone(), range));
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

fn with_from(command: &Bytes, from: u64) -> Bytes {
    engine::with_condition_from(command, from).expect("the command was decoded before")
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::QueryItem;

    use super::*;

    fn condition(name: usize) -> AppendCondition {
        let items = vec![QueryItem { types: vec![name.to_string()], tags: Vec::new() }];
        AppendCondition { query: Query { items }, after_position: None }
    }

    #[test]
    fn check_continues_at_end_of_previous_one() {
        let conditions = Conditions::new(100);
        let range = CheckedRange { from: 10, upto: 90, work: 7 };
        conditions.keep_range(&condition(0), range);
        let known = |from| conditions.checked_range(&condition(0).query, from);
        assert_eq!((known(10), known(90)), (range, range));
        for from in [9, 91] {
            assert_eq!(
                known(from),
                CheckedRange { from, upto: from, work: 0 },
                "not checked before"
            );
        }
        assert_eq!(conditions.checked_range(&condition(1).query, 10).upto, 10);
        for other in 1..=limits::CONDITIONS_KEPT_MAX {
            assert_eq!(known(10), range);
            conditions.keep_range(&condition(other), range);
        }
        assert_eq!(known(10).upto, 10, "the least recently used range is removed");
    }
}

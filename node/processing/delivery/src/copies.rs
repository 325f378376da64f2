//! Finds the subscriptions that fill several copies. These share one acknowledgement and one confirmation of erasures.

use std::collections::HashMap;

use reckon_api::v1::ReaderCheckpoint;
use reckon_base::limits::{READER_DELAY_MAX, READER_SILENCE_MAX, SUBSCRIPTION_READERS_MAX};
use tokio::time::Instant;

const ARE_RUNNING: &str = "several copies read this subscription, so one can miss removed events or erasures \
                           unnoticed: give each its own subscription";
const LACKS_ERASURE: &str = "a second copy has stopped before an erasure, so it may still have the data: give it its \
                             own subscription, or delete it and reset this one";

/// The id and the generation of a subscription, so a reset forgets its copies.
pub type CopiesKey = (u64, u64);

/// The copies that have reported to this leader, in the order of their first reports.
#[derive(Debug, Default)]
pub struct Copies(HashMap<CopiesKey, Vec<KnownCopy>>);

#[derive(Debug)]
struct KnownCopy {
    checkpoint: ReaderCheckpoint,
    first_at: Instant,
    last_at: Instant,
    /// It has existed beside another copy. Otherwise a later one may have replaced it.
    has_overlapped: bool,
}

impl Copies {
    /// Records a saved checkpoint of this history. Returns whether another copy reads the subscription now.
    pub fn note(&mut self, key: CopiesKey, checkpoint: ReaderCheckpoint, now: Instant) -> bool {
        let known = self.0.get(&key).and_then(|all| all.iter().position(|it| it.has(&checkpoint)));
        if known.is_none() && checkpoint.copy_id != 0 {
            // The copy may have moved to its own subscription.
            for copies in self.0.values_mut() {
                copies.retain(|it| it.checkpoint.copy_id != checkpoint.copy_id);
            }
        }
        let copies = self.0.entry(key).or_default();
        if let Some((own, later)) = known.and_then(|index| copies[index..].split_first_mut()) {
            own.checkpoint = checkpoint;
            own.last_at = now;
            // A process needs some time to notice that its copy was replaced.
            for other in later.iter_mut().filter(|it| now - it.first_at > READER_DELAY_MAX) {
                other.has_overlapped = true;
                own.has_overlapped = true;
            }
        } else {
            if copies.len() >= SUBSCRIPTION_READERS_MAX {
                copies.remove(copies.iter().position(|it| !it.has_overlapped).unwrap_or(0));
            }
            copies.push(KnownCopy {
                checkpoint,
                first_at: now,
                last_at: now,
                has_overlapped: false,
            });
        }
        are_running(copies, now)
    }

    /// The warning for the health of a subscription. `erasure_revision` is the revision of the keys at the last erasure.
    pub fn warning(
        &self,
        key: CopiesKey,
        erasure_revision: u64,
        now: Instant,
    ) -> Option<&'static str> {
        let copies = self.0.get(&key)?;
        if are_running(copies, now) {
            return Some(ARE_RUNNING);
        }
        let mut stopped = copies.iter().filter(|it| it.has_overlapped && !it.is_running(now));
        let lacks_erasure = stopped
            .any(|it| it.checkpoint.erasures.unwrap_or_default().revision < erasure_revision);
        (lacks_erasure && copies.len() > 1).then_some(LACKS_ERASURE)
    }

    /// Keeps only the current subscriptions. It asks for them only before the map grows.
    pub fn prune_before(&mut self, key: CopiesKey, current: impl FnOnce() -> Vec<CopiesKey>) {
        if self.0.len() == self.0.capacity() && !self.0.contains_key(&key) {
            self.0 = current().iter().filter_map(|key| self.0.remove_entry(key)).collect();
        }
    }
}

impl KnownCopy {
    /// Programs of version 0.2.4 write no id, and drop one.
    fn has(&self, checkpoint: &ReaderCheckpoint) -> bool {
        match (self.checkpoint.copy_id, checkpoint.copy_id) {
            (0, _) | (_, 0) => self.checkpoint.started_at == checkpoint.started_at,
            (own, other) => own == other,
        }
    }

    fn is_running(&self, now: Instant) -> bool {
        now - self.last_at < READER_SILENCE_MAX
    }
}

fn are_running(copies: &[KnownCopy], now: Instant) -> bool {
    copies.iter().filter(|it| it.has_overlapped && it.is_running(now)).count() > 1
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A report is its second, subscription, copy id and start. The warning is that of subscription 0 after them.
    #[track_caller]
    fn check(reports: &[[u64; 4]], erasure_revision: u64, expected: Option<&str>) {
        let mut copies = Copies::default();
        let start = Instant::now();
        let mut now = start;
        for &[second, id, copy_id, started_at] in reports {
            now = start + Duration::from_secs(second);
            copies.prune_before((id, 0), || vec![(0, 0), (1, 0)]);
            copies.note(
                (id, 0),
                ReaderCheckpoint { started_at, copy_id, ..Default::default() },
                now,
            );
        }
        assert_eq!(copies.warning((0, 0), erasure_revision, now), expected);
    }

    #[test]
    fn second_copy_is_named_until_it_moves() {
        let reports = [[0, 0, 1, 0], [0, 0, 2, 0], [6, 0, 1, 0], [60, 0, 1, 0], [60, 1, 2, 0]];
        check(&reports[..3], 0, Some(ARE_RUNNING));
        check(&reports[..4], 0, None);
        check(&reports[..4], 1, Some(LACKS_ERASURE));
        check(&reports, 1, None);
    }

    #[test]
    fn replaced_copy_causes_no_warning() {
        let reports = [[0, 0, 1, 0], [1, 0, 2, 0], [2, 0, 1, 0], [9, 0, 2, 0], [60, 0, 2, 0]];
        check(&reports[..4], 1, None);
        check(&reports, 1, None);
    }

    #[test]
    fn start_identifies_a_copy_without_id() {
        check(&[[0, 0, 1, 7], [0, 0, 0, 7], [6, 0, 1, 7]], 0, None);
        check(&[[0, 0, 0, 7], [0, 0, 0, 8], [6, 0, 0, 7]], 0, Some(ARE_RUNNING));
    }
}

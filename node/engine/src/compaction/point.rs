//! The seals up to which all members reclaim.

use super::TIMES_UNTIL_ANY;
use crate::storage::{Checkpoint, Share};

/// The number of intervals after which any removed event is reclaimed. An interval is half of the usual time.
const INTERVALS_UNTIL_ANY: u64 = 2 * TIMES_UNTIL_ANY as u64;

/// A seal up to which the space of removed events is reclaimed: the last one before the time of the store enters
/// another interval. The time is that of the last sealed event, which is the same on all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Point {
    /// The position at which the files of the seal end.
    pub end: u64,
    /// The last seal before the one in the next interval. Between the two, seals have no events.
    pub last_seal: u64,
    /// The part of a file that must be removed before it is rewritten.
    pub share: Share,
}

impl Point {
    /// All points between the runs of a checkpoint, in ascending order. Merged runs have none inside, so only
    /// points that still matter are certain to be found.
    pub fn all(checkpoint: &Checkpoint, interval_us: u64) -> Vec<Self> {
        let mut records = checkpoint.records.iter().peekable();
        let mut last_us = 0;
        let mut before: Option<(u64, u64)> = None;
        let mut points = Vec::new();
        for run in &checkpoint.runs {
            while let Some(file) = records.next_if(|file| file.positions.end <= run.positions.end) {
                last_us = *file.epochs_us.end();
            }
            if let Some((end, before_us)) = before {
                let enters = |length_us: u64| before_us / length_us < last_us / length_us;
                let share = if enters(interval_us.saturating_mul(INTERVALS_UNTIL_ANY)) {
                    Share::Any
                } else {
                    Share::Fifth
                };
                if enters(interval_us) {
                    points.push(Self { end, last_seal: run.seals.start() - 1, share });
                }
            }
            before = Some((run.positions.end, last_us));
        }
        points
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::storage::{FileMeta, LogPosition, RecordsMeta, RunMeta};

    /// A checkpoint with one event per run. Each run has its seals and the time of its event.
    fn checkpoint(runs: &[(u64, u64, u64)]) -> Checkpoint {
        let file = || FileMeta { name: String::new(), bytes: 1, digest: [0; 32] };
        let number = |index: usize| index as u64;
        Checkpoint {
            seal: runs.last().map_or(0, |run| run.1),
            end_position: runs.len() as u64,
            applied: LogPosition::default(),
            membership: Bytes::new(),
            state: Bytes::new(),
            local_state: Bytes::new(),
            digest: [0; 32],
            records: runs
                .iter()
                .enumerate()
                .map(|(index, (_, _, epoch_us))| RecordsMeta {
                    file: file(),
                    positions: number(index)..number(index) + 1,
                    epochs_us: *epoch_us..=*epoch_us,
                })
                .collect(),
            key_runs: Vec::new(),
            traces: None,
            runs: runs
                .iter()
                .enumerate()
                .map(|(index, (first, last, _))| RunMeta {
                    file: file(),
                    level: 0,
                    seals: *first..=*last,
                    positions: number(index)..number(index) + 1,
                })
                .collect(),
        }
    }

    fn points(runs: &[(u64, u64, u64)]) -> Vec<(u64, u64, Share)> {
        let points = Point::all(&checkpoint(runs), 100).into_iter();
        points.map(|point| (point.end, point.last_seal, point.share)).collect()
    }

    #[test]
    fn point_is_last_seal_of_an_interval() {
        assert!(points(&[]).is_empty());
        assert!(points(&[(1, 1, 50), (2, 2, 99)]).is_empty());
        let runs = [(1, 8, 120), (9, 9, 199), (10, 10, 200), (13, 13, 250), (14, 14, 900)];
        assert_eq!(points(&runs), [(2, 9, Share::Fifth), (4, 13, Share::Fifth)]);
        // The seals 11 and 12 have no events.
        let runs = [(10, 10, 200), (13, 13, 300)];
        assert_eq!(points(&runs), [(1, 12, Share::Fifth)]);
    }

    #[test]
    fn long_interval_reclaims_any_event() {
        let long = 100 * INTERVALS_UNTIL_ANY;
        let runs = [(1, 1, long - 200), (2, 2, long - 1), (3, 3, long), (4, 4, long + 100)];
        let shares = [(1, 1, Share::Fifth), (2, 2, Share::Any), (3, 3, Share::Fifth)];
        assert_eq!(points(&runs), shares);
    }
}

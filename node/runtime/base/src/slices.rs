//! Runs a seal or a merge in short slices while the node serves clients.
//!
//! A low priority does not suffice: the work still takes a processor for milliseconds, and fills the disk's queue. And
//! all members would do it at the same time, so that no quorum is fast.

use std::thread;
use std::time::{Duration, Instant};

use reckon_engine::storage::pauses;

use crate::limits;

/// The state of the node between two slices.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Changes with each append.
    pub appended: u64,
    /// Memory, disk space or later work cannot wait for this work.
    pub has_backlog: bool,
}

/// What a seal or merge does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Run,
    /// It runs, but is within a slice of paced work.
    RunPaced,
    /// It pauses, and then runs one slice.
    Pause,
    /// It pauses, and then asks again.
    AwaitTurn,
}

/// Decides when one seal or merge pauses. Pure.
#[derive(Debug)]
struct Slicer {
    /// Before this time, it is the turn of other members.
    turn_at: Instant,
    slice_end: Instant,
    is_paced: bool,
    appended: u64,
    /// The node counts as idle from this time on.
    idle_at: Instant,
}

/// Paces the seal or merge that this thread runs next. The thread must end with it.
///
/// `rank` is the number of voters that begin earlier, and `bytes` the size of the work's input.
pub fn pace_thread(rank: usize, bytes: u64, load: impl Fn() -> Load + 'static) {
    let mut slicer = Slicer::new(Instant::now(), rank, bytes, load());
    pauses::set_for_thread(Box::new(move || {
        loop {
            match slicer.next_step(Instant::now(), &load) {
                Step::Run => return false,
                Step::RunPaced => return true,
                Step::Pause => {
                    thread::sleep(limits::PACED_PAUSE);
                    slicer.begin_slice(Instant::now());
                    return true;
                }
                Step::AwaitTurn => thread::sleep(limits::PACED_PAUSE),
            }
        }
    }));
}

impl Slicer {
    fn new(now: Instant, rank: usize, bytes: u64, load: Load) -> Self {
        let micros = bytes.saturating_mul(1_000_000) / limits::PACED_BYTES_PER_SECOND;
        let turn = Duration::from_micros(micros).min(limits::PACED_TURN_MAX);
        Self {
            turn_at: now + turn * (rank % limits::PACED_TURNS) as u32,
            slice_end: now + limits::PACED_SLICE,
            is_paced: false,
            appended: load.appended,
            idle_at: now,
        }
    }

    fn next_step(&mut self, now: Instant, load: impl FnOnce() -> Load) -> Step {
        if now < self.slice_end {
            return if self.is_paced { Step::RunPaced } else { Step::Run };
        }
        let load = load();
        if load.appended != self.appended {
            self.appended = load.appended;
            self.idle_at = now + limits::PACED_IDLE_AFTER;
        }
        self.is_paced = now < self.idle_at && !load.has_backlog;
        if !self.is_paced {
            self.begin_slice(now);
            Step::Run
        } else if now < self.turn_at {
            Step::AwaitTurn
        } else {
            Step::Pause
        }
    }

    fn begin_slice(&mut self, now: Instant) {
        self.slice_end = now + limits::PACED_SLICE;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_OF_A_SECOND: u64 = limits::PACED_BYTES_PER_SECOND;

    /// The step after each `(milliseconds since the start, appended, has_backlog)`.
    fn steps(rank: usize, bytes: u64, moments: &[(u64, u64, bool)]) -> Vec<Step> {
        let start = Instant::now();
        let mut slicer = Slicer::new(start, rank, bytes, Load { appended: 0, has_backlog: false });
        let each = moments.iter().map(|&(millis, appended, has_backlog)| {
            let now = start + Duration::from_millis(millis);
            let step = slicer.next_step(now, || Load { appended, has_backlog });
            if step == Step::Pause {
                slicer.begin_slice(now);
            }
            step
        });
        each.collect()
    }

    #[test]
    fn work_pauses_only_beside_appends_without_backlog() {
        let moments = [
            (5, 0, false),
            (10, 1, false),
            (10, 1, false),
            (20, 1, false),
            (30, 2, true),
            (900, 2, false),
        ];
        let expected = [Step::Run, Step::Pause, Step::RunPaced, Step::Pause, Step::Run, Step::Run];
        assert_eq!(steps(0, BYTES_OF_A_SECOND, &moments), expected);
    }

    #[test]
    fn later_member_waits_for_earlier_ones() {
        let moments = [(10, 1, false), (1_500, 2, false), (2_500, 3, false), (60_000, 4, false)];
        let turns = |rank, bytes| {
            steps(rank, bytes, &moments).iter().filter(|step| **step == Step::AwaitTurn).count()
        };
        assert_eq!([0, 1, 2, 3].map(|rank| turns(rank, BYTES_OF_A_SECOND)), [0, 1, 2, 0]);
        assert_eq!(turns(2, 1_000), 0, "small work takes no time");
        assert_eq!(turns(2, u64::MAX), 3, "a turn has a limit");
        assert_eq!(steps(2, BYTES_OF_A_SECOND, &[(10, 1, true)]), [Step::Run]);
    }
}

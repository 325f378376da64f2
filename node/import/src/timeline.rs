//! Gives events their time in the store, which never decreases over positions. No event loses its own time.

use std::time::{Duration, UNIX_EPOCH};

use reckon_api::v1;

use crate::findings::Finding;
use crate::limits::{CLOCK_ERROR_MAX, DATABASE_STEP_BACK_MAX, FILE_STEP_BACK_MAX};
use crate::row::{Place, Row, RowTime};

/// The tag of an event whose source has no time for it.
pub const UNDATED_TAG: &str = "imported_without_time";
/// The start of a tag with the time of the source, if neither `epoch_us` nor `occurred_at_us` can keep it.
const TIME_TAG: &str = "imported_time_us:";

/// The times of the events so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeline {
    /// The time of the last event.
    latest_us: u64,
    /// The time for the first event, if it has none.
    first_us: Option<u64>,
}

impl Default for Timeline {
    fn default() -> Self {
        Self::new()
    }
}

impl Timeline {
    pub const fn new() -> Self {
        // A store accepts no time before this one.
        Self { latest_us: 1, first_us: None }
    }

    /// Sets the first time that the source has. Events before it that have no time get this one.
    pub fn begin_at(&mut self, time_us: i64) {
        self.first_us = Some(time_us.max(1).cast_unsigned());
    }

    /// Continues after a stored event, which may be an earlier one.
    pub fn continue_after(&mut self, epoch_us: u64) {
        self.latest_us = epoch_us.max(1);
    }

    /// Whether a time is further ahead than a wrong clock explains.
    pub fn is_future(time: RowTime, now: Duration) -> bool {
        let latest_us = (now + CLOCK_ERROR_MAX).as_micros() as i64;
        matches!(time, RowTime::At(time_us) if time_us > latest_us)
    }

    /// Whether the row would be recorded so long after its time that reads by time miss it.
    pub fn is_unsorted(&self, row: &Row) -> bool {
        let step_back_max = match row.place {
            Place::Line(_) => FILE_STEP_BACK_MAX,
            Place::Position(_) | Place::Revision(_) => DATABASE_STEP_BACK_MAX,
        };
        let earliest_us = self.latest_us.cast_signed() - step_back_max.as_micros() as i64;
        matches!(row.time, RowTime::At(time_us) if time_us < earliest_us)
    }

    /// Continues after a row, as if it were stored.
    pub fn pass(&mut self, row: &Row) {
        self.date(&mut v1::Event::default(), row.time, now());
    }

    /// Sets the times of an event. An event from the future gets the latest time so far, because all later events would
    /// inherit its own.
    pub fn date(&mut self, event: &mut v1::Event, time: RowTime, now: Duration) -> Option<Finding> {
        // The store's clock may be behind.
        let recently_us = now.saturating_sub(CLOCK_ERROR_MAX).as_micros() as u64;
        let undated_us = self.first_us.unwrap_or(recently_us).min(recently_us);
        let (epoch_us, finding) = match time {
            RowTime::Unrecorded => (recently_us, None),
            RowTime::Missing if self.latest_us > 1 => (self.latest_us, Some(Finding::MissingTime)),
            RowTime::Missing => (undated_us, Some(Finding::MissingTime)),
            RowTime::At(_) if Self::is_future(time, now) => (0, Some(Finding::FutureTime)),
            RowTime::At(time_us) => match u64::try_from(time_us) {
                Ok(own_us) if own_us >= self.latest_us => (own_us, None),
                _ => (0, Some(Finding::EarlierTime)),
            },
        };
        self.latest_us = self.latest_us.max(epoch_us);
        event.epoch_us = self.latest_us;
        match (time, finding) {
            (RowTime::At(time_us), Some(_)) if event.occurred_at_us.is_none() => {
                event.occurred_at_us = Some(time_us);
            }
            (RowTime::At(time_us), Some(_)) if tagged_time(event).is_none() => {
                event.tags.push(format!("{TIME_TAG}{time_us}"));
            }
            (RowTime::Missing, _) => event.tags.push(UNDATED_TAG.to_owned()),
            _ => {}
        }
        finding
    }
}

/// The time of the source, if a tag has it.
pub(crate) fn tagged_time(event: &v1::Event) -> Option<i64> {
    event.tags.iter().find_map(|tag| tag.strip_prefix(TIME_TAG)?.parse().ok())
}

/// Whether [`Timeline::date`] adds such a tag.
pub(crate) fn is_time_tag(tag: &str) -> bool {
    tag == UNDATED_TAG || tag.starts_with(TIME_TAG)
}

/// The time since 1970 UTC.
pub(crate) fn now() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::RowTime::{At, Missing, Unrecorded};
    use super::*;

    const NOW_US: u64 = 1_000_000_000;
    const RECENTLY_US: u64 = NOW_US - 60_000_000;

    /// `expect` has `epoch_us` and `occurred_at_us` of each event.
    #[track_caller]
    fn check(mut timeline: Timeline, times: &[RowTime], expect: &[(u64, Option<i64>)]) {
        let date = |time: &RowTime| {
            let mut event = v1::Event::default();
            timeline.date(&mut event, *time, Duration::from_micros(NOW_US));
            assert_eq!(event.tags == [UNDATED_TAG], *time == Missing);
            (event.epoch_us, event.occurred_at_us)
        };
        assert_eq!(times.iter().map(date).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn earlier_time_is_kept_beside_the_event() {
        let times = [At(-5), At(90), At(50), At(90)];
        check(Timeline::new(), &times, &[(1, Some(-5)), (90, None), (90, Some(50)), (90, None)]);
    }

    #[test]
    fn file_may_step_back_less_than_table() {
        let mut timeline = Timeline::new();
        timeline.continue_after(7_200_000_000);
        let is_unsorted = |back_s: i64, place| {
            let row = Row { place, ..Row::numbered(1, "a", 0, (7_200 - back_s) * 1_000_000) };
            timeline.is_unsorted(&row)
        };
        assert_eq!([60, 61].map(|it| is_unsorted(it, Place::Line(1))), [false, true]);
        assert_eq!([3_600, 3_601].map(|it| is_unsorted(it, Place::Position(1))), [false, true]);
    }

    #[test]
    fn tag_keeps_earlier_time_beside_an_occurrence() {
        let mut timeline = Timeline::new();
        timeline.continue_after(90);
        let mut event = v1::Event { occurred_at_us: Some(7), ..v1::Event::default() };
        timeline.date(&mut event, At(50), Duration::from_micros(NOW_US));
        assert_eq!((event.epoch_us, event.occurred_at_us), (90, Some(7)));
        assert_eq!(event.tags, ["imported_time_us:50"]);
    }

    #[test]
    fn future_time_is_not_inherited() {
        let times = [At(7), At(1 << 40), At(8)];
        check(Timeline::new(), &times, &[(7, None), (7, Some(1 << 40)), (8, None)]);
    }

    #[test]
    fn missing_time_is_that_of_a_neighbour() {
        let mut timeline = Timeline::new();
        timeline.begin_at(40);
        let expect = [(40, None), (40, None), (50, None), (50, None)];
        check(timeline, &[Missing, At(40), At(50), Missing], &expect);
    }

    #[test]
    fn source_without_times_is_dated_now() {
        check(Timeline::new(), &[Missing, Unrecorded], &[(RECENTLY_US, None); 2]);
    }
}

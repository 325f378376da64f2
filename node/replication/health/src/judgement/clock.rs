//! Detects that the time of the newest event is ahead of the clock. An event never gets an earlier time than the event
//! before it. So after a leader whose clock was ahead, all new events get the same time until the clocks catch up.

use jiff::{RoundMode, Timestamp, TimestampRound, Unit};
use reckon_api::v1::StatusResponse;
use reckon_base::limits;

/// The time of the newest event that any member has, in microseconds since 1970 UTC.
pub(super) fn newest_event_us(answered: &[&StatusResponse]) -> u64 {
    answered.iter().map(|status| status.last_us).max().unwrap_or_default()
}

/// A message if the time of the newest event is ahead of the clock, which reads `at_us`, by more than
/// [`limits::CLOCK_AHEAD_MAX`]. It names the minute in which that ends: a remaining duration would change the message
/// at each check.
pub(super) fn describe_clock_ahead(newest_us: u64, at_us: u64) -> Option<String> {
    if u128::from(newest_us.saturating_sub(at_us)) <= limits::CLOCK_AHEAD_MAX.as_micros() {
        return None;
    }
    let until = round_up_to_minute(newest_us).map_or_default(|minute| format!(" until {minute}"));
    Some(format!(
        "the newest event is dated ahead of this node's clock: all new events get the same time{until}"
    ))
}

/// A time, rounded up to a minute.
fn round_up_to_minute(epoch_us: u64) -> Option<Timestamp> {
    let time = Timestamp::from_microsecond(i64::try_from(epoch_us).ok()?).ok()?;
    time.round(TimestampRound::new().smallest(Unit::Minute).mode(RoundMode::Ceil)).ok()
}

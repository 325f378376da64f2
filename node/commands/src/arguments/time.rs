//! Times and durations, as the command line accepts them.

use std::str::FromStr;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// A time in microseconds since 1970 UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment(pub u64);

/// The name of a time in help texts.
pub const MOMENT: &str = "TIME";

const FORMS: &str = "a time must be 2026-03-01T12:00:00Z, seconds, milliseconds or microseconds since 1970, `now`, or relative such as -1h or -2d12h";

/// The range of times in seconds: the years 1973 to 5138. The ranges in milliseconds and microseconds follow it without
/// overlap, so the size of a number determines its unit.
const SECONDS: std::ops::Range<u64> = 100_000_000..100_000_000_000;

/// The first time that a number can mean, in microseconds: September 2001.
const PLAUSIBLE_FROM_US: u64 = 1_000_000_000_000_000;

/// How far in the future a number of seconds or milliseconds can be, in microseconds: a year.
const PLAUSIBLE_AHEAD_US: u64 = 366 * 24 * 3_600_000_000;

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text, Timestamp::now())
    }
}

impl Moment {
    fn parse(text: &str, now: Timestamp) -> Result<Self, String> {
        if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
            let time_us = text.parse().ok().and_then(microseconds).ok_or_else(|| {
                format!(
                    "{text} is out of range for seconds, milliseconds or microseconds since 1970: {FORMS}"
                )
            })?;
            // A date without separators, such as 20240101120000, would be a time in another decade. Microseconds with
            // 16 digits are always valid, because the store prints them.
            let latest_us = now.as_microsecond().unsigned_abs() + PLAUSIBLE_AHEAD_US;
            if text.len() != 16 && !(PLAUSIBLE_FROM_US..=latest_us).contains(&time_us) {
                return Err(format!(
                    "{text} would mean {}, but a number must be a time from September 2001 to a year from now; write \
                     a date as 2026-03-01T12:00:00Z",
                    crate::output::time(time_us)
                ));
            }
            return Ok(Self(time_us));
        }
        let moment = if text == "now" {
            Some(now)
        } else if let Some(ago) = text.strip_prefix('-') {
            parse_duration(ago).and_then(|ago| now.checked_sub(ago).ok())
        } else {
            text.parse().ok()
        };
        moment
            .and_then(|moment| u64::try_from(moment.as_microsecond()).ok())
            .map(Self)
            .ok_or_else(|| FORMS.to_owned())
    }
}

/// Refuses a value of a field in microseconds that has the size of seconds, milliseconds or nanoseconds since 1970.
/// The error is a message for the user.
pub fn check_microseconds(field: &str, number: u64) -> Result<(), String> {
    match microseconds(number) {
        Some(scaled) if scaled != number => Err(format!(
            "`{field}` must be in microseconds since 1970, but {number} has the size of seconds or milliseconds: write {scaled}"
        )),
        None if SECONDS.contains(&(number / 1_000_000_000)) => Err(format!(
            "`{field}` must be in microseconds since 1970, but {number} has the size of nanoseconds: write {}",
            number / 1_000
        )),
        _ => Ok(()),
    }
}

/// Converts a number of seconds, milliseconds or microseconds since 1970 to microseconds.
fn microseconds(number: u64) -> Option<u64> {
    let units = [1_000_000, 1_000, 1];
    let unit = units.into_iter().find(|unit| SECONDS.contains(&(number / (1_000_000 / unit))));
    unit.and_then(|unit| number.checked_mul(unit))
}

/// Parses a duration such as `1h30m` or `30d`. A day has 24 hours.
pub fn parse_duration(text: &str) -> Option<SignedDuration> {
    if let Ok(without_days) = text.parse::<SignedDuration>() {
        return (!without_days.is_negative()).then_some(without_days);
    }
    let (days, rest) = match text.split_once('d') {
        Some((days, rest)) => (days.trim().parse::<i64>().ok()?, rest.trim()),
        None => (0, text),
    };
    let rest = if rest.is_empty() && text.contains('d') {
        SignedDuration::ZERO
    } else {
        rest.parse().ok().filter(|rest: &SignedDuration| !rest.is_negative())?
    };
    if days < 0 {
        return None;
    }
    SignedDuration::try_from_hours(days.checked_mul(24)?)?.checked_add(rest)
}

pub fn duration(text: &str) -> Result<Duration, String> {
    let parsed = parse_duration(text).ok_or_else(|| {
        "must be a number with a unit, such as 500ms, 10s, 1m, 1h30m or 30d".to_owned()
    })?;
    match Duration::try_from(parsed) {
        Ok(duration) if !duration.is_zero() => Ok(duration),
        _ => Err("must be longer than 0".to_owned()),
    }
}

/// Bounds on the time at which the store recorded an event.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub struct Times {
    /// Only events recorded at or after this time: RFC 3339, seconds, ms or µs since 1970, `now`, or relative such as -1h.
    #[arg(long, value_name = MOMENT, allow_hyphen_values = true)]
    pub since: Option<Moment>,
    /// Only events recorded at or before this time.
    #[arg(long, value_name = MOMENT, allow_hyphen_values = true)]
    pub until: Option<Moment>,
}

/// Converts a duration; 0 if it is absent.
pub fn milliseconds(field: &str, text: Option<&str>) -> Result<u64, String> {
    let Some(text) = text else { return Ok(0) };
    let duration = parse_duration(text).and_then(|it| u64::try_from(it.as_millis()).ok());
    duration.filter(|milliseconds| *milliseconds > 0).ok_or_else(|| {
        format!("{field} `{text}` is not a duration: use a number with a unit, such as 12h or 30d")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_has_four_forms() {
        let now: Timestamp = "2026-03-02T00:00:00Z".parse().unwrap();
        let check = |text: &str, expected: Option<&str>| {
            let expected = expected.map(|expected| {
                let expected: Timestamp = expected.parse().unwrap();
                expected.as_microsecond().cast_unsigned()
            });
            assert_eq!(Moment::parse(text, now).ok().map(|moment| moment.0), expected, "{text:?}");
        };
        check("2026-03-01T12:00:00.000001Z", Some("2026-03-01T12:00:00.000001Z"));
        check("2026-03-01T12:00:00+02:00", Some("2026-03-01T10:00:00Z"));
        for number in ["1700000000", "1700000000000", "1700000000000000"] {
            check(number, Some("2023-11-14T22:13:20Z"));
        }
        check("1700000000123", Some("2023-11-14T22:13:20.123Z"));
        check("now", Some("2026-03-02T00:00:00Z"));
        check("-1h", Some("2026-03-01T23:00:00Z"));
        check("-90s", Some("2026-03-01T23:58:30Z"));
        check("-1d", Some("2026-03-01T00:00:00Z"));
        check("-1d12h", Some("2026-02-28T12:00:00Z"));
        for text in ["", "yesterday", "-", "--1h", "1h", "-1x", "1969-12-31T00:00:00Z", "-d"] {
            check(text, None);
        }
        for number in ["0", "7", "20260301", "1700000000000000000", "99999999999999999999999"] {
            check(number, None);
        }
        for date in ["2024010112", "202401011200", "20240101120000", "20240101120000123"] {
            check(date, None);
        }
        check("4102444800000000", Some("2100-01-01T00:00:00Z"));
    }

    #[test]
    fn durations_need_units() {
        for (text, expected) in [
            ("500ms", 500),
            ("10s", 10_000),
            ("10 seconds", 10_000),
            ("1m", 60_000),
            ("1m 30s", 90_000),
            ("30d", 30 * 24 * 3_600_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(expected)), "{text}");
        }
        for text in ["10", "-1s", "0s", "soon"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}

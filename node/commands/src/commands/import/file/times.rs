//! Reads the times of a file. A time that could mean two instants is refused.

use jiff::civil::DateTime;
use jiff::fmt::strtime::BrokenDownTime;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use super::fault::{Fault, quoted};
use super::options::ReadOptions;
use crate::arguments::time::Moment;

/// Converts a time to microseconds since 1970 UTC.
pub fn parse_time(text: &str, options: &ReadOptions) -> Result<i64, Fault> {
    let text = text.trim();
    let local = match &options.time_format {
        Some(format) => {
            let unfit = |error| {
                Fault::Invalid(format!(
                    "is {}, which does not fit --time-format: {error}",
                    quoted(text)
                ))
            };
            let parts = BrokenDownTime::parse(format, text).map_err(unfit)?;
            if parts.iana_time_zone().is_some() {
                return Ok(parts.to_zoned_datetime().map_err(unfit)?.timestamp().as_microsecond());
            }
            if let Ok(instant) = parts.to_timestamp() {
                return Ok(instant.as_microsecond());
            }
            parts.to_datetime().map_err(unfit)?
        }
        None => match parse_instant(text) {
            Some(time_us) => return Ok(time_us),
            // The parser of local times would ignore a zone in brackets.
            None => text
                .parse()
                .ok()
                .filter(|_| !text.contains('['))
                .ok_or_else(|| unknown_form(text))?,
        },
    };
    place_in_zone(local, text, options.time_zone.as_ref())
}

/// Converts a time that no option affects: a number, or ISO 8601 with a zone.
fn parse_instant(text: &str) -> Option<i64> {
    let parse = |text: &str| text.parse().ok().map(Timestamp::as_microsecond);
    parse(text).or_else(|| parse_number(text)).or_else(|| match text.rsplit_once(' ') {
        Some((local, "UTC" | "GMT" | "Z")) => parse(&format!("{local}Z")),
        Some((local, offset)) if offset.starts_with(['+', '-']) => parse(&[local, offset].concat()),
        _ => text.parse().ok().map(|zoned: ZonedDateTime| zoned.timestamp().as_microsecond()),
    })
}

/// Parses the value of `--time-zone`. Names such as `UTC+2` are refused, because POSIX inverts their sign.
pub fn parse_zone(text: &str) -> Result<TimeZone, String> {
    let zone = match text {
        "UTC" | "utc" | "Z" => Ok(TimeZone::UTC),
        _ if text.starts_with(['+', '-']) => DateTimeParser::new().parse_time_zone(text),
        _ => TimeZone::get(text),
    };
    zone.map_err(|_unknown| {
        "must be UTC, an offset such as +02:00, or a name in the system's database of time zones such as Europe/Berlin"
            .to_owned()
    })
}

/// Converts seconds, milliseconds or microseconds since 1970, which may have a fraction.
fn parse_number(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let Moment(whole_us) = whole.parse().ok()?;
    let unit_us = whole_us / whole.parse::<u64>().ok()?;
    let millionths: u64 = format!("{fraction:0<6.6}").parse().ok()?;
    i64::try_from(whole_us + millionths * unit_us / 1_000_000).ok()
}

fn place_in_zone(local: DateTime, text: &str, zone: Option<&TimeZone>) -> Result<i64, Fault> {
    let zone = zone.ok_or_else(|| Fault::Refused {
        message: format!("is {}, which has no time zone", quoted(text)),
        hint: "`--time-zone UTC` sets the zone of such times; it also takes an offset or a name such as Europe/Berlin",
    })?;
    let instant = zone.to_ambiguous_timestamp(local).unambiguous().map_err(|_twice| Fault::Refused {
        message: format!("is {}, which the clocks of this time zone repeat or skip", quoted(text)),
        hint: "check --time-zone, or add the offset to this time in the file, as in 2024-10-27T02:30:00+02:00",
    })?;
    Ok(instant.as_microsecond())
}

fn unknown_form(text: &str) -> Fault {
    let date = text.split([' ', 'T']).next().unwrap_or_default();
    let parts: Vec<_> = date.split(['/', '.', '-']).collect();
    let is_short_number = |part: &&str| part.len() <= 2 && part.parse::<u8>().is_ok();
    if parts.len() == 3 && parts[..2].iter().all(is_short_number) {
        return Fault::Refused {
            message: format!("is {}, which may begin with the day or the month", quoted(text)),
            hint: "--time-format says which, such as '%d/%m/%Y %H:%M:%S' or '%m/%d/%Y %H:%M:%S'",
        };
    }
    Fault::Invalid(format!(
        "is {}, but must be a time such as 2026-03-01T12:00:00Z, or seconds, milliseconds or microseconds since 1970 \
         from September 2001 on; --time-format reads other forms",
        quoted(text)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `expect` is a time in UTC, or a part of the refusal.
    #[track_caller]
    fn check(text: &str, zone: Option<&str>, format: Option<&str>, expect: &str) {
        let options = ReadOptions {
            time_zone: zone.map(|zone| parse_zone(zone).unwrap()),
            time_format: format.map(str::to_owned),
            ..ReadOptions::default()
        };
        match parse_time(text, &options) {
            Ok(us) => assert_eq!(Timestamp::from_microsecond(us).unwrap().to_string(), expect),
            Err(fault) => assert!(fault.describe().contains(expect), "{fault}"),
        }
    }

    #[test]
    fn times_with_a_zone_need_no_option() {
        for text in [
            "2024-01-01T00:00:00.5Z",
            "2024-01-01 00:00:00.5+00",
            "2024-01-01 05:30:00.500+05:30",
            "2024-01-01T01:00:00,5+0100",
            "2023-12-31 19:00:00.5 -0500",
            "2024-01-01 00:00:00.5 UTC",
            "2024-01-01T00:00:00.5000009Z",
            "2024-01-01T01:00:00.5[Europe/Berlin]",
            "1704067200.500000",
            "1704067200500",
            "1704067200500000.000000",
        ] {
            check(text, Some("-03"), None, "2024-01-01T00:00:00.5Z");
        }
    }

    #[test]
    fn local_time_needs_one_instant() {
        check("2024-07-01 12:00:00", None, None, "has no time zone");
        check("2024-07-01", Some("UTC"), None, "2024-07-01T00:00:00Z");
        check("2024-07-01 12:00", Some("-05:30"), None, "2024-07-01T17:30:00Z");
        check("2024-07-01 12:00:00", Some("Europe/Berlin"), None, "2024-07-01T10:00:00Z");
        check("2024-10-27 02:30:00", Some("Europe/Berlin"), None, "repeat or skip");
        check("2024-03-31 02:30:00", Some("Europe/Berlin"), None, "repeat or skip");
        check("2024-10-27T02:30:00[Mars/Gale]", Some("UTC"), None, "must be a time");
        assert!(parse_zone("UTC+2").is_err());
    }

    #[test]
    fn other_forms_need_a_format() {
        check("01/02/2024 10:00", Some("UTC"), None, "the day or the month");
        check("01/02/2024 10:00", None, Some("%d/%m/%Y %H:%M"), "has no time zone");
        check("01/02/2024 10:00", Some("UTC"), Some("%d/%m/%Y %H:%M"), "2024-02-01T10:00:00Z");
        check("01/02/2024 10:00 +0100", None, Some("%m/%d/%Y %H:%M %z"), "2024-01-02T09:00:00Z");
        check("2024-01-13", Some("UTC"), Some("%Y-%d-%m"), "does not fit");
        for text in ["45293.375", "infinity", "20240101120000", "-1h", "now"] {
            check(text, Some("UTC"), None, "must be a time");
        }
    }
}

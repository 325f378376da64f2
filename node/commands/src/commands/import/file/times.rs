//! Reads the times of a file. A time that could mean two instants is refused.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::strtime::BrokenDownTime;
use jiff::fmt::temporal::{DateTimeParser, Pieces};
use jiff::tz::TimeZone;

use super::fault::{Fault, quoted};
use super::options::ReadOptions;
use super::time_format::TimeFormat;
use crate::arguments::time::Moment;

/// In a written time, each of these is one offset. In the database of zones, it has summer time.
const AMBIGUOUS_ZONES: [&str; 4] = ["CET", "EET", "MET", "WET"];

/// Converts a time to microseconds since 1970 UTC.
pub fn parse_time(text: &str, options: &ReadOptions) -> Result<i64, Fault> {
    let text = text.trim();
    let (local, own_zone) = match &options.time_format {
        Some(format) => {
            // The lines before may have fitted by chance, as with the day and the month exchanged.
            let unfit = |problem: String| Fault::Refused {
                message: format!(
                    "is {}, which does not fit --time-format: {problem}",
                    quoted(text)
                ),
                hint: "one format must fit all times, and %{TEXT} in it skips a fixed text such as GMT+9; if none does, \
                       convert the times to ISO 8601",
            };
            match parse_formatted(text, format).map_err(unfit)? {
                Written::Instant(instant) => return Ok(instant.as_microsecond()),
                Written::Local(local, _zone) if format.is_utc => (local, Some(TimeZone::UTC)),
                Written::Local(_, None)
                    if format.has_marked_text && options.time_zone.is_none() =>
                {
                    return Err(Fault::Refused {
                        message: format!(
                            "is {}, and the text in %{{…}} sets no zone",
                            quoted(text)
                        ),
                        hint: "give the zone with --time-zone; if that text names one, give its offset, such as +09:00",
                    });
                }
                Written::Local(local, zone) => (local, zone),
            }
        }
        None => match parse_instant(text) {
            Some(time_us) => return Ok(time_us),
            None => parse_local(text).ok_or_else(|| unknown_form(text))?,
        },
    };
    place_in_zone(local, text, own_zone.as_ref().or(options.time_zone.as_ref()))
}

enum Written {
    Instant(Timestamp),
    /// A time without an offset, and the zone that its text names.
    Local(DateTime, Option<TimeZone>),
}

fn parse_formatted(text: &str, format: &TimeFormat) -> Result<Written, String> {
    let describe = |error: jiff::Error| error.to_string();
    let parts = BrokenDownTime::parse(&format.text, text).map_err(describe)?;
    // `%Y` would read `24` as a year of the first century.
    if let Some(year) = parts.year().or_else(|| parts.iso_week_year()).filter(|year| *year < 1000)
        && !text.contains(&format!("{year:04}"))
    {
        return Err(format!("%Y needs four digits, but the year is {year}; %y reads two"));
    }
    let zone = parts.iana_time_zone().map(parse_zone).transpose();
    let zone = zone.map_err(|problem| format!("the zone {problem}"))?;
    if parts.offset().is_none() && parts.timestamp().is_none() {
        return Ok(Written::Local(parts.to_datetime().map_err(describe)?, zone));
    }
    // This also compares the offset with the zone.
    Ok(Written::Instant(parts.to_zoned_datetime().map_err(describe)?.timestamp()))
}

/// Parses ISO 8601 without an offset, and its zone in brackets.
fn parse_local(text: &str) -> Option<(DateTime, Option<TimeZone>)> {
    let zone = Pieces::parse(text).ok()?.to_time_zone().ok()?;
    let is_known = !zone.as_ref().is_some_and(TimeZone::is_unknown);
    is_known.then_some((text.parse().ok()?, zone))
}

/// Converts a time that no option affects: a number, or ISO 8601 with an offset.
fn parse_instant(text: &str) -> Option<i64> {
    let parse = |text: &str| text.parse().ok().map(Timestamp::as_microsecond);
    parse(text).or_else(|| parse_number(text)).or_else(|| match text.rsplit_once(' ') {
        Some((local, "UTC" | "GMT" | "Z")) => parse(&format!("{local}Z")),
        Some((local, offset)) if offset.starts_with(['+', '-']) => parse(&[local, offset].concat()),
        _ => None,
    })
}

/// Parses the value of `--time-zone`. Names such as `UTC+2` are refused, because POSIX inverts their sign.
pub fn parse_zone(text: &str) -> Result<TimeZone, String> {
    let zone = match text {
        "UTC" | "utc" | "Z" => Ok(TimeZone::UTC),
        _ if text.starts_with(['+', '-']) => DateTimeParser::new().parse_time_zone(text),
        _ => TimeZone::get(text),
    };
    zone.ok().filter(|zone| !zone.is_unknown()).ok_or_else(|| {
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
    let is_ambiguous = zone.iana_name().is_some_and(|name| AMBIGUOUS_ZONES.contains(&name));
    if is_ambiguous && zone.to_offset_info(instant).dst().is_dst() {
        return Err(Fault::Refused {
            message: format!(
                "is {}, in a zone that may mean standard time or summer time",
                quoted(text)
            ),
            hint: "give --time-zone an offset such as +01:00, or a place such as Europe/Berlin; if the time has the \
                   zone's name, also give a --time-format that skips it with %{CET}",
        });
    }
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
            time_format: format.map(|format| format.parse().unwrap()),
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
        assert!(parse_zone("UTC+2").is_err() && parse_zone("Etc/Unknown").is_err());
    }

    #[test]
    fn zone_in_the_text_needs_one_instant_too() {
        let named = Some("%F %R %Q");
        check("2024-07-01 12:00 Europe/Berlin", Some("UTC"), named, "2024-07-01T10:00:00Z");
        check("2024-07-01 12:00 +0100", None, named, "2024-07-01T11:00:00Z");
        check("2024-10-27 02:30 Europe/Berlin", None, named, "repeat or skip");
        check("2024-10-27 02:30 Etc/Unknown", None, named, "the zone must be");
        check("2024-10-27T02:30[Europe/Berlin]", Some("UTC"), None, "repeat or skip");
        check("2024-03-31T02:30[Europe/Berlin]", None, None, "repeat or skip");
        check("2024-10-27T02:30[Etc/Unknown]", Some("UTC"), None, "must be a time");
        check("2024-10-27T02:30+01:00[Europe/Berlin]", None, None, "2024-10-27T01:30:00Z");
        let both = Some("%F %R %z %Q");
        check("2024-10-27 02:30 +0100 Europe/Berlin", None, both, "2024-10-27T01:30:00Z");
        check("2024-10-27 02:30 +0500 Europe/Berlin", None, both, "does not fit");
    }

    #[test]
    fn marked_text_must_match_and_sets_no_zone() {
        let marked = Some("%F %R %{GMT+9}");
        check("2024-07-01 12:00 GMT+9", Some("+09:00"), marked, "2024-07-01T03:00:00Z");
        check("2024-07-01 12:00 GMT+9", None, marked, "sets no zone");
        check("2024-07-01 12:00 GMT+8", Some("+09:00"), marked, "does not fit");
        check("2024-07-01 5%d", Some("UTC"), Some("%F %{5%d}"), "2024-07-01T00:00:00Z");
        let of_javascript = Some("%F %R GMT%z (%{Japan Standard Time})");
        let text = "2024-07-01 12:00 GMT+0900 (Japan Standard Time)";
        check(text, None, of_javascript, "2024-07-01T03:00:00Z");
    }

    #[test]
    fn abbreviation_is_refused_in_summer() {
        check("2024-07-01 12:00 CET", None, Some("%F %R %Q"), "or summer time");
        check("2024-07-01 12:00", Some("eet"), None, "or summer time");
        check("2024-01-01 12:00 CET", None, Some("%F %R %Q"), "2024-01-01T11:00:00Z");
        check("2024-07-01 12:00 CET", Some("+01:00"), Some("%F %R %{CET}"), "2024-07-01T11:00:00Z");
    }

    #[test]
    fn year_has_the_digits_of_its_specifier() {
        check("01/02/24", Some("UTC"), Some("%d/%m/%Y"), "%y reads two");
        check("01/02/24", Some("UTC"), Some("%d/%m/%y"), "2024-02-01T00:00:00Z");
        check("24-W05-4", Some("UTC"), Some("%G-W%V-%u"), "four digits");
        check("01/02/0001", Some("UTC"), Some("%d/%m/%Y"), "0001-02-01T00:00:00Z");
    }

    #[test]
    fn other_forms_need_a_format() {
        check("01/02/2024 10:00", Some("UTC"), None, "the day or the month");
        check("01/02/2024 10:00", None, Some("%d/%m/%Y %H:%M"), "has no time zone");
        check("01/02/2024 10:00", Some("UTC"), Some("%d/%m/%Y %H:%M"), "2024-02-01T10:00:00Z");
        check("01/02/2024 10:00 +0100", None, Some("%m/%d/%Y %H:%M %z"), "2024-01-02T09:00:00Z");
        check("1704067200.5", None, Some("%s%.f"), "2024-01-01T00:00:00.5Z");
        check("2024-07-01T12:00Z", Some("+02"), Some("%FT%RZ"), "2024-07-01T12:00:00Z");
        check("1 Jul 2024 12:00 GMT", None, Some("%e %b %Y %R GMT"), "2024-07-01T12:00:00Z");
        let of_date = Some("%a %b %e %T UTC %Y");
        check("Mon Jul  1 12:00:00 UTC 2024", Some("+02"), of_date, "2024-07-01T12:00:00Z");
        let of_java = Some("%FT%RZ[%Q]");
        check("2024-07-01T12:00Z[Europe/Berlin]", None, of_java, "2024-07-01T12:00:00Z");
        check("2024-01-13", Some("UTC"), Some("%Y-%d-%m"), "does not fit");
        for text in ["45293.375", "infinity", "20240101120000", "-1h", "now"] {
            check(text, Some("UTC"), None, "must be a time");
        }
    }
}

//! Timestamps and durations as CEL specifies them. The library keeps the offset of a timestamp, ignores the rest of a
//! duration's text, and rounds its fractions.

use std::ops::Deref;

use cel::ExecutionError;
use cel::common::types::{CelDuration, CelString, CelTimestamp};
use cel::common::value::CowVal;

use super::environment::{Arguments, Outcome, take_arguments};

/// `@utc(timestamp)`: the same instant in UTC.
pub(super) const UTC: &str = "@utc";
/// `@duration(value)`: replaces `duration`.
pub(super) const DURATION: &str = "@duration";

/// The units of durations, in nanoseconds.
const UNITS: [(&str, i128); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("\u{b5}s", 1_000),
    ("\u{3bc}s", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Further decimals are far below a nanosecond.
const DECIMALS_MAX: usize = 24;

const DURATION_FORM: &str = "write numbers with the units h, m, s, ms, us or ns, without spaces, such as 1h30m; the maximum is 2562047h";

type Span = <CelDuration as Deref>::Target;

pub(super) fn utc<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [value] = take_arguments(arguments)?;
    let in_utc = value.downcast_ref::<CelTimestamp>().map(|time| time.inner().to_utc());
    Ok(in_utc.map_or(value, |time| CowVal::owned(CelTimestamp::from(time.fixed_offset()))))
}

pub(super) fn duration<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [value] = take_arguments(arguments)?;
    if value.downcast_ref::<CelDuration>().is_some() {
        return Ok(value);
    }
    let parsed = value.downcast_ref::<CelString>().and_then(|text| nanoseconds(text.inner()));
    let parsed = parsed.ok_or_else(|| ExecutionError::function_error("duration", DURATION_FORM))?;
    Ok(CowVal::owned(CelDuration::from(Span::nanoseconds(parsed))))
}

/// Parses a sign, and one or more numbers with their units. Only `0` needs no unit.
fn nanoseconds(text: &str) -> Option<i64> {
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Some(0);
    }
    let is_of_number = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut total: i128 = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(|letter| !is_of_number(letter))?);
        let (unit, after) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
        let (_, unit) = UNITS.iter().find(|(name, _)| *name == unit)?;
        total = total.checked_add(scaled(number, *unit)?)?;
        if after.is_empty() {
            return i64::try_from(sign * total).ok();
        }
        rest = after;
    }
}

/// Multiplies a decimal number by a unit, and drops the fraction of the result.
fn scaled(number: &str, unit: i128) -> Option<i128> {
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && decimals.is_empty()) || decimals.contains('.') {
        return None;
    }
    let parse =
        |digits: &str| if digits.is_empty() { Some(0) } else { digits.parse::<i128>().ok() };
    let decimals = &decimals[..decimals.len().min(DECIMALS_MAX)];
    let fraction = parse(decimals)? * unit / 10_i128.pow(decimals.len() as u32);
    parse(whole)?.checked_mul(unit)?.checked_add(fraction)
}

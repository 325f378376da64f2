//! Converts JSON to a text that `jsonb` accepts. Pure.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use crate::limits::{JSON_DEPTH_MAX, NUMERIC_DIGITS_MAX};

/// Replaces `\u0000` and lone surrogates by U+FFFD. `None`: the bytes are no JSON, or have extreme numbers or depth.
pub fn convert(bytes: &[u8]) -> Option<Cow<'_, [u8]>> {
    let text = str::from_utf8(bytes).ok()?;
    serde_json::from_str::<IgnoredAny>(text).ok()?;
    let mut converted = Cow::from(bytes);
    check_values(text, &mut converted)?;
    Some(converted)
}

fn check_values(json: &str, converted: &mut Cow<'_, [u8]>) -> Option<()> {
    let (mut at, mut depth) = (0, 0);
    while let Some(byte) = json.as_bytes().get(at) {
        at += 1;
        match byte {
            b'"' => at = skip_string(json, at, converted)?,
            b'0'..=b'9' => at += measure_number(&json[at - 1..])? - 1,
            b'[' | b'{' if depth == JSON_DEPTH_MAX => return None,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            _ => {}
        }
    }
    Some(())
}

/// The index after the closing quote.
fn skip_string(json: &str, mut at: usize, converted: &mut Cow<'_, [u8]>) -> Option<usize> {
    let escaped =
        |at: usize| u16::from_str_radix(json.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
    loop {
        at += memchr::memchr2(b'"', b'\\', &json.as_bytes()[at..])?;
        if json.as_bytes()[at] == b'"' {
            return Some(at + 1);
        }
        at += match escaped(at) {
            None => 2,
            Some(0xD800..=0xDBFF) if matches!(escaped(at + 6), Some(0xDC00..=0xDFFF)) => 12,
            Some(0 | 0xD800..=0xDFFF) => {
                converted.to_mut()[at..at + 6].copy_from_slice(br"\ufffd");
                6
            }
            Some(_) => 6,
        };
    }
}

/// The length of the number at the start of a text, if `numeric` accepts it.
fn measure_number(text: &str) -> Option<usize> {
    let length = text
        .bytes()
        .take_while(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'))
        .count();
    let number = &text[..length];
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    let (before, after) = (
        i64::try_from(whole.len()).ok()? + exponent,
        i64::try_from(fraction.len()).ok()? - exponent,
    );
    (before <= NUMERIC_DIGITS_MAX.0 && after <= NUMERIC_DIGITS_MAX.1).then_some(length)
}

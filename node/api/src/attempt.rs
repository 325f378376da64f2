//! Numbers the attempts of a call: the header `reckon-attempt`.
//!
//! A network can deliver an attempt long after its client has given it up. A node that has seen a later attempt of the
//! same call refuses it.

use std::fmt;
use std::str::FromStr;

use tonic::metadata::MetadataMap;

/// The name of the header.
pub const ATTEMPT_HEADER: &str = "reckon-attempt";

/// One attempt of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attempt {
    /// Random, and the same in all attempts of the call.
    pub call_id: u64,
    /// From 1.
    pub number: u32,
}

/// A text is not an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "is not a call id of 16 hexadecimal digits, a dash and a number from 1, such as 5f3a9c0e11d2b7a4-1"
)]
pub struct InvalidAttempt;

impl Attempt {
    /// Sets the header.
    pub fn add_to(self, metadata: &mut MetadataMap) {
        let value = self.to_string().parse().expect("digits and a dash are a valid value");
        metadata.insert(ATTEMPT_HEADER, value);
    }
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.call_id, self.number)
    }
}

impl FromStr for Attempt {
    type Err = InvalidAttempt;

    fn from_str(text: &str) -> Result<Self, InvalidAttempt> {
        let (call_id, number) = text.split_once('-').ok_or(InvalidAttempt)?;
        // The parsers of numbers accept a sign.
        if call_id.len() != 16 || text.contains('+') {
            return Err(InvalidAttempt);
        }
        let call_id = u64::from_str_radix(call_id, 16).map_err(|_digits| InvalidAttempt)?;
        let number = number.parse().ok().filter(|number| *number > 0).ok_or(InvalidAttempt)?;
        Ok(Self { call_id, number })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_has_call_id_and_number() {
        let attempt = Attempt { call_id: 0xab, number: 12 };
        assert_eq!(attempt.to_string(), "00000000000000ab-12");
        assert_eq!("00000000000000AB-12".parse(), Ok(attempt));
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            "1",
            "ab-1",
            "00000000000000ab",
            "00000000000000ab-",
            "00000000000000ab-0",
            "00000000000000ab--1",
            "00000000000000ab-4294967296",
            "+0000000000000ab-1",
            "00000000000000ag-1",
            "000000000000000ab-1",
        ] {
            assert_eq!(text.parse::<Attempt>(), Err(InvalidAttempt), "{text}");
        }
    }
}

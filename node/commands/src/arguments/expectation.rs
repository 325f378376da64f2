//! The expected state of a stream, as an option of the command line.

use std::str::FromStr;

use reckon_api::client::Expect;
use reckon_api::v1;

/// An [`Expect`], as parsed from the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expectation(pub Expect);

impl Expectation {
    /// Converts it to the protocol's message.
    pub fn to_message(self) -> v1::Expectation {
        self.0.to_message()
    }
}

impl FromStr for Expectation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expect = match text {
            "any" => Expect::Any,
            "none" => Expect::NoStream,
            "exists" => Expect::StreamExists,
            version => Expect::Version(
                version
                    .parse()
                    .map_err(|_| "must be any, none, exists, or a version from 0".to_owned())?,
            ),
        };
        Ok(Self(expect))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expectation_is_a_keyword_or_version() {
        for (text, expected) in [
            ("any", Expect::Any),
            ("none", Expect::NoStream),
            ("exists", Expect::StreamExists),
            ("0", Expect::Version(0)),
            ("18446744073709551615", Expect::Version(u64::MAX)),
        ] {
            assert_eq!(text.parse(), Ok(Expectation(expected)));
        }
        assert!("-2".parse::<Expectation>().is_err());
    }
}

//! A header of the requests to a sink, as an option of the command line.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::HeaderName;
use percent_encoding::percent_decode_str;

/// A header of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    pub name: String,
    pub value: String,
}

/// The value of the header `authorization` for the part of a URL before its `@`.
pub fn basic_authorization(user: &str) -> String {
    let separator = (!user.contains(':')).then_some(b':');
    let decoded: Vec<u8> = percent_decode_str(user).chain(separator).collect();
    format!("Basic {}", STANDARD.encode(decoded))
}

impl FromStr for Header {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((name, value)) if HeaderName::try_from(name).is_ok() => {
                Ok(Self { name: name.to_owned(), value: value.to_owned() })
            }
            _ => Err("must be NAME=VALUE".to_owned()),
        }
    }
}

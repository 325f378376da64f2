//! The resources that calls use, and the scopes that name them in grants.

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::Action;

const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'*');

/// What a call reads or changes. Names are literal. It is displayed as the narrowest scope that covers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource<'a> {
    Store,
    Stream(&'a str),
    /// All streams with this prefix. The empty prefix excludes system streams, whose ids begin with `$`.
    StreamPrefix(&'a str),
    Subscription(&'a str),
    SubscriptionPrefix(&'a str),
}

/// One entry of `on`. Names are literal here, and percent-encoded in the text form.
///
/// Two scopes have no resource in common, or one contains the other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Scope {
    /// `*`.
    All,
    /// `store`.
    Store,
    Stream(String),
    /// The empty prefix excludes system streams.
    StreamPrefix(String),
    Subscription(String),
    SubscriptionPrefix(String),
}

/// A text names no scope.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text:.100}` is not a valid resource: {problem}")]
pub struct ScopeError {
    text: String,
    problem: &'static str,
}

impl Scope {
    pub fn covers(&self, resource: Resource<'_>) -> bool {
        match (self, resource) {
            (Self::All, _) | (Self::Store, Resource::Store) => true,
            (Self::Stream(own), Resource::Stream(name))
            | (Self::Subscription(own), Resource::Subscription(name)) => own == name,
            (Self::StreamPrefix(prefix), Resource::Stream(name) | Resource::StreamPrefix(name)) => {
                if prefix.is_empty() {
                    !name.starts_with('$')
                } else {
                    name.starts_with(prefix.as_str())
                }
            }
            (
                Self::SubscriptionPrefix(prefix),
                Resource::Subscription(name) | Resource::SubscriptionPrefix(name),
            ) => name.starts_with(prefix.as_str()),
            _ => false,
        }
    }

    /// The scope as a resource. `None` for `*`, which covers resources of several kinds.
    pub fn as_resource(&self) -> Option<Resource<'_>> {
        match self {
            Self::All => None,
            Self::Store => Some(Resource::Store),
            Self::Stream(name) => Some(Resource::Stream(name)),
            Self::StreamPrefix(prefix) => Some(Resource::StreamPrefix(prefix)),
            Self::Subscription(name) => Some(Resource::Subscription(name)),
            Self::SubscriptionPrefix(prefix) => Some(Resource::SubscriptionPrefix(prefix)),
        }
    }

    /// Whether the action applies to resources of this kind.
    pub fn fits(&self, action: Action) -> bool {
        let group = action.group();
        match self {
            Self::All => true,
            Self::Store => {
                matches!(group, "cluster" | "backup" | "security" | "schema" | "link" | "key")
            }
            Self::Stream(_) | Self::StreamPrefix(_) => matches!(group, "stream" | "snapshot"),
            Self::Subscription(_) | Self::SubscriptionPrefix(_) => group == "subscription",
        }
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        other.as_resource().map_or(*self == Self::All, |resource| self.covers(resource))
    }
}

impl FromStr for Scope {
    type Err = ScopeError;

    fn from_str(text: &str) -> Result<Self, ScopeError> {
        parse_scope(text).map_err(|problem| ScopeError { text: text.to_owned(), problem })
    }
}

fn parse_scope(text: &str) -> Result<Scope, &'static str> {
    match text.split_once('/') {
        None if text == "*" => Ok(Scope::All),
        None if text == "store" => Ok(Scope::Store),
        Some(("stream", name)) if !name.is_empty() => match name.strip_suffix('*') {
            Some(prefix) => decode_name(prefix).map(Scope::StreamPrefix),
            None => decode_name(name).map(Scope::Stream),
        },
        Some(("subscription", name)) if !name.is_empty() => match name.strip_suffix('*') {
            Some(prefix) => decode_name(prefix).map(Scope::SubscriptionPrefix),
            None => decode_name(name).map(Scope::Subscription),
        },
        _ => Err("write `*`, `store`, `stream/<name>` or `subscription/<name>`"),
    }
}

fn decode_name(text: &str) -> Result<String, &'static str> {
    if text.contains('*') {
        return Err("`*` may stand only at the end; write `%2A` for the character itself");
    }
    let has_two_digits =
        |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(has_two_digits) {
        return Err("`%` needs two hexadecimal digits; write `%25` for the character itself");
    }
    let name = percent_decode_str(text).decode_utf8().map_err(|_| "the name is not UTF-8")?;
    Ok(name.into_owned())
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, name, end) = match *self {
            Self::Store => return f.write_str("store"),
            Self::Stream(name) => ("stream", name, ""),
            Self::StreamPrefix(prefix) => ("stream", prefix, "*"),
            Self::Subscription(name) => ("subscription", name, ""),
            Self::SubscriptionPrefix(prefix) => ("subscription", prefix, "*"),
        };
        write!(f, "{kind}/{}{end}", utf8_percent_encode(name, ESCAPED))
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.as_resource() {
            Some(resource) => write!(f, "{resource}"),
            None => f.write_str("*"),
        }
    }
}

impl TryFrom<String> for Scope {
    type Error = ScopeError;

    fn try_from(text: String) -> Result<Self, ScopeError> {
        text.parse()
    }
}

impl From<Scope> for String {
    fn from(scope: Scope) -> Self {
        scope.to_string()
    }
}

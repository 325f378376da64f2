//! Rules determine the name of the key that encrypts new events of a stream.
//!
//! ```text
//! rule | is prefix (1) | stream or prefix | has key name (1) | [key name]
//! ```

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::{BufMut as _, BytesMut};

use crate::event::codec::{Reader, put_prefixed};
use crate::event::{Malformed, is_system_stream};

/// Encrypts new events of some streams. The rule for the exact stream applies, or else the rule with the longest
/// prefix. No rule applies to system streams.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRule {
    pub target: RuleTarget,
    /// The name of the key; `None`: each stream has its own key, which is named like the stream.
    pub key: Option<String>,
}

/// The streams of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleTarget {
    Stream(String),
    /// An empty prefix matches all streams.
    Prefix(String),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rules {
    streams: BTreeMap<String, KeyRule>,
    prefixes: BTreeMap<String, KeyRule>,
}

impl KeyRule {
    pub(super) fn put(&self, buf: &mut BytesMut) {
        self.target.put(buf);
        buf.put_u8(u8::from(self.key.is_some()));
        if let Some(key) = &self.key {
            put_prefixed(buf, key.as_bytes());
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let target = RuleTarget::read(reader)?;
        let key = if reader.flag()? { Some(reader.text()?.to_owned()) } else { None };
        Ok(Self { target, key })
    }
}

impl RuleTarget {
    /// The stream or the prefix.
    pub fn text(&self) -> &str {
        let (Self::Stream(text) | Self::Prefix(text)) = self;
        text
    }

    pub const fn is_prefix(&self) -> bool {
        matches!(self, Self::Prefix(_))
    }

    pub(super) fn put(&self, buf: &mut BytesMut) {
        buf.put_u8(u8::from(self.is_prefix()));
        put_prefixed(buf, self.text().as_bytes());
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let (is_prefix, text) = (reader.flag()?, reader.text()?.to_owned());
        Ok(if is_prefix { Self::Prefix(text) } else { Self::Stream(text) })
    }
}

impl Rules {
    pub fn len(&self) -> usize {
        self.streams.len() + self.prefixes.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = &KeyRule> {
        self.streams.values().chain(self.prefixes.values())
    }

    pub fn get(&self, target: &RuleTarget) -> Option<&KeyRule> {
        let rules = if target.is_prefix() { &self.prefixes } else { &self.streams };
        rules.get(target.text())
    }

    pub fn insert(&mut self, rule: KeyRule) {
        let rules = if rule.target.is_prefix() { &mut self.prefixes } else { &mut self.streams };
        rules.insert(rule.target.text().to_owned(), rule);
    }

    /// Returns whether the rule existed.
    pub fn remove(&mut self, target: &RuleTarget) -> bool {
        let rules = if target.is_prefix() { &mut self.prefixes } else { &mut self.streams };
        rules.remove(target.text()).is_some()
    }

    pub fn of_stream(&self, stream_id: &str) -> Option<&KeyRule> {
        if is_system_stream(stream_id) {
            return None;
        }
        if let Some(rule) = self.streams.get(stream_id) {
            return Some(rule);
        }
        let mut start = stream_id;
        loop {
            let bounds = (Bound::Unbounded, Bound::Included(start));
            let (prefix, rule) = self.prefixes.range::<str, _>(bounds).next_back()?;
            if start.starts_with(prefix.as_str()) {
                return Some(rule);
            }
            // A matching prefix sorts before this one, so it is within the part that both have in common.
            let common = start.chars().zip(prefix.chars()).take_while(|(one, other)| one == other);
            start = &start[..common.map(|(letter, _)| letter.len_utf8()).sum::<usize>()];
        }
    }
}

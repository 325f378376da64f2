//! Queries select events by type and tags. A query is an OR of items; an item selects events with any of its types
//! AND all of its tags. Append conditions and reads use the same queries.

use bytes::BufMut;

use super::command::CorruptCommand;
use super::layer::Posting;
use super::level::FIRST_QUERY_LIMITS as LIMITS;
use super::page::RecordedEvent;
use super::page_work::PageWork;
use super::select::{HasKey, Select, SelectError, all_of, any_of};
use crate::event::EventView;
use crate::event::codec::{Malformed, Reader, prefixed_len, put_prefixed, put_varint, varint_len};

/// The flags in the first byte of an encoded condition.
const HAS_POSITION: u8 = 1;
pub(super) const ACCEPTS_INCOMPLETE: u8 = 1 << 1;

/// Selects events that match any of the items.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Query {
    pub items: Vec<QueryItem>,
}

/// Selects events that have any of the types and all of the tags. An item without types selects every type; an item
/// without tags ignores tags.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueryItem {
    pub types: Vec<String>,
    pub tags: Vec<String>,
}

/// Refuses an append if an event matches: a dynamic consistency boundary. Events of system streams and of
/// deleted streams are ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendCondition {
    /// At least one item.
    pub query: Query,
    /// Only events above this position are checked; `None`: all events.
    pub after_position: Option<u64>,
    /// Whether truncated and scavenged events are ignored too.
    pub accept_incomplete: bool,
}

impl Query {
    /// Whether the event matches.
    pub fn matches(&self, event: &EventView<'_>) -> bool {
        self.items.iter().any(|item| item.matches(event))
    }
}

impl Select for Query {
    fn candidates(&self) -> Option<&[QueryItem]> {
        Some(&self.items)
    }

    fn selects_by_keys(&self, _stream_id: Option<&str>, has_key: &HasKey<'_>) -> Option<bool> {
        any_of(self.items.iter().map(|item| item.matches_by_keys(has_key)))
    }

    fn evaluate(&self, event: &RecordedEvent, _work: &mut PageWork) -> Result<bool, SelectError> {
        Ok(self.matches(&event.event()))
    }
}

impl QueryItem {
    /// Whether the event matches.
    pub fn matches(&self, event: &EventView<'_>) -> bool {
        let of_type =
            || self.types.is_empty() || self.types.iter().any(|name| name == event.event_type);
        let tagged = || self.tags.iter().all(|tag| event.tags.iter().any(|own| own == tag));
        of_type() && tagged()
    }

    /// Whether a removed event matches. `None`: its keys do not decide that.
    pub(crate) fn matches_by_keys(&self, has_key: &HasKey<'_>) -> Option<bool> {
        let types = self.types.iter().map(|name| has_key(Posting::Type(name)));
        let of_type = if self.types.is_empty() { Some(true) } else { any_of(types) };
        all_of(self.tags.iter().map(|tag| has_key(Posting::Tag(tag))).chain([of_type]))
    }

    fn encoded_len(&self) -> usize {
        texts_len(&self.types) + texts_len(&self.tags)
    }
}

impl AppendCondition {
    /// The first position that is checked; `None` if there is none.
    pub fn from(&self) -> Option<u64> {
        self.after_position.map_or(Some(0), |after| after.checked_add(1))
    }

    /// Length of the encoded form in bytes.
    pub(super) fn encoded_len(&self) -> usize {
        let after = self.after_position.map_or(0, varint_len);
        let items = &self.query.items;
        1 + after
            + varint_len(items.len() as u64)
            + items.iter().map(QueryItem::encoded_len).sum::<usize>()
    }

    pub(super) fn put(&self, buf: &mut impl BufMut) {
        Self::put_scope(buf, self.after_position, self.accept_incomplete);
        put_varint(buf, self.query.items.len() as u64);
        for item in &self.query.items {
            put_texts(buf, &item.types);
            put_texts(buf, &item.tags);
        }
    }

    /// Encodes the fields before the query.
    pub(super) fn put_scope(
        buf: &mut impl BufMut,
        after_position: Option<u64>,
        accept_incomplete: bool,
    ) {
        let position_flag = if after_position.is_some() { HAS_POSITION } else { 0 };
        let incomplete_flag = if accept_incomplete { ACCEPTS_INCOMPLETE } else { 0 };
        buf.put_u8(position_flag | incomplete_flag);
        if let Some(position) = after_position {
            put_varint(buf, position);
        }
    }

    /// Decodes `after_position` and `accept_incomplete`.
    pub(super) fn read_scope(reader: &mut Reader<'_>) -> Result<(Option<u64>, bool), Malformed> {
        let flags = reader.u8()?;
        if flags & !(HAS_POSITION | ACCEPTS_INCOMPLETE) != 0 {
            return Err(Malformed::NumberTooLarge);
        }
        let after_position = (flags & HAS_POSITION != 0).then(|| reader.varint()).transpose()?;
        Ok((after_position, flags & ACCEPTS_INCOMPLETE != 0))
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, CorruptCommand> {
        let (after_position, accept_incomplete) = Self::read_scope(reader)?;
        let count = bounded(reader.varint()?, LIMITS.items)?;
        if count == 0 {
            return Err(CorruptCommand::EmptyQuery);
        }
        let mut items = Vec::with_capacity(count);
        let mut terms = 0;
        for _ in 0..count {
            let types = read_texts(reader, LIMITS.item_types)?;
            let tags = read_texts(reader, LIMITS.item_tags)?;
            terms += types.len() + tags.len();
            items.push(QueryItem { types, tags });
        }
        bounded(terms as u64, LIMITS.terms)?;
        Ok(Self { query: Query { items }, after_position, accept_incomplete })
    }
}

fn texts_len(texts: &[String]) -> usize {
    varint_len(texts.len() as u64)
        + texts.iter().map(|text| prefixed_len(text.len())).sum::<usize>()
}

fn put_texts(buf: &mut impl BufMut, texts: &[String]) {
    put_varint(buf, texts.len() as u64);
    for text in texts {
        put_prefixed(buf, text.as_bytes());
    }
}

fn read_texts(reader: &mut Reader<'_>, maximum: usize) -> Result<Vec<String>, CorruptCommand> {
    let count = bounded(reader.varint()?, maximum)?;
    let mut texts = Vec::with_capacity(count);
    for _ in 0..count {
        texts.push(reader.text()?.to_owned());
    }
    Ok(texts)
}

fn bounded(count: u64, maximum: usize) -> Result<usize, CorruptCommand> {
    usize::try_from(count)
        .ok()
        .filter(|&count| count <= maximum)
        .ok_or(CorruptCommand::QueryTooLarge { maximum })
}

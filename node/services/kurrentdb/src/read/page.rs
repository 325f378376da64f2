//! Collects the messages that are sent together.
//!
//! The protocol has up to 15 nested messages for each event. To build them would take as long as to read the event, so
//! the page encodes [`api::ReadEvent`] from borrowed fields. A test compares the result with the generated code.

use bytes::Bytes;
use reckon_base::limits;
use reckon_kurrentdb_api::{self as api, read_response::Content};
use uuid::Uuid;

use super::event::Fields;
use super::{Page, message};
use crate::wire_position;

/// The space that a page reserves for each expected event.
const USUAL_EVENT_BYTES: usize = 512;

/// The contents of an [`api::ReadEvent`].
#[derive(Debug, Clone, Copy)]
pub struct Presented<'a> {
    pub event: Option<Fields<'a>>,
    pub link: Option<Fields<'a>>,
    pub position: u64,
    pub retries: Option<u32>,
    pub has_text_ids: bool,
}

#[derive(Default)]
pub struct PageBuilder {
    /// The events among them are empty until the page is finished.
    messages: Page,
    events: Writer,
    /// The index of each event's message, and its length in `events`.
    lengths: Vec<(usize, usize)>,
    /// The number of events for which the first one reserves space.
    expected: usize,
}

/// Writes the fields of protobuf messages. Their numbers must be below 16.
#[derive(Default)]
struct Writer(Vec<u8>);

impl PageBuilder {
    pub const fn expect(&mut self, events: usize) {
        self.expected = events;
    }

    pub fn add(&mut self, content: Content) {
        self.messages.push(message(content));
    }

    pub fn add_event(&mut self, presented: &Presented<'_>) {
        if let events @ 1.. = std::mem::take(&mut self.expected) {
            self.messages.reserve(events + 1);
            self.lengths.reserve(events);
            self.events.0.reserve(events * USUAL_EVENT_BYTES);
        }
        let start = self.events.0.len();
        for (field, fields) in [(1, &presented.event), (2, &presented.link)] {
            if let Some(fields) = fields {
                self.events.message(field, |it| it.recorded_event(fields, presented.has_text_ids));
            }
        }
        self.events.number(3, wire_position(presented.position));
        if let Some(retries) = presented.retries {
            self.events.number(5, retries.min(i32::MAX.cast_unsigned()).into());
        }
        self.lengths.push((self.messages.len(), self.events.0.len() - start));
        self.messages.push(api::ReadResponse::default());
    }

    pub const fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub const fn is_full(&self) -> bool {
        self.events.0.len() >= limits::READ_PAGE_BYTES_MAX
    }

    pub fn finish(mut self) -> Page {
        let mut events = Bytes::from(self.events.0);
        for (index, length) in self.lengths {
            self.messages[index] = message(Content::Event(events.split_to(length)));
        }
        self.messages
    }
}

impl Writer {
    fn recorded_event(&mut self, fields: &Fields<'_>, has_text_id: bool) {
        self.message(1, |it| it.id(fields.id, has_text_id));
        self.message(2, |it| it.bytes(3, fields.stream_id.as_bytes()));
        self.number(3, fields.version);
        self.number(4, wire_position(fields.position));
        self.number(5, wire_position(fields.position));
        self.property(api::TYPE, fields.event_type);
        self.property(api::CONTENT_TYPE, if fields.is_json { api::JSON } else { api::BINARY });
        let ticks = fields.epoch_us.saturating_mul(api::TICKS_PER_MICROSECOND);
        self.property(api::CREATED, itoa::Buffer::new().format(ticks));
        self.bytes(7, fields.metadata);
        self.bytes(8, fields.data);
    }

    fn id(&mut self, id: Uuid, is_text: bool) {
        if is_text {
            return self
                .bytes(2, id.hyphenated().encode_lower(&mut Uuid::encode_buffer()).as_bytes());
        }
        let (high, low) = id.as_u64_pair();
        self.message(1, |it| {
            it.number(1, high);
            it.number(2, low);
        });
    }

    fn property(&mut self, key: &str, value: &str) {
        self.message(6, |it| {
            it.bytes(1, key.as_bytes());
            it.bytes(2, value.as_bytes());
        });
    }

    fn number(&mut self, field: u8, number: u64) {
        self.0.push(field << 3);
        prost::encoding::encode_varint(number, &mut self.0);
    }

    fn bytes(&mut self, field: u8, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.0.push(field << 3 | 2);
            prost::encoding::encode_varint(bytes.len() as u64, &mut self.0);
            self.0.extend_from_slice(bytes);
        }
    }

    /// Leaves one byte for the length, and moves the message if its length needs more.
    fn message(&mut self, field: u8, write: impl FnOnce(&mut Self)) {
        self.0.extend_from_slice(&[field << 3 | 2, 0]);
        let start = self.0.len();
        write(self);
        let end = self.0.len();
        let further = prost::length_delimiter_len(end - start) - 1;
        if further > 0 {
            self.0.resize(end + further, 0);
            self.0.copy_within(start..end, start + further);
        }
        let mut length = &mut self.0[start - 1..];
        prost::encoding::encode_varint((end - start) as u64, &mut length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn generated(fields: Fields<'_>, has_text_id: bool) -> api::RecordedEvent {
        let text = api::Id { form: Some(api::id::Form::Text(fields.id.to_string())) };
        api::RecordedEvent {
            id: Some(if has_text_id { text } else { api::Id::halves(fields.id) }),
            stream: Some(api::StreamName::of(fields.stream_id)),
            revision: fields.version,
            prepare_position: fields.position + 1,
            commit_position: fields.position + 1,
            properties: vec![
                api::Property::new(api::TYPE, fields.event_type.to_owned()),
                api::Property::new(
                    api::CONTENT_TYPE,
                    if fields.is_json { api::JSON } else { api::BINARY },
                ),
                api::Property::new(api::CREATED, (fields.epoch_us * 10).to_string()),
            ],
            metadata: fields.metadata.to_vec().into(),
            data: fields.data.to_vec().into(),
        }
    }

    #[test]
    fn generated_code_decodes_events_of_every_length() {
        let (mut page, mut expected) = (PageBuilder::default(), Vec::new());
        for length in (0..300).chain(16_000..16_400).chain([1 << 21]) {
            let (text, number) = ("x".repeat(length), (length as u64).pow(2));
            let fields = Fields {
                id: Uuid::from_u128(u128::from(number).wrapping_neg()),
                stream_id: &text[..length % 200],
                version: number,
                position: 2 * number,
                event_type: &text[..length % 150],
                is_json: length % 2 == 0,
                epoch_us: 3 * number,
                metadata: &b"{}"[..length % 3],
                data: text.as_bytes(),
            };
            let (event, link) =
                ((length % 5 > 0).then_some(fields), (length % 7 > 3).then_some(fields));
            let (has_text_ids, retries) = (length % 11 > 5, (length as u32 % 4).checked_sub(1));
            page.add_event(&Presented { event, link, position: number, retries, has_text_ids });
            page.add(Content::LastRevision(number));
            expected.push(api::ReadEvent {
                event: event.map(|it| generated(it, has_text_ids)),
                link: link.map(|it| generated(it, has_text_ids)),
                position: Some(number + 1),
                retries: retries.map(u32::cast_signed),
            });
        }
        let decoded =
            page.finish().into_iter().step_by(2).map(|it| it.into_event().unwrap().unwrap());
        assert!(decoded.eq(expected));
    }
}

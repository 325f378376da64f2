//! Copies events of a record with other data and another key id, without encoding their other fields again.

use super::codec::{prefixed_len, put_prefixed, put_varint, varint_len};
use super::view::{FLAGS_END, key_field_len, put_key_field};
use super::{EventSpan, KeyId, RecordView};

/// A record that is being written, for the same stream as its source.
pub(crate) struct Rewriter<'a> {
    source: &'a RecordView,
    events: u32,
    buf: Vec<u8>,
}

impl<'a> Rewriter<'a> {
    /// Begins a record with so many events, and reserves `events_bytes` for them.
    pub fn new(source: &'a RecordView, events: u32, events_bytes: usize) -> Self {
        let stream = source.stream_bytes();
        let header =
            source.prefix().len() + prefixed_len(stream.len()) + varint_len(u64::from(events));
        let mut buf = Vec::with_capacity(header + events_bytes);
        buf.extend_from_slice(source.prefix());
        put_prefixed(&mut buf, stream);
        put_varint(&mut buf, u64::from(events));
        Self { source, events, buf }
    }

    pub fn copy_event(&mut self, span: EventSpan) {
        put_prefixed(&mut self.buf, self.source.event_bytes(span));
    }

    /// Copies an event without its `old_len` bytes of data. The caller must append `new_len` bytes of data to the
    /// returned buffer.
    pub fn begin_event(
        &mut self,
        span: EventSpan,
        old_len: usize,
        key_id: Option<KeyId>,
        new_len: usize,
    ) -> &mut Vec<u8> {
        let (start, rest) = self.source.event_bytes(span).split_at(FLAGS_END);
        let fields = &rest[key_field_len(self.source.key_id(span))..rest.len() - old_len];
        let len = start.len() + key_field_len(key_id) + fields.len() + new_len;
        put_varint(&mut self.buf, len as u64);
        self.buf.extend_from_slice(start);
        put_key_field(&mut self.buf, key_id);
        self.buf.extend_from_slice(fields);
        &mut self.buf
    }

    pub fn finish(self) -> RecordView {
        if !self.source.has_plain_names() {
            // The event with the invalid name may not be among the copied ones.
            return RecordView::new(self.buf.into()).expect("checked events make a record");
        }
        let stream_len = self.source.stream_bytes().len();
        RecordView::from_encoded(self.buf.into(), stream_len, self.events as usize, true)
    }
}

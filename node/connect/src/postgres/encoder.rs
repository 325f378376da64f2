//! Encodes events as rows, in the binary format of PostgreSQL. Pure.

use std::borrow::Cow;

use bytes::{Buf as _, BufMut as _, BytesMut};
use reckon_api::text::is_json;
use reckon_api::{metadata_from_data, v1};
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};
use uuid::Uuid;

use super::jsonb;
use crate::notices::Notice;

/// In the order of [`Encoder::put_row`]. Users may add further columns.
pub const COLUMNS: &str = "position, version, epoch_us, recorded_at, occurred_at_us, schema_version, event_id, erased, \
    stream, type, tags, data, data_bytes, data_content_type, metadata, metadata_bytes, metadata_content_type, \
    causation_id, correlation_id, actor_id, encryption_key, key_id, traceparent, upcast_error";
pub const COLUMN_COUNT: i16 = 24;

/// The signature, no flags and no extension.
pub const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const JSONB_VERSION: u8 = 1;
/// PostgreSQL counts from the year 2000.
const TIME_ORIGIN_US: i64 = 946_684_800_000_000;

pub fn to_bigint(number: u64) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

/// Rows in the binary format of `COPY`. The writer of `tokio-postgres` would send them in messages of 4 KiB.
pub struct Encoder(pub Vec<u8>);

/// A value of a row, as the parameter of a statement.
#[derive(Debug)]
pub struct Field<'a>(Option<&'a [u8]>);

impl Encoder {
    /// Returns the notices for `data` and `metadata`.
    pub fn put_row(&mut self, event: &v1::Event) -> [Option<Notice>; 2] {
        self.0.put_i16(COLUMN_COUNT);
        let [position, version, epoch_us] =
            [event.position, event.version, event.epoch_us].map(to_bigint);
        let numbers = [position, version, epoch_us, epoch_us - TIME_ORIGIN_US].map(Some);
        for number in
            numbers.into_iter().chain([event.occurred_at_us, Some(event.schema_version.into())])
        {
            self.put(number.map(i64::to_be_bytes));
        }
        self.put(Uuid::try_parse(&event.event_id).ok());
        self.put(Some([u8::from(event.erased)]));
        self.put_text(Some(&event.stream_id));
        self.put_text(Some(&event.event_type));
        self.put_texts(&event.tags);
        let data = self
            .put_content(if event.erased { &[] } else { &event.data }, &event.data_content_type);
        let is_metadata_erased =
            event.erased && event.metadata_content_type == metadata_from_data::CONTENT_TYPE;
        let metadata = if is_metadata_erased { &[][..] } else { &event.metadata };
        let metadata = self.put_content(metadata, &event.metadata_content_type);
        for text in [&event.causation_id, &event.correlation_id, &event.actor_id] {
            self.put_text(text.as_deref());
        }
        for text in [&event.encryption_key, &event.key_id, &event.traceparent, &event.upcast_error]
        {
            self.put_text(Some(text.as_str()).filter(|it| !it.is_empty()));
        }
        [data, metadata]
    }

    /// The values of the only row.
    pub fn fields(&self) -> impl ExactSizeIterator<Item = Field<'_>> {
        let mut rest = self.0.as_slice();
        (0..rest.get_i16()).map(move |_| {
            Field(usize::try_from(rest.get_i32()).ok().and_then(|length| rest.split_off(..length)))
        })
    }

    /// Three columns: JSON, the bytes if it differs, and the content type. JSON is sent as text, so its numbers stay exact.
    fn put_content(&mut self, bytes: &[u8], content_type: &str) -> Option<Notice> {
        let json = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let is_declared = !json.is_empty() && is_json(content_type);
        let converted = if is_declared { jsonb::convert(json) } else { None };
        if let Some(json) = &converted {
            self.0.put_u32(1 + json.len() as u32);
            self.0.put_u8(JSONB_VERSION);
            self.0.put_slice(json);
        } else {
            self.put_text(None);
        }
        let is_exact = matches!(converted, Some(Cow::Borrowed(_)));
        self.put(Some(bytes).filter(|it| !is_exact && !it.is_empty()));
        self.put_text(Some(content_type));
        match converted {
            Some(Cow::Borrowed(_)) => None,
            Some(Cow::Owned(_)) => Some(Notice::JsonRepaired),
            None => is_declared.then_some(Notice::JsonRefused),
        }
    }

    fn put_texts(&mut self, texts: &[String]) {
        let start = self.0.len();
        // Length in bytes, dimensions, has nulls, type of the elements, their number, first index.
        for number in [0, 1, 0, Type::TEXT.oid(), texts.len() as u32, 1] {
            self.0.put_u32(number);
        }
        for text in texts {
            self.put_text(Some(text));
        }
        let length = (self.0.len() - start - size_of::<u32>()) as u32;
        (&mut self.0[start..]).put_u32(length);
    }

    /// `text` cannot contain U+0000.
    fn put_text(&mut self, text: Option<&str>) {
        let text = text.map(|it| {
            if it.contains('\0') { it.replace('\0', "\u{fffd}").into() } else { Cow::from(it) }
        });
        self.put(text.as_deref());
    }

    fn put(&mut self, value: Option<impl AsRef<[u8]>>) {
        let Some(value) = value else { return self.0.put_i32(-1) };
        self.0.put_u32(value.as_ref().len() as u32);
        self.0.put_slice(value.as_ref());
    }
}

impl ToSql for Field<'_> {
    fn to_sql(
        &self,
        _: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        self.0.to_sql(&Type::BYTEA, out)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

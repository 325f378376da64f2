//! Inserts and deletes the rows of events.

use std::borrow::Cow;
use std::collections::HashSet;
use std::pin::pin;

use bytes::{BufMut as _, Bytes};
use futures::SinkExt as _;
use reckon_api::text::is_json;
use reckon_api::v1::{self, change_item::Kind};
use tokio_postgres::types::Type;
use tokio_postgres::{Error, Statement};
use uuid::Uuid;

use super::database::Database;
use super::errors::without_data;
use super::jsonb;
use crate::limits::COPY_CHUNK_BYTES;
use crate::problem::{Cause, Problem};

/// In the order of [`Encoder::put_row`]. Users may add further columns.
const COLUMNS: &str = "position, version, epoch_us, recorded_at, occurred_at_us, schema_version, event_id, erased, \
    stream, type, tags, data, data_bytes, data_content_type, metadata, metadata_bytes, metadata_content_type, \
    causation_id, correlation_id, actor_id, encryption_key, key_id, traceparent, upcast_error";
const COLUMN_COUNT: i16 = 24;

/// The signature, no flags and no extension.
const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
const JSONB_VERSION: u8 = 1;
/// PostgreSQL counts from the year 2000.
const TIME_ORIGIN_US: i64 = 946_684_800_000_000;

pub async fn prepare_copy(database: &Database) -> Result<Statement, Error> {
    let Database { client, schema, .. } = database;
    client.prepare(&format!("COPY {schema}.events ({COLUMNS}) FROM STDIN (FORMAT binary)")).await
}

/// Applies changes in their order. The caller has the lock. Returns the number of events.
///
/// `meanwhile` runs while the server inserts rows. Work between two statements would leave the server idle.
pub async fn apply(
    database: &Database,
    copy: &Statement,
    changes: Vec<Kind>,
    keeps_removed: bool,
    mut meanwhile: impl FnMut(),
) -> Result<usize, Problem> {
    let (mut events, mut removals, mut count) = (Vec::with_capacity(changes.len()), Vec::new(), 0);
    for change in changes {
        match change {
            Kind::Event(event) => {
                delete(database, std::mem::take(&mut removals)).await.map_err(without_data)?;
                events.push(event);
                count += 1;
            }
            Kind::Removal(removal) if !keeps_removed => {
                insert(database, copy, std::mem::take(&mut events), &mut meanwhile).await?;
                removals.push(removal);
            }
            Kind::Removal(_) | Kind::ErasedKeyId(_) => {}
        }
    }
    insert(database, copy, events, meanwhile).await?;
    delete(database, removals).await.map(|()| count).map_err(without_data)
}

async fn insert(
    database: &Database,
    copy: &Statement,
    events: Vec<v1::Event>,
    meanwhile: impl FnOnce(),
) -> Result<(), Problem> {
    if events.is_empty() {
        return Ok(());
    }
    let erased = find_erased(database, &events).await?;
    let mut copy = pin!(database.client.copy_in::<_, Bytes>(copy).await?);
    let mut encoder = Encoder(COPY_HEADER.to_vec());
    let count = events.len() as u64;
    for event in events {
        encoder.put_row(&event, event.erased || erased.contains(&event.key_id));
        if encoder.0.len() >= COPY_CHUNK_BYTES {
            copy.send(
                std::mem::replace(&mut encoder.0, Vec::with_capacity(2 * COPY_CHUNK_BYTES)).into(),
            )
            .await?;
        }
    }
    encoder.0.put_i16(-1);
    copy.feed(encoder.0.into()).await?;
    meanwhile();
    if copy.finish().await.map_err(without_data)? < count {
        return Err(
            Cause::TriggerFailed.with("a BEFORE trigger skips its row, and must return NEW")
        );
    }
    Ok(())
}

/// The keys that were erased after the store had sent these events.
async fn find_erased(database: &Database, events: &[v1::Event]) -> Result<HashSet<String>, Error> {
    let keys: HashSet<&String> =
        events.iter().map(|it| &it.key_id).filter(|id| !id.is_empty()).collect();
    if keys.is_empty() {
        return Ok(HashSet::new());
    }
    let statement =
        format!("SELECT key_id FROM {}.erased_keys WHERE key_id = ANY($1)", database.schema);
    let keys: Vec<String> = keys.into_iter().cloned().collect();
    Ok(database.for_keys(&statement, &keys).await?.into_iter().collect())
}

async fn delete(database: &Database, removals: Vec<v1::Removal>) -> Result<(), Error> {
    if removals.is_empty() {
        return Ok(());
    }
    let (streams, versions): (Vec<&str>, Vec<i64>) =
        removals.iter().map(|it| (it.stream_id.as_str(), to_bigint(it.first_version))).unzip();
    let statement = format!(
        "DELETE FROM {}.events USING unnest($1, $2) AS removal (stream, first_version)
         WHERE events.stream = removal.stream AND events.version < removal.first_version",
        database.schema
    );
    database
        .client
        .execute_typed(&statement, &[(&streams, Type::TEXT_ARRAY), (&versions, Type::INT8_ARRAY)])
        .await
        .map(drop)
}

pub fn to_bigint(number: u64) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

/// Rows in the binary format of `COPY`. The writer of `tokio-postgres` would send them in messages of 4 KiB.
struct Encoder(Vec<u8>);

impl Encoder {
    fn put_row(&mut self, event: &v1::Event, is_erased: bool) {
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
        self.put(Some([u8::from(is_erased)]));
        self.put_text(Some(&event.stream_id));
        self.put_text(Some(&event.event_type));
        self.put_texts(&event.tags);
        self.put_content(if is_erased { &[] } else { &event.data }, &event.data_content_type);
        self.put_content(&event.metadata, &event.metadata_content_type);
        for text in [&event.causation_id, &event.correlation_id, &event.actor_id] {
            self.put_text(text.as_deref());
        }
        for text in [&event.encryption_key, &event.key_id, &event.traceparent, &event.upcast_error]
        {
            self.put_text(Some(text.as_str()).filter(|it| !it.is_empty()));
        }
    }

    /// Three columns: JSON, other bytes, and the content type. JSON is sent as text, so its numbers stay exact.
    fn put_content(&mut self, bytes: &[u8], content_type: &str) {
        let json = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let is_jsonb = !json.is_empty() && is_json(content_type) && jsonb::accepts(json);
        if is_jsonb {
            self.0.put_u32(1 + json.len() as u32);
            self.0.put_u8(JSONB_VERSION);
            self.0.put_slice(json);
        } else {
            self.put_text(None);
        }
        self.put(Some(bytes).filter(|it| !is_jsonb && !it.is_empty()));
        self.put_text(Some(content_type));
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

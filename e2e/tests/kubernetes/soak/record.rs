//! The writers' record of what the store has acknowledged, and its comparison with a copy of the events.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use reckon_api::{Client, v1};
use reckon_e2e::workload::read_everything;
use reckon_testkit::PostgresServer;
use serde::Deserialize;
use serde_json::Value;

/// The number of events that the retention rule leaves in each stream `clicks-*`.
pub const CLICKS_KEPT: usize = 100;

/// The streams of all writers, by name.
#[derive(Debug, Default)]
pub struct Record(BTreeMap<String, RecordedStream>);

#[derive(Debug, Default)]
pub struct RecordedStream {
    /// In the order of their versions.
    pub events: Vec<v1::NewEvent>,
    pub fate: Fate,
}

/// What has happened to the events of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fate {
    #[default]
    Kept,
    Deleted,
    Erased,
    /// Retention leaves the last [`CLICKS_KEPT`].
    Limited,
}

/// An event as each copy has it. The names are those of the sink's columns.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct Row {
    stream: String,
    version: u64,
    event_id: String,
    /// Null if erased.
    data: Value,
    erased: bool,
}

impl Record {
    pub fn insert(&mut self, name: String, stream: RecordedStream) {
        self.0.insert(name, stream);
    }

    pub fn merge(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    pub fn count(&self, fate: Fate) -> usize {
        self.0.values().filter(|stream| stream.fate == fate).count()
    }

    /// The number of orders and of those with a customer, as `psql` prints them.
    pub fn count_orders(&self) -> String {
        let readable = self.count(Fate::Kept);
        format!("{}|{readable}", readable + self.count(Fate::Erased))
    }

    /// All appended events, without data. A subscription must also deliver those that were removed later.
    pub fn appended(&self) -> Vec<v1::Event> {
        let events = self.events().map(|(name, _, version, event)| v1::Event {
            event_id: event.event_id().to_owned(),
            stream_id: name.clone(),
            version: version as u64,
            ..v1::Event::default()
        });
        events.collect()
    }

    /// Fails unless a copy has exactly the events that must remain. Returns their number.
    pub fn compare(&self, mut found: Vec<Row>) -> Result<usize> {
        found.retain(|row| is_recorded(&row.stream));
        found.sort_by(|a, b| (&a.stream, a.version).cmp(&(&b.stream, b.version)));
        let expected = self.remaining()?;
        for index in 0..expected.len().max(found.len()) {
            if expected.get(index) != found.get(index) {
                bail!(
                    "expected {} events, found {}; first expected {:?}, but found {:?}",
                    expected.len(),
                    found.len(),
                    expected.get(index),
                    found.get(index)
                );
            }
        }
        Ok(found.len())
    }

    fn remaining(&self) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        for (name, stream, version, event) in self.events() {
            let data = match stream.fate {
                Fate::Deleted => continue,
                Fate::Limited if version + CLICKS_KEPT < stream.events.len() => continue,
                Fate::Erased => Value::Null,
                Fate::Kept | Fate::Limited => serde_json::from_slice(&event.data)?,
            };
            rows.push(Row {
                stream: name.clone(),
                version: version as u64,
                event_id: event.event_id().to_owned(),
                data,
                erased: stream.fate == Fate::Erased,
            });
        }
        Ok(rows)
    }

    /// Each event with its stream and its version.
    fn events(&self) -> impl Iterator<Item = (&String, &RecordedStream, usize, &v1::NewEvent)> {
        self.0.iter().flat_map(|(name, stream)| {
            let events = stream.events.iter().enumerate();
            events.map(move |(version, event)| (name, stream, version, event))
        })
    }
}

/// Whether the writers append to this stream.
pub fn is_recorded(stream: &str) -> bool {
    stream.starts_with("orders-") || stream.starts_with("clicks-")
}

pub async fn read_store(client: &Client) -> Result<Vec<Row>> {
    let events = read_everything(client).await?.into_iter();
    let recorded = events.filter(|event| is_recorded(&event.stream_id));
    let rows = recorded.map(|event| {
        let data =
            if event.data.is_empty() { Value::Null } else { serde_json::from_slice(&event.data)? };
        Ok(Row {
            stream: event.stream_id,
            version: event.version,
            event_id: event.event_id,
            data,
            erased: event.erased,
        })
    });
    rows.collect()
}

pub async fn read_table(database: &PostgresServer) -> Result<Vec<Row>> {
    let query = "SELECT to_json(e) FROM (SELECT stream, version, event_id, data, erased FROM orders_v1.events) e";
    let lines = database.try_query(query).await.map_err(anyhow::Error::msg)?;
    lines.lines().map(|line| serde_json::from_str(line).with_context(|| line.to_owned())).collect()
}

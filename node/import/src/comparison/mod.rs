//! Compares every stream of a store with its source, in memory that does not grow with the number of events.
//!
//! One pass over both sides computes a digest for each group of streams. Only groups that differ need further passes: one
//! that finds their differing streams, and one for each stream that is described.

mod digests;
mod fields;

use std::collections::{HashMap, HashSet};

use futures::stream::LocalBoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::client::Error;
use reckon_api::{Client, v1};
use serde::Serialize;

use self::digests::{Digest, GroupDigests, group_of};
use self::fields::Fields;
pub use self::fields::find_difference;
pub(crate) use self::fields::{has_time_of, hash_content};
use crate::count;
use crate::limits::{DESCRIBED_STREAMS_MAX, GROUPS_PER_PASS};
use crate::loader::{GAP_TYPE, PLACEHOLDER_TYPE};
use crate::row::Row;
use crate::storable::is_stream_name;

/// A source that can be read several times.
#[allow(async_fn_in_trait, reason = "an import runs on one thread")]
pub trait Compared {
    type Error: From<Error>;

    /// Reads the rows of one stream in the order of its versions, or all rows in their order.
    async fn rows(
        &self,
        stream_id: Option<&str>,
    ) -> Result<LocalBoxStream<'_, Result<Row, Self::Error>>, Self::Error>;

    /// The start of the names of all its streams.
    fn stream_prefix(&self) -> &str;

    /// Which values its rows have.
    fn records(&self) -> Recorded;
}

/// Which of the values that a store could assign itself come from the source.
#[derive(Debug, Clone, Copy)]
#[allow(clippy::struct_excessive_bools, reason = "each tells of one column")]
pub struct Recorded {
    pub versions: bool,
    pub times: bool,
    /// Each row with a time also has `occurred_at_us`.
    pub occurrences: bool,
    pub schema_versions: bool,
}

/// The result of a comparison.
#[derive(Debug, Default, Serialize)]
pub struct Comparison {
    pub source_events: u64,
    pub stored_events: u64,
    /// The events of the source that the store has only as placeholders, or whose stream it refuses.
    pub unstorable: u64,
    /// The streams that differ. The search ends early, so there may be more.
    pub differing_streams: u64,
    /// The first difference of some of these streams.
    pub differences: Vec<String>,
    /// Whether the events of different streams also have the same order.
    pub has_same_order: bool,
}

impl Comparison {
    pub fn text(&self) -> String {
        if self.differing_streams > 0 {
            return format!(
                "the source has {}, the store has {}; they differ in at least {}",
                count(self.source_events, "event"),
                self.stored_events,
                count(self.differing_streams, "stream")
            );
        }
        let equal = count(self.source_events - self.unstorable, "event");
        match self.unstorable {
            0 => format!("{equal} compared, every stream equals the source"),
            others => format!("{equal} compared and equal, {others} not copied"),
        }
    }
}

/// Compares id, version, type, data, metadata, tags, references, schema version and time of each event, and the order
/// in each stream.
pub async fn compare<S: Compared>(
    client: &Client,
    source: &S,
    mut progress: impl FnMut(u64),
) -> Result<Comparison, S::Error> {
    let sides = Sides::new(client, source).await?;
    let mut expected = GroupDigests::new();
    let mut stored = GroupDigests::new();
    let mut unstorable = 0;
    let add_row = |row: &Row| {
        if sides.is_copied(row) {
            expected.add(&Fields::of_row(row, sides.recorded));
        } else {
            unstorable += 1;
        }
        progress(expected.all.events + unstorable);
    };
    sides.scan(add_row, |event| stored.add(&Fields::of_stored(event, sides.recorded))).await?;
    let mut result = Comparison {
        source_events: expected.all.events + unstorable,
        stored_events: stored.all.events,
        unstorable,
        has_same_order: expected.all == stored.all,
        ..Comparison::default()
    };
    // Without versions, a group also differs if its streams are equal, but alternate in another order.
    for groups in expected.differing(&stored).chunks(GROUPS_PER_PASS) {
        let streams = sides.find_differing_streams(groups).await?;
        result.differing_streams = streams.len() as u64;
        for stream_id in streams.iter().take(DESCRIBED_STREAMS_MAX) {
            let difference = sides.describe_stream(stream_id).await?;
            result.differences.push(format!("stream `{stream_id}`: {difference}"));
        }
        if !streams.is_empty() {
            break;
        }
    }
    Ok(result)
}

/// Selects the streams whose names have a prefix.
pub fn prefix_filter(prefix: &str) -> Option<v1::Filter> {
    let kind = v1::filter_term::Kind::StreamPrefix(prefix.to_owned());
    let terms = vec![v1::FilterTerm { negate: false, kind: Some(kind) }];
    (!prefix.is_empty()).then_some(v1::Filter { terms })
}

struct Sides<'a, S> {
    client: &'a Client,
    source: &'a S,
    recorded: Recorded,
    /// The [identities](Fields::hash_identity) of the events that the store has only as placeholders.
    placeholders: HashSet<u64>,
}

impl<'a, S: Compared> Sides<'a, S> {
    async fn new(client: &'a Client, source: &'a S) -> Result<Self, Error> {
        let types = v1::EventTypes { types: vec![PLACEHOLDER_TYPE.to_owned()] };
        let mut filter = prefix_filter(source.stream_prefix()).unwrap_or_default();
        let kind = Some(v1::filter_term::Kind::Types(types));
        filter.terms.push(v1::FilterTerm { negate: false, kind });
        let request = v1::ReadAllRequest { filter: Some(filter), ..Default::default() };
        let mut events = client.read_all(request).await?;
        let recorded = source.records();
        let mut placeholders = HashSet::new();
        while let Some(event) = events.try_next().await? {
            if event.erased {
                placeholders.insert(Fields::of_stored(&event, recorded).hash_identity());
            }
        }
        Ok(Self { client, source, recorded, placeholders })
    }

    fn is_copied(&self, row: &Row) -> bool {
        let has_placeholder = !self.placeholders.is_empty()
            && self.placeholders.contains(&Fields::of_row(row, self.recorded).hash_identity());
        is_stream_name(&row.event.stream_id) && !has_placeholder
    }

    /// Reads both sides at the same time.
    async fn scan(
        &self,
        mut visit_row: impl FnMut(&Row),
        mut visit_event: impl FnMut(&v1::Event),
    ) -> Result<(), S::Error> {
        let read_source = async {
            let mut rows = self.source.rows(None).await?;
            while let Some(row) = rows.try_next().await? {
                visit_row(&row);
            }
            Ok::<_, S::Error>(())
        };
        let read_store = async {
            let filter = prefix_filter(self.source.stream_prefix());
            let request = v1::ReadAllRequest { filter, ..Default::default() };
            let mut events = self.client.read_all(request).await?;
            while let Some(event) = events.try_next().await? {
                if !is_substitute(&event) {
                    visit_event(&event);
                }
            }
            Ok(())
        };
        futures::try_join!(read_source, read_store).map(drop)
    }

    async fn find_differing_streams(&self, groups: &[usize]) -> Result<Vec<String>, S::Error> {
        let add = |digests: &mut HashMap<String, Digest>, fields: Fields<'_>| {
            if groups.binary_search(&group_of(fields.stream_id)).is_ok() {
                digests.entry(fields.stream_id.to_owned()).or_default().add(&fields, fields.hash());
            }
        };
        let mut expected = HashMap::new();
        let mut stored = HashMap::new();
        let add_row = |row: &Row| {
            if self.is_copied(row) {
                add(&mut expected, Fields::of_row(row, self.recorded));
            }
        };
        self.scan(add_row, |event| add(&mut stored, Fields::of_stored(event, self.recorded)))
            .await?;
        expected.retain(|stream_id, digest| stored.remove(stream_id) != Some(*digest));
        let mut streams: Vec<_> = expected.into_keys().chain(stored.into_keys()).collect();
        streams.sort();
        Ok(streams)
    }

    async fn describe_stream(&self, stream_id: &str) -> Result<String, S::Error> {
        let rows = self.source.rows(Some(stream_id)).await?;
        let mut rows = rows.try_filter(|row| std::future::ready(self.is_copied(row)));
        let request = v1::ReadRequest { stream_id: stream_id.to_owned(), ..Default::default() };
        let events = match self.client.read(request).await {
            Ok(events) => events.boxed_local(),
            Err(error) if error.retryable() => return Err(error.into()),
            // The stream does not exist, or has a tombstone.
            Err(_) => futures::stream::empty().boxed_local(),
        };
        let mut events = events.try_filter(|event| std::future::ready(!is_substitute(event)));
        loop {
            return Ok(match (rows.try_next().await?, events.try_next().await?) {
                (Some(row), Some(event)) => match find_difference(&row, &event) {
                    Some(_) if event.erased => {
                        format!("version {} is erased in the store", event.version)
                    }
                    Some(field) => format!(
                        "version {} in the store and {} in the source differ in their {field}",
                        event.version, row.place
                    ),
                    None => continue,
                },
                (Some(row), None) => format!("the store lacks the event at {}", row.place),
                (None, Some(event)) => format!("the source lacks version {}", event.version),
                (None, None) => "it has changed during the comparison".to_owned(),
            });
        }
    }
}

/// Whether an import has stored the event in place of another one.
pub fn is_substitute(event: &v1::Event) -> bool {
    event.erased && [GAP_TYPE, PLACEHOLDER_TYPE].contains(&event.event_type.as_str())
}

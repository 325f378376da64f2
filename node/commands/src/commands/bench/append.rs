//! The workload `append`: one or many events per append, to one or many streams, with or without an append condition.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU64, Ordering};

use reckon_api::client::{Appender, Error};
use reckon_api::{Client, v1};

use super::cause::relate;
use super::kurrentdb::{self, KurrentDb};
use super::load::{Since, Workload};
use super::payload::{Payload, PayloadArgs, tag};
use super::pick;
use crate::failure::Failure;

/// Options of appends.
#[derive(Debug, clap::Args)]
pub struct AppendArgs {
    #[command(flatten)]
    payload: PayloadArgs,
    /// The number of events in one append.
    #[arg(long, default_value = "1")]
    per_append: NonZeroU32,
    /// Send each append as a separate call, instead of many appends over one call.
    #[arg(long)]
    unary: bool,
    /// Append with the condition that no other event with the client's tag was appended since its last append.
    #[arg(long, conflicts_with = "tag_values")]
    condition: bool,
    /// Give the events causes and correlations, in groups of this many events. It must divide --per-append.
    #[arg(long, value_name = "EVENTS")]
    related: Option<NonZeroU32>,
    /// Use the KurrentDB protocol.
    #[arg(long, conflicts_with_all = ["condition", "related", "tag_values"])]
    kurrentdb: bool,
}

impl AppendArgs {
    /// The number of streams, and the prefix of their names.
    pub fn streams(&self) -> (u64, &str) {
        (self.payload.streams, &self.payload.prefix)
    }

    pub fn workload(self, clients: &[Client]) -> Result<Appends, Failure> {
        let per_append = self.per_append.get();
        let related = self.related.map(NonZeroU32::get);
        if let Some(related) = related.filter(|related| !per_append.is_multiple_of(*related)) {
            return Err(Failure::usage(format!(
                "--related is {related}, must divide --per-append, which is {per_append}"
            )));
        }
        let ways = clients.iter().map(|client| {
            Ok(match (self.kurrentdb, self.unary) {
                (false, true) => Way::Unary(client.clone().without_multiplexing()),
                (false, false) => Way::Batch(client.appender()),
                (true, true) => Way::KurrentUnary(KurrentDb::beside(client)?),
                (true, false) => Way::KurrentBatch(KurrentDb::beside(client)?.batch()),
            })
        });
        Ok(Appends {
            ways: ways.collect::<Result<_, Failure>>()?,
            per_append: per_append.into(),
            related: related.map(u64::from),
            last_seen: self.condition.then(|| (0..TAGS).map(|_| AtomicU64::new(0)).collect()),
            payload: Payload::new(self.payload)?,
        })
    }
}

/// The number of different tags for appends with a condition. It must exceed the number of clients: two clients with
/// the same tag would refuse each other's appends.
const TAGS: usize = 1 << 16;

/// How appends are sent.
enum Way {
    Unary(Client),
    Batch(Appender),
    KurrentUnary(KurrentDb),
    KurrentBatch(kurrentdb::Batch),
}

/// The workload.
pub struct Appends {
    ways: Vec<Way>,
    per_append: u64,
    /// The number of events in a group of related events.
    related: Option<u64>,
    payload: Payload,
    /// With conditions: for each client, the position after its last event.
    last_seen: Option<Vec<AtomicU64>>,
}

impl Workload for Appends {
    const KINDS: &'static [&'static str] = &["append"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let first = number * self.per_append;
        let mut append = v1::StreamAppend {
            stream_id: self.payload.stream(number),
            expectation: None,
            events: (first..first + self.per_append).map(|n| self.payload.event(n)).collect(),
        };
        if let Some(related) = self.related {
            relate(&mut append.events, first, related);
        }
        let seen = self.last_seen.as_ref().map(|seen| &seen[client as usize % TAGS]);
        let condition = seen.map(|seen| {
            let own = tag(client);
            for event in &mut append.events {
                event.tags = vec![own.clone()];
            }
            condition(own, seen.load(Ordering::Relaxed))
        });
        let request =
            |append| v1::AppendRequest { appends: vec![append], condition, history: None };
        let last_position = |appended: v1::AppendResponse| Some(appended.last_position);
        // The future of a whole call is large. Without a box, each operation would copy it, also one over a stream.
        let appended = match pick(&self.ways, client) {
            Way::Unary(client) => Box::pin(client.append(request(append))).await.map(last_position),
            Way::Batch(appender) => appender.append(request(append)).await.map(last_position),
            Way::KurrentUnary(client) => Box::pin(client.append(append)).await.map(|()| None),
            Way::KurrentBatch(batch) => Box::pin(batch.append(append)).await.map(|()| None),
        };
        let ended = appended.map(|position| {
            events.fetch_add(self.per_append, Ordering::Relaxed);
            if let Some((seen, position)) = seen.zip(position) {
                seen.store(position + 1, Ordering::Relaxed);
            }
            Since::Due
        });
        (0, ended)
    }
}

/// The condition that no event with this tag exists from a position on.
fn condition(tag: String, from: u64) -> v1::AppendCondition {
    let item = v1::QueryItem { types: Vec::new(), tags: vec![tag] };
    v1::AppendCondition::nothing_since(v1::Query { items: vec![item] }, from)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        append: AppendArgs,
    }

    #[test]
    fn related_events_must_fill_an_append() {
        let checked = |line: &str| {
            let line = Line::try_parse_from(line.split_whitespace()).unwrap();
            line.append.workload(&[]).err().map(|failure| failure.to_string())
        };
        assert_eq!(checked("bench --related 20 --per-append 100"), None);
        assert_eq!(
            checked("bench --related 20").unwrap(),
            "--related is 20, must divide --per-append, which is 1"
        );
    }
}

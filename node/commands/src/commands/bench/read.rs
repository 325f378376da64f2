//! The workloads `read-stream` and `read-all`.

use std::sync::atomic::{AtomicU64, Ordering};

use futures::{Stream, StreamExt as _};
use reckon_api::client::Error;
use reckon_api::{Client, v1};

use super::append::AppendArgs;
use super::kurrentdb::KurrentDb;
use super::load::{Since, Workload};
use super::payload::{stream, tag};
use super::pick;
use crate::arguments::filter::FilterArgs;
use crate::failure::Failure;

/// Options of stream reads.
#[derive(Debug, clap::Args)]
pub struct ReadStreamArgs {
    /// The number of streams, which are read in turn.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    streams: u64,
    /// The prefix of the stream names.
    #[arg(long, default_value = "bench")]
    prefix: String,
    /// The most events in one read, from the start of the stream. With 0, all events.
    #[arg(long, default_value_t = 100)]
    limit: u64,
    /// Accept the current data of any node, instead of everything that was acknowledged before.
    #[arg(long)]
    stale: bool,
    /// Use the KurrentDB protocol.
    #[arg(long, conflicts_with = "stale")]
    kurrentdb: bool,
}

impl ReadStreamArgs {
    /// Options that read the streams of these appends.
    pub fn for_appends(append: &AppendArgs, limit: u64) -> Self {
        let (streams, prefix) = append.streams();
        Self { streams, prefix: prefix.to_owned(), limit, stale: false, kurrentdb: false }
    }

    pub fn workload(self, clients: Vec<Client>) -> Result<StreamReads, Failure> {
        Ok(StreamReads { kurrentdb: beside(&clients, self.kurrentdb)?, args: self, clients })
    }
}

/// Reads of single streams.
pub struct StreamReads {
    args: ReadStreamArgs,
    clients: Vec<Client>,
    /// Used instead of the clients, unless it is empty.
    kurrentdb: Vec<KurrentDb>,
}

impl Workload for StreamReads {
    const KINDS: &'static [&'static str] = &["read"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let stream_id = stream(&self.args.prefix, number, self.args.streams);
        if !self.kurrentdb.is_empty() {
            let read = pick(&self.kurrentdb, client).read(Some(stream_id), self.args.limit, events);
            return (0, read.await.map(|()| Since::Due));
        }
        let request = v1::ReadRequest {
            stream_id,
            limit: self.args.limit,
            consistency: consistency(self.args.stale),
            ..v1::ReadRequest::default()
        };
        let read =
            async { received(pick(&self.clients, client).read(request).await?, events).await };
        (0, read.await.map(|()| Since::Due))
    }
}

/// Options of reads of the whole store.
#[derive(Debug, clap::Args)]
pub struct ReadAllArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Read the events of one tag, another one each time, out of this many that `append --tag-values` has used.
    #[arg(long, value_name = "TAG VALUES", value_parser = clap::value_parser!(u64).range(1..))]
    rotate_tags: Option<u64>,
    /// The most events in one read. With 0, all events.
    #[arg(long, default_value_t = 0)]
    limit: u64,
    /// Accept the current data of any node, instead of everything that was acknowledged before.
    #[arg(long)]
    stale: bool,
    /// Use the KurrentDB protocol. The only possible filter is `--prefix CATEGORY-`, which reads `$ce-CATEGORY`.
    #[arg(long, conflicts_with_all = ["stale", "rotate_tags"])]
    kurrentdb: bool,
}

impl ReadAllArgs {
    pub fn workload(self, clients: Vec<Client>) -> Result<StoreReads, Failure> {
        let filter = self.filter.to_message();
        let view = match filter.as_ref().map_or(&[][..], |filter| &filter.terms) {
            [
                v1::FilterTerm {
                    negate: false,
                    kind: Some(v1::filter_term::Kind::StreamPrefix(prefix)),
                },
            ] => prefix.strip_suffix('-').map(|category| format!("$ce-{category}")),
            _ => None,
        };
        if self.kurrentdb && filter.is_some() && view.is_none() {
            return Err(Failure::usage(
                "with --kurrentdb, the only filter is `--prefix CATEGORY-`",
            ));
        }
        Ok(StoreReads {
            filter,
            view,
            kurrentdb: beside(&clients, self.kurrentdb)?,
            args: self,
            clients,
        })
    }
}

/// Reads of the whole store.
pub struct StoreReads {
    args: ReadAllArgs,
    filter: Option<v1::Filter>,
    /// The stream of the KurrentDB protocol that stands for the filter.
    view: Option<String>,
    clients: Vec<Client>,
    /// Used instead of the clients, unless it is empty.
    kurrentdb: Vec<KurrentDb>,
}

/// The distance between the tags or groups of successive reads. It is prime, so all are read unless their number is a
/// multiple of it, and successive reads do not use neighbours.
pub const STRIDE: u64 = 7919;

impl Workload for StoreReads {
    const KINDS: &'static [&'static str] = &["read"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        if !self.kurrentdb.is_empty() {
            let read =
                pick(&self.kurrentdb, client).read(self.view.clone(), self.args.limit, events);
            return (0, read.await.map(|()| Since::Due));
        }
        let mut filter = self.filter.clone();
        if let Some(values) = self.args.rotate_tags {
            let tags = v1::Tags { tags: vec![tag(number * STRIDE % values)], all: false };
            let kind = Some(v1::filter_term::Kind::Tags(tags));
            filter.get_or_insert_default().terms.push(v1::FilterTerm { negate: false, kind });
        }
        let request = v1::ReadAllRequest {
            limit: self.args.limit,
            consistency: consistency(self.args.stale),
            filter,
            ..v1::ReadAllRequest::default()
        };
        let read =
            async { received(pick(&self.clients, client).read_all(request).await?, events).await };
        (0, read.await.map(|()| Since::Due))
    }
}

/// Receives all events of a read and counts them as they arrive.
async fn received(
    mut reading: impl Stream<Item = Result<v1::Event, Error>> + Unpin,
    events: &AtomicU64,
) -> Result<(), Error> {
    while let Some(event) = reading.next().await {
        event?;
        events.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}

fn beside(clients: &[Client], is_wanted: bool) -> Result<Vec<KurrentDb>, Failure> {
    clients.iter().filter(|_| is_wanted).map(KurrentDb::beside).collect()
}

fn consistency(stale: bool) -> Option<v1::Consistency> {
    stale.then_some(v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) })
}

//! The workloads `read-stream` and `read-all`.

use std::sync::atomic::{AtomicU64, Ordering};

use futures::{Stream, StreamExt as _};
use reckon_api::client::Error;
use reckon_api::{Client, v1};

use super::append::AppendArgs;
use super::load::{Since, Workload};
use super::payload::{stream, tag};
use super::pick;
use crate::arguments::filter::FilterArgs;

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
}

impl ReadStreamArgs {
    /// Options that read the streams of these appends.
    pub fn for_appends(append: &AppendArgs, limit: u64) -> Self {
        let (streams, prefix) = append.streams();
        Self { streams, prefix: prefix.to_owned(), limit, stale: false }
    }

    pub fn workload(self, clients: Vec<Client>) -> StreamReads {
        StreamReads { args: self, clients }
    }
}

/// Reads of single streams.
pub struct StreamReads {
    args: ReadStreamArgs,
    clients: Vec<Client>,
}

impl Workload for StreamReads {
    const KINDS: &'static [&'static str] = &["read"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let request = v1::ReadRequest {
            stream_id: stream(&self.args.prefix, number, self.args.streams),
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
}

impl ReadAllArgs {
    pub fn workload(self, clients: Vec<Client>) -> StoreReads {
        StoreReads { filter: self.filter.to_message(), args: self, clients }
    }
}

/// Reads of the whole store.
pub struct StoreReads {
    args: ReadAllArgs,
    filter: Option<v1::Filter>,
    clients: Vec<Client>,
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

fn consistency(stale: bool) -> Option<v1::Consistency> {
    stale.then_some(v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) })
}

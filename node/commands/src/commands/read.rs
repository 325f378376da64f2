//! `reckon read` and `reckon read-all`.

use reckon_api::{Client, v1};

use crate::arguments::completeness::CompletenessArgs;
use crate::arguments::consistency::ConsistencyArgs;
use crate::arguments::filter::FilterArgs;
use crate::arguments::read_from::From;
use crate::arguments::time::{Moment, Times};
use crate::arguments::upcast::UpcastArgs;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::answers::{Counted, print_count};
use crate::output::events::{Shown, Until, print_all, print_until};
use crate::output::failures::Failures;
use crate::output::progress::show_count;
use crate::output::removed::{report_doubt, report_overtaken, report_removed};

/// Read the events of one stream.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon read orders-1
  reckon read orders-1 --from end --backward --limit 1
  reckon read orders-1 --since 2026-03-01T00:00:00Z --until -1h")]
pub struct Read {
    /// The name of the stream.
    stream: String,
    /// The first event to read: a version, `start`, `end`, or a time.
    #[arg(long, value_name = "VERSION|start|end|TIME", allow_hyphen_values = true)]
    from: Option<From>,
    #[command(flatten)]
    options: ReadOptions,
}

/// Read the events of all streams, in the order of their positions.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon read-all --since -1h --type OrderPlaced --tag vip
  reckon read-all --pattern 'orders-*' --not-tag test --where 'event.data.total > 100'
  reckon read-all --query type=Reserved,tag=seat:7 --count
  reckon read-all --follow --output json | jq .type")]
pub struct ReadAll {
    /// The first event to read: a position, `start`, `end`, or a time.
    #[arg(long, value_name = "POSITION|start|end|TIME", allow_hyphen_values = true)]
    from: Option<From>,
    /// Continue with new events as they are appended, until interrupted.
    #[arg(long, short, conflicts_with_all = ["backward", "stale", "at_least", "until", "count"])]
    pub(super) follow: bool,
    /// Print the number of events instead of the events.
    #[arg(long, conflicts_with_all = ["backward", "limit", "upcast"])]
    count: bool,
    /// Include system streams, whose names start with `$`.
    #[arg(long)]
    include_system: bool,
    #[command(flatten)]
    options: ReadOptions,
    #[command(flatten)]
    filter: FilterArgs,
}

/// The options that `read` and `read-all` have in common.
#[derive(Debug, clap::Args)]
struct ReadOptions {
    /// Print the newest event first.
    #[arg(long)]
    backward: bool,
    /// Read at most this many events.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    #[command(flatten)]
    conversion: UpcastArgs,
    #[command(flatten)]
    times: Times,
    #[command(flatten)]
    consistency: ConsistencyArgs,
    #[command(flatten)]
    completeness: CompletenessArgs,
}

impl ReadOptions {
    fn direction(&self) -> i32 {
        if self.backward { v1::Direction::Backward } else { v1::Direction::Forward }.into()
    }
}

impl Read {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        self.options.completeness.apply_to(output);
        let mut reading = client
            .read(v1::ReadRequest {
                revisions_of: Vec::new(),
                direction: self.options.direction(),
                from: self.from.map(From::to_message),
                limit: self.options.limit.unwrap_or(0),
                upcast: self.options.conversion.upcast,
                accept_unconverted: self.options.conversion.accept_unconverted,
                consistency: self.options.consistency.to_message(),
                since_us: self.options.times.since.map(|moment| moment.0),
                until_us: self.options.times.until.map(|moment| moment.0),
                stream_id: self.stream.clone(),
            })
            .await?;
        report_removed(reading.header().removed, Some(&self.stream), output)?;
        print_all(&mut reading, output, Shown::Version).await?;
        report_overtaken(reading.is_overtaken(), output)
    }
}

impl ReadAll {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        output.notices(self.filter.doubts(self.include_system))?;
        self.options.completeness.apply_to(output);
        if self.follow {
            return self.follow(client, output).await;
        }
        if self.count {
            return self.count(client, output).await;
        }
        let mut reading = client.read_all(self.request()).await?;
        report_removed(reading.header().removed, None, output)?;
        print_all(&mut reading, output, Shown::Position).await?;
        report_overtaken(reading.is_overtaken(), output)?;
        report_doubt(reading.has_doubt(), output)?;
        Failures::of_filter(reading.take_filter_failures()).report(output)
    }

    fn request(&self) -> v1::ReadAllRequest {
        v1::ReadAllRequest {
            direction: self.options.direction(),
            from: self.from.map(From::to_message),
            limit: self.options.limit.unwrap_or(0),
            upcast: self.options.conversion.upcast,
            accept_unconverted: self.options.conversion.accept_unconverted,
            consistency: self.options.consistency.to_message(),
            include_system: self.include_system,
            since_us: self.options.times.since.map(|moment| moment.0),
            until_us: self.options.times.until.map(|moment| moment.0),
            filter: self.filter.to_message(),
        }
    }

    /// Counts the events that the read would return.
    async fn count(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let mut times = self.options.times;
        let mut from_position = None;
        match self.from {
            None | Some(From::Start) => {}
            Some(From::At(position)) => from_position = Some(position),
            Some(From::End) => from_position = Some(end(client).await?),
            // Both bounds are inclusive, so the later one applies.
            Some(From::Time(from)) => {
                times.since = Some(times.since.map_or(from, |since| Moment(since.0.max(from.0))));
            }
        }
        let answer = client
            .count_with_progress(
                v1::CountRequest {
                    from_position,
                    to_position: None,
                    since_us: times.since.map(|moment| moment.0),
                    until_us: times.until.map(|moment| moment.0),
                    filter: self.filter.to_message(),
                    include_system: self.include_system,
                    consistency: self.options.consistency.to_message(),
                },
                show_count(),
            )
            .await?;
        print_count(&Counted::from(&answer), output)
    }

    async fn follow(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let since = self.options.times.since;
        let from = match (self.from, since) {
            // Start at the time: `print_until` would drop older events anyway.
            (None | Some(From::Start), Some(since)) => Some(From::Time(since)),
            (from, _) => from,
        };
        let following = client.follow(v1::FollowRequest {
            selector: None,
            filter: self.filter.to_message(),
            from: from.map(From::to_message),
            include_system: self.include_system,
            consistency: None,
            upcast: self.options.conversion.upcast,
            accept_unconverted: self.options.conversion.accept_unconverted,
        });
        let since_us = since.map_or(0, |moment| moment.0);
        let until = Until { events: self.options.limit, caught_up: false, since_us };
        print_until(following, until, None, output).await
    }
}

/// The position that the next appended event will have.
async fn end(client: &Client) -> Result<u64, Failure> {
    let request = v1::ReadAllRequest {
        direction: v1::Direction::Backward.into(),
        limit: 1,
        ..Default::default()
    };
    Ok(client.read_all(request).await?.header().next_position)
}

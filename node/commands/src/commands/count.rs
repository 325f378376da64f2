//! `reckon count`, `reckon any` and `reckon has-events`: answers about events, without the events themselves.

use reckon_api::{Client, v1};
use serde::Serialize;

use crate::arguments::completeness::CompletenessArgs;
use crate::arguments::consistency::ConsistencyArgs;
use crate::arguments::filter::FilterArgs;
use crate::arguments::time::Times;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::answers::{Counted, print_count};
use crate::output::failures::Failures;
use crate::output::progress::{ProgressLine, examined, show_count};
use crate::output::removed::report_missing;

/// Count events.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon count
  reckon count --type OrderPlaced --since -1d
  reckon count --from 1000 --to 1999 --prefix orders-")]
pub struct Count {
    #[command(flatten)]
    range: Range,
}

/// Check whether a matching event exists, and show the position of the first one.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon any --query type=Reserved,tag=seat:7
  reckon any --from 1000 --type OrderPlaced --output json | jq .any")]
pub struct Any {
    #[command(flatten)]
    range: Range,
}

/// Check whether the store has any readable event.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon has-events
  reckon has-events --output json | jq .has_events")]
pub struct HasEvents {
    /// Include system streams, whose names start with `$`.
    #[arg(long)]
    include_system: bool,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

/// The range of positions and the events in it.
#[derive(Debug, clap::Args)]
struct Range {
    /// Ignore events before this position.
    #[arg(long = "from", value_name = "POSITION")]
    from_position: Option<u64>,
    /// Ignore events after this position.
    #[arg(long = "to", value_name = "POSITION")]
    to_position: Option<u64>,
    /// Include system streams, whose names start with `$`.
    #[arg(long)]
    include_system: bool,
    #[command(flatten)]
    times: Times,
    #[command(flatten)]
    consistency: ConsistencyArgs,
    #[command(flatten)]
    completeness: CompletenessArgs,
    #[command(flatten)]
    filter: FilterArgs,
}

impl Count {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let range = self.range;
        output.notices(range.filter.doubts(range.include_system))?;
        range.completeness.apply_to(output);
        let answer = client
            .count_with_progress(
                v1::CountRequest {
                    from_position: range.from_position,
                    to_position: range.to_position,
                    since_us: range.times.since.map(|moment| moment.0),
                    until_us: range.times.until.map(|moment| moment.0),
                    filter: range.filter.to_message(),
                    include_system: range.include_system,
                    consistency: range.consistency.to_message(),
                },
                show_count(),
            )
            .await?;
        print_count(&Counted::from(&answer), output)
    }
}

#[derive(Debug, Serialize)]
struct Found {
    any: bool,
    position: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    events_removed: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    doubt: bool,
    next_position: u64,
    #[serde(flatten)]
    failures: Failures,
}

impl Any {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let range = self.range;
        output.notices(range.filter.doubts(range.include_system))?;
        let mut progress = ProgressLine::start();
        let answer = client
            .any_with_progress(
                v1::AnyRequest {
                    from_position: range.from_position,
                    to_position: range.to_position,
                    since_us: range.times.since.map(|moment| moment.0),
                    until_us: range.times.until.map(|moment| moment.0),
                    filter: range.filter.to_message(),
                    include_system: range.include_system,
                    consistency: range.consistency.to_message(),
                },
                |part| progress.show(|| examined(part.continue_at, part.next_position)),
            )
            .await?;
        // Further events would not change a yes.
        if !answer.any {
            range.completeness.apply_to(output);
        }
        report_missing(answer.removed, answer.doubt, output)?;
        let failures = Failures::of_filter(answer.filter_failures);
        failures.report(output)?;
        if output.is_json() {
            let v1::AnyResponse { any, position, removed, doubt, next_position, .. } = answer;
            let events_removed = removed.is_some();
            return output.json(&Found {
                any,
                position,
                events_removed,
                doubt,
                next_position,
                failures,
            });
        }
        match answer.position {
            Some(position) => output.line(&format!("yes, at position {position}")),
            None => output.line("no"),
        }
    }
}

#[derive(Debug, Serialize)]
struct Has {
    has_events: bool,
}

impl HasEvents {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let answer = client
            .has_events(v1::HasEventsRequest {
                consistency: self.consistency.to_message(),
                include_system: self.include_system,
            })
            .await?;
        if output.is_json() {
            return output.json(&Has { has_events: answer.has_events });
        }
        output.line(if answer.has_events { "yes" } else { "no" })
    }
}

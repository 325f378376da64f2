//! `reckon follow`: prints events, and new events as they are appended.

use reckon_api::Client;
use reckon_api::v1::{self, event_pattern, selector};

use crate::arguments::completeness::CompletenessArgs;
use crate::arguments::consistency::ConsistencyArgs;
use crate::arguments::filter::FilterArgs;
use crate::arguments::read_from::From;
use crate::arguments::upcast::UpcastArgs;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::events::{Until, print_until};

/// Print events from a given position on, and new events as they are appended.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon follow --from end
  reckon follow --stream orders-1 --from 12 --until-caught-up
  reckon follow --pattern 'orders-*' --where 'event.data.total > 100' --output json | jq .data")]
pub struct Follow {
    /// Only events of this stream. It can be a system stream, whose name starts with `$`.
    #[arg(long, value_name = "STREAM")]
    stream: Option<String>,
    /// Only events that have these fields in their envelope or metadata: a JSON object.
    #[arg(long, value_name = "JSON", conflicts_with = "stream")]
    fields: Option<String>,
    /// The first event to print: a position (with --stream a version), `start`, `end`, or a time.
    #[arg(long, value_name = "POSITION|start|end|TIME", allow_hyphen_values = true)]
    from: Option<From>,
    /// End after this many events.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// End when all events that exist now are printed.
    #[arg(long)]
    until_caught_up: bool,
    /// Include system streams, whose names start with `$`.
    #[arg(long)]
    include_system: bool,
    #[command(flatten)]
    conversion: UpcastArgs,
    #[command(flatten)]
    consistency: ConsistencyArgs,
    #[command(flatten)]
    completeness: CompletenessArgs,
    #[command(flatten)]
    filter: FilterArgs,
}

impl Follow {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        output.notices(self.filter.doubts(self.include_system))?;
        self.completeness.apply_to(output);
        let fields = |fields| {
            let kind = Some(event_pattern::Kind::Fields(fields));
            selector::Kind::EventPattern(v1::EventPattern { kind })
        };
        let kind = self.stream.clone().map(selector::Kind::Stream).or(self.fields.map(fields));
        let following = client.follow(v1::FollowRequest {
            selector: kind.map(|kind| v1::Selector { kind: Some(kind) }),
            filter: self.filter.to_message(),
            from: self.from.map(From::to_message),
            include_system: self.include_system,
            consistency: self.consistency.to_message(),
            upcast: self.conversion.upcast,
            accept_unconverted: self.conversion.accept_unconverted,
        });
        let until = Until { events: self.limit, caught_up: self.until_caught_up, since_us: 0 };
        print_until(following, until, self.stream.as_deref(), output).await
    }
}

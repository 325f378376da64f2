//! `reckon link`: creates, shows, updates, starts, stops and deletes links.

mod lacks;
mod show;
mod update;

use std::time::Duration;

use clap::{ArgGroup, Subcommand};
use reckon_api::v1::link_definition::Source;
use reckon_api::{Client, v1};
use serde_json::json;

use self::update::Update;
use crate::arguments::names::literal_wildcard;
use crate::arguments::time::milliseconds;
use crate::failure::Failure;
use crate::output::progress::ProgressLine;
use crate::output::{Output, escape_control};

/// The interval at which `wait` asks for the lag.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Derive streams from other streams, with a filter and a transform.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon link create orders --pattern 'orders-*' --backfill --start
  reckon link info orders
  reckon read '$link:orders'")]
pub struct Link {
    #[command(subcommand)]
    command: LinkCommand,
}

#[derive(Debug, Subcommand)]
enum LinkCommand {
    /// Create a link, which appends to the stream `$link:NAME`.
    Create(Box<Create>),
    /// Change a link from its checkpoint on. The derived events stay.
    Update(Box<Update>),
    /// Skip the event at which a link has failed.
    #[command(after_help = "Examples:\n  reckon link skip orders --position 17")]
    Skip {
        /// The name of the link.
        name: String,
        /// The failed position, as `reckon link info` shows it.
        #[arg(long)]
        position: u64,
    },
    /// List all links.
    #[command(after_help = "Examples:\n  reckon link list")]
    List,
    /// Show the definition, status and counters of a link.
    #[command(after_help = "Examples:\n  reckon link get orders")]
    Get(Named),
    /// Show a link with its lag and the version of its stream.
    #[command(after_help = "Examples:\n  reckon link info orders")]
    Info(Named),
    /// Start a link. It continues where it stopped.
    #[command(after_help = "Examples:\n  reckon link start orders")]
    Start(Named),
    /// Stop a link.
    #[command(after_help = "Examples:\n  reckon link stop orders")]
    Stop(Named),
    /// Wait until a link has processed the events that are stored now. Fails if it is stopped or has failed.
    #[command(after_help = "Examples:\n  reckon link wait orders")]
    Wait(Named),
    /// Delete a link.
    #[command(after_help = "Examples:\n  reckon link delete orders --with-stream")]
    Delete {
        /// The name of the link.
        name: String,
        /// Delete the derived events too, even if the link was deleted before.
        #[arg(long)]
        with_stream: bool,
    },
}

#[derive(Debug, clap::Args)]
struct Named {
    /// The name of the link.
    name: String,
}

#[derive(Debug, clap::Args)]
#[command(group(ArgGroup::new("source").required(true)), after_help = "\
Examples:
  reckon link create orders --pattern 'orders-*' --backfill --start
  reckon link create paid --all --filter 'event.event_type == \"Paid\"' --max-age 30d")]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
struct Create {
    /// The name of the link.
    name: String,
    /// Read this stream.
    #[arg(long, group = "source")]
    stream: Option<String>,
    /// Read the streams that match: * is any number of characters, ? is one.
    #[arg(long, group = "source", alias = "stream-pattern")]
    pattern: Option<String>,
    /// Read all streams.
    #[arg(long, group = "source")]
    all: bool,
    /// Derive only the events for which this expression is true.
    #[arg(long, value_name = "CEL", value_parser = parse_expression)]
    filter: Option<String>,
    /// A map with any of `data`, `metadata`, `event_type` and `tags`.
    #[arg(long, value_name = "CEL", value_parser = parse_expression)]
    transform: Option<String>,
    /// Skip and count the events that fail, instead of stopping at them.
    #[arg(long)]
    skip_failed: bool,
    /// Let the transform copy encrypted data into metadata, type or tags, which no erasure covers.
    #[arg(long, requires = "transform")]
    accept_uncovered: bool,
    /// Also process the events that were stored before the first start.
    #[arg(long)]
    backfill: bool,
    /// Backfill although source events were truncated or scavenged.
    #[arg(long, requires = "backfill")]
    accept_incomplete: bool,
    /// Start the new link.
    #[arg(long)]
    start: bool,
    /// Remove derived events that are older than this, such as 12h or 30d.
    #[arg(long, value_name = "TIME")]
    max_age: Option<String>,
    /// Remove the oldest derived events until the stream has this number.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_events: Option<u64>,
}

impl Link {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            LinkCommand::Create(create) => {
                output.notices(
                    create.stream.iter().filter_map(|it| literal_wildcard("--stream", it)),
                )?;
                let answer = client.create_link(create.into_request()?).await?;
                let verb = if answer.created { "is created and" } else { "exists and is" };
                let link = answer.link.unwrap_or_default();
                lacks::report_removed(&link, answer.removed, answer.doubt, output)?;
                show::status(&link, verb, output)
            }
            LinkCommand::Update(update) => update.run(client, output).await,
            LinkCommand::Skip { name, position } => {
                let event = format!("the event at position {position}");
                output.confirmation.ask(&format!("make the link `{name}` skip {event}"))?;
                let request = v1::SkipLinkEventRequest { name, position: Some(position) };
                let answer = client.skip_link_event(request).await?;
                let when = if answer.skipped { "" } else { " before," };
                let verb = format!("has skipped {event}{when} and is");
                show::status(&answer.link.unwrap_or_default(), &verb, output)
            }
            LinkCommand::List => {
                show::list(&client.list_links(v1::ListLinksRequest {}).await?.links, output)
            }
            LinkCommand::Get(Named { name }) => {
                let answer = client.link(v1::GetLinkRequest { name }).await?;
                show::link(&answer.link.unwrap_or_default(), output)
            }
            LinkCommand::Info(Named { name }) => {
                let info = client.link_info(v1::LinkInfoRequest { name }).await?;
                lacks::report_removed(
                    &info.link.clone().unwrap_or_default(),
                    info.removed,
                    info.doubt,
                    output,
                )?;
                show::info(info, output)
            }
            LinkCommand::Start(Named { name }) => {
                let answer = client.start_link(v1::StartLinkRequest { name }).await?;
                let link = answer.link.unwrap_or_default();
                lacks::report_removed(&link, answer.removed, answer.doubt, output)?;
                show::status(&link, "is", output)
            }
            LinkCommand::Stop(Named { name }) => {
                let answer = client.stop_link(v1::StopLinkRequest { name }).await?;
                show::status(&answer.link.unwrap_or_default(), "is", output)
            }
            LinkCommand::Wait(Named { name }) => {
                let info = client.link_info(v1::LinkInfoRequest { name: name.clone() }).await?;
                let link = wait(client, &name).await?;
                lacks::report_removed(&link, info.removed, info.doubt, output)?;
                show::status(&link, "has caught up and is", output)
            }
            LinkCommand::Delete { name, with_stream } => {
                let also = if with_stream { " and its stream" } else { "" };
                output.confirmation.ask(&format!("delete the link `{name}`{also}"))?;
                let request =
                    v1::DeleteLinkRequest { name: name.clone(), delete_stream: with_stream };
                let stream_deleted = client.delete_link(request).await?.stream_deleted;
                if output.is_json() {
                    return output.json(&json!({"name": name, "stream_deleted": stream_deleted}));
                }
                let stream = if with_stream { " with its stream" } else { "; its stream stays" };
                output.line(&format!("link {name} is deleted{stream}"))
            }
        }
    }
}

impl Create {
    fn into_request(self) -> Result<v1::CreateLinkRequest, Failure> {
        let source = match (self.stream, self.pattern) {
            (Some(stream_id), _) => Source::StreamId(stream_id),
            (None, Some(pattern)) => Source::Pattern(pattern),
            (None, None) => Source::All(self.all),
        };
        let definition = v1::LinkDefinition {
            name: self.name,
            source: Some(source),
            filter: self.filter.unwrap_or_default(),
            transform: self.transform.unwrap_or_default(),
            backfill: self.backfill,
            age_ms_max: milliseconds("--max-age", self.max_age.as_deref())
                .map_err(Failure::usage)?,
            events_max: self.max_events.unwrap_or_default(),
            skip_failed: self.skip_failed,
            accept_uncovered: self.accept_uncovered,
        };
        Ok(v1::CreateLinkRequest {
            definition: Some(definition),
            start: self.start,
            accept_incomplete: self.accept_incomplete,
        })
    }
}

/// Refuses an empty expression, as from an unset variable: the link would copy the original events.
fn parse_expression(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("the expression is empty") } else { Ok(text.to_owned()) }
}

/// Waits for a number of processed events, because the lag of a busy source may never be 0.
async fn wait(client: &Client, name: &str) -> Result<v1::Link, Failure> {
    let mut progress = ProgressLine::start();
    let mut target = u64::MAX;
    loop {
        let info = client.link_info(v1::LinkInfoRequest { name: name.to_owned() }).await?;
        let link = info.link.unwrap_or_default();
        let (message, hint) = match link.status() {
            v1::LinkStatus::Stopped => {
                (format!("link {name} is stopped"), "`reckon link start` starts it")
            }
            v1::LinkStatus::Error => (
                format!("link {name} makes no progress: {}", escape_control(&link.last_error)),
                if link.failed_position.is_some() {
                    "`reckon read-all --from POSITION --limit 1` shows the event"
                } else {
                    "the link continues when the cause is removed"
                },
            ),
            v1::LinkStatus::Running | v1::LinkStatus::Unspecified => {
                target = target.min(link.processed.saturating_add(info.lag_events));
                if link.processed >= target {
                    return Ok(link);
                }
                progress.show(|| format!("{} of {target} events processed", link.processed));
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
        };
        return Err(Failure::Finding { message, hint });
    }
}

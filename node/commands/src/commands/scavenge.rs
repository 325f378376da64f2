//! `reckon scavenge`: removes the oldest events of streams.

use futures::TryStreamExt as _;
use reckon_api::v1::scavenge_request::Streams;
use reckon_api::{Client, v1};
use serde::Serialize;

use crate::arguments::time::{MOMENT, Moment};
use crate::failure::Failure;
use crate::output::progress::ProgressLine;
use crate::output::words::{count, describe_holder};
use crate::output::{self, Output};

/// Remove the oldest events of one stream, or of all streams that match a pattern.
///
/// Use `--dry-run` first: it shows exactly what would be removed. An interrupted command can be repeated.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon scavenge --pattern 'orders-*' --before-time -30d --dry-run
  reckon scavenge --pattern 'orders-*' --before-time -30d
  reckon scavenge orders-1 --before 100 --keep 10 --output json | jq .events")]
#[allow(clippy::struct_excessive_bools, reason = "each one is a flag of the command line")]
pub struct Scavenge {
    /// The name of the stream.
    #[arg(required_unless_present = "pattern")]
    stream: Option<String>,
    /// All streams whose names match: `*` is any text, `?` one character.
    #[arg(long, conflicts_with = "stream")]
    pattern: Option<String>,
    #[command(flatten)]
    bounds: Bounds,
    /// Write the events to the archive URL of the store before they are removed.
    #[arg(long)]
    archive: bool,
    /// Show what would be removed, and remove nothing.
    #[arg(long)]
    dry_run: bool,
    /// Also remove events that no snapshot of their stream includes.
    #[arg(long)]
    without_snapshot: bool,
    /// Also remove events that subscriptions have still to deliver, or links have still to process.
    #[arg(long)]
    ignore_subscriptions: bool,
    /// Succeed although selected events remain.
    #[arg(long)]
    accept_kept: bool,
}

/// The events to remove: those that all bounds permit.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = true)]
struct Bounds {
    /// Remove events that were stored before this time.
    #[arg(long, value_name = MOMENT, allow_hyphen_values = true)]
    before_time: Option<Moment>,
    /// Remove events below this version.
    #[arg(long, value_name = "VERSION")]
    before: Option<u64>,
    /// Keep this number of the newest events of each stream in any case.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    keep: Option<u64>,
}

/// A scavenged stream, as it is printed.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    stream: &'a str,
    events: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    kept: Option<PrintedKept<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    archive_key: &'a str,
    dry_run: bool,
}

/// Why events remain, as it is printed.
#[derive(Debug, Serialize)]
struct PrintedKept<'a> {
    reason: &'static str,
    first_version: u64,
    #[serde(skip_serializing_if = "str::is_empty")]
    subscription: &'a str,
}

impl Scavenge {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let Self { dry_run, accept_kept, .. } = self;
        let pattern = self.pattern.clone();
        if !dry_run {
            let name = self.stream.as_deref().or(pattern.as_deref()).unwrap_or_default();
            output.confirmation.ask(&format!("remove the selected events of `{name}`"))?;
        }
        let mut progress = ProgressLine::start();
        let mut scavenged = client.scavenge_pages(self.into_request());
        let (mut streams, mut events) = (0_u64, 0_u64);
        // A stream with several archives has consecutive entries.
        let mut previous = String::new();
        let (mut incomplete, mut last_kept) = (0_u64, None);
        let (mut matches_nothing, mut may_lack_streams) = (true, false);
        while let Some(page) = scavenged.try_next().await? {
            matches_nothing &= page.answer.matches_nothing;
            may_lack_streams |= page.may_lack_streams && !dry_run;
            for stream in page.answer.streams {
                streams += u64::from(stream.events > 0 && stream.stream_id != previous);
                events += stream.events;
                print(&stream, dry_run, output)?;
                previous = stream.stream_id;
                incomplete += u64::from(stream.kept.is_some());
                last_kept = stream.kept.or(last_kept);
            }
            progress.show(|| {
                format!("{} of {} so far", count(events, "event"), count(streams, "stream"))
            });
        }
        if !output.is_json() {
            let done = if dry_run { "would be removed" } else { "removed" };
            output.line(&format!(
                "{} of {} {done}",
                count(events, "event"),
                count(streams, "stream")
            ))?;
        }
        output.notices(pattern.filter(|_| matches_nothing).map(|pattern| {
            format!("the pattern `{pattern}` matches no stream; system streams do not count")
        }))?;
        if may_lack_streams {
            output.notice("an attempt had no answer, and may have removed further events")?;
        }
        let Some(kept) = last_kept else { return Ok(()) };
        let remaining = format!("selected events of {} remain", count(incomplete, "stream"));
        if dry_run || accept_kept {
            return output.notice(&remaining);
        }
        output.flush()?;
        Err(Failure::Finding {
            message: format!("{remaining}{}", describe_kept(&kept)),
            hint: match kept.reason() {
                v1::KeptReason::NoSnapshot => {
                    "save a snapshot with data, or add --without-snapshot; --accept-kept leaves the events"
                }
                v1::KeptReason::Subscription => {
                    "wait for the delivery, or add --ignore-subscriptions; --accept-kept leaves the events"
                }
                v1::KeptReason::Changed | v1::KeptReason::Unspecified => "repeat the command",
            },
        })
    }

    fn into_request(self) -> v1::ScavengeRequest {
        let streams = match (self.pattern, self.stream) {
            (Some(pattern), _) => Some(Streams::Pattern(pattern)),
            (None, stream) => stream.map(Streams::StreamId),
        };
        v1::ScavengeRequest {
            streams,
            before_time_us: self.bounds.before_time.map(|Moment(time_us)| time_us),
            before_version: self.bounds.before,
            keep_versions: self.bounds.keep.unwrap_or_default(),
            require_snapshot: Some(!self.without_snapshot),
            dry_run: self.dry_run,
            ignore_subscriptions: self.ignore_subscriptions,
            page_token: String::new(),
            archive: self.archive,
            // The command fails after it has printed the last page.
            accept_kept: true,
        }
    }
}

fn print(stream: &v1::ScavengedStream, dry_run: bool, output: &mut Output) -> Result<(), Failure> {
    let v1::ScavengedStream { stream_id, events, first_version, last_version, kept, archive_key } =
        stream;
    if output.is_json() {
        let removed = |version: &u64| (*events > 0).then_some(*version);
        return output.json(&Printed {
            stream: stream_id,
            events: *events,
            first_version: removed(first_version),
            last_version: removed(last_version),
            kept: kept.as_ref().map(|kept| PrintedKept {
                reason: kept.reason().as_str_name().trim_start_matches("KEPT_REASON_"),
                first_version: kept.first_version,
                subscription: &kept.subscription,
            }),
            archive_key,
            dry_run,
        });
    }
    let versions = match events {
        0 => String::new(),
        1 => format!(", version {first_version}"),
        _ => format!(", versions {first_version} to {last_version}"),
    };
    let kept = kept.as_ref().map_or_else(String::new, describe_kept);
    let (stream, events) = (output::escape_control(stream_id), count(*events, "event"));
    let archived = if archive_key.is_empty() { "" } else { ", archived as " };
    output.line(&format!("{stream}: {events}{versions}{archived}{archive_key}{kept}"))
}

fn describe_kept(kept: &v1::KeptEvents) -> String {
    let why = match kept.reason() {
        v1::KeptReason::NoSnapshot => "no usable snapshot includes the later ones".to_owned(),
        v1::KeptReason::Subscription => {
            format!("{} has still to deliver later ones", describe_holder(&kept.subscription))
        }
        v1::KeptReason::Changed => {
            "the stream was changed at the same time: repeat the command".to_owned()
        }
        v1::KeptReason::Unspecified => "later ones are kept".to_owned(),
    };
    format!("; kept from version {}: {why}", kept.first_version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn stream(kept: Option<v1::KeptEvents>) -> v1::ScavengedStream {
        let stream_id = "orders-1".to_owned();
        v1::ScavengedStream {
            stream_id,
            events: 5,
            first_version: 3,
            last_version: 7,
            kept,
            archive_key: String::new(),
        }
    }

    #[test]
    fn kept_events_are_shown_with_their_reason() {
        let kept = |reason: v1::KeptReason, subscription: &str| v1::KeptEvents {
            reason: reason.into(),
            first_version: 8,
            subscription: subscription.to_owned(),
        };
        let begin = "orders-1: 5 events, versions 3 to 7";
        for (kept, text) in [
            (None, ""),
            (
                Some(kept(v1::KeptReason::NoSnapshot, "")),
                "; kept from version 8: no usable snapshot includes the later ones",
            ),
            (
                Some(kept(v1::KeptReason::Subscription, "mail")),
                "; kept from version 8: subscription mail has still to deliver later ones",
            ),
        ] {
            let (mut output, written) = Output::to_memory(Format::Text);
            print(&stream(kept), false, &mut output).unwrap();
            assert_eq!(written.text(), format!("{begin}{text}\n"));
        }
    }

    #[test]
    fn scavenged_stream_is_printed_as_json() {
        let (mut output, written) = Output::to_memory(Format::Json);
        print(&stream(None), true, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "{\"stream\":\"orders-1\",\"events\":5,\"first_version\":3,\"last_version\":7,\"dry_run\":true}\n"
        );
    }
}

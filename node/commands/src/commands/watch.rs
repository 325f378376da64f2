//! `reckon watch`: prints changes of streams, subscriptions, snapshots, links and schemas.

use futures::StreamExt as _;
use reckon_api::client::Watched;
use reckon_api::{Client, v1};
use serde::Serialize;

use crate::arguments::consistency::ConsistencyArgs;
use crate::failure::Failure;
use crate::format::{FAINT, STRONG};
use crate::output::words::enforcement_name;
use crate::output::{self, Output, print_wait};

/// Print changes of streams and subscriptions until interrupted: created, changed or deleted.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon watch
  reckon watch --from 0 --limit 10
  reckon watch --snapshots --links --schemas
  reckon watch --output json | jq 'select(.change == \"deleted\").stream'")]
pub struct Watch {
    /// The first position whose changes are shown. Default: only new changes.
    #[arg(long, value_name = "POSITION")]
    from: Option<u64>,
    /// End after this many changes.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// End when all changes until now are shown.
    #[arg(long)]
    until_caught_up: bool,
    /// Include system streams, whose names start with `$`.
    #[arg(long)]
    include_system: bool,
    #[command(flatten)]
    included: Included,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

/// The features that are shown besides streams and subscriptions.
#[derive(Debug, clap::Args)]
struct Included {
    /// Include snapshots: saved or deleted.
    #[arg(long)]
    snapshots: bool,
    /// Include links: created, updated, started, stopped or deleted.
    #[arg(long)]
    links: bool,
    /// Include schemas: a version is registered, the enforcement is changed, or all versions are deleted.
    #[arg(long)]
    schemas: bool,
}

/// A change, as it is printed.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    position: u64,
    epoch_us: u64,
    change: &'static str,
    #[serde(flatten)]
    subject: Subject<'a>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Subject<'a> {
    Stream {
        stream: &'a str,
        first_version: i64,
        last_version: i64,
        events: u64,
    },
    Subscription {
        subscription: &'a str,
    },
    Snapshots {
        snapshots_of: &'a str,
        versions: &'a [u64],
    },
    Link {
        link: &'a str,
        started: bool,
        #[serde(skip)]
        redefined: bool,
    },
    Schema {
        schema: &'a str,
        version: u32,
        enforcement: &'static str,
    },
}

impl Watch {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let mut left = self.limit.unwrap_or(u64::MAX);
        let mut watching = client.watch(v1::WatchRequest {
            features: self.included.features(),
            from_position: self.from,
            include_system: self.include_system,
            consistency: self.consistency.to_message(),
        });
        while let Some(watched) = watching.next().await {
            match watched {
                Ok(Watched::Notice(notice)) => {
                    print(&notice, output)?;
                    left -= 1;
                    if left == 0 {
                        return Ok(());
                    }
                }
                Ok(Watched::CaughtUp { .. }) => {
                    output.flush()?;
                    if self.until_caught_up {
                        return Ok(());
                    }
                }
                Err(error) if error.retryable() && !self.until_caught_up => {
                    output.flush()?;
                    print_wait(&error);
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

impl Included {
    fn features(&self) -> Vec<i32> {
        let features = [
            (v1::Feature::Streams, true),
            (v1::Feature::Subscriptions, true),
            (v1::Feature::Snapshots, self.snapshots),
            (v1::Feature::Links, self.links),
            (v1::Feature::Schemas, self.schemas),
        ];
        features
            .into_iter()
            .filter(|(_, is_shown)| *is_shown)
            .map(|(feature, _)| feature.into())
            .collect()
    }
}

impl<'a> Subject<'a> {
    /// A notice about a scavenge has several subjects.
    fn all_of(notice: &'a v1::Notice) -> impl Iterator<Item = Self> {
        let streams = notice.stream.iter().chain(&notice.scavenged).map(|it| Self::Stream {
            stream: &it.stream_id,
            first_version: it.first_version,
            last_version: it.last_version,
            events: it.events,
        });
        let subscription =
            notice.subscription.iter().map(|it| Self::Subscription { subscription: &it.name });
        let snapshots = notice
            .snapshots
            .iter()
            .map(|it| Self::Snapshots { snapshots_of: &it.stream_id, versions: &it.versions });
        let link = notice.link.iter().filter_map(|it| {
            Some(Self::Link {
                link: &it.definition.as_ref()?.name,
                started: it.started,
                redefined: it.redefined,
            })
        });
        let schema = notice.schema.iter().map(|it| Self::Schema {
            schema: &it.event_type,
            version: it.version,
            enforcement: enforcement_name(it.enforcement()),
        });
        streams.chain(subscription).chain(snapshots).chain(link).chain(schema)
    }

    const fn name_change(&self, change: v1::Change) -> &'static str {
        match (change, self) {
            (v1::Change::Unspecified, _) => "unknown",
            (v1::Change::Created, Self::Snapshots { .. }) => "saved",
            (v1::Change::Created, _) => "created",
            (v1::Change::Updated, Self::Stream { .. }) => "truncated",
            (v1::Change::Updated, Self::Link { started: true, redefined: false, .. }) => "started",
            (v1::Change::Updated, Self::Link { started: false, redefined: false, .. }) => "stopped",
            (v1::Change::Updated, _) => "updated",
            (v1::Change::Deleted, _) => "deleted",
            (v1::Change::Tombstoned, _) => "tombstoned",
        }
    }

    fn text(&self) -> String {
        match self {
            Self::Stream { stream, .. } => (*stream).to_owned(),
            Self::Subscription { subscription } => format!("subscription {subscription}"),
            Self::Snapshots { snapshots_of, versions } => {
                let versions: Vec<_> = versions.iter().map(u64::to_string).collect();
                format!("snapshots of {snapshots_of}: {}", versions.join(", "))
            }
            Self::Link { link, .. } => format!("link {link}"),
            Self::Schema { schema, version, enforcement } => {
                format!("schema {schema}: version {version}, enforcement {enforcement}")
            }
        }
    }
}

fn print(notice: &v1::Notice, output: &mut Output) -> Result<(), Failure> {
    let (position, epoch_us) = (notice.position, notice.epoch_us);
    Subject::all_of(notice).try_for_each(|subject| {
        let change = subject.name_change(notice.change());
        if output.is_json() {
            return output.json(&Printed { position, epoch_us, change, subject });
        }
        let position = output.paint(&format!("{position:>8}"), FAINT);
        let time = output.paint(&output::time(epoch_us), FAINT);
        let change = output.paint(&format!("{change:<10}"), STRONG);
        let text = subject.text();
        output.line(&format!("{position}  {time}  {change}  {}", output::escape_control(&text)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn notice_shows_time_change_and_stream() {
        let stream = v1::StreamInfo { stream_id: "orders-1".to_owned(), ..Default::default() };
        let notice = v1::Notice {
            position: 40,
            epoch_us: 1_700_000_000_123_456,
            change: v1::Change::Updated.into(),
            stream: Some(stream),
            ..Default::default()
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&notice, &mut output).unwrap();
        assert_eq!(written.text(), "      40  2023-11-14T22:13:20.123Z  truncated   orders-1\n");
    }

    #[test]
    fn notice_about_scavenge_shows_each_stream() {
        let stream =
            |name: &str| v1::StreamInfo { stream_id: name.to_owned(), ..Default::default() };
        let notice = v1::Notice {
            change: v1::Change::Updated.into(),
            scavenged: vec![stream("orders-1"), stream("orders-2")],
            ..Default::default()
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&notice, &mut output).unwrap();
        let text = written.text();
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 2);
        assert!(lines[1].ends_with("truncated   orders-2"), "{text}");
    }

    #[test]
    fn notice_about_snapshots_shows_their_versions() {
        let stream_id = "orders-1".to_owned();
        let notice = v1::Notice {
            position: 40,
            change: v1::Change::Deleted.into(),
            snapshots: Some(v1::ChangedSnapshots { stream_id, versions: vec![3, 7] }),
            ..Default::default()
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&notice, &mut output).unwrap();
        assert!(written.text().ends_with("deleted     snapshots of orders-1: 3, 7\n"));
    }

    #[test]
    fn json_has_the_fields_of_each_subject() {
        let name = || "a".to_owned();
        let notice = v1::Notice {
            position: 4,
            epoch_us: 5,
            change: v1::Change::Updated.into(),
            stream: Some(v1::StreamInfo { stream_id: name(), events: 1, ..Default::default() }),
            subscription: Some(v1::SubscriptionDefinition { name: name(), ..Default::default() }),
            link: Some(v1::ChangedLink {
                definition: Some(v1::LinkDefinition { name: name(), ..Default::default() }),
                started: false,
                redefined: false,
            }),
            schema: Some(v1::Schema { event_type: name(), version: 2, ..Default::default() }),
            ..Default::default()
        };
        let (mut output, written) = Output::to_memory(Format::Json);
        print(&notice, &mut output).unwrap();
        let expected = [
            r#""truncated","stream":"a","first_version":0,"last_version":0,"events":1"#,
            r#""updated","subscription":"a""#,
            r#""stopped","link":"a","started":false"#,
            r#""updated","schema":"a","version":2,"enforcement":"none""#,
        ];
        let lines =
            expected.map(|rest| format!("{{\"position\":4,\"epoch_us\":5,\"change\":{rest}}}\n"));
        assert_eq!(written.text(), lines.concat());
    }
}

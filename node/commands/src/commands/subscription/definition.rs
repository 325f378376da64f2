//! The definition of a subscription, as options of the command line.

use std::collections::BTreeMap;
use std::str::FromStr;

use clap::ValueEnum;
use reckon_api::v1::{self, start_from};

use super::settings::SettingArgs;
use crate::arguments::filter::Partition;
use crate::arguments::header::Header;
use crate::arguments::selector::SelectorArgs;
use crate::arguments::time::Moment;
use crate::failure::Failure;

/// The fields of a definition. Without an option, a field keeps its value, or gets the store's default.
#[derive(Debug, Clone, clap::Args)]
pub struct DefinitionArgs {
    #[command(flatten)]
    selector: SelectorArgs,
    #[command(flatten)]
    start: StartArgs,
    #[command(flatten)]
    consumers: ConsumerArgs,
    #[command(flatten)]
    sink: SinkArgs,
    #[command(flatten)]
    pub settings: SettingArgs,
}

/// The heading of the options for delivery to consumers.
pub const CONSUMERS_HEADING: &str = "Delivery to consumers";
/// The heading of the options for delivery to a sink.
pub const SINK_HEADING: &str = "Delivery to an HTTP sink, by `reckon sink` or the operator";

#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = "Start")]
struct StartArgs {
    /// The first event to deliver: beginning, end, a position, or a time.
    #[arg(long, value_name = START, allow_hyphen_values = true)]
    from: Option<Start>,
    /// The version of the first event to deliver. Only with --stream.
    #[arg(long, value_name = "VERSION", conflicts_with = "from")]
    from_version: Option<u64>,
}

#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = CONSUMERS_HEADING)]
struct ConsumerArgs {
    /// The type of the subscription, also with the prefix `by_`. It must match the selector.
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<String>,
    /// A CEL expression over `event` that returns the event's key, a string. Events with the same key are delivered in
    /// order. Default: the key is the stream.
    #[arg(long = "key", value_name = "CEL")]
    key_expression: Option<String>,
    /// Deliver only events of one share of the streams: number I, from 0, of N shares.
    #[arg(long, value_name = "I/N")]
    partition: Option<Partition>,
    /// What happens to new events when the buffer is full because consumers are slow.
    #[arg(long, value_enum, value_name = "STRATEGY")]
    strategy: Option<Strategy>,
}

#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = SINK_HEADING)]
struct SinkArgs {
    /// The URL that receives the events as CloudEvents: http://… or https://….
    #[arg(id = "sink_url", long = "sink-url", value_name = "URL")]
    url: Option<String>,
    /// The format of a request with one event.
    #[arg(id = "sink_mode", long = "sink-mode", value_enum, value_name = "MODE")]
    mode: Option<SinkMode>,
    /// A header of every request. Can be repeated. Replaces all headers in the definition. Headers are stored in the
    /// store's log, so do not put secrets here.
    #[arg(long = "sink-header", value_name = "NAME=VALUE")]
    headers: Vec<Header>,
}

/// What happens to new events when the buffer is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Strategy {
    /// They wait in the store.
    Block,
    /// The oldest undelivered events are dropped.
    DropOldest,
    /// New events are dropped.
    DropNewest,
    /// The consumers are disconnected.
    Error,
}

/// The format of a request with one event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SinkMode {
    /// Attributes in headers, the event's data as the body.
    Binary,
    /// One JSON object with attributes and data.
    Structured,
}

/// The forms of a start, for help texts.
pub const START: &str = "beginning|end|POSITION|TIME";

/// Where a subscription starts, or continues after a reset.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Start(pub v1::StartFrom);

impl Start {
    pub fn version(version: u64) -> Self {
        Self(v1::StartFrom { kind: Some(start_from::Kind::Version(version)) })
    }
}

impl FromStr for Start {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let kind = match text {
            "beginning" | "start" => start_from::Kind::Beginning(true),
            "end" => start_from::Kind::End(true),
            _ => {
                if let Ok(position) = text.parse() {
                    start_from::Kind::Position(position)
                } else {
                    let Moment(time_us) = text.parse().map_err(|_| {
                        "must be a position from 0, `beginning`, `end`, or a time such as -1h"
                            .to_owned()
                    })?;
                    start_from::Kind::TimeUs(time_us)
                }
            }
        };
        Ok(Self(v1::StartFrom { kind: Some(kind) }))
    }
}

impl DefinitionArgs {
    /// Sets the fields of the definition for which options are given.
    pub fn apply(self, definition: &mut v1::SubscriptionDefinition) -> Result<(), Failure> {
        if let Some(selector) = self.selector.to_message()? {
            definition.selector = Some(selector);
            // The old type may not match the new selector. `--type` sets another one below.
            definition.r#type = String::new();
        }
        let from_version = self.start.from_version.map(Start::version);
        if let Some(Start(from)) = self.start.from.or(from_version) {
            definition.start_from = Some(from);
        }
        self.consumers.apply(definition);
        self.sink.apply(definition, self.settings.has_sink_option())?;
        self.settings.apply(definition);
        Ok(())
    }
}

impl ConsumerArgs {
    fn apply(self, definition: &mut v1::SubscriptionDefinition) {
        set(&mut definition.r#type, self.kind);
        set(&mut definition.key_expression, self.key_expression);
        if let Some(Partition { index, count }) = self.partition {
            definition.partition = Some(v1::Partition { index, count });
        }
        if let Some(strategy) = self.strategy {
            definition.set_strategy(match strategy {
                Strategy::Block => v1::BufferStrategy::Block,
                Strategy::DropOldest => v1::BufferStrategy::DropOldest,
                Strategy::DropNewest => v1::BufferStrategy::DropNewest,
                Strategy::Error => v1::BufferStrategy::Error,
            });
        }
    }
}

impl SinkArgs {
    fn apply(
        self,
        definition: &mut v1::SubscriptionDefinition,
        has_settings: bool,
    ) -> Result<(), Failure> {
        let has_other_options = has_settings || self.mode.is_some() || !self.headers.is_empty();
        if self.url.is_none() && !has_other_options {
            return Ok(());
        }
        if self.url.is_none() && definition.sink.is_none() {
            return Err(Failure::usage("the sink has no URL: set --sink-url"));
        }
        let sink = definition.sink.get_or_insert_default();
        set(&mut sink.url, self.url);
        if let Some(mode) = self.mode {
            sink.set_mode(match mode {
                SinkMode::Binary => v1::SinkMode::Binary,
                SinkMode::Structured => v1::SinkMode::Structured,
            });
        }
        if !self.headers.is_empty() {
            let headers = self.headers.into_iter().map(|header| (header.name, header.value));
            sink.headers = headers.collect::<BTreeMap<_, _>>();
        }
        Ok(())
    }
}

fn set<T>(field: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *field = value;
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use reckon_api::v1::selector;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        definition: DefinitionArgs,
    }

    fn applied(
        line: &str,
        mut definition: v1::SubscriptionDefinition,
    ) -> Result<v1::SubscriptionDefinition, Failure> {
        let line = Line::try_parse_from(["x"].into_iter().chain(line.split_whitespace())).unwrap();
        line.definition.apply(&mut definition)?;
        Ok(definition)
    }

    #[test]
    fn every_option_sets_its_field() {
        let line = "--stream orders-1 --from-version 7 --type by_stream --pool-size 3 --key event.tags[0] \
             --partition 1/4 --ack-timeout 10s --max-retries 0 --retry-backoff-min 200ms --retry-backoff-max 1m \
             --max-in-flight 50 --buffer-size 60 --strategy drop-newest --buffer-warning-percent 70 --hold-key \
             --sink-url http://x/ --sink-mode structured --sink-batch-max 9 --sink-timeout 3s --sink-concurrency 2 \
             --sink-header a=b=c --description Invoices";
        let found = applied(line, v1::SubscriptionDefinition::default()).unwrap();
        let expected = v1::SubscriptionDefinition {
            r#type: "by_stream".to_owned(),
            selector: Some(v1::Selector {
                kind: Some(selector::Kind::Stream("orders-1".to_owned())),
            }),
            start_from: Some(Start::version(7).0),
            pool_size: 3,
            key_expression: "event.tags[0]".to_owned(),
            partition: Some(v1::Partition { index: 1, count: 4 }),
            ack_timeout_ms: 10_000,
            max_retries: Some(0),
            retry_backoff_ms_min: 200,
            retry_backoff_ms_max: 60_000,
            max_in_flight: 50,
            buffer_size: 60,
            strategy: v1::BufferStrategy::DropNewest.into(),
            buffer_warning_percent: 70,
            hold_key: Some(true),
            sink: Some(v1::Sink {
                url: "http://x/".to_owned(),
                mode: v1::SinkMode::Structured.into(),
                batch_max: 9,
                timeout_ms: 3000,
                concurrency: 2,
                headers: [("a".to_owned(), "b=c".to_owned())].into(),
            }),
            description: "Invoices".to_owned(),
            ..v1::SubscriptionDefinition::default()
        };
        assert_eq!(found, expected);
        // Fields without an option keep their values.
        let changed = applied("--pool-size 5 --hold-key=false", found).unwrap();
        assert_eq!(
            changed,
            v1::SubscriptionDefinition { pool_size: 5, hold_key: Some(false), ..expected }
        );
    }

    #[test]
    fn sink_needs_a_url() {
        assert!(applied("--sink-batch-max 2", v1::SubscriptionDefinition::default()).is_err());
    }

    #[test]
    fn start_has_four_forms() {
        let kind = |text: &str| text.parse::<Start>().ok().and_then(|start| start.0.kind);
        assert_eq!(kind("beginning"), Some(start_from::Kind::Beginning(true)));
        assert_eq!(kind("end"), Some(start_from::Kind::End(true)));
        assert_eq!(kind("12"), Some(start_from::Kind::Position(12)));
        assert_eq!(
            kind("2023-11-14T22:13:20Z"),
            Some(start_from::Kind::TimeUs(1_700_000_000_000_000))
        );
        assert_eq!(kind("middle"), None);
    }
}

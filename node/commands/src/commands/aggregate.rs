//! `reckon aggregate`: folds, sums and statistics that the store computes over events.

use std::collections::BTreeMap;

use reckon_api::v1::event_selection::Source;
use reckon_api::{Client, v1};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::arguments::completeness::CompletenessArgs;
use crate::arguments::consistency::ConsistencyArgs;
use crate::arguments::filter::FilterArgs;
use crate::arguments::time::Times;
use crate::event_json;
use crate::failure::Failure;
use crate::input::{content, json};
use crate::output::Output;
use crate::output::failures::Failures;
use crate::output::removed::{report_doubt, report_removed};

/// Fold the data of events into one state, add up a field, or count types and fields.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon aggregate account-7
  reckon aggregate account-7 --to 41 --tagged
  reckon aggregate account-7 --from-snapshot
  reckon aggregate orders-1 --sum total
  reckon aggregate --prefix orders- --since -1d --sum total
  reckon aggregate orders-1 --statistics --output json | jq .fields")]
pub struct Aggregate {
    /// The name of the stream. Without it, the events of all streams are aggregated, and can be filtered.
    stream: Option<String>,
    /// Print the exact sum of this field. Events without the field add 0.
    #[arg(long, value_name = "FIELD", conflicts_with_all = ["statistics", "initial", "right", "tagged"])]
    sum: Option<String>,
    /// Print how many events have each type, and each field in their data.
    #[arg(long, conflicts_with_all = ["initial", "right", "tagged"])]
    statistics: bool,
    #[command(flatten)]
    fold: Fold,
    /// Ignore events before this version; without a stream, before this position.
    #[arg(long, value_name = "N")]
    from: Option<u64>,
    /// Ignore events after this version; without a stream, after this position.
    #[arg(long, value_name = "N")]
    to: Option<u64>,
    /// Include system streams, whose names start with `$`.
    #[arg(long, conflicts_with = "stream")]
    include_system: bool,
    #[command(flatten)]
    conversion: Conversion,
    #[command(flatten)]
    times: Times,
    #[command(flatten)]
    consistency: ConsistencyArgs,
    #[command(flatten)]
    completeness: CompletenessArgs,
    #[command(flatten)]
    filter: FilterArgs,
}

/// How events of older schema versions are treated.
#[derive(Debug, clap::Args)]
struct Conversion {
    /// Convert events to the current schema version of their type.
    #[arg(long)]
    upcast: bool,
    /// Accept events in older schema versions: those whose upcast fails, or all of them without --upcast.
    #[arg(long)]
    accept_unconverted: bool,
}

/// How the state is folded.
#[derive(Debug, clap::Args)]
struct Fold {
    /// The state to begin with: a JSON object, @FILE for the content of a file, or - for standard input.
    #[arg(long, value_name = "JSON|@FILE|-")]
    initial: Option<String>,
    /// Begin with the last event.
    #[arg(long)]
    right: bool,
    /// Keep `$sum` and `$overwrite` in the state, so that it can be the initial state for the next events.
    #[arg(long)]
    tagged: bool,
    /// Begin with the latest snapshot of the stream within --to and --until, if there is one.
    #[arg(long, requires = "stream", conflicts_with_all = ["sum", "statistics", "right", "from", "since"])]
    from_snapshot: bool,
    /// Consider only snapshots with this schema version.
    #[arg(long, value_name = "N", requires = "from_snapshot")]
    schema_version: Option<u32>,
}

/// An empty input is usually the output of a command that has failed.
fn initial_state(argument: &str) -> Result<Vec<u8>, Failure> {
    let state = json("initial", &content(argument, true)?)?;
    if state.is_empty() {
        return Err(Failure::usage("--initial is empty: it must be a JSON object, such as {}"));
    }
    Ok(state)
}

impl Aggregate {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        output.notices(self.filter.doubts(self.include_system))?;
        let events = Some(self.selection()?);
        let stream = self.stream.as_deref();
        let removed = |covered: Option<&v1::CoveredEvents>, output: &mut Output| {
            report_doubt(covered.is_some_and(|it| it.doubt), output)
                .map(|()| covered.and_then(|it| it.removed))
        };
        if self.statistics {
            let answer = client.statistics(v1::StatisticsRequest { events }).await?;
            report_removed(removed(answer.covered.as_ref(), output)?, stream, output)?;
            return print_statistics(answer, output);
        }
        if let Some(field) = self.sum {
            let answer = client.sum(v1::SumRequest { events, field: field.clone() }).await?;
            if answer.numbers == 0 {
                output.notice(&format!(
                    "no selected event has the field `{field}` at the top level of its data; `--statistics` shows \
                     the fields"
                ))?;
            }
            report_removed(removed(answer.covered.as_ref(), output)?, stream, output)?;
            return print_sum(answer, output);
        }
        let Fold { initial, right, tagged, from_snapshot, schema_version } = self.fold;
        let direction = if right { v1::Direction::Backward } else { v1::Direction::Forward };
        let request = v1::AggregateRequest {
            events,
            direction: direction.into(),
            initial_state: initial
                .as_deref()
                .map(initial_state)
                .transpose()?
                .unwrap_or_default()
                .into(),
            tagged,
            from_snapshot,
            snapshot_schema_version: schema_version,
        };
        let answer = client.aggregate(request).await?;
        report_removed(removed(answer.covered.as_ref(), output)?, stream, output)?;
        if let Some(covered) = answer.covered.as_ref().filter(|it| !it.snapshot_notice.is_empty()) {
            output.notice(&covered.snapshot_notice)?;
        }
        print_state(answer, output)
    }

    fn selection(&self) -> Result<v1::EventSelection, Failure> {
        let filter = self.filter.to_message();
        let source = match &self.stream {
            Some(_) if filter.is_some() => {
                return Err(Failure::usage("filters are only possible without a stream"));
            }
            Some(stream) => Source::Stream(v1::StreamSelection {
                stream_id: stream.clone(),
                from_version: self.from,
                to_version: self.to,
            }),
            None => Source::All(v1::StoreSelection {
                from_position: self.from,
                to_position: self.to,
                filter,
                include_system: self.include_system,
            }),
        };
        Ok(v1::EventSelection {
            source: Some(source),
            since_us: self.times.since.map(|moment| moment.0),
            until_us: self.times.until.map(|moment| moment.0),
            consistency: self.consistency.to_message(),
            upcast: self.conversion.upcast,
            accept_unconverted: self.conversion.accept_unconverted,
            accept_incomplete: self.completeness.accept_incomplete,
        })
    }
}

/// The events that an answer covers, in the JSON format.
#[derive(Debug, Serialize)]
struct Covered {
    events: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    first: Option<PrintedEvent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<PrintedEvent>,
    next_position: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    events_removed: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    doubt: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshot_version: Option<u64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    snapshot_notice: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    snapshot_metadata: Option<Box<RawValue>>,
    #[serde(flatten)]
    failures: Failures,
}

#[derive(Debug, Serialize)]
struct PrintedEvent {
    event_id: String,
    stream: String,
    version: u64,
    position: u64,
    #[serde(rename = "type")]
    event_type: String,
    epoch_us: u64,
}

impl From<Option<v1::CoveredEvents>> for Covered {
    fn from(covered: Option<v1::CoveredEvents>) -> Self {
        let failures = failures(covered.as_ref());
        let v1::CoveredEvents {
            events,
            first,
            last,
            next_position,
            removed,
            doubt,
            snapshot_version,
            snapshot_notice,
            snapshot_metadata,
            ..
        } = covered.unwrap_or_default();
        Self {
            events,
            first: first.map(PrintedEvent::from),
            last: last.map(PrintedEvent::from),
            next_position,
            events_removed: removed.is_some(),
            doubt,
            snapshot_version,
            snapshot_notice,
            snapshot_metadata: RawValue::from_string(snapshot_metadata).ok(),
            failures,
        }
    }
}

fn failures(covered: Option<&v1::CoveredEvents>) -> Failures {
    let of = |it: &v1::CoveredEvents| Failures {
        filter: it.filter_failures,
        upcast: it.upcast_failures.clone(),
        erased: it.erased_events.try_into().ok(),
    };
    covered.map_or_default(of)
}

impl From<v1::EventReference> for PrintedEvent {
    fn from(event: v1::EventReference) -> Self {
        Self {
            event_id: event.event_id,
            stream: event.stream_id,
            version: event.version,
            position: event.position,
            event_type: event.event_type,
            epoch_us: event.epoch_us,
        }
    }
}

#[derive(Debug, Serialize)]
struct PrintedState {
    state: Box<RawValue>,
    #[serde(flatten)]
    covered: Covered,
}

fn print_state(answer: v1::AggregateResponse, output: &mut Output) -> Result<(), Failure> {
    failures(answer.covered.as_ref()).report(output)?;
    let state = raw(&answer.state)?;
    if output.is_json() {
        return output.json(&PrintedState { state, covered: answer.covered.into() });
    }
    output.json(&state)
}

#[derive(Debug, Serialize)]
struct PrintedSum {
    sum: Box<RawValue>,
    numbers: u64,
    #[serde(flatten)]
    covered: Covered,
}

fn print_sum(answer: v1::SumResponse, output: &mut Output) -> Result<(), Failure> {
    failures(answer.covered.as_ref()).report(output)?;
    if output.is_json() {
        let sum = raw(answer.sum.as_bytes())?;
        let covered = answer.covered.into();
        return output.json(&PrintedSum { sum, numbers: answer.numbers, covered });
    }
    output.line(&answer.sum)
}

/// Returns the JSON of an answer on one line.
fn raw(json: &[u8]) -> Result<Box<RawValue>, Failure> {
    event_json::on_one_line(json).ok_or_else(|| {
        let message = "the aggregate is not JSON".to_owned();
        Failure::from(reckon_api::client::Error::Protocol { message })
    })
}

#[derive(Debug, Serialize)]
struct PrintedStatistics {
    types: BTreeMap<String, u64>,
    types_truncated: bool,
    fields: BTreeMap<String, u64>,
    fields_truncated: bool,
    events_without_object: u64,
    #[serde(flatten)]
    covered: Covered,
}

fn print_statistics(answer: v1::StatisticsResponse, output: &mut Output) -> Result<(), Failure> {
    failures(answer.covered.as_ref()).report(output)?;
    if output.is_json() {
        return output.json(&PrintedStatistics {
            types: answer.types,
            types_truncated: answer.types_truncated,
            fields: answer.fields,
            fields_truncated: answer.fields_truncated,
            events_without_object: answer.events_without_object,
            covered: answer.covered.into(),
        });
    }
    for (title, counts, is_truncated) in [
        ("TYPE", answer.types, answer.types_truncated),
        ("FIELD", answer.fields, answer.fields_truncated),
    ] {
        let rows = counts.into_iter().map(|(name, events)| vec![name, events.to_string()]);
        output.table(&[title, "EVENTS"], &["EVENTS"], rows)?;
        if is_truncated {
            output.line("There are more; only the first ones are counted.")?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn covered() -> v1::CoveredEvents {
        v1::CoveredEvents { events: 2, next_position: 9, ..v1::CoveredEvents::default() }
    }

    #[test]
    fn state_is_printed_unchanged_on_one_line() {
        let answer = || v1::AggregateResponse {
            state: "{\"a\":1.50,\n\"b\":2}".into(),
            covered: Some(covered()),
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print_state(answer(), &mut output).unwrap();
        assert_eq!(written.text(), "{\"a\":1.50, \"b\":2}\n");
        let (mut output, written) = Output::to_memory(Format::Json);
        print_state(answer(), &mut output).unwrap();
        assert_eq!(
            written.text(),
            "{\"state\":{\"a\":1.50, \"b\":2},\"events\":2,\"next_position\":9}\n"
        );
    }

    #[test]
    fn large_sum_keeps_all_digits() {
        let sum = "170141183460469231731687303715884105727.5".to_owned();
        let (mut output, written) = Output::to_memory(Format::Json);
        print_sum(v1::SumResponse { sum, numbers: 2, covered: Some(covered()) }, &mut output)
            .unwrap();
        assert_eq!(
            written.text(),
            "{\"sum\":170141183460469231731687303715884105727.5,\"numbers\":2,\"events\":2,\"next_position\":9}\n"
        );
    }
}

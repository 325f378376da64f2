//! Prints links as text or JSON.

use reckon_api::v1;
use reckon_api::v1::link_definition::Source;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::words::duration;
use crate::output::{self, Output, escape_control};

/// Named values in the order in which they are printed. Null: not set.
type Fields = Vec<(&'static str, Value)>;

/// Prints a sentence that ends with the status of a link.
pub fn status(link: &v1::Link, verb: &str, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return print(fields(link), output);
    }
    let status = if link.status() == v1::LinkStatus::Error { "failing" } else { status_name(link) };
    output.line(&format!("link {} {verb} {status}", escape_control(name(link))))
}

pub fn link(link: &v1::Link, output: &mut Output) -> Result<(), Failure> {
    print(fields(link), output)
}

pub fn info(info: v1::LinkInfoResponse, output: &mut Output) -> Result<(), Failure> {
    let mut fields = fields(&info.link.unwrap_or_default());
    fields.extend([
        ("lag_events", json!(info.lag_events)),
        ("lag_estimated", json!(info.lag_estimated)),
        ("link_stream_version", json!(info.link_stream_version)),
    ]);
    print(fields, output)
}

pub fn list(links: &[v1::Link], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return links.iter().try_for_each(|link| print(fields(link), output));
    }
    let rows = links.iter().map(|link| {
        let mut row = vec![name(link).to_owned(), status_name(link).to_owned()];
        row.extend([link.processed, link.skipped, link.failed].map(|events| events.to_string()));
        row
    });
    let header = ["NAME", "STATUS", "PROCESSED", "SKIPPED", "FAILED"];
    output.table(&header, &header[2..], rows)
}

fn name(link: &v1::Link) -> &str {
    link.definition.as_ref().map_or("", |definition| definition.name.as_str())
}

fn status_name(link: &v1::Link) -> &'static str {
    match link.status() {
        v1::LinkStatus::Running => "running",
        v1::LinkStatus::Stopped => "stopped",
        v1::LinkStatus::Error => "error",
        v1::LinkStatus::Unspecified => "unknown",
    }
}

fn fields(link: &v1::Link) -> Fields {
    let definition = link.definition.clone().unwrap_or_default();
    let text = |text: &str| if text.is_empty() { Value::Null } else { json!(text) };
    let number = |number: u64| if number == 0 { Value::Null } else { json!(number) };
    vec![
        ("name", json!(definition.name)),
        ("status", json!(status_name(link))),
        match &definition.source {
            Some(Source::StreamId(stream_id)) => ("stream", json!(stream_id)),
            Some(Source::Pattern(pattern)) => ("pattern", json!(pattern)),
            Some(Source::All(all)) => ("all", json!(all)),
            None => ("source", Value::Null),
        },
        ("filter", text(&definition.filter)),
        ("transform", text(&definition.transform)),
        ("backfill", json!(definition.backfill)),
        ("skip_failed", json!(definition.skip_failed)),
        ("accept_uncovered", json!(definition.accept_uncovered)),
        ("max_age", json!(duration(definition.age_ms_max))),
        ("max_events", number(definition.events_max)),
        ("link_stream", json!(link.link_stream)),
        ("created_at_us", json!(link.created_at_us)),
        ("next_position", json!(link.next_position)),
        ("processed", json!(link.processed)),
        ("skipped", json!(link.skipped)),
        ("failed", json!(link.failed)),
        ("last_event_position", json!(link.last_event_position)),
        ("last_event_at_us", number(link.last_event_epoch_us)),
        ("failed_position", json!(link.failed_position)),
        ("last_error", text(&link.last_error)),
    ]
}

fn print(fields: Fields, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&fields.into_iter().collect::<Value>());
    }
    for (name, value) in fields {
        let shown = match (&value, value.as_u64()) {
            (Value::Null, _) => continue,
            (Value::String(text), _) => escape_control(text),
            (_, Some(time_us)) if name.ends_with("_us") => output::time(time_us),
            _ => value.to_string(),
        };
        let label = name.trim_end_matches("_us").replace('_', " ");
        output.line(&format!("{label:<21}{shown}"))?;
    }
    Ok(())
}

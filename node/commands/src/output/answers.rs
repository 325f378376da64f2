//! Prints the short answers that several commands have in common.

use reckon_api::v1;
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;
use crate::output::failures::Failures;
use crate::output::removed::report_missing;
use crate::output::words::count;

/// A count, as it is printed.
#[derive(Debug, Serialize)]
pub struct Counted {
    events: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    events_removed: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    doubt: bool,
    #[serde(skip)]
    removed: Option<v1::RemovedEvents>,
    next_position: u64,
    #[serde(flatten)]
    failures: Failures,
}

impl From<&v1::CountResponse> for Counted {
    fn from(answer: &v1::CountResponse) -> Self {
        Self {
            events: answer.events,
            events_removed: answer.removed.is_some(),
            doubt: answer.doubt,
            removed: answer.removed,
            next_position: answer.next_position,
            failures: Failures::of_filter(answer.filter_failures),
        }
    }
}

/// Prints a count. The text format has only the number.
pub fn print_count(counted: &Counted, output: &mut Output) -> Result<(), Failure> {
    report_missing(counted.removed, counted.doubt, output)?;
    counted.failures.report(output)?;
    if output.is_json() { output.json(counted) } else { output.line(&counted.events.to_string()) }
}

/// Prints whether a subscription or a snapshot exists.
pub fn print_existence(exists: bool, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&serde_json::json!({ "exists": exists }));
    }
    output.line(if exists { "yes" } else { "no" })
}

/// Prints the archived versions of a stream, in the text format only.
pub fn print_ranges(ranges: &[v1::ArchivedRange], output: &mut Output) -> Result<(), Failure> {
    if ranges.is_empty() || output.is_json() {
        return Ok(());
    }
    let ranges: Vec<_> =
        ranges.iter().map(|it| format!("{} to {}", it.first_version, it.last_version)).collect();
    output.line(&format!("archived versions: {}", ranges.join(", ")))
}

/// Reports the archives of a deleted stream, in the text format only.
pub fn print_remaining(archives: u64, output: &mut Output) -> Result<(), Failure> {
    if archives == 0 || output.is_json() {
        return Ok(());
    }
    output.line(&format!(
        "the stream still has {}: see `reckon archive delete`",
        count(archives, "archive")
    ))
}

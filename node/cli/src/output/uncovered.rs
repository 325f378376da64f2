//! Prints the data that an encryption rule or an erasure does not cover.

use reckon_api::v1::{DataPlace, UncoveredData};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::{Output, escape_control};

pub fn uncovered_json(places: &[UncoveredData]) -> Value {
    let places = places.iter().map(|data| {
        let place = data.place().as_str_name().trim_start_matches("DATA_PLACE_").to_lowercase();
        json!({"place": place, "stream": data.stream_id, "unexamined": data.unexamined})
    });
    places.collect()
}

/// Prints one line for each place in the text format, and one notice. `state` is what the data is, such as "readable".
pub fn print_uncovered(
    places: &[UncoveredData],
    state: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    if places.is_empty() {
        return Ok(());
    }
    if !output.is_json() {
        for data in places {
            let stream = escape_control(&data.stream_id);
            let place = match data.place() {
                DataPlace::Events | DataPlace::Unspecified => format!("events of {stream}"),
                DataPlace::Snapshots => format!("snapshots of {stream}"),
                DataPlace::Archives => format!("archives of {stream}"),
                DataPlace::Copies => format!("copies in {stream}"),
                DataPlace::FurtherStreams if stream.is_empty() => "the streams".to_owned(),
                DataPlace::FurtherStreams => format!("the streams from {stream} on"),
            };
            let verb = if data.unexamined { "were not examined, and may be" } else { "are" };
            output.line(&format!("{place} {verb} {state}"))?;
        }
    }
    let verb = if places.iter().all(|data| data.unexamined) { "may be" } else { "is" };
    output.notice(&format!(
        "some data {verb} {state}; data without a key needs a deletion, and the removal of older backups"
    ))
}

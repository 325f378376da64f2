//! Prints the data that an encryption rule or an erasure does not cover.

use reckon_api::v1::{DataPlace, UncoveredData};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::{Output, escape_control};

/// The places that an answer names. An older node has examined none.
pub fn uncovered_places(named: &[UncoveredData], is_examined: bool) -> Vec<UncoveredData> {
    let place = DataPlace::FurtherStreams.into();
    let all = UncoveredData { place, stream_id: String::new(), unexamined: true };
    if is_examined { named.to_vec() } else { vec![all] }
}

/// Says how to get the places that an older node has not examined.
pub fn older_node_notice(is_examined: bool) -> Option<String> {
    let notice = "a node before version 0.2.3 has answered: repeat the command after its upgrade, to find data that \
                  the key does not cover";
    (!is_examined).then(|| notice.to_owned())
}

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
        "some data {verb} {state}; data with another key needs its erasure, and data without a key a deletion and the \
         removal of older backups"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn answer_of_older_node_counts_as_unexamined() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print_uncovered(&uncovered_places(&[], true), "readable", &mut output).unwrap();
        assert_eq!(written.text(), "");
        print_uncovered(&uncovered_places(&[], false), "readable", &mut output).unwrap();
        assert!(written.text().starts_with("the streams were not examined, and may be readable"));
    }
}

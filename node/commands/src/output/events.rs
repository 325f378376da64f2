//! Prints events.

use futures::{Stream, StreamExt as _, TryStreamExt as _};
use reckon_api::client::{self, Followed, Following};
use reckon_api::v1;

use crate::event_json::Printed;
use crate::failure::Failure;
use crate::format::{FAINT, STRONG};
use crate::output::failures::Failures;
use crate::output::removed::{report_doubt, report_left_out, report_overtaken};
use crate::output::{self, Output, print_wait};

/// The maximum number of characters of an event's data in the text format.
const DATA_SHOWN_MAX: usize = 120;

/// The number at the start of an event's line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shown {
    Version,
    Position,
}

/// Prints every event of a read.
pub(crate) async fn print_all(
    mut events: impl Stream<Item = Result<v1::Event, client::Error>> + Unpin,
    output: &mut Output,
    shown: Shown,
) -> Result<(), Failure> {
    let mut failures = Failures::default();
    while let Some(event) = events.try_next().await? {
        print(&event, output, shown)?;
        failures.add_event(&event);
    }
    failures.report(output)
}

/// Prints one event: a line in the text format, an object in the JSON format.
pub fn print(event: &v1::Event, output: &mut Output, shown: Shown) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&Printed::from(event));
    }
    let (number, place) = match shown {
        Shown::Version => (event.version, String::new()),
        Shown::Position => (
            event.position,
            format!("{}@{}  ", output::escape_control(&event.stream_id), event.version),
        ),
    };
    let number = output.paint(&format!("{number:>8}"), FAINT);
    let time = output.paint(&output::time(event.epoch_us), FAINT);
    let kind = output.paint(&output::escape_control(&event.event_type), STRONG);
    let line = format!("{number}  {time}  {place}{kind}  {}", data_shown(event));
    output.line(line.trim_end())
}

/// An event's data for the text format: the start of a text, or the size of binary data.
fn data_shown(event: &v1::Event) -> String {
    if event.erased {
        return "(erased)".to_owned();
    }
    let Ok(text) = std::str::from_utf8(&event.data) else {
        return format!("({} bytes)", event.data.len());
    };
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match text.char_indices().nth(DATA_SHOWN_MAX) {
        None => output::escape_control(&text),
        Some((end, _)) => {
            format!("{}… ({} bytes)", output::escape_control(&text[..end]), event.data.len())
        }
    }
}

/// Which events to print, and when to end. By default all events are printed, without end.
#[derive(Debug, Clone, Copy, Default)]
pub struct Until {
    /// End after this many events.
    pub events: Option<u64>,
    /// End when all existing events are printed.
    pub caught_up: bool,
    /// Skip events recorded before this time, in microseconds since 1970.
    pub since_us: u64,
}

/// Prints the events of a follower stream, which may select one `stream`. Waits while the store is unavailable, unless
/// it ends when it has caught up: then the timeout of the client applies, as to a read.
pub(crate) async fn print_until(
    mut following: Following,
    until: Until,
    stream: Option<&str>,
    output: &mut Output,
) -> Result<(), Failure> {
    let shown = if stream.is_some() { Shown::Version } else { Shown::Position };
    let mut left = until.events.unwrap_or(u64::MAX);
    let mut failures = Failures::default();
    while let Some(followed) = following.next().await {
        report_left_out(following.take_left_out(), stream, output)?;
        report_overtaken(following.take_overtaken(), output)?;
        if !until.caught_up {
            output.check_complete()?;
        }
        report_doubt(following.take_doubt(), output)?;
        match followed {
            Ok(Followed::Events(events)) => {
                for event in events.iter().filter(|event| event.epoch_us >= until.since_us) {
                    print(event, output, shown)?;
                    failures.add_event(event);
                    left -= 1;
                    if left == 0 {
                        failures.filter = following.take_filter_failures();
                        return failures.report(output);
                    }
                }
            }
            // No further events for now: flush, so that the reader of the output does not wait for buffered events.
            Ok(Followed::CaughtUp { .. }) => {
                failures.filter = following.take_filter_failures();
                std::mem::take(&mut failures).report(output)?;
                output.flush()?;
                output.check_complete()?;
                if until.caught_up {
                    return Ok(());
                }
            }
            Err(error) if error.retryable() && !until.caught_up => {
                output.flush()?;
                print_wait(&error);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn event(data: &[u8]) -> v1::Event {
        v1::Event {
            stream_id: "orders-1".to_owned(),
            version: 2,
            position: 40,
            event_type: "OrderPlaced".to_owned(),
            data: data.to_vec().into(),
            epoch_us: 1_700_000_000_123_456,
            ..Default::default()
        }
    }

    fn shown(event: &v1::Event, format: Format, shown: Shown) -> String {
        let (mut output, written) = Output::to_memory(format);
        print(event, &mut output, shown).unwrap();
        written.text()
    }

    #[test]
    fn lines_start_with_version_or_position() {
        let event = event(b"{\"total\":\n 12}");
        assert_eq!(
            shown(&event, Format::Text, Shown::Version),
            "       2  2023-11-14T22:13:20.123Z  OrderPlaced  {\"total\": 12}\n"
        );
        assert_eq!(
            shown(&event, Format::Text, Shown::Position),
            "      40  2023-11-14T22:13:20.123Z  orders-1@2  OrderPlaced  {\"total\": 12}\n"
        );
        assert!(shown(&event, Format::Json, Shown::Version).starts_with("{\"event_id\":"));
    }

    #[test]
    fn erased_event_is_marked() {
        let erased = v1::Event { erased: true, ..event(b"") };
        assert!(shown(&erased, Format::Text, Shown::Version).ends_with("(erased)\n"));
        assert!(shown(&erased, Format::Json, Shown::Version).contains("\"erased\":true"));
    }

    #[test]
    fn long_and_binary_data_are_shortened() {
        assert_eq!(data_shown(&event(&[0xff, 0xfe])), "(2 bytes)");
        let long = data_shown(&event("é".repeat(1000).as_bytes()));
        assert!(long.ends_with("… (2000 bytes)"), "{long}");
        assert_eq!(long.chars().filter(|c| *c == 'é').count(), DATA_SHOWN_MAX);
        assert_eq!(data_shown(&event(b"")), "");
    }
}

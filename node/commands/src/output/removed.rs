//! Says that an answer lacks events because they were removed.

use futures::{Stream, TryStreamExt as _};
use reckon_api::selector::ALL_STREAM;
use reckon_api::{client, v1};

use crate::failure::Failure;
use crate::output::Output;
use crate::output::events::{self, Shown};
use crate::output::failures::Failures;
use crate::output::words::count;

/// The notice for a read that a removal has overtaken.
pub const OVERTAKEN: &str =
    "events were removed before this read has reached them, and are missing in it";

/// The notice for an answer with the field `doubt`.
pub const DOUBT: &str = "the store cannot tell whether this call selects one of the removed events";

pub fn report_doubt(doubt: bool, output: &mut Output) -> Result<(), Failure> {
    output.notices(doubt.then(|| DOUBT.to_owned()))
}

pub fn report_overtaken(is_overtaken: bool, output: &mut Output) -> Result<(), Failure> {
    if is_overtaken { output.report_lack(OVERTAKEN) } else { Ok(()) }
}

/// Reports what an answer about all streams lacks.
pub fn report_missing(
    removed: Option<v1::RemovedEvents>,
    doubt: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    report_removed(removed, None, output)?;
    report_doubt(doubt && removed.is_none(), output)
}

/// Reports the removed events of one stream, or with `None` those of an answer about all streams.
pub fn report_removed(
    removed: Option<v1::RemovedEvents>,
    stream: Option<&str>,
    output: &mut Output,
) -> Result<(), Failure> {
    removed.map_or(Ok(()), |removed| output.report_lack(&describe_removed(removed, stream)))
}

fn describe_removed(removed: v1::RemovedEvents, stream: Option<&str>) -> String {
    let Some(stream) = stream else {
        // Nodes before version 0.2.4 name no position, and also report removals that the call does not select.
        let lacks = removed.position.map_or("may lack removed events".to_owned(), |position| {
            format!("lacks removed events, such as the one at position {position}")
        });
        return format!(
            "this answer {lacks}; `reckon streams` shows the first version of each stream, and the stream `$streams` \
             also deletions"
        );
    };
    let v1::RemovedEvents { first_version, deleted, archived, .. } = removed;
    let how = if deleted { "deleted with the stream" } else { "removed" };
    let archives = if archived { "; `reckon archive read` shows the archived ones" } else { "" };
    format!(
        "stream `{stream}` begins at version {first_version}: the earlier events were {how}, and this answer does \
         not include them{archives}"
    )
}

/// Reports what a follower stream or a subscription does not deliver.
pub fn report_left_out(
    left_out: Option<v1::LeftOut>,
    stream: Option<&str>,
    output: &mut Output,
) -> Result<(), Failure> {
    let v1::LeftOut { removed, future_positions, future_versions } = left_out.unwrap_or_default();
    report_removed(removed, stream.filter(|stream| *stream != ALL_STREAM), output)?;
    let ends = [(future_positions, "position", "store"), (future_versions, "version", "stream")];
    ends.into_iter().filter(|(gap, ..)| *gap > 0).try_for_each(|(gap, unit, whole)| {
        let gap = count(gap, unit);
        output.report_lack(&format!(
            "the start is {gap} after the end of the {whole}: events that get these are skipped"
        ))
    })
}

/// Prints the events of one stream, and reports the versions that are missing between them. `first` is the version
/// with which they should begin, if that is known.
pub(crate) async fn print_versions(
    mut reading: impl Stream<Item = Result<v1::Event, client::Error>> + Unpin,
    first: Option<u64>,
    output: &mut Output,
) -> Result<(), Failure> {
    let (mut last, mut failures) = (None, Failures::default());
    while let Some(event) = reading.try_next().await? {
        if let Some(expected) = last.map(|last| last + 1).or(first) {
            report_gap(expected, event.version, output)?;
        }
        events::print(&event, output, Shown::Version)?;
        failures.add_event(&event);
        last = Some(event.version);
    }
    failures.report(output)
}

/// Reports the versions from `from` to below `before`, if there are any.
pub fn report_gap(from: u64, before: u64, output: &mut Output) -> Result<(), Failure> {
    match before.saturating_sub(from) {
        0 => Ok(()),
        1 => output.report_lack(&format!("version {from} was removed and is missing here")),
        _ => output.report_lack(&format!(
            "versions {from} to {} were removed and are missing here",
            before - 1
        )),
    }
}

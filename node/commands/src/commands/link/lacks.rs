//! Says what the stream of a link lacks.

use reckon_api::v1;
use reckon_api::v1::link_definition::Source;

use crate::failure::Failure;
use crate::output::Output;
use crate::output::removed::report_doubt;

/// Reports source events that were removed before the link has processed them.
pub fn report_removed(
    link: &v1::Link,
    removed: Option<v1::RemovedEvents>,
    doubt: bool,
    output: &mut Output,
) -> Result<(), Failure> {
    report_doubt(doubt, output)?;
    let source = link.definition.as_ref().and_then(|definition| definition.source.as_ref());
    output.notices(removed.map(|v1::RemovedEvents { first_version, .. }| match source {
        Some(Source::StreamId(stream)) => format!(
            "stream `{stream}` begins at version {first_version}: the link may lack earlier events, which were removed"
        ),
        _ => "the beginning of source streams was removed, so the link may lack events"
            .to_owned(),
    }))
}

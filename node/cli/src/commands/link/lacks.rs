//! Says which events of its source the stream of a link lacks.

use reckon_api::v1::filter_term::Kind;
use reckon_api::v1::link_definition::Source;
use reckon_api::{Client, v1};

use crate::failure::Failure;
use crate::output::Output;
use crate::output::words::count;

/// The source of a link with backfill, if it is one stream whose beginning is removed, and the caller may know that.
pub async fn shortened_source(client: &Client, link: &v1::Link) -> Option<v1::StreamInfo> {
    let Source::StreamId(stream_id) = backfilled(link)? else { return None };
    let request = v1::GetStreamRequest { stream_id: stream_id.clone(), consistency: None };
    client.get_stream(request).await.ok().filter(|stream| stream.first_version > 0)
}

/// Says if the backfill of a new link cannot have all events.
pub async fn report_at_creation(
    client: &Client,
    link: &v1::Link,
    output: &mut Output,
) -> Result<(), Failure> {
    let filter = match backfilled(link) {
        None => return Ok(()),
        Some(Source::StreamId(_)) => {
            return output.notices(shortened_source(client, link).await.as_ref().map(describe));
        }
        Some(Source::Pattern(pattern)) => {
            let kind = Some(Kind::StreamPattern(pattern.clone()));
            Some(v1::Filter { terms: vec![v1::FilterTerm { negate: false, kind }] })
        }
        Some(Source::All(_)) => None,
    };
    let reading =
        client.read_all(v1::ReadAllRequest { filter, limit: 1, ..Default::default() }).await;
    if reading.is_ok_and(|reading| reading.header().removed.is_some()) {
        output.notice("the beginning of source streams may have been removed, so the backfill may lack events")?;
    }
    Ok(())
}

/// Says what a link lacks although it has caught up. `source` is from before the wait.
pub fn report_after_wait(
    link: &v1::Link,
    source: Option<v1::StreamInfo>,
    output: &mut Output,
) -> Result<(), Failure> {
    // The link may have processed the events before their removal.
    let missed = source.filter(|source| link.processed <= source.last_version.cast_unsigned());
    output.notices(missed.as_ref().map(describe))?;
    if link.failed > 0 {
        let failures = count(link.failed, "failure");
        output.notice(&format!(
            "the link had {failures} on single events; `reckon link info` shows the last error"
        ))?;
    }
    Ok(())
}

fn backfilled(link: &v1::Link) -> Option<&Source> {
    link.definition.as_ref().filter(|definition| definition.backfill)?.source.as_ref()
}

fn describe(source: &v1::StreamInfo) -> String {
    format!(
        "stream `{}` begins at version {}: the link lacks earlier events, which were removed",
        source.stream_id, source.first_version
    )
}

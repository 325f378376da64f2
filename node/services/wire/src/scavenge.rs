//! Checks requests about scavenges, and converts their answers.

use reckon_api::v1;
use reckon_api::v1::scavenge_request::Streams;
use reckon_engine::filter::StreamNameFilter;
use reckon_retention::scavenge::cut::{Kept, Removal};
use reckon_retention::scavenge::job::{Holding, Job, Rule};
use reckon_retention::scavenge::{Page, Scavenged, job};
use tonic::Status;

use super::append::check_not_system;
use super::filter::filter_status;
use super::refusal::{empty_field, invalid_field};
use super::{check_stream_id, page_token};

/// Ends the name in the token of a page that continues a stream. Names have no control characters.
const NAME_END: char = '\t';

/// Returns the name after which a scavenge continues. `None`: it begins with the first stream.
pub fn scavenge_page_token(request: &v1::ScavengeRequest) -> Result<Option<String>, Status> {
    match request.page_token.split_once(NAME_END) {
        Some((name, _position)) if request.archive => {
            Ok(Some(page_token(name)?.unwrap_or_default()))
        }
        _ => page_token(&request.page_token),
    }
}

/// Checks a scavenge and converts it to a job. Compiling the pattern can take long, so this must not run on a thread of
/// the async runtime.
pub fn scavenge_job(request: &v1::ScavengeRequest) -> Result<Job, Status> {
    let v1::ScavengeRequest { before_time_us, before_version, keep_versions, .. } = *request;
    let (streams, names) = match &request.streams {
        None => return Err(empty_field("stream_id", "set a stream or a pattern")),
        Some(Streams::StreamId(stream_id)) => {
            check_stream_id(stream_id)?;
            check_not_system(|| "stream_id".to_owned(), stream_id)?;
            (job::Streams::One(stream_id.clone()), StreamNameFilter::default())
        }
        Some(Streams::Pattern(pattern)) => (job::Streams::Matching, stream_pattern(pattern)?),
    };
    if before_time_us.is_none() && before_version.is_none() && keep_versions == 0 {
        let what = "set before_time_us, before_version or keep_versions, so that not all events are removed";
        return Err(empty_field("before_time_us", what));
    }
    let removal =
        Removal::Below { time_us: before_time_us, version: before_version, keep: keep_versions };
    let needs_snapshot = request.require_snapshot.unwrap_or(true);
    Ok(Job {
        streams,
        rules: vec![Rule { names, removal, needs_snapshot, archive: request.archive }],
        holding: if request.ignore_subscriptions { Holding::Ignored } else { Holding::Since(0) },
        recent: None,
        dry_run: request.dry_run,
        retention: None,
    })
}

/// Compiles a pattern for the names of streams.
pub(super) fn stream_pattern(pattern: &str) -> Result<StreamNameFilter, Status> {
    if pattern.is_empty() {
        return Err(empty_field("pattern", "`*` matches every stream"));
    }
    StreamNameFilter::new("", pattern, "", "").map_err(filter_status)
}

/// A damaged index could choose other events than the request names.
pub fn scavenge_during_salvage() -> Status {
    let what = "is not possible while storage.salvage_older_indexes is set on the leader";
    invalid_field("dry_run", "false", what)
}

/// Converts a page of a scavenge. `position` is the end of the store: it gives each page of one stream its own token.
pub fn scavenge_response(page: Page, position: u64) -> v1::ScavengeResponse {
    let name = page.next_after.unwrap_or_default();
    v1::ScavengeResponse {
        matches_nothing: page.matches_nothing,
        streams: page.streams.into_iter().map(scavenged_stream).collect(),
        next_page_token: if page.is_partial { format!("{name}{NAME_END}{position}") } else { name },
    }
}

fn scavenged_stream(stream: Scavenged) -> v1::ScavengedStream {
    let Scavenged { stream_id, versions, cut, archive, .. } = stream;
    let archive_key = archive.map_or_else(String::new, |archive| archive.key());
    let events = cut.events(versions);
    let kept = cut.kept.map(|why| {
        let (reason, subscription) = match why {
            Kept::NoSnapshot => (v1::KeptReason::NoSnapshot, String::new()),
            Kept::Subscription(name) => (v1::KeptReason::Subscription, name.as_ref().to_owned()),
            // Only retention rules keep recent events.
            Kept::Recent => (v1::KeptReason::Unspecified, String::new()),
            Kept::Changed => (v1::KeptReason::Changed, String::new()),
        };
        v1::KeptEvents { reason: reason.into(), first_version: cut.before, subscription }
    });
    let (first_version, last_version) =
        if events > 0 { (versions.first, cut.before - 1) } else { (0, 0) };
    v1::ScavengedStream { stream_id, events, first_version, last_version, kept, archive_key }
}

//! Checks requests about scavenges, and converts their answers.

use reckon_api::v1::scavenge_request::Streams;
use reckon_api::{Reason, v1};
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
/// Begins the tokens after a page in which selected events were kept.
const KEPT_MARK: &str = "\tkept\t";

/// Returns the name after which a scavenge continues. `None`: it begins with the first stream.
pub fn scavenge_page_token(request: &v1::ScavengeRequest) -> Result<Option<String>, Status> {
    let token = request.page_token.strip_prefix(KEPT_MARK).unwrap_or(&request.page_token);
    match token.split_once(NAME_END) {
        Some((name, _position)) if request.archive => {
            Ok(Some(page_token(name)?.unwrap_or_default()))
        }
        _ => page_token(token),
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

/// Fails the last page if this or an earlier one has kept selected events. `token` is that of the request.
pub fn require_whole_scavenge(
    token: &str,
    mut page: v1::ScavengeResponse,
) -> Result<v1::ScavengeResponse, Status> {
    let kept = page.streams.iter().find_map(|it| Some((&it.stream_id, it.kept.as_ref()?)));
    if kept.is_none() && !token.starts_with(KEPT_MARK) {
        return Ok(page);
    }
    if !page.next_page_token.is_empty() {
        page.next_page_token.insert_str(0, KEPT_MARK);
        return Ok(page);
    }
    let Some((stream_id, kept)) = kept else {
        let message = "selected events remain in streams of earlier pages; remove the cause that `kept` names there, \
                       or set accept_kept";
        return Err(Reason::EventsKept.plain(message));
    };
    let why = match kept.reason() {
        v1::KeptReason::NoSnapshot => "no usable snapshot includes them; save one".to_owned(),
        v1::KeptReason::Subscription => {
            format!("{} has still to deliver them; wait for it", kept.subscription)
        }
        v1::KeptReason::Changed | v1::KeptReason::Unspecified => {
            "the stream was changed at the same time; repeat the request".to_owned()
        }
    };
    let version = kept.first_version.to_string();
    let message = format!(
        "selected events of {stream_id:?} remain from version {version}: {why}, or set accept_kept"
    );
    Err(Reason::EventsKept.status(message, [("stream", stream_id), ("version", &version)]))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn page(keeps: bool, next_page_token: &str) -> v1::ScavengeResponse {
        let kept = keeps.then(v1::KeptEvents::default);
        v1::ScavengeResponse {
            streams: vec![v1::ScavengedStream { kept, ..Default::default() }],
            next_page_token: next_page_token.to_owned(),
            matches_nothing: false,
        }
    }

    #[test]
    fn kept_events_fail_only_the_last_page() {
        let token = require_whole_scavenge("", page(true, "a")).unwrap().next_page_token;
        let token = require_whole_scavenge(&token, page(false, "b")).unwrap().next_page_token;
        let request = v1::ScavengeRequest { page_token: token.clone(), ..Default::default() };
        assert_eq!(scavenge_page_token(&request).unwrap().as_deref(), Some("b"));
        let refusal = require_whole_scavenge(&token, page(false, "")).unwrap_err();
        assert_eq!(Reason::of(&refusal), Some(Reason::EventsKept));
        assert!(require_whole_scavenge("b", page(false, "")).is_ok());
    }
}

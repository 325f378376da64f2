//! Checks requests about snapshots, encodes commands for them, and creates answers.

use bytes::Bytes;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{
    Command, DeletedSnapshots, SaveSnapshot, Snapshot, SnapshotAt, SnapshotCommand, SnapshotDraft,
    SnapshotInfo, SnapshotRefusal,
};
use reckon_engine::event::{DEFAULT_CONTENT_TYPE, DEFAULT_SCHEMA_VERSION};
use tonic::Status;

use super::append::check_not_system;
use super::range::ambiguous;
use super::refusal::{Limit, check_text, empty_field, invalid_field, limit_exceeded, shortened};
use super::{STREAM_ID, check_stream_id};

const DATA: Limit = Limit { name: "snapshot_bytes_max", maximum: limits::SNAPSHOT_BYTES_MAX };
const METADATA: Limit =
    Limit { name: "snapshot_metadata_bytes_max", maximum: limits::SNAPSHOT_METADATA_BYTES_MAX };
const SOURCE: Limit =
    Limit { name: "snapshot_source_bytes_max", maximum: limits::SNAPSHOT_SOURCE_BYTES_MAX };
const CONTENT_TYPE: Limit =
    Limit { name: "content_type_bytes_max", maximum: limits::CONTENT_TYPE_BYTES_MAX };
const PAGE: Limit = Limit { name: "snapshots_page_max", maximum: limits::SNAPSHOTS_PAGE_MAX };
const REVISIONS: Limit =
    Limit { name: "upcast_revisions_max", maximum: limits::UPCAST_REVISIONS_MAX };

/// Checks the event types of a snapshot, whose revisions a read requests.
pub fn check_revisions_of(request: &v1::ReadRequest) -> Result<(), Status> {
    let types = &request.revisions_of;
    if types.len() > REVISIONS.maximum {
        return Err(limit_exceeded("revisions_of", REVISIONS, types.len(), "types", ""));
    }
    match types.first() {
        Some(first) if !request.upcast => Err(invalid_field("revisions_of", first, "needs upcast")),
        _ => Ok(()),
    }
}

/// Checks a snapshot and encodes its records.
pub fn snapshot_to_save(request: &v1::SaveSnapshotRequest) -> Result<SaveSnapshot, Status> {
    check_stream_id(&request.stream_id)?;
    check_not_system(|| "stream_id".to_owned(), &request.stream_id)?;
    for (field, limit, bytes) in
        [("data", DATA, request.data.len()), ("metadata", METADATA, request.metadata.len())]
    {
        if bytes > limit.maximum {
            return Err(limit_exceeded(field, limit, bytes, "bytes", ""));
        }
    }
    check_text(|| "content_type".to_owned(), &request.content_type, CONTENT_TYPE)?;
    check_text(|| "source".to_owned(), &request.source, SOURCE)?;
    let schema_version = snapshot_schema_version(request.schema_version)?;
    if request.keep == Some(0) {
        let what = "is not valid: keep at least 1 snapshot, or omit the field to keep all";
        return Err(invalid_field("keep", "0", what));
    }
    let draft = SnapshotDraft {
        stream_id: &request.stream_id,
        version: request.version,
        schema_version: schema_version.unwrap_or(DEFAULT_SCHEMA_VERSION),
        data: &request.data,
        content_type: match request.content_type.as_str() {
            "" => DEFAULT_CONTENT_TYPE,
            content_type => content_type,
        },
        metadata: &request.metadata,
        source: &request.source,
    };
    Ok(SaveSnapshot::new(&draft, request.keep))
}

/// Refuses a state that was folded before the erasure of this key.
pub fn snapshot_of_erased_events(key: &str) -> Status {
    let message =
        format!("the snapshot includes events of the key {:?}, which is erased", shortened(key));
    Reason::KeyErased.status(message, [("key", key)])
}

/// Checks a deletion of snapshots and encodes it for the proposer.
pub fn delete_snapshots_command(request: &v1::DeleteSnapshotsRequest) -> Result<Bytes, Status> {
    use v1::delete_snapshots_request::Which;
    check_stream_id(&request.stream_id)?;
    let which = match request.which {
        None => return Err(empty_field("version", "set version, all or all_but_newest")),
        Some(Which::Version(version)) => DeletedSnapshots::Version(version),
        Some(Which::All(true)) => DeletedSnapshots::All,
        Some(Which::All(false)) => return Err(ambiguous("all")),
        Some(Which::AllButNewest(0)) => {
            let what = "is not valid: keep at least 1 snapshot, or set all";
            return Err(invalid_field("all_but_newest", "0", what));
        }
        Some(Which::AllButNewest(kept)) => DeletedSnapshots::AllButNewest(kept),
    };
    let (stream_id, force) = (request.stream_id.clone(), request.force);
    Ok(Command::Snapshot(SnapshotCommand::Delete { stream_id, which, force }).encode())
}

/// Returns which snapshot to load.
pub const fn snapshot_at(at: Option<v1::load_snapshot_request::At>) -> SnapshotAt {
    use v1::load_snapshot_request::At;
    match at {
        None => SnapshotAt::Latest,
        Some(At::Version(version)) => SnapshotAt::Version(version),
        Some(At::MaxVersion(version)) => SnapshotAt::VersionOrBefore(version),
        Some(At::TimeUs(time_us)) => SnapshotAt::TimeOrBefore(time_us),
    }
}

/// Checks the schema version of a snapshot.
pub fn snapshot_schema_version(schema_version: Option<u32>) -> Result<Option<u32>, Status> {
    if schema_version == Some(0) {
        let what = "is not valid: schema versions are whole numbers from 1";
        return Err(invalid_field("schema_version", "0", what));
    }
    Ok(schema_version)
}

/// Returns the version below which a list of snapshots continues. `None`: it begins with the first page.
pub fn snapshot_page_token(token: &str) -> Result<Option<u64>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    check_text(|| "page_token".to_owned(), token, STREAM_ID)?;
    let what = "is not a next_page_token of a list of snapshots";
    token.parse().map(Some).map_err(|_| invalid_field("page_token", token, what))
}

/// Returns the page size for a request. 0: the maximum.
pub fn snapshot_page_size(asked: u32) -> Result<usize, Status> {
    match asked as usize {
        0 => Ok(PAGE.maximum),
        asked if asked > PAGE.maximum => {
            Err(limit_exceeded("page_size", PAGE, asked, "snapshots", ""))
        }
        asked => Ok(asked),
    }
}

/// Converts a snapshot. The data are not copied.
pub fn snapshot(stream_id: String, snapshot: Snapshot) -> v1::Snapshot {
    let Snapshot { info, data } = snapshot;
    v1::Snapshot { data, ..snapshot_info(stream_id, info) }
}

/// Converts a snapshot of a list, without data.
pub fn snapshot_info(stream_id: String, info: SnapshotInfo) -> v1::Snapshot {
    let SnapshotInfo { entry, content_type, metadata, source } = info;
    v1::Snapshot {
        stream_id,
        version: entry.version,
        data: Bytes::new(),
        content_type,
        metadata,
        source,
        schema_version: entry.schema_version,
        data_bytes: entry.data_bytes,
        saved_at_us: entry.saved_at_us,
        version_at_us: entry.version_at_us,
        erased: false,
    }
}

/// Converts a refusal of the engine to a status.
pub(super) fn snapshot_refusal(refusal: &SnapshotRefusal) -> Status {
    match refusal {
        SnapshotRefusal::BeyondEnd { version, next_version, .. } => invalid_field(
            "version",
            &version.to_string(),
            &format!("is too high: it must be below the stream's next version {next_version}"),
        ),
        SnapshotRefusal::OfDeleted { version, first_version, .. } => invalid_field(
            "version",
            &version.to_string(),
            &format!("is too low: the stream was deleted and begins again at {first_version}"),
        ),
        SnapshotRefusal::NotFound { stream_id, version } => {
            no_snapshot(stream_id, SnapshotAt::Version(*version), None, None, None)
        }
        SnapshotRefusal::Required { stream_id, first_version } => Reason::SnapshotRequired.status(
            format!(
                "the events of stream {:?} below version {first_version} are removed, and no other \
                 snapshot includes them; save a newer snapshot first, or set force",
                shortened(stream_id)
            ),
            [("stream", stream_id.clone()), ("first_version", first_version.to_string())],
        ),
        SnapshotRefusal::TooMany { stream_id, maximum } => Reason::LimitExceeded.status(
            format!(
                "stream {:?} has {maximum} snapshots, which is the maximum; delete some, or set keep",
                shortened(stream_id)
            ),
            [
                ("stream", stream_id.clone()),
                ("limit", "stream_snapshots_max".to_owned()),
                ("maximum", maximum.to_string()),
            ],
        ),
    }
}

/// The refusal of a request for a snapshot that does not exist.
/// `removed_below`: the first readable version, if the stream lacks events that its state needs.
pub fn no_snapshot(
    stream_id: &str,
    at: SnapshotAt,
    schema_version: Option<u32>,
    removed_below: Option<u64>,
    erased_version: Option<u64>,
) -> Status {
    let mut values = vec![("stream", stream_id.to_owned())];
    let at = match at {
        SnapshotAt::Latest => String::new(),
        SnapshotAt::Version(version) => {
            values.push(("version", version.to_string()));
            format!(" at version {version}")
        }
        SnapshotAt::VersionOrBefore(version) => {
            values.push(("max_version", version.to_string()));
            format!(" at version {version} or below")
        }
        SnapshotAt::TimeOrBefore(time_us) => {
            values.push(("time_us", time_us.to_string()));
            format!(" of a version that it had at time {time_us}")
        }
    };
    let schema = schema_version.map_or_else(String::new, |schema_version| {
        values.push(("schema_version", schema_version.to_string()));
        format!(" with schema version {schema_version}")
    });
    values.extend(removed_below.map(|version| ("first_version", version.to_string())));
    let advice = match removed_below {
        Some(version) => {
            format!("its events below version {version} are removed, so a read cannot replace it")
        }
        None => "read the stream from its beginning".to_owned(),
    };
    let what = erased_version.map_or_else(
        || format!("no readable snapshot{at}{schema}"),
        |version| format!("an erased snapshot at version {version}"),
    );
    let message = format!("stream {:?} has {what}; {advice}", shortened(stream_id));
    Reason::SnapshotNotFound.status(message, values)
}

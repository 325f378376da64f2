//! Checks requests about archives, and converts their answers.

use reckon_api::{Reason, v1};
use reckon_engine::engine::archives::{Archive, Indexed};
use tonic::Status;

use super::append::check_not_system;
use super::refusal::{check_name, empty_field, invalid_field, shortened};
use super::{STREAM_ID, check_stream_id};

/// Converts an entry of the index.
pub fn archive(indexed: Indexed<Archive>) -> v1::Archive {
    let Indexed { epoch_us, entry, .. } = indexed;
    v1::Archive {
        key: entry.key(),
        stream_id: entry.stream_id,
        first_version: entry.first_version,
        last_version: entry.last_version,
        original_bytes: entry.frame.original_bytes,
        compressed_bytes: entry.frame.compressed_bytes,
        archived_at_us: epoch_us,
        object: entry.object.to_string(),
    }
}

/// Returns the version at which a page begins.
pub fn archive_page_token(token: &str) -> Result<u64, Status> {
    if token.is_empty() {
        return Ok(0);
    }
    token.parse().map_err(|_invalid| {
        invalid_field("page_token", token, "is not the next_page_token of an answer")
    })
}

pub fn check_archive_deletion(request: &v1::DeleteArchivesRequest) -> Result<(), Status> {
    check_stream_id(&request.stream_id)?;
    if request.before_version == 0 {
        return Err(empty_field("before_version", "set the first version whose archive stays"));
    }
    Ok(())
}

pub fn check_archive_target(request: &v1::RestoreArchiveRequest) -> Result<(), Status> {
    let (field, target) = ("target_stream_id", &request.target_stream_id);
    check_name(|| field.to_owned(), target, STREAM_ID)?;
    check_not_system(|| field.to_owned(), target)?;
    if *target == request.stream_id {
        let what = "is the archived stream, where the old events would follow newer ones; name another stream";
        return Err(invalid_field(field, target, what));
    }
    Ok(())
}

pub fn archive_not_found(stream_id: &str, key: &str) -> Status {
    let (stream, key) = (shortened(stream_id), shortened(key));
    let which = if key.is_empty() { String::new() } else { format!(" with the key {key:?}") };
    Reason::ArchiveNotFound.status(
        format!("stream {stream:?} has no archive{which}"),
        [("stream", stream_id.to_owned()), ("key", key)],
    )
}

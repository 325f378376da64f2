//! Converts between the messages of `reckon.v1` and the types of the engine: checks requests, and creates answers and
//! refusals. Pure: this crate does not depend on the state of the store or on Raft, and callers provide new ids.

mod aggregate;
mod answer;
mod append;
mod archive;
mod causation;
mod filter;
mod import;
mod key;
mod life;
mod link;
mod metadata;
mod range;
mod refusal;
mod retention;
mod scavenge;
pub mod schema;
mod selector;
mod sink_secrets;
mod snapshot;
mod subscription;
#[cfg(test)]
mod tests;
mod upcast;

pub use aggregate::{
    LinkHalt, aggregate_incomplete, aggregate_of_erased, aggregate_of_failed_filter,
    aggregate_of_halted_link, check_fold_from_snapshot, empty_sum_field, event_reference,
    events_removed, invalid_initial_state, no_source, not_aggregatable, outdated_snapshot,
    removed_without_snapshot, snapshot_not_aggregatable, unnamed_snapshot_version,
};
pub use answer::{append_response, event, list_response, notice, outcome_mismatch, stream_info};
pub use append::{Dialect, append_command, attempt, batch_trace, condition_in_doubt, no_append};
pub use archive::{
    archive, archive_not_found, archive_page_token, check_archive_deletion, check_archive_target,
};
pub use causation::{
    GraphFormat, cause_not_in_store, check_reference_id, detached_event, event_page, graph_format,
    graph_nodes_max, graph_response, graph_start, no_cause, unknown_event,
};
pub use filter::{checked_expression, filter, stream_names};
pub use import::{
    import_events, imported_out_of_order, maybe_removed, not_encrypted, overtaken_by_import,
    overtaken_versions, preceding_event_ids, restored_and_removed, restored_event,
};
pub use key::{
    check_key_location, check_key_name, check_keys_page, check_new_key_rule, encryption_key,
    key_erased, key_not_found, key_refusal, key_rule, key_rules_page, key_to_erase, requested_key,
};
pub use life::{delete_command, tombstone_command, truncate_command};
pub use link::{
    check_link_name, create_link_command, incomplete_backfill, link, link_refusal, not_failed_at,
    skipped_position, update_link_command,
};
pub use range::{
    Positions, Start, Times, Versions, ambiguous, direction, limit, positions, start, times,
    versions,
};
use reckon_api::v1;
use reckon_base::limits::STREAM_ID_BYTES_MAX;
pub use reckon_delivery::quotes::REASON_NOT_KEPT;
use refusal::{Limit, check_name, check_text, invalid_field};
pub use refusal::{
    event_not_found, read_failed, refusal_status, require_live_stream, subscription_not_found,
    subscriptions_changed,
};
pub use retention::{checked_retention, retention_status};
pub use scavenge::{
    require_whole_scavenge, scavenge_during_salvage, scavenge_job, scavenge_page_token,
    scavenge_response,
};
pub use selector::{key_refused, selector_refused};
pub use sink_secrets::{hide_sink_secrets, restore_sink_secrets, visit_sinks};
pub use snapshot::{
    check_revisions_of, delete_snapshots_command, no_snapshot, snapshot, snapshot_at,
    snapshot_info, snapshot_of_erased_events, snapshot_page_size, snapshot_page_token,
    snapshot_schema_version, snapshot_to_save,
};
pub use subscription::{
    check_consumer, decode_definition, definition, definition_status, encode_definition,
    start_from, subscription, subscription_checkpoint, subscription_key, subscription_type,
    unchangeable_difference,
};
use tonic::Status;
pub use upcast::{
    acceptance_without_upcast, copy_has_older_form, copy_keeps_older_forms, mixed_schema_versions,
    unknown_schema_versions, upcast_failed,
};
use uuid::Uuid;

const STREAM_ID: Limit = Limit { name: "stream_id_bytes_max", maximum: STREAM_ID_BYTES_MAX };

/// Checks the name of a stream to read. System streams are allowed.
pub fn check_stream_id(stream_id: &str) -> Result<(), Status> {
    check_name(|| "stream_id".to_owned(), stream_id, STREAM_ID)
}

/// Returns the name after which a list continues. `None`: it begins with the first page.
pub fn page_token(token: &str) -> Result<Option<String>, Status> {
    // The name of an archive index can exceed the limit by its prefix.
    let name = token.strip_prefix(reckon_engine::engine::archives::INDEX_PREFIX).unwrap_or(token);
    check_text(|| "page_token".to_owned(), name, STREAM_ID)?;
    Ok((!token.is_empty()).then(|| token.to_owned()))
}

/// Parses an event id.
pub fn event_id(text: &str) -> Result<Uuid, Status> {
    Uuid::try_parse(text).map_err(|_not_a_uuid| invalid_field("event_id", text, "is not a UUID"))
}

/// Checks the features of a watch request. An empty list means streams and subscriptions.
pub fn check_features(features: &[i32]) -> Result<(), Status> {
    let is_unknown = |feature: &&i32| !matches!(v1::Feature::try_from(**feature), Ok(feature) if feature != v1::Feature::Unspecified);
    match features.iter().find(is_unknown) {
        None => Ok(()),
        Some(unknown) => {
            let what = "is not a known feature: 1 is streams, 2 is subscriptions, 3 is snapshots, 4 is links, 5 is schemas";
            Err(invalid_field("features", &unknown.to_string(), what))
        }
    }
}

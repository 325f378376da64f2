//! Chooses the snapshot with which a fold begins.

use std::sync::Arc;

use reckon_api::snapshot_record::{Mismatch, SnapshotRecord};
use reckon_base::limits;
use reckon_data::schemas::upcast::Upcaster;
use reckon_engine::engine::{
    Query, QueryItem, ReadError, Snapshot, SnapshotAt, StateReader, StreamRead,
};
use reckon_requests::wire;
use reckon_retention::snapshot_content::is_saved_blank;
use tonic::Status;

use crate::gaps::{EVERYWHERE, Gaps, Scope};

/// The request to begin with the latest snapshot within the bounds of a fold.
#[derive(Debug, Clone, Copy)]
pub(super) struct FromSnapshot {
    /// Only snapshots with this schema version are considered. `None`: the latest one counts, if it has the first version.
    pub schema_version: Option<u32>,
}

/// The state before the first event of a fold.
#[derive(Debug, Default)]
pub(super) struct FoldStart {
    /// `None`: the initial state.
    pub snapshot: Option<Snapshot>,
    /// Why a snapshot is ignored, or used unchecked.
    pub notice: String,
}

impl FromSnapshot {
    /// Loads the snapshot. Refuses a fold that would skip removed events.
    pub fn load(
        self,
        reader: &StateReader,
        stream_id: &str,
        to_version: Option<u64>,
        until_us: Option<u64>,
        upcaster: Option<&Upcaster>,
    ) -> Result<FoldStart, Status> {
        let is_in_bounds = |version: u64| to_version.is_none_or(|to| version <= to);
        let mut unloadable = None;
        for _attempt in 0..limits::AGGREGATION_ATTEMPTS_MAX {
            // Must be read first, so that the list has the snapshot that permitted the last scavenge.
            let state = reader.stream(stream_id).map_err(wire::read_failed)?;
            let first_version = wire::require_live_stream(stream_id, &state)?.first_version;
            let saved = reader.snapshots(stream_id).map_err(wire::read_failed)?;
            let matching = saved.entries().iter().rev().filter(|entry| {
                is_in_bounds(entry.version)
                    && until_us.is_none_or(|until_us| entry.version_at_us <= until_us)
                    && self.schema_version.is_none_or(|wanted| entry.schema_version == wanted)
            });
            let mut latest = None;
            for entry in matching {
                if !is_saved_blank(reader, stream_id, entry).map_err(wire::read_failed)? {
                    latest = Some(entry);
                    break;
                }
            }
            // A snapshot that is still listed after it could not be loaded is erased.
            let latest = latest.filter(|entry| unloadable != Some(entry.position));
            let other_form =
                latest.filter(|entry| self.schema_version.is_none() && entry.schema_version > 1);
            if let Some(entry) = other_form {
                let notice = format!(
                    "the snapshot at version {} is ignored: it has the schema version {}",
                    entry.version, entry.schema_version
                );
                if saved.first_version() < first_version {
                    return Err(wire::unnamed_snapshot_version(stream_id, first_version, &notice));
                }
                return Ok(FoldStart { snapshot: None, notice });
            }
            let needed = latest.map_or(saved.first_version(), |entry| entry.version + 1);
            if needed < first_version && is_in_bounds(needed) {
                return Err(wire::removed_without_snapshot(stream_id, first_version));
            }
            let Some(entry) = latest else { return Ok(FoldStart::default()) };
            let at = SnapshotAt::Version(entry.version);
            let loaded = reader.load_snapshot(stream_id, at, self.schema_version);
            // The snapshot may have been deleted meanwhile.
            if let Some(snapshot) = loaded.map_err(wire::read_failed)? {
                let removed_below =
                    (saved.first_version() < first_version).then_some(first_version);
                return check_upcasts(reader, snapshot, upcaster, stream_id, removed_below);
            }
            unloadable = Some(entry.position);
        }
        Err(wire::events_removed(limits::AGGREGATION_ATTEMPTS_MAX))
    }
}

fn check_upcasts(
    reader: &StateReader,
    snapshot: Snapshot,
    upcaster: Option<&Upcaster>,
    stream_id: &str,
    removed_below: Option<u64>,
) -> Result<FoldStart, Status> {
    let record = SnapshotRecord::decode(&snapshot.info.metadata);
    let current = upcaster.map(|it| it.revisions_for(&record));
    let Err(cause) = record.compare(current.as_ref(), None) else {
        return Ok(FoldStart { snapshot: Some(snapshot), notice: String::new() });
    };
    let version = snapshot.info.entry.version;
    let ignored = format!("the snapshot at version {version} is ignored: {cause}");
    let Some(first) = removed_below else {
        return Ok(FoldStart { snapshot: None, notice: ignored });
    };
    if let Some(upcaster) = upcaster.filter(|_| record.revisions.is_none())
        && !has_type_with_step(reader, stream_id, version, upcaster).map_err(wire::read_failed)?
    {
        return Ok(FoldStart { snapshot: Some(snapshot), notice: String::new() });
    }
    // A fold without upcasts checks the versions of its events afterwards.
    let is_accepted = upcaster.is_none_or(Upcaster::accepts_unconverted);
    if !is_accepted || matches!(cause, Mismatch::Certain(_)) {
        return Err(wire::outdated_snapshot(stream_id, first, &ignored));
    }
    let notice = format!("the snapshot at version {version} is used unchecked: {cause}");
    Ok(FoldStart { snapshot: Some(snapshot), notice })
}

/// Whether an upcast may change an event up to this version, also a removed one.
fn has_type_with_step(
    reader: &StateReader,
    stream_id: &str,
    last: u64,
    upcaster: &Upcaster,
) -> Result<bool, ReadError> {
    let types = upcaster.types_with_steps_after(0);
    if types.is_empty() {
        return Ok(false);
    }
    let query = Arc::new(Query { items: vec![QueryItem { types, tags: Vec::new() }] });
    let mut next = Some(0);
    while let Some(from) = next {
        let read = StreamRead { from, last, ..StreamRead::of(stream_id) };
        let page = reader.without_decryption().read_stream(&read)?;
        if page.events.iter().any(|recorded| query.matches(&recorded.event())) {
            return Ok(true);
        }
        next = page.next;
    }
    let scope = Scope::of(query, EVERYWHERE, u64::MAX);
    Ok(!Gaps::new(scope).check_stream(reader, stream_id, 0)?.is_empty())
}

//! `Load`, `List` and `Exists`. Every node answers them from its own state, after it has applied what the request's
//! consistency requires.

use reckon_api::v1;
use reckon_base::budget::Holder;
use reckon_base::limits;
use reckon_engine::engine::{FeatureLevel, ReadError, Snapshot, SnapshotAt, StateReader};
use reckon_requests::{admission, level, wire};
use tokio::time::Instant;
use tonic::Status;

use super::SnapshotsService;

impl SnapshotsService {
    pub(super) async fn load_snapshot(
        &self,
        request: v1::LoadSnapshotRequest,
        holder: &Holder,
        deadline: Instant,
    ) -> Result<v1::LoadSnapshotResponse, Status> {
        let v1::LoadSnapshotRequest { stream_id, at, schema_version, consistency } = request;
        wire::check_stream_id(&stream_id)?;
        let at = wire::snapshot_at(at);
        let schema_version = wire::snapshot_schema_version(schema_version)?;
        let (_slot, member) = self.admission.admit_read(consistency, deadline).await?;
        level::require(&member, FeatureLevel::SNAPSHOTS)?;
        let wanted = stream_id.clone();
        let loading = admission::read_in_turn(&member, holder, deadline, move |reader| {
            let snapshot =
                load(reader, &wanted, at, schema_version).map_err(wire::read_failed)??;
            let bytes = snapshot.data.len();
            Ok((snapshot, bytes))
        });
        let (snapshot, _fitted) = loading.await?;
        self.admission.metrics().snapshots().count_loaded(snapshot.data.len());
        Ok(v1::LoadSnapshotResponse { snapshot: Some(wire::snapshot(stream_id, snapshot)) })
    }

    pub(super) async fn list_snapshots(
        &self,
        request: v1::ListSnapshotsRequest,
        deadline: Instant,
    ) -> Result<v1::ListSnapshotsResponse, Status> {
        let v1::ListSnapshotsRequest { stream_id, page_size, page_token, consistency } = request;
        wire::check_stream_id(&stream_id)?;
        let below = wire::snapshot_page_token(&page_token)?;
        let snapshots_max = wire::snapshot_page_size(page_size)?;
        self.read(consistency, deadline, move |reader| {
            let bytes_max = limits::SNAPSHOTS_PAGE_BYTES;
            let page = reader.list_snapshots(&stream_id, below, snapshots_max, bytes_max)?;
            let snapshots = page.snapshots.into_iter().map(|info| {
                let erased = reader.snapshot_key(&info.entry)?.is_none();
                Ok(v1::Snapshot { erased, ..wire::snapshot_info(stream_id.clone(), info) })
            });
            Ok(v1::ListSnapshotsResponse {
                snapshots: snapshots.collect::<Result<_, ReadError>>()?,
                next_page_token: page.next_below.map_or_else(String::new, |it| it.to_string()),
            })
        })
        .await
    }

    pub(super) async fn snapshot_exists(
        &self,
        request: v1::ExistsSnapshotRequest,
        deadline: Instant,
    ) -> Result<v1::ExistsSnapshotResponse, Status> {
        let v1::ExistsSnapshotRequest { stream_id, version, consistency } = request;
        wire::check_stream_id(&stream_id)?;
        let snapshots =
            self.read(consistency, deadline, move |reader| reader.snapshots(&stream_id)).await?;
        let exists = match version {
            Some(version) => snapshots.get(version).is_some(),
            None => !snapshots.is_empty(),
        };
        Ok(v1::ExistsSnapshotResponse { exists })
    }

    /// Executes one read after this node has applied the state that it requires.
    pub(super) async fn read<T, F>(
        &self,
        consistency: Option<v1::Consistency>,
        deadline: Instant,
        read: F,
    ) -> Result<T, Status>
    where
        F: FnOnce(&StateReader) -> Result<T, ReadError> + Send + 'static,
        T: Send + 'static,
    {
        let (_slot, member) = self.admission.admit_read(consistency, deadline).await?;
        level::require(&member, FeatureLevel::SNAPSHOTS)?;
        admission::read_state(&member, deadline, read).await
    }
}

/// The inner error says why no snapshot matches.
fn load(
    reader: &StateReader,
    stream_id: &str,
    at: SnapshotAt,
    schema_version: Option<u32>,
) -> Result<Result<Snapshot, Status>, ReadError> {
    if let Some(snapshot) = reader.load_snapshot(stream_id, at, schema_version)? {
        return Ok(Ok(snapshot));
    }
    let erased = reader.snapshots(stream_id)?.find(at, schema_version).map(|it| it.version);
    let removed = removed_below(reader, stream_id)?;
    Ok(Err(wire::no_snapshot(stream_id, at, schema_version, removed, erased)))
}

/// The first readable version of a stream, if it has lost events since it was created or opened again.
pub(super) fn removed_below(
    reader: &StateReader,
    stream_id: &str,
) -> Result<Option<u64>, ReadError> {
    let state = reader.stream(stream_id)?;
    let opened_at = reader.life_start(stream_id)?;
    Ok(state.summary().map(|it| it.first_version).filter(|first| *first > opened_at))
}

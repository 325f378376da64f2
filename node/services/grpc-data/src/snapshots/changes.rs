//! `Save` and `Delete`. The leader proposes them; other nodes forward them.

use futures::future::{FutureExt as _, OptionFuture};
use reckon_api::text::is_blank;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_engine::engine::{Command, FeatureLevel, Outcome, SnapshotCommand};
use reckon_raft::Member;
use reckon_requests::decide::{Arrival, Decision, Effect};
use reckon_requests::{admission, wire};
use tokio::sync::{MutexGuard, RwLockReadGuard};
use tokio::time::Instant;
use tonic::Status;

use super::SnapshotsService;
use super::last_state::Change;

impl SnapshotsService {
    pub(super) async fn save_snapshot(
        &self,
        request: v1::SaveSnapshotRequest,
        arrival: Arrival,
    ) -> Result<v1::SaveSnapshotResponse, Status> {
        let mut save = wire::snapshot_to_save(&request)?;
        if let Some(keys) = self.find_event_keys(&request, arrival.deadline).await? {
            save = save.with_event_keys(&keys);
        }
        let command = Command::Snapshot(SnapshotCommand::Save(save)).encode();
        let data_bytes = request.data.len();
        let stream_id = request.stream_id.clone();
        let member = self.admission.node().member();
        let is_blank = is_blank(&request.data, &request.content_type);
        let turn = is_blank.then(|| self.take_turn(member.as_deref(), &stream_id));
        let _turn = OptionFuture::from(turn).await;
        let value = if is_blank && request.data.contains(&b'n') { "null" } else { "" };
        let check =
            || self.check_blank_snapshot(stream_id.clone(), value, arrival.deadline).boxed();
        if is_blank {
            check().await?;
        } else {
            self.check_last_state(&stream_id, Change::of_save(&request), arrival.deadline).await?;
        }
        let answer = self.executor.execute_checked(
            Decision { request, command, effect: Effect::UsesSpace },
            is_blank.then_some(&check),
            arrival,
            |_request, outcome| match outcome {
                Outcome::SnapshotSaved(saved) => Some(v1::SaveSnapshotResponse {
                    saved_at_us: saved.saved_at_us,
                    replaced: saved.replaced,
                    deleted: saved.deleted,
                }),
                _ => None,
            },
        );
        let answer = answer.await.map_err(|status| self.of_older_leader(status))?;
        // The node that the client called counts the snapshot, not the leader too.
        if !arrival.forwarded {
            self.admission.metrics().snapshots().count_saved(data_bytes);
            if data_bytes > limits::SNAPSHOT_LARGE_BYTES {
                tracing::warn!(
                    stream = stream_id,
                    bytes = data_bytes,
                    "a large snapshot was saved; it delays the replication of events"
                );
            }
        }
        Ok(answer)
    }

    /// Waits until no scavenge and no other change relies on the snapshots of a stream.
    async fn take_turn<'a>(
        &'a self,
        member: Option<&'a Member>,
        stream_id: &str,
    ) -> (MutexGuard<'a, ()>, Option<RwLockReadGuard<'a, ()>>) {
        let lock = stream_id.bytes().map(usize::from).sum::<usize>() % self.deletions.len();
        let of_stream = self.deletions[lock].lock().await;
        (of_stream, OptionFuture::from(member.map(|it| it.snapshot_checks().read())).await)
    }

    /// Refuses a blank snapshot of a stream whose removed events are only in its snapshots. It could replace them, or
    /// permit their deletion.
    async fn check_blank_snapshot(
        &self,
        stream_id: String,
        value: &'static str,
        deadline: Instant,
    ) -> Result<(), Status> {
        let Some(member) = self.admission.node().member() else { return Ok(()) };
        let depends_on_snapshots = admission::read_state(&member, deadline, move |reader| {
            let (stream, saved) = (reader.stream(&stream_id)?, reader.snapshots(&stream_id)?);
            let is_truncated =
                stream.summary().is_some_and(|it| it.first_version > saved.first_version());
            Ok(is_truncated && saved.entries().iter().any(|entry| entry.data_bytes > 0))
        });
        if !depends_on_snapshots.await? {
            return Ok(());
        }
        Err(Reason::InvalidArgument.status(
            "data is empty or null, but the first events of the stream are removed, so its snapshot must have their state",
            [("field", "data"), ("value", value)],
        ))
    }

    pub(super) async fn delete_snapshots(
        &self,
        request: v1::DeleteSnapshotsRequest,
        arrival: Arrival,
    ) -> Result<v1::DeleteSnapshotsResponse, Status> {
        let command = wire::delete_snapshots_command(&request)?;
        let change = Change::of_deletion(&request);
        let member = self.admission.node().member();
        let stream_id = request.stream_id.clone();
        let _turn = self.take_turn(member.as_deref(), &stream_id).await;
        let check = || self.check_last_state(&stream_id, change, arrival.deadline).boxed();
        check().await?;
        let answer = self.executor.execute_checked(
            Decision { request, command, effect: Effect::FreesSpace },
            change.is_some().then_some(&check),
            arrival,
            |_request, outcome| match outcome {
                Outcome::SnapshotsDeleted { snapshots } => {
                    Some(v1::DeleteSnapshotsResponse { deleted: snapshots })
                }
                _ => None,
            },
        );
        answer.await.map_err(|status| self.of_older_leader(status))
    }

    fn of_older_leader(&self, status: Status) -> Status {
        self.router.of_older_leader(status, FeatureLevel::SNAPSHOTS)
    }
}

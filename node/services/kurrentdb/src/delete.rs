//! `Delete` and `Tombstone`.

use reckon_api::v1;
use reckon_kurrentdb_api as api;
use reckon_security::right::{Action, Scope};
use tonic::{Request, Response, Status};

use crate::append::{Expected, Failure};
use crate::metadata::warn_of;
use crate::needs::Needs;
use crate::refusal::{access_denied, missing};
use crate::source::stream_name;
use crate::state::State;
use crate::{Store, wire_position};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deletion {
    /// An append opens the stream again.
    Soft,
    Permanent,
}

impl Store {
    pub(crate) async fn answer_deletion(
        &self,
        path: &'static str,
        deletion: Deletion,
        request: Request<api::DeleteRequest>,
    ) -> Result<Response<api::DeleteResponse>, Status> {
        let target = request.get_ref().target.as_ref().ok_or_else(|| missing("the stream"))?;
        let (stream_id, expected) = (stream_name(target.stream.as_ref())?, Expected::of(target)?);
        if stream_id.starts_with('$') {
            return Err(access_denied(format!(
                "{stream_id:?} is a system stream, and cannot be deleted"
            )));
        }
        let request =
            request.map(|_| Needs::of(Action::StreamDelete, Scope::Stream(stream_id.clone())));
        let delete = |request| async move {
            let removed = self.remove_stream(deletion, stream_id, expected, request).await;
            Ok(api::DeleteResponse {
                position: Some(api::Position::at(removed.map_err(Failure::into_status)?)),
            })
        };
        self.guard.audited(path, request, delete).await
    }

    /// Returns the position of the deletion on the wire.
    async fn remove_stream(
        &self,
        deletion: Deletion,
        stream_id: String,
        expected: Expected,
        request: Request<Needs>,
    ) -> Result<u64, Failure> {
        let (arrival, state) = (self.admission.arrival(&request), self.state_of(&stream_id).await?);
        let expectation = Some(Failure::check(&stream_id, expected, state)?.into());
        let failed = |status| Failure::of(status, |_| expected);
        if deletion == Deletion::Permanent {
            let request = request.map(|_| v1::TombstoneRequest { stream_id, expectation });
            return Ok(wire_position(
                self.streams.tombstone(request).await.map_err(failed)?.position,
            ));
        }
        match state {
            State::Missing => return Err(Failure::Conflict { stream_id, expected, actual: None }),
            // The engine does not know the stream.
            State::OnlyMetadata | State::Deleted(None) => {
                return Ok(self
                    .report_deletion(&stream_id, u64::MAX, arrival)
                    .await?
                    .unwrap_or_default());
            }
            _ => self.report_recreation(&stream_id, arrival).await,
        }
        let request =
            request.map(|_| v1::DeleteRequest { stream_id: stream_id.clone(), expectation });
        let position = self.streams.delete(request).await.map_err(failed)?.position;
        // For the engine, a reopened stream is still deleted, at its earlier position.
        let deleted_at = if matches!(state, State::Reopened(_)) { u64::MAX } else { position };
        // The stream is deleted in any case, also while a full disk refuses appends.
        Ok(warn_of(self.report_deletion(&stream_id, deleted_at, arrival).await)
            .unwrap_or(wire_position(position)))
    }
}

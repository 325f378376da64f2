//! `Delete` and `Tombstone`.

use reckon_api::{Reason, v1};
use reckon_kurrentdb_api as api;
use reckon_security::right::{Action, Scope};
use tonic::{Request, Response, Status};

use crate::append::{Expected, Failure};
use crate::needs::Needs;
use crate::refusal::{access_denied, missing};
use crate::source::stream_name;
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
            // Reckon answers a repeated deletion like the first one.
            let name = stream_id.clone();
            let state = self.look_up_latest(move |reader| reader.stream(&name)).await?;
            if let Err(deleted @ Failure::Deleted(_)) = Failure::check(&stream_id, expected, &state)
            {
                return Err(deleted.into_status());
            }
            let deleted = self.remove_stream(deletion, stream_id.clone(), expected, request).await;
            let position = deleted.map_err(|status| match Reason::of(&status) {
                Some(Reason::StreamNotFound) => {
                    Failure::Conflict { stream_id, expected, actual: None }
                }
                _ => Failure::of(status, |_| expected),
            });
            let position = position.map_err(Failure::into_status)?;
            Ok(api::DeleteResponse { position: Some(api::Position::at(wire_position(position))) })
        };
        self.guard.audited(path, request, delete).await
    }

    /// Returns the position of the deletion.
    async fn remove_stream(
        &self,
        deletion: Deletion,
        stream_id: String,
        expected: Expected,
        request: Request<Needs>,
    ) -> Result<u64, Status> {
        let (arrival, expectation) = (self.admission.arrival(&request), Some(expected.into()));
        if deletion == Deletion::Permanent {
            let request = request.map(|_| v1::TombstoneRequest { stream_id, expectation });
            return Ok(self.streams.tombstone(request).await?.position);
        }
        let request =
            request.map(|_| v1::DeleteRequest { stream_id: stream_id.clone(), expectation });
        let position = self.streams.delete(request).await?.position;
        // The stream is deleted in any case, also while a full disk refuses appends.
        if let Err(failure) = self.report_deletion(&stream_id, arrival).await {
            let error = failure.into_status();
            tracing::warn!(
                error = error.message(),
                "the metadata of a deleted stream does not report the deletion"
            );
        }
        Ok(position)
    }
}

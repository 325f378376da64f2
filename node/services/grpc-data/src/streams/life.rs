//! `Delete`, `Tombstone` and `Truncate`: removals of events. The leader proposes them; other nodes forward them. They
//! are also executed while appends are refused because of too little free space, because they free space.

use reckon_api::v1;
use reckon_engine::engine::{Outcome, Removed};
use reckon_grpc_transfer::remaining_archives;
use reckon_requests::decide::{Decision, Effect};
use reckon_requests::wire;
use tonic::{Request, Status};

use super::StreamsService;

impl StreamsService {
    pub async fn delete(
        &self,
        request: Request<v1::DeleteRequest>,
    ) -> Result<v1::DeleteResponse, Status> {
        let arrival = self.admission.admit_change(&request)?;
        let request = request.into_inner();
        let command = wire::delete_command(&request)?;
        let stream_id = request.stream_id.clone();
        let answer = self.executor.execute(
            Decision { request, command, effect: Effect::FreesSpace },
            arrival,
            |_request, outcome| match outcome {
                Outcome::Deleted(removed) => Some(v1::DeleteResponse {
                    archives: 0,
                    last_version: last_version(removed),
                    position: removed.position,
                }),
                _ => None,
            },
        );
        let deleted = self.admission.count_refusal(answer.await)?;
        let archives = remaining_archives(self.admission.node(), stream_id, arrival.deadline).await;
        Ok(v1::DeleteResponse { archives: archives.unwrap_or(deleted.archives), ..deleted })
    }

    pub async fn tombstone(
        &self,
        request: Request<v1::TombstoneRequest>,
    ) -> Result<v1::TombstoneResponse, Status> {
        let arrival = self.admission.admit_change(&request)?;
        let request = request.into_inner();
        let command = wire::tombstone_command(&request)?;
        let answer = self.executor.execute(
            Decision { request, command, effect: Effect::FreesSpace },
            arrival,
            |_request, outcome| match outcome {
                Outcome::Tombstoned(removed) => Some(v1::TombstoneResponse {
                    last_version: last_version(removed),
                    position: removed.position,
                }),
                _ => None,
            },
        );
        self.admission.count_refusal(answer.await)
    }

    pub(super) async fn truncate(
        &self,
        request: Request<v1::TruncateRequest>,
    ) -> Result<v1::TruncateResponse, Status> {
        let arrival = self.admission.admit_change(&request)?;
        let request = request.into_inner();
        let command = wire::truncate_command(&request)?;
        let answer = self.executor.execute(
            Decision { request, command, effect: Effect::FreesSpace },
            arrival,
            |_request, outcome| match outcome {
                Outcome::Truncated(removed) => Some(v1::TruncateResponse {
                    first_version: removed.first_version,
                    last_version: last_version(removed),
                    position: removed.position,
                }),
                _ => None,
            },
        );
        self.admission.count_refusal(answer.await)
    }
}

fn last_version(removed: Removed) -> i64 {
    removed.last_version.map_or(-1, u64::cast_signed)
}

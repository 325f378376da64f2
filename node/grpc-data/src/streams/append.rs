//! `Append`: one append. The leader proposes it; other nodes forward it.

use reckon_api::v1;
use reckon_engine::engine::Outcome;
use reckon_requests::decide::{Arrival, Decision, Effect};
use reckon_requests::wire;
use tonic::{Request, Status};

use super::StreamsService;

impl StreamsService {
    /// Executes one append and records it in the metrics.
    pub(super) async fn append(
        &self,
        request: Request<v1::AppendRequest>,
    ) -> Result<v1::AppendResponse, Status> {
        let arrival = self.admission.arrival(&request);
        let request = request.into_inner();
        let observed = self.admission.metrics().observe_append(&request.appends);
        let answer = self.decide_append(request, arrival).await;
        observed.finish(&answer);
        answer
    }

    pub(super) async fn decide_append(
        &self,
        request: v1::AppendRequest,
        arrival: Arrival,
    ) -> Result<v1::AppendResponse, Status> {
        let command = self.executor.append_command(&request)?;
        self.executor
            .execute(
                Decision { request, command, effect: Effect::UsesSpace },
                arrival,
                |leader, request| async move { super::client(leader).append(request).await },
                |request, outcome| match outcome {
                    Outcome::Appended(appended) => Some(wire::append_response(request, &appended)),
                    _ => None,
                },
            )
            .await
    }
}

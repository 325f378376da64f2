//! `Count`, `Any` and `HasEvents`: calls that search events but do not return them.

use reckon_api::v1;
use reckon_base::metrics::ReadKind;
use reckon_requests::wire;
use tonic::{Request, Status};

use super::StreamsService;
use super::search::{Asked, Part, Search};

/// Converts a `CountRequest` or an `AnyRequest`.
macro_rules! asked {
    ($service:expr, $request:expr) => {{
        let (deadline, part) =
            ($service.admission.step_deadline(&$request), Part::of($request.metadata())?);
        let request = $request.into_inner();
        Asked {
            positions: wire::positions(request.from_position, request.to_position)?,
            times: wire::times(request.since_us, request.until_us)?,
            filter: request.filter,
            include_system: request.include_system,
            consistency: request.consistency,
            deadline,
            part,
        }
    }};
}

impl StreamsService {
    pub(super) async fn count(
        &self,
        request: Request<v1::CountRequest>,
    ) -> Result<v1::CountResponse, Status> {
        let asked = asked!(self, request);
        let observed = self.admission.observe_read(ReadKind::Count, asked.consistency.as_ref());
        let answer = async { Search::begin(&self.admission, asked).await?.count().await }.await;
        observed.finish(&answer);
        answer
    }

    pub(super) async fn any(
        &self,
        request: Request<v1::AnyRequest>,
    ) -> Result<v1::AnyResponse, Status> {
        let asked = asked!(self, request);
        let observed = self.admission.observe_read(ReadKind::Any, asked.consistency.as_ref());
        let answer = async { Search::begin(&self.admission, asked).await?.find().await }.await;
        observed.finish(&answer);
        answer
    }

    pub(super) async fn has_events(
        &self,
        request: Request<v1::HasEventsRequest>,
    ) -> Result<v1::HasEventsResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let request = request.into_inner();
        let observed =
            self.admission.observe_read(ReadKind::HasEvents, request.consistency.as_ref());
        let answer = self.admission.admit_read(request.consistency, deadline).await.map(
            |(_slot, member)| {
                // The engine has counters for this, so no file is read.
                let has_events = member.reader().has_events(request.include_system);
                v1::HasEventsResponse { has_events }
            },
        );
        observed.finish(&answer);
        answer
    }
}

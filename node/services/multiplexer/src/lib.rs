//! `reckon.v1.Multiplexer`: one call carries many short reads and appends to the handlers of `Streams`.
//!
//! `receiver` reads the requests and starts their items, `executor` executes each one, and `outbox` collects the answers
//! that are ready into a response.

mod executor;
mod outbox;
mod receiver;

use std::sync::Arc;

use reckon_api::trace::TRACE_HEADER;
use reckon_api::v1;
use reckon_base::task;
use reckon_grpc_data::StreamsService;
use reckon_requests::admission::Admission;
use reckon_requests::answer::Pages;
use reckon_requests::budgeted::Requests;
use reckon_requests::guard::Permit;
use reckon_requests::leader_hint::hides_leader;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::routes::CARRIER_REQUEST_BYTES_MAX;
use reckon_requests::serve;
use tonic::{Request, Status, Streaming};

use crate::outbox::Outbox;
use crate::receiver::Receiver;

/// The multiplexer of one node.
#[derive(Debug, Clone)]
pub struct MultiplexerService {
    admission: Arc<Admission>,
    streams: StreamsService,
}

serve!(Multiplexer for MultiplexerService, carrier);

impl MultiplexerService {
    pub fn new(pipeline: &Pipeline, streams: StreamsService) -> Self {
        Self { admission: pipeline.admission.clone(), streams }
    }

    #[expect(clippy::unused_async, reason = "`serve!` awaits each handler")]
    async fn multiplex(
        &self,
        request: Request<Streaming<v1::MultiplexRequest>>,
    ) -> Result<Pages<v1::MultiplexResponse>, Status> {
        let node = self.admission.node().clone();
        let names_leader = !hides_leader(&node, request.metadata().as_ref());
        let (outbox, responses) = Outbox::new(self.admission.holder(&request), move || {
            let member = node.member().filter(|_| names_leader)?;
            Some(member.other_leader()?.1.client_address)
        });
        let receiver = Receiver {
            service: self.clone(),
            permit: request.extensions().get::<Permit>().cloned(),
            is_traced: request.metadata().contains_key(TRACE_HEADER),
            outbox,
            next_number: 0,
        };
        task::spawn(receiver.run(Requests::of(&request, CARRIER_REQUEST_BYTES_MAX)));
        Ok(responses)
    }
}

//! Executes an item like a single call of its method: with its span, the check of its rights, and its handler.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use reckon_api::calls::codec::Decode;
use reckon_api::trace::TraceParent;
use reckon_api::v1;
use reckon_api::v1::multiplexed_item::Request;
use reckon_base::budget::Part;
use reckon_base::limits;
use reckon_requests::budgeted::request_share_bytes;
use reckon_requests::decide::Arrival;
use reckon_requests::guard::{Demand, Permit};
use reckon_requests::wire::Dialect;
use reckon_requests::{deadline, traced, wire};
use tokio::time::Instant;
use tonic::Status;

use crate::MultiplexerService;

const APPEND: &str = "/reckon.v1.Streams/Append";
const READ: &str = "/reckon.v1.Streams/Read";

/// The end of an item. A result is encoded.
#[derive(Debug)]
pub enum Outcome {
    Appended(Bytes),
    Read(Bytes),
    Failed(Status),
    /// The item has had no effect, and needs a single call.
    Declined,
}

/// Executes items that have arrived together.
pub struct ItemExecutor {
    service: MultiplexerService,
    /// `None`: the node checks no rights.
    append_permit: Option<Permit>,
    read_permit: Option<Permit>,
    arrived_at: Instant,
}

impl ItemExecutor {
    pub fn new(service: MultiplexerService, permit: Option<&Permit>, arrived_at: Instant) -> Self {
        Self {
            service,
            append_permit: permit.map(|permit| permit.for_method(APPEND)),
            read_permit: permit.map(|permit| permit.for_method(READ)),
            arrived_at,
        }
    }

    pub async fn execute(&self, item: v1::MultiplexedItem) -> Outcome {
        let metrics = self.service.admission.metrics().multiplexer();
        let is_short = |bytes: &Bytes| bytes.len() <= limits::MULTIPLEXED_BYTES_MAX;
        let (method, bytes) = match item.request {
            Some(Request::Append(bytes)) if is_short(&bytes) => (APPEND, bytes),
            Some(Request::Read(bytes)) if is_short(&bytes) => (READ, bytes),
            _ => {
                metrics.count_declined();
                return Outcome::Declined;
            }
        };
        let mut trace = TraceParent::of_header(item.traceparent.as_bytes());
        let mut span = traced::begin_call(method, || trace);
        if let Some(span) = &span {
            trace = Some(span.context());
        }
        let deadline = self.deadline(item.timeout_ms);
        // Boxed, so that an item takes only the memory of its own method.
        let executed = match method {
            APPEND => Box::pin(self.append(bytes, deadline, trace, &item.attempt)).await,
            _ => Box::pin(self.read(bytes, deadline)).await,
        };
        let outcome = executed.unwrap_or_else(Outcome::Failed);
        if let (Some(span), Outcome::Failed(status)) = (&mut span, &outcome) {
            traced::record_refusal(span, status);
        }
        match outcome {
            Outcome::Declined => metrics.count_declined(),
            _ => metrics.count_executed(),
        }
        outcome
    }

    async fn append(
        &self,
        bytes: Bytes,
        deadline: Instant,
        trace: Option<TraceParent>,
        attempt: &str,
    ) -> Result<Outcome, Status> {
        let _share = if bytes.len() > limits::UNCOUNTED_REQUEST_BYTES {
            let budget = self.service.admission.budget();
            let share = budget.try_take(Part::Appends, request_share_bytes(bytes.len()));
            let Some(share) = share else { return Ok(Outcome::Declined) };
            Some(share)
        } else {
            None
        };
        let request = admit(bytes, self.append_permit.as_ref())?;
        let attempt = wire::attempt("attempt", attempt)?;
        let arrival = Arrival { forwarded: false, deadline, trace, attempt };
        let appended = self.service.streams.append_one(request, arrival, Dialect::Reckon).await?;
        Ok(Outcome::Appended(appended.encode_to_vec().into()))
    }

    async fn read(&self, bytes: Bytes, deadline: Instant) -> Result<Outcome, Status> {
        let request = admit(bytes, self.read_permit.as_ref())?;
        let bytes_max = limits::MULTIPLEXED_BYTES_MAX;
        let read = self.service.streams.read_short(request, deadline, bytes_max).await?;
        if let Some(permit) = &self.read_permit {
            // The read may have waited for a state that has a revocation.
            permit.check_revocations().await?;
            // A single call is checked against the new policy.
            if !permit.is_current() {
                return Ok(Outcome::Declined);
            }
        }
        let Some(mut read) = read else { return Ok(Outcome::Declined) };
        if let Some(permit) = &self.read_permit {
            permit.hide_secrets(&mut read).await;
        }
        read.omit_repetitions();
        Ok(Outcome::Read(read.encode_to_vec().into()))
    }

    fn deadline(&self, timeout_ms: u32) -> Instant {
        let asked = (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.into()));
        self.arrived_at + deadline::time_for(asked, self.service.admission.request_timeout())
    }
}

/// Decodes a request, and checks the rights for it.
fn admit<M: Decode + Demand>(bytes: Bytes, permit: Option<&Permit>) -> Result<M, Status> {
    let request = M::read(bytes)?;
    if let Some(permit) = permit {
        permit.check(&request)?;
    }
    Ok(request)
}

//! Assembles the appends of a `BatchAppend` call from their parts.

use std::collections::HashMap;
use std::time::Duration;

use reckon_api::Reason;
use reckon_base::limits;
use reckon_kurrentdb_api::{self as api, target::Limit};
use tokio::time::Instant;
use tonic::Status;
use uuid::Uuid;

use super::answer;
use crate::Store;
use crate::append::Proposal;
use crate::append::single::Upload;
use crate::refusal::missing;

/// A complete append whose rights are checked.
pub struct Append {
    pub correlation_id: api::Id,
    pub target: api::Target,
    pub proposal: Proposal,
    pub deadline: Instant,
}

pub enum Assembled {
    Incomplete,
    Complete(Append),
    Refused(api::BatchResponse),
}

/// The appends whose last part has not arrived.
#[derive(Default)]
pub struct Parts {
    /// A refused append keeps no events, and is answered after its last part.
    open: HashMap<Uuid, (api::Target, Result<Proposal, Status>)>,
    bytes: usize,
}

impl Parts {
    /// Adds a part. An error ends the call, because no answer could name the append.
    pub fn add(
        &mut self,
        part: api::BatchRequest,
        store: &Store,
        upload: &Upload<api::BatchRequest>,
    ) -> Result<Assembled, Status> {
        let correlation_id = part.correlation_id.unwrap_or_default();
        let key =
            correlation_id.to_uuid().ok_or_else(|| missing("the correlation id of an append"))?;
        let earlier = if self.open.is_empty() { None } else { self.open.remove(&key) };
        self.bytes -= earlier.as_ref().map_or(0, |(_, proposal)| held_bytes(proposal));
        if earlier.is_some() {
            upload.messages.keep_incomplete(self.bytes);
        }
        let (target, proposal) = earlier.unwrap_or_else(|| {
            let mut target = part.target.unwrap_or_default();
            let proposal = Proposal::of(&target).and_then(|it| upload.check(&it).map(|()| it));
            // The name would keep the whole message in memory.
            target.stream =
                proposal.as_ref().ok().map(|it| api::StreamName::of(&*it.stream_id)).or_else(
                    || {
                        let name = &target.stream.as_ref()?.name;
                        let kept = &name[..name.len().min(limits::STREAM_ID_BYTES_MAX)];
                        Some(api::StreamName::of(String::from_utf8_lossy(kept)))
                    },
                );
            (target, proposal)
        });
        let proposal = proposal.and_then(|mut proposal| {
            proposal.events.reserve(part.events.len().min(limits::APPEND_EVENTS_MAX));
            part.events.into_iter().try_for_each(|event| proposal.add_proposed(event))?;
            Ok(proposal)
        });
        if !part.is_final {
            self.keep(key, target, proposal, upload)?;
            return Ok(Assembled::Incomplete);
        }
        let timeout = timeout(target.limit, store);
        // As in KurrentDB, a deadline that has passed takes precedence over a limit.
        let proposal = proposal.map_err(|status| {
            let is_late = timeout.is_zero() && Reason::of(&status) == Some(Reason::LimitExceeded);
            if is_late { reckon_requests::forward::deadline_exceeded() } else { status }
        });
        Ok(match proposal.and_then(|it| upload.check(&it).map(|()| it)) {
            Ok(proposal) => {
                let deadline = Instant::now() + timeout;
                Assembled::Complete(Append { correlation_id, target, proposal, deadline })
            }
            Err(status) => {
                Assembled::Refused(answer::of(correlation_id, target, Err(status.into())))
            }
        })
    }

    fn keep(
        &mut self,
        key: Uuid,
        target: api::Target,
        mut proposal: Result<Proposal, Status>,
        upload: &Upload<api::BatchRequest>,
    ) -> Result<(), Status> {
        let (appends_max, bytes_max) =
            (limits::KURRENTDB_OPEN_APPENDS_MAX, limits::APPEND_BATCH_IN_FLIGHT_BYTES_MAX);
        if self.open.len() >= appends_max {
            let message = format!(
                "{appends_max} appends of the call lack their last part, which is the maximum"
            );
            return Err(Status::invalid_argument(message));
        }
        let bytes = self.bytes + held_bytes(&proposal);
        if bytes > bytes_max || !upload.messages.keep_incomplete(bytes) {
            let message = format!(
                "the incomplete appends of the call have more than {bytes_max} bytes, or more than the memory of this node \
                 has room for; retry"
            );
            proposal = Err(Reason::TooManyRequests.plain(message));
        }
        self.bytes += held_bytes(&proposal);
        self.open.insert(key, (target, proposal));
        Ok(())
    }
}

fn held_bytes(proposal: &Result<Proposal, Status>) -> usize {
    proposal.as_ref().map_or(0, |it| it.bytes + size_of_val(it.events.as_slice()))
}

/// The time that an append may take. Clients send negative times, and times of thousands of years.
fn timeout(limit: Option<Limit>, store: &Store) -> Duration {
    let span = |seconds: i64, nanos: i32| {
        let nanos = Duration::from_nanos(nanos.try_into().unwrap_or(0));
        Duration::from_secs(seconds.try_into().unwrap_or(0)) + nanos
    };
    let asked = match limit {
        None => store.admission.request_timeout(),
        Some(Limit::Timeout(it)) => span(it.seconds, it.nanos),
        Some(Limit::Deadline(it)) => {
            span(it.seconds, it.nanos).saturating_sub(Duration::from_micros(store.now_us()))
        }
    };
    asked.min(limits::KURRENTDB_APPEND_TIMEOUT_MAX)
}

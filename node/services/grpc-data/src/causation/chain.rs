//! `Chain`: an event with all its causes.

use std::collections::HashSet;
use std::sync::Arc;

use prost::Message as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_base::offload::Lane;
use reckon_engine::engine::{PageWork, ReadError, StateReader};
use reckon_raft::Member;
use reckon_requests::budgeted::KeptState;
use reckon_requests::{admission, wire};
use tokio::time::Instant;
use tonic::Status;
use uuid::Uuid;

use super::{find_event, named_cause, watch_losses};
use crate::gaps::Gap;

/// A chain in progress, from an event to its causes.
#[derive(Debug)]
struct Chain {
    include_system: bool,
    /// The id of the next cause.
    next: Option<String>,
    /// The event first, and the first cause last.
    answer: v1::ChainResponse,
    bytes: usize,
    found: HashSet<Uuid>,
}

/// Finds an event and its causes, and returns the first cause first.
pub(super) async fn find(
    member: &Member,
    event_id: &str,
    include_system: bool,
    mut kept: KeptState,
    deadline: Instant,
) -> Result<v1::ChainResponse, Status> {
    let mut chain = Chain {
        include_system,
        next: Some(event_id.to_owned()),
        answer: v1::ChainResponse::default(),
        bytes: 0,
        found: HashSet::new(),
    };
    let losses = watch_losses();
    while chain.next.is_some() {
        let watch = Arc::clone(&losses);
        chain = admission::read_in(Lane::Reads, member, deadline, move |reader| {
            chain.step(&reader.with_watch(&watch))?;
            Ok(chain)
        })
        .await?;
        if chain.next.is_some() {
            // The call has the share of a page.
            kept.resize(chain.bytes.saturating_sub(limits::READ_PAGE_BYTES_MAX))?;
        }
    }
    let Gap { removed, doubt } = losses.take().into();
    let mut answer = v1::ChainResponse { removed, doubt, ..chain.answer };
    if answer.events.is_empty() {
        return Err(wire::unknown_event(event_id));
    }
    answer.events.reverse();
    Ok(answer)
}

impl Chain {
    /// Adds the next causes, with bounded work.
    fn step(&mut self, reader: &StateReader) -> Result<(), ReadError> {
        let mut work = PageWork::default();
        for _ in 0..limits::CAUSATION_STEP_SEARCHES {
            let Some(id) = self.next.take_if(|_| !work.is_spent()) else { break };
            let is_full = self.answer.events.len() == limits::CAUSATION_CHAIN_EVENTS_MAX
                || self.bytes >= limits::CAUSATION_CHAIN_BYTES_MAX;
            if self.found.contains(&reckon_api::event_id(&id)) {
                self.answer.cyclic = true;
            } else if let Some(event) = find_event(reader, &id, self.include_system)? {
                if is_full {
                    self.answer.truncated = true;
                    break;
                }
                work.add_bytes(event.record().bytes().len());
                self.next = named_cause(&event).map(str::to_owned);
                let event = wire::detached_event(&event);
                self.found.insert(reckon_api::event_id(&event.event_id));
                self.bytes += event.encoded_len();
                self.answer.events.push(event);
            } else if !self.answer.events.is_empty() {
                self.answer.external_cause_id = Some(id);
            }
        }
        Ok(())
    }
}

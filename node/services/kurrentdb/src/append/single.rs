//! `Append`: one call for one append. The first message names the stream, and each further one is an event.

use reckon_api::calls::codec::Decode;
use reckon_base::limits;
use reckon_kurrentdb_api::append_request::Content;
use reckon_kurrentdb_api::{self as api, append_response};
use reckon_requests::budgeted::Requests;
use reckon_requests::decide::Arrival;
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::guard::{Permit, Somewhere};
use reckon_security::right::Action;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Request, Status, Streaming};

use super::proposal::check_limit;
use super::{Appended, Expected, Failure, Proposal};
use crate::Store;
use crate::refusal::missing;

/// A call with a stream of appended events, whose caller may append somewhere.
pub(super) struct Upload<M> {
    pub messages: Requests<M>,
    pub arrival: Arrival,
    /// `None`: the node checks no rights.
    pub permit: Option<Permit>,
}

impl<M: Decode> Upload<M> {
    pub async fn admit(
        store: &Store,
        path: &'static str,
        request: Request<Streaming<M>>,
    ) -> Result<Self, Status> {
        let messages = Requests::of(&request, limits::KURRENTDB_MESSAGE_BYTES_MAX);
        let mut request = request.map(|_replaced| Somewhere(Action::StreamAppend));
        let permit = store.guard.admit(path, &mut request).await?;
        Ok(Self { messages, arrival: store.admission.arrival(&request), permit })
    }

    /// The next message. A slow caller cannot keep the memory of its events for long.
    pub async fn next(&mut self, give_up: Instant) -> Result<Option<M>, Status> {
        let received = timeout_at(give_up, self.messages.message()).await;
        received.map_err(|_elapsed| deadline_exceeded())?.map_err(|status| {
            let (bytes, maximum) = (limits::KURRENTDB_MESSAGE_BYTES_MAX, limits::APPEND_BYTES_MAX);
            let too_large = check_limit("append_bytes_max", bytes, maximum, "bytes").err();
            too_large.filter(|_| status.code() == Code::OutOfRange).unwrap_or(status)
        })
    }

    pub fn give_up(&self) -> Instant {
        self.arrival.deadline.min(Instant::now() + limits::READ_STALL_MAX)
    }

    pub fn check(&self, proposal: &Proposal) -> Result<(), Status> {
        self.permit.as_ref().map_or(Ok(()), |permit| permit.check(&proposal.needs()))
    }

    /// Executes a complete append. Its messages may have arrived long after the check of the credentials.
    pub async fn append(
        mut self,
        store: &Store,
        proposals: &[Proposal],
    ) -> Result<Appended, Failure> {
        if let Some(permit) = &mut self.permit {
            permit.refresh().await?;
        }
        proposals.iter().try_for_each(|proposal| self.check(proposal))?;
        store.append_permitted(self.permit.as_ref(), proposals, self.arrival).await
    }
}

impl Store {
    pub(crate) async fn answer_append(
        &self,
        path: &'static str,
        request: Request<Streaming<api::AppendRequest>>,
    ) -> Result<api::AppendResponse, Status> {
        let mut upload = Upload::admit(self, path, request).await?;
        let give_up = upload.give_up();
        let Some(Content::Target(target)) = upload.next(give_up).await?.and_then(|it| it.content)
        else {
            return Err(missing("the first message with the stream"));
        };
        let mut proposal = Proposal::of(&target)?;
        upload.check(&proposal)?;
        while let Some(message) = upload.next(give_up).await? {
            let Some(Content::Event(event)) = message.content else {
                return Err(missing("the event of a message"));
            };
            proposal.add_proposed(event)?;
        }
        let result = match upload.append(self, &[proposal]).await {
            Ok(appended) => append_response::Result::Appended(appended.to_message()),
            Err(Failure::Conflict { expected, actual, .. }) => {
                append_response::Result::Conflict(conflict(expected, actual))
            }
            Err(failure) => return Err(failure.into_status()),
        };
        Ok(api::AppendResponse { result: Some(result) })
    }

    /// Executes an append whose rights are checked. New limits lead to removals, so they are audited.
    pub(super) async fn append_permitted(
        &self,
        permit: Option<&Permit>,
        proposals: &[Proposal],
        arrival: Arrival,
    ) -> Result<Appended, Failure> {
        let hiding = proposals.iter().filter(|proposal| proposal.hides_events());
        let acts: Vec<_> = hiding.filter_map(|it| permit?.begin_act(&it.needs())).collect();
        let result = self.append_atomically(proposals, arrival).await;
        for act in acts {
            act.finish(result.as_ref().err().map(|it| it.clone().into_status()).as_ref());
        }
        result
    }
}

fn conflict(expected: Expected, actual: Option<u64>) -> api::AppendConflict {
    let actual_no_stream = actual.is_none().then_some(api::Empty {});
    api::AppendConflict {
        old_actual: actual,
        old_actual_no_stream: actual_no_stream,
        old_expected: expected.revision(),
        old_expected_any: expected.flag(Expected::Any),
        old_expected_exists: expected.flag(Expected::Exists),
        actual,
        actual_no_stream,
        expected: expected.revision(),
        expected_any: expected.flag(Expected::Any),
        expected_exists: expected.flag(Expected::Exists),
        expected_no_stream: expected.flag(Expected::NoStream),
    }
}

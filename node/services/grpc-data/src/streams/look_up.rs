//! Look-ups: one stream by its name, lists of streams, a stream's version at a time, and an event by its id. Also the
//! check of expressions.

use std::sync::Arc;
use std::time::Duration;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::ReadKind;
use reckon_base::offload::Lane;
use reckon_engine::engine::{Listing, StateReader, StreamPage};
use reckon_engine::filter::StreamNameFilter;
use reckon_grpc_transfer::archived_ranges;
use reckon_raft::Member;
use reckon_requests::callers::Caller;
use reckon_requests::{admission, wire};
use reckon_security::right::{Action, Resource};
use tokio::time::Instant;
use tonic::{Request, Status};

use super::StreamsService;
use crate::gaps::Gap;

impl StreamsService {
    pub(super) async fn get_stream(
        &self,
        request: Request<v1::GetStreamRequest>,
    ) -> Result<v1::GetStreamResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let v1::GetStreamRequest { stream_id, consistency } = request.into_inner();
        wire::check_stream_id(&stream_id)?;
        let looking = self.look_up(ReadKind::StreamInfo, consistency, deadline, move |reader| {
            let state = reader.stream(&stream_id).map_err(wire::read_failed)?;
            let stream = Some(wire::stream_info(&stream_id, &state));
            let archived = archived_ranges(reader, &stream_id)?;
            let deleted_below = if archived.is_empty() {
                0
            } else {
                reader.life_start(&stream_id).map_err(wire::read_failed)?
            };
            Ok(v1::GetStreamResponse { stream, archived, deleted_below, history: 0 })
        });
        let answer = looking.await?;
        let history =
            self.admission.node().member().and_then(|it| reckon_requests::history::current(&it));
        Ok(v1::GetStreamResponse { history: history.unwrap_or_default(), ..answer })
    }

    pub(super) async fn version_at(
        &self,
        request: Request<v1::VersionAtRequest>,
    ) -> Result<v1::VersionAtResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let v1::VersionAtRequest { stream_id, time_us, consistency } = request.into_inner();
        wire::check_stream_id(&stream_id)?;
        self.look_up(ReadKind::VersionAt, consistency, deadline, move |reader| {
            let state = reader.stream(&stream_id).map_err(wire::read_failed)?;
            let first_version = wire::require_live_stream(&stream_id, &state)?.first_version;
            let version = reader.version_at(&stream_id, time_us).map_err(wire::read_failed)?;
            let removed = (version.is_none() && first_version > 0)
                .then(|| Gap::in_times(reader, &stream_id, 0..=time_us, false));
            let removed =
                removed.transpose().map_err(wire::read_failed)?.and_then(|gap| gap.removed);
            Ok(v1::VersionAtResponse { removed, version: version.map_or(-1, u64::cast_signed) })
        })
        .await
    }

    /// An event that the caller may not read gets the same refusal as an unknown id.
    pub(super) async fn get_event(
        &self,
        request: Request<v1::GetEventRequest>,
    ) -> Result<v1::GetEventResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let caller = request.extensions().get::<Arc<Caller>>().cloned();
        let holder = self.admission.holder(&request);
        let v1::GetEventRequest { event_id, consistency } = request.into_inner();
        let event_id = wire::event_id(&event_id)?;
        let find = move |reader: &StateReader| {
            // A failure to decrypt would show that an event of a stream without the right exists.
            let found = reader.without_decryption().event(event_id).map_err(wire::read_failed)?;
            let found = found.filter(|event| {
                let stream = Resource::Stream(event.stream_id());
                caller
                    .as_ref()
                    .is_none_or(|caller| caller.rights().allows(Action::StreamRead, stream))
            });
            let found = found.ok_or_else(|| wire::event_not_found(event_id))?;
            let found = reader.decrypt(found).map_err(wire::read_failed)?;
            Ok((wire::event(&found), found.bytes()))
        };
        let observed = self.admission.observe_read(ReadKind::Event, consistency.as_ref());
        let answering = async {
            let (_slot, member) = self.admission.admit_read(consistency, deadline).await?;
            let (event, _fitted) =
                admission::read_in_turn(&member, &holder, deadline, find).await?;
            Ok(v1::GetEventResponse { event: Some(event) })
        };
        let answer = answering.await;
        observed.finish(&answer);
        answer
    }

    pub(super) async fn list_streams(
        &self,
        request: Request<v1::ListStreamsRequest>,
    ) -> Result<v1::ListStreamsResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let request = request.into_inner();
        let after = wire::page_token(&request.page_token)?;
        let consistency = request.consistency;
        let streams_max = match request.page_size as usize {
            0 => limits::LIST_PAGE_STREAMS_MAX,
            asked => asked.min(limits::LIST_PAGE_STREAMS_MAX),
        };
        let v1::ListStreamsRequest { include_system, include_deleted, .. } = request;
        let offload = &self.admission.node().environment().offload;
        let names = offload.run_in(Lane::Reads, move || wire::stream_names(&request)).await?;
        let wanted = Arc::new(Wanted { names, include_system, include_deleted, streams_max });
        let observed = self.admission.observe_read(ReadKind::StreamList, consistency.as_ref());
        let answer = match self.admission.admit_read(consistency, deadline).await {
            Ok((_slot, member)) => wanted.page(&member, after, deadline).await,
            Err(status) => Err(status),
        };
        observed.finish(&answer);
        answer.map(wire::list_response)
    }

    pub(super) async fn check_expression(
        &self,
        request: Request<v1::CheckExpressionRequest>,
    ) -> Result<v1::CheckExpressionResponse, Status> {
        let _slot = self.admission.enter_read()?;
        let offload = &self.admission.node().environment().offload;
        offload
            .run_in(Lane::Scans, move || wire::checked_expression(&request.get_ref().expression))
            .await
    }

    /// Executes one look-up after this node has applied the state that it requires.
    async fn look_up<T, F>(
        &self,
        kind: ReadKind,
        consistency: Option<v1::Consistency>,
        deadline: Instant,
        look: F,
    ) -> Result<T, Status>
    where
        F: FnOnce(&StateReader) -> Result<T, Status> + Send + 'static,
        T: Send + 'static,
    {
        let observed = self.admission.observe_read(kind, consistency.as_ref());
        let answer = match self.admission.admit_read(consistency, deadline).await {
            Ok((_slot, member)) => {
                admission::read_state(&member, deadline, |reader| Ok(look(reader))).await.flatten()
            }
            Err(status) => Err(status),
        };
        observed.finish(&answer);
        answer
    }
}

/// The streams that a list must contain.
struct Wanted {
    names: StreamNameFilter,
    include_system: bool,
    include_deleted: bool,
    streams_max: usize,
}

impl Wanted {
    /// Returns the page after a name. Skips streams that do not match, until the deadline. The page can then be short
    /// or empty, but contains the point at which to continue.
    async fn page(
        self: Arc<Self>,
        member: &Member,
        after: Option<String>,
        deadline: Instant,
    ) -> Result<StreamPage, Status> {
        let mut next_after = after;
        loop {
            let wanted = Arc::clone(&self);
            let page = admission::read_in(Lane::Reads, member, deadline, move |reader| {
                reader.list_streams(&Listing {
                    after: next_after.as_deref(),
                    prefix: wanted.names.literal_prefix(),
                    include_system: wanted.include_system,
                    include_deleted: wanted.include_deleted,
                    accepts: Some(&|name| wanted.names.matches(name)),
                    streams_max: wanted.streams_max,
                })
            });
            let page = page.await?;
            let go_on = page.streams.is_empty() && page.next_after.is_some();
            if !go_on || Instant::now() + ANSWER_TIME >= deadline {
                return Ok(page);
            }
            next_after = page.next_after;
        }
    }
}

/// The part of the deadline that is reserved for sending the answer.
const ANSWER_TIME: Duration = Duration::from_millis(200);

//! `reckon.v1.Links`: streams that the leader derives from other streams. The leader executes all calls, because it has
//! the status of the running links; other nodes forward them.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_delivery::interests::Interests;
use reckon_delivery::links::definition::compile_source;
use reckon_delivery::links::failure::{FailedEvent, LinkFailure};
use reckon_delivery::links::lag::Lag;
use reckon_delivery::links::linker::Linker;
use reckon_delivery::source::Start;
use reckon_engine::engine::links::{LinkCommand, LinkOutcome, LinkRefusal, LinkState, link_stream};
use reckon_engine::engine::{Command, FeatureLevel, Outcome, StreamState};
use reckon_requests::admission::{Admission, read_state};
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::in_flight::InFlight;
use reckon_requests::leading::{Leading, Router};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::wire::LinkHalt;
use reckon_requests::{leader_handlers, outcome_or_status, serve, wire};
use tonic::Status;

use crate::gaps::{Gap, link_gaps, subscription_gaps};

/// The links service of one node.
#[derive(Debug, Clone)]
pub struct LinksService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    creations: InFlight,
    linker: Arc<Linker>,
}

serve!(Links for LinksService, control);

leader_handlers! {
    LinksService, since FeatureLevel::DATA, |this, leading, request|;
    create(CreateLinkRequest) -> CreateLinkResponse => this.create_here(leading, request).await;
    update(UpdateLinkRequest) -> UpdateLinkResponse => this.update_here(leading, request).await;
    skip(SkipLinkEventRequest) -> SkipLinkEventResponse => this.skip_here(leading, request).await;
    get(GetLinkRequest) -> GetLinkResponse => {
        let (_, link) = this.find_with_status(&leading, &request.name).await?;
        Ok(v1::GetLinkResponse { link: Some(link) })
    };
    list(ListLinksRequest) -> ListLinksResponse => this.list_here(&leading).await;
    start(StartLinkRequest) -> StartLinkResponse => {
        let state = find_link(&leading, &request.name)?;
        let Gap { removed, doubt } =
            find_removed(&leading, &this.describe(&request.name, &state), state).await?;
        let link = this.set_running(leading, request.name, true).await?;
        Ok(v1::StartLinkResponse { link: Some(link), removed, doubt })
    };
    stop(StopLinkRequest) -> StopLinkResponse => {
        let link = this.set_running(leading, request.name, false).await?;
        Ok(v1::StopLinkResponse { link: Some(link) })
    };
    delete(DeleteLinkRequest) -> DeleteLinkResponse => this.delete_here(leading, request).await;
    info(LinkInfoRequest) -> LinkInfoResponse => this.info_here(leading, request.name).await;
}

impl LinksService {
    /// Creates the service. On the current runtime it starts the task that runs the links.
    pub fn new(pipeline: &Pipeline, interests: Interests) -> Self {
        let admission = &pipeline.admission;
        let linker =
            Linker::start(admission.node().clone(), interests, admission.metrics().clone());
        let creations = InFlight::new("link_creations_max", limits::LINK_CREATIONS_MAX);
        Self {
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            creations,
            linker,
        }
    }

    /// Refuses an aggregation that needs the unprocessed events of a link, if that is stopped or has failed.
    pub async fn check_progress(&self, name: &str, link: &LinkState) -> Result<(), Status> {
        let position = link.next_position.unwrap_or_default();
        if !link.running {
            return Err(wire::aggregate_of_halted_link(name, LinkHalt::Stopped, position));
        }
        // Only the leader knows of a failure.
        let request = tonic::Request::new(v1::GetLinkRequest { name: name.to_owned() });
        let described = self.get(request).await?.link.unwrap_or_default();
        if described.status() == v1::LinkStatus::Error {
            let position = described.failed_position.unwrap_or(position);
            return Err(wire::aggregate_of_halted_link(name, LinkHalt::Failed, position));
        }
        Ok(())
    }

    async fn create_here(
        &self,
        leading: Leading,
        request: v1::CreateLinkRequest,
    ) -> Result<v1::CreateLinkResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        let v1::CreateLinkRequest { definition, start, accept_incomplete } = request;
        let definition = definition.unwrap_or_default();
        if definition.skip_failed || definition.accept_uncovered {
            leading.require_level(FeatureLevel::LINK_UPDATES)?;
        }
        let slot = self.creations.enter()?;
        let name = definition.name.clone();
        let checked = definition.clone();
        let creation = (self.admission.node().environment().new_id)();
        let exists = leading.member.reader().link(&name).is_some();
        let compiling = leading.member.offload().run(move || {
            let command = wire::create_link_command(checked, start, exists, creation);
            drop(slot);
            command
        });
        let command = compiling.await?;
        let needs_all = definition.backfill && !accept_incomplete;
        if !exists {
            check_new_link(&leading, definition, needs_all).await?;
        }
        let LinkOutcome::State { state, changed } = self.propose(&leading, command).await? else {
            return Err(wire::outcome_mismatch());
        };
        let link = self.describe(&name, &state);
        let Gap { removed, doubt } = find_removed(&leading, &link, state).await?;
        // Only the link holds its events, so a removal may have come between the check and the creation.
        if changed && needs_all && removed.is_some() {
            let undo = LinkCommand::Delete { name: name.clone(), with_stream: true };
            self.propose(&leading, undo).await?;
            return Err(wire::incomplete_backfill(&name));
        }
        Ok(v1::CreateLinkResponse { link: Some(link), created: changed, removed, doubt })
    }

    async fn update_here(
        &self,
        leading: Leading,
        request: v1::UpdateLinkRequest,
    ) -> Result<v1::UpdateLinkResponse, Status> {
        leading.require_level(FeatureLevel::LINK_UPDATES)?;
        let definition = request.definition.unwrap_or_default();
        let name = definition.name.clone();
        wire::check_link_name("definition.name", &name)?;
        let known = find_link(&leading, &name)?;
        let slot = self.creations.enter()?;
        let compiling = leading.member.offload().run(move || {
            let command = wire::update_link_command(definition, &known);
            drop(slot);
            command
        });
        let command = compiling.await?;
        let LinkOutcome::State { changed, .. } = self.propose(&leading, command).await? else {
            return Err(wire::outcome_mismatch());
        };
        let (_, link) = self.find_with_status(&leading, &name).await?;
        Ok(v1::UpdateLinkResponse { link: Some(link), updated: changed })
    }

    async fn skip_here(
        &self,
        leading: Leading,
        request: v1::SkipLinkEventRequest,
    ) -> Result<v1::SkipLinkEventResponse, Status> {
        let name = &request.name;
        let position = wire::skipped_position(&request)?;
        let (state, _) = self.find_with_status(&leading, name).await?;
        let skipped = match self.linker.failure(name, &state) {
            Some(LinkFailure::Event(event)) if event.position == position => {
                let command = LinkCommand::Advance(event.skip(name.clone(), state.run));
                self.propose(&leading, command).await? != LinkOutcome::Stale
            }
            _ => false,
        };
        if skipped {
            self.linker.continue_after_skip(name);
        }
        let (state, link) = self.find_with_status(&leading, name).await?;
        if !skipped && !FailedEvent::is_last_skipped(&state, position) {
            return Err(wire::not_failed_at(position, &link));
        }
        Ok(v1::SkipLinkEventResponse { link: Some(link), skipped })
    }

    async fn list_here(&self, leading: &Leading) -> Result<v1::ListLinksResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        self.linker.wait_for_status(&leading.member, None).await;
        let all = leading.member.reader().links();
        let links = all.iter().map(|(name, state)| self.describe(name, state)).collect();
        Ok(v1::ListLinksResponse { links })
    }

    async fn set_running(
        &self,
        leading: Leading,
        name: String,
        running: bool,
    ) -> Result<v1::Link, Status> {
        find_link(&leading, &name)?;
        let command = LinkCommand::SetRunning { name: name.clone(), running };
        let LinkOutcome::State { state, .. } = self.propose(&leading, command).await? else {
            return Err(wire::outcome_mismatch());
        };
        Ok(self.describe(&name, &state))
    }

    async fn delete_here(
        &self,
        leading: Leading,
        request: v1::DeleteLinkRequest,
    ) -> Result<v1::DeleteLinkResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        wire::check_link_name("name", &request.name)?;
        let command =
            LinkCommand::Delete { name: request.name, with_stream: request.delete_stream };
        let LinkOutcome::Deleted { stream_deleted } = self.propose(&leading, command).await? else {
            return Err(wire::outcome_mismatch());
        };
        Ok(v1::DeleteLinkResponse { stream_deleted })
    }

    async fn info_here(
        &self,
        leading: Leading,
        name: String,
    ) -> Result<v1::LinkInfoResponse, Status> {
        let (state, link) = self.find_with_status(&leading, &name).await?;
        let Gap { removed, doubt } = find_removed(&leading, &link, Arc::clone(&state)).await?;
        let reading = read_state(&leading.member, leading.deadline, move |reader| {
            let stream = reader.stream(&link.link_stream)?;
            let version = stream.summary().and_then(|summary| summary.last_version);
            let lag = Lag::count(reader, &state)?;
            Ok(v1::LinkInfoResponse {
                link: Some(link),
                lag_events: lag.events,
                lag_estimated: lag.estimated,
                link_stream_version: version.map_or(-1, u64::cast_signed),
                removed,
                doubt,
            })
        });
        reading.await
    }

    async fn propose(
        &self,
        leading: &Leading,
        command: LinkCommand,
    ) -> Result<LinkOutcome, Status> {
        // Accepted while appends are refused: a link that fills the disk must be possible to stop and delete.
        let proposing = leading.member.proposer().propose_removal(Command::Link(command).encode());
        let decided = tokio::time::timeout_at(leading.deadline, proposing).await;
        self.linker.refresh();
        match outcome_or_status(decided.map_err(|_elapsed| deadline_exceeded())?)? {
            Outcome::Link(outcome) => Ok(outcome),
            _ => Err(wire::outcome_mismatch()),
        }
    }

    async fn find_with_status(
        &self,
        leading: &Leading,
        name: &str,
    ) -> Result<(Arc<LinkState>, v1::Link), Status> {
        self.linker.wait_for_status(&leading.member, Some(name)).await;
        let state = find_link(leading, name)?;
        let link = self.describe(name, &state);
        Ok((state, link))
    }

    fn describe(&self, name: &str, state: &LinkState) -> v1::Link {
        wire::link(name, state, self.linker.failure(name, state))
    }
}

fn find_link(leading: &Leading, name: &str) -> Result<Arc<LinkState>, Status> {
    leading.require_level(FeatureLevel::DATA)?;
    wire::check_link_name("name", name)?;
    let found = leading.member.reader().link(name);
    found.ok_or_else(|| wire::link_refusal(&LinkRefusal::NotFound { name: name.to_owned() }))
}

/// Refuses a link whose stream would have events twice, or lack some.
async fn check_new_link(
    leading: &Leading,
    definition: v1::LinkDefinition,
    needs_all: bool,
) -> Result<(), Status> {
    let checking = read_state(&leading.member, leading.deadline, move |reader| {
        let name = definition.name.clone();
        let has_stream = matches!(reader.stream(&link_stream(&name))?, StreamState::Live(_));
        // An earlier attempt of this call may have created the link meanwhile.
        if reader.link(&name).is_some() {
            return Ok(None);
        }
        if has_stream {
            return Ok(Some(wire::link_refusal(&LinkRefusal::StreamExists { name })));
        }
        // The filter does not count: it cannot be evaluated for a removed event.
        let Some(source) = compile_source(&definition).ok().filter(|_| needs_all) else {
            return Ok(None);
        };
        let gap = subscription_gaps(reader, &source, Start::Beginning)?;
        Ok(gap.removed.map(|_| wire::incomplete_backfill(&name)))
    });
    checking.await?.map_or(Ok(()), Err)
}

async fn find_removed(
    leading: &Leading,
    link: &v1::Link,
    state: Arc<LinkState>,
) -> Result<Gap, Status> {
    let definition = link.definition.clone().unwrap_or_default();
    let reading = move |reader: &_| link_gaps(reader, &state, &definition);
    read_state(&leading.member, leading.deadline, reading).await
}

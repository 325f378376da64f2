//! `reckon.v1.Aggregates`: folds, sums and statistics over events. Any node answers from its own state, like reads.

mod run;
mod selection;
mod snapshot;
#[cfg(test)]
mod tests;
mod versions;

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::ReadKind;
use reckon_base::offload::Lane;
use reckon_data::aggregate::{Aggregate, Fold, Statistics, Sum};
use reckon_data::schemas::upcast::Upcaster;
use reckon_delivery::links::lag::Lag;
use reckon_engine::engine::{Direction, Snapshot};
use reckon_engine::event::SYSTEM_PREFIX;
use reckon_raft::Member;
use reckon_requests::admission::{Admission, read_state};
use reckon_requests::deadline::StepDeadline;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::upcast::{Upcasting, Upcasts};
use reckon_requests::{serve, wire};
use run::{Aggregated, Run};
use selection::Selection;
use snapshot::FromSnapshot;
use tokio::time::Instant;
use tonic::{Request, Status};
use versions::SeenVersions;

use crate::links::LinksService;

/// The aggregation service of one node.
#[derive(Debug, Clone)]
pub struct AggregatesService {
    admission: Arc<Admission>,
    upcasts: Upcasts,
    links: LinksService,
}

serve!(Aggregates for AggregatesService, data);

impl AggregatesService {
    pub fn new(pipeline: &Pipeline, links: LinksService) -> Self {
        Self { admission: pipeline.admission.clone(), upcasts: pipeline.upcasts.clone(), links }
    }

    async fn aggregate(
        &self,
        request: Request<v1::AggregateRequest>,
    ) -> Result<v1::AggregateResponse, Status> {
        let deadline = self.admission.step_deadline(&request);
        let request = request.into_inner();
        wire::check_fold_from_snapshot(&request)?;
        let schema_version = request.snapshot_schema_version;
        let from_snapshot = request.from_snapshot.then_some(FromSnapshot { schema_version });
        let v1::AggregateRequest { events, direction, initial_state, tagged, .. } = request;
        let direction = wire::direction(direction)?;
        let offload = &self.admission.node().environment().offload;
        let initial = offload.run_in(Lane::Reads, move || {
            Fold::starting_with(&initial_state)
                .map_err(|problem| wire::invalid_initial_state(&problem, &initial_state))
        });
        let initial = initial.await?;
        let start = move |found: Option<Snapshot>| match found {
            None => Ok(initial.clone()),
            Some(Snapshot { info, data }) => Fold::of_snapshot(&info.content_type, &data)
                .map_err(|problem| wire::snapshot_not_aggregatable(&problem, info.entry.version)),
        };
        let Aggregated { aggregate: fold, covered, kept: _kept } = self
            .aggregate_events(
                ReadKind::Aggregate,
                events,
                direction,
                from_snapshot,
                start,
                deadline,
            )
            .await?;
        let state = offload.run_in(Lane::Reads, move || fold.to_json(tagged)).await;
        Ok(v1::AggregateResponse { state: state.into(), covered: Some(covered) })
    }

    async fn sum(&self, request: Request<v1::SumRequest>) -> Result<v1::SumResponse, Status> {
        let deadline = self.admission.step_deadline(&request);
        let v1::SumRequest { events, field } = request.into_inner();
        if field.is_empty() {
            return Err(wire::empty_sum_field());
        }
        let start = move |_: Option<Snapshot>| Ok(Sum::of_field(field.clone()));
        let Aggregated { aggregate: sum, covered, .. } = self
            .aggregate_events(ReadKind::Sum, events, Direction::Forward, None, start, deadline)
            .await?;
        let (numbers, sum) = (sum.numbers(), sum.sum().to_string());
        Ok(v1::SumResponse { sum, numbers, covered: Some(covered) })
    }

    async fn statistics(
        &self,
        request: Request<v1::StatisticsRequest>,
    ) -> Result<v1::StatisticsResponse, Status> {
        let deadline = self.admission.step_deadline(&request);
        let request = request.into_inner();
        let kind = ReadKind::Statistics;
        let start = |_: Option<Snapshot>| Ok(Statistics::default());
        let Aggregated { aggregate: statistics, covered, .. } = self
            .aggregate_events(kind, request.events, Direction::Forward, None, start, deadline)
            .await?;
        let Statistics { types, fields, events_without_object } = statistics;
        Ok(v1::StatisticsResponse {
            covered: Some(covered),
            types_truncated: types.is_truncated(),
            types: types.into_sorted(),
            fields_truncated: fields.is_truncated(),
            fields: fields.into_sorted(),
            events_without_object,
        })
    }

    async fn list_types(
        &self,
        request: Request<v1::ListTypesRequest>,
    ) -> Result<v1::ListTypesResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let v1::ListTypesRequest { page_token, consistency } = request.into_inner();
        let after = wire::page_token(&page_token)?.unwrap_or_default();
        let (_slot, member) = self.admission.admit_read(consistency, deadline).await?;
        let types_max = limits::LIST_PAGE_TYPES_MAX;
        let mut types =
            read_state(&member, deadline, move |reader| reader.types_after(&after, types_max + 1))
                .await?;
        let has_more = types.len() > types_max;
        types.truncate(types_max);
        let next_page_token = types.last().filter(|_| has_more).cloned().unwrap_or_default();
        types.retain(|name| !name.starts_with(SYSTEM_PREFIX));
        Ok(v1::ListTypesResponse { types, next_page_token })
    }

    /// Refuses an aggregation that lacks the events of a stopped or failed link.
    async fn check_links(
        &self,
        member: &Member,
        selection: &Selection,
        consistency: Option<v1::Consistency>,
        deadline: Instant,
    ) -> Result<(), Status> {
        // A read that accepts an older state must not need the leader.
        let is_current = consistency
            .and_then(|it| it.kind)
            .is_none_or(|kind| matches!(kind, v1::consistency::Kind::Linearizable(_)));
        let selection = selection.clone();
        let finding = read_state(member, deadline, move |reader| {
            let mut behind = Vec::new();
            for (name, link) in reader.links().iter() {
                if (is_current || !link.running)
                    && selection.reaches_beyond(reader, name, link)?
                    && Lag::count(reader, link)?.events > 0
                {
                    behind.push((name.to_owned(), Arc::clone(link)));
                }
            }
            Ok(behind)
        });
        for (name, link) in finding.await? {
            self.links.check_progress(&name, &link).await?;
        }
        Ok(())
    }

    /// Aggregates the selected events, beginning with the result of `start`.
    async fn aggregate_events<A: Aggregate>(
        &self,
        kind: ReadKind,
        events: Option<v1::EventSelection>,
        direction: Direction,
        from_snapshot: Option<FromSnapshot>,
        start: impl Fn(Option<Snapshot>) -> Result<A, Status> + Send + Sync + 'static,
        deadline: StepDeadline,
    ) -> Result<Aggregated<A>, Status> {
        let consistency = events.as_ref().and_then(|events| events.consistency);
        let is_upcast = events.as_ref().is_some_and(|events| events.upcast);
        let accepts = events.as_ref().is_some_and(|events| events.accept_unconverted);
        let selection =
            Selection::of_request(events, direction, from_snapshot, &self.admission).await?;
        let observed = self.admission.observe_read(kind, consistency.as_ref());
        let aggregated = async {
            let (_slot, member) = self.admission.admit_read(consistency, deadline.next()).await?;
            if selection.needs_links() {
                self.check_links(&member, &selection, consistency, deadline.next()).await?;
            }
            let admitted = self
                .upcasts
                .admit(is_upcast, is_upcast && accepts, &member, deadline.next())
                .await?;
            let upcaster = admitted.as_ref().map(Upcasting::current);
            let of_fold = upcaster.as_ref().filter(|_| matches!(kind, ReadKind::Aggregate));
            let snapshot_metadata = of_fold.map_or_default(Upcaster::snapshot_metadata);
            // Statistics describe the stored forms, and combine no values.
            let checks_versions = !is_upcast && !accepts && !matches!(kind, ReadKind::Statistics);
            let versions =
                checks_versions.then(|| SeenVersions::new(self.upcasts.upcaster(&member)));
            let metrics = self.admission.metrics();
            let budget = self.admission.budget();
            let run = Run { member: &member, metrics, deadline, budget, upcaster, versions };
            let mut result = run.aggregate(selection, start).await?;
            // A snapshot with revisions would hide the unconverted events from later folds.
            if !accepts || result.covered.upcast_failures.is_none() {
                result.covered.snapshot_metadata = snapshot_metadata;
            }
            Ok(result)
        };
        let aggregated = aggregated.await;
        observed.finish(&aggregated);
        aggregated
    }
}

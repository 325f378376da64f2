//! `reckon.v1.Changes`: the events, removals and erasures of a subscription, for readers that keep a copy.
//!
//! The node merges the three and checks the history, so a reader only has to save one text.

mod checkpoint;
mod erasures;
mod events;
mod feed;
mod follow;
mod removals;

use std::sync::Arc;

use reckon_api::v1::changes_client::ChangesClient;
use reckon_api::{Reason, v1};
use reckon_base::limits::{READER_MESSAGE_BYTES_MAX, READER_NAME_BYTES_MAX};
use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_requests::admission::{self, Admission};
use reckon_requests::leading::{Leading, Router};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::upcast::Upcasts;
use reckon_requests::{consistency, leader_handlers, level, serve};
use tokio::time::Instant;
use tonic::{Request, Status};

use crate::subscriptions::{SubscriptionsService, find};

#[derive(Debug, Clone)]
pub struct ChangesService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    upcasts: Upcasts,
    subscriptions: SubscriptionsService,
}

serve!(Changes for ChangesService, data);

leader_handlers! {
    ChangesService, via ChangesClient::new, since FeatureLevel::HOLDS, |this, leading, request|;
    report(ReportReaderRequest) -> ReportReaderResponse => this.report_here(leading, request).await;
}

impl ChangesService {
    pub fn new(pipeline: &Pipeline, subscriptions: SubscriptionsService) -> Self {
        let (admission, router) = (pipeline.admission.clone(), pipeline.router.clone());
        Self { admission, router, upcasts: pipeline.upcasts.clone(), subscriptions }
    }

    async fn list_erased_keys(
        &self,
        request: Request<v1::ListErasedKeysRequest>,
    ) -> Result<v1::ListErasedKeysResponse, Status> {
        let (deadline, request) = (self.admission.deadline(&request), request.into_inner());
        let saved = checkpoint::parse(&request.checkpoint)?;
        let _slot = self.admission.count_refusal(self.subscriptions.followers.enter())?;
        let member = self.admission.open_store()?;
        catch_up(&member, deadline).await?;
        let state = find(&member.reader(), request.subscription.as_ref())?.state;
        let mut checkpoint = saved.unwrap_or_else(|| checkpoint::first(&member, &state));
        let mut cursor = saved.and_then(|it| it.erasures).unwrap_or_default();
        let history = checkpoint::history(&member);
        admission::read_state(&member, deadline, move |reader| {
            if checkpoint::has_diverged(reader, &checkpoint)? {
                cursor = v1::ErasureCursor::default();
            }
            let key_ids = erasures::list(reader, history, &mut cursor)?;
            (checkpoint.erasures, checkpoint.last_change) = (Some(cursor), None);
            checkpoint.newest = checkpoint::newest(reader)?;
            let more = erasures::are_due(reader, history, &cursor);
            Ok(v1::ListErasedKeysResponse { key_ids, checkpoint: checkpoint.to_text(), more })
        })
        .await
    }

    async fn report_here(
        &self,
        leading: Leading,
        report: v1::ReportReaderRequest,
    ) -> Result<v1::ReportReaderResponse, Status> {
        leading.require_level(FeatureLevel::HOLDS)?;
        check_lengths(&report)?;
        let (member, reader) = (Arc::clone(&leading.member), leading.member.reader());
        let state = find(&reader, report.subscription.as_ref())?.state;
        let acknowledged = state.progress.as_ref().map_or(0, |it| it.next_position);
        let advanced = checkpoint::parse(&report.checkpoint)?.filter(|saved| {
            (acknowledged.saturating_add(1)..=reader.next_position()).contains(&saved.next_position)
                && saved.history == checkpoint::history(&member)
                && saved.selection == checkpoint::selection(&state)
        });
        if let Some(saved) = advanced
            && !admission::read_state(&member, leading.deadline, move |it| {
                checkpoint::has_diverged(it, &saved)
            })
            .await?
        {
            let upto = Some(v1::ack_request::Upto::Position(saved.next_position - 1));
            let ack = v1::AckRequest { subscription: report.subscription.clone(), upto };
            self.subscriptions.ack_here(leading, ack).await?;
        }
        self.subscriptions.emitters(&member).note_reader(state.id, report).await;
        Ok(v1::ReportReaderResponse {})
    }
}

/// Waits until the member has all committed changes. Otherwise its lag would look like another history.
async fn catch_up(member: &Member, deadline: Instant) -> Result<(), Status> {
    consistency::ensure(member, None, deadline).await?;
    admission::check_activated(member)?;
    level::require(member, FeatureLevel::HOLDS)
}

fn check_lengths(report: &v1::ReportReaderRequest) -> Result<(), Status> {
    let (reason, message) =
        report.problem.as_ref().map_or((0, 0), |it| (it.reason.len(), it.message.len()));
    for (field, bytes, limit, maximum) in [
        ("reader", report.reader.len(), "reader_name_bytes_max", READER_NAME_BYTES_MAX),
        ("problem.reason", reason, "reader_name_bytes_max", READER_NAME_BYTES_MAX),
        ("problem.message", message, "reader_message_bytes_max", READER_MESSAGE_BYTES_MAX),
    ] {
        if bytes > maximum {
            return Err(Reason::LimitExceeded.status(
                format!("{field} has {bytes} bytes, must have at most {maximum}"),
                [
                    ("field", field),
                    ("limit", limit),
                    ("value", &bytes.to_string()),
                    ("maximum", &maximum.to_string()),
                ],
            ));
        }
    }
    Ok(())
}

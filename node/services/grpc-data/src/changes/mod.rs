//! `reckon.v1.Changes`: the events, removals and erasures of a subscription, for readers that keep a copy.
//!
//! The node merges the three and checks the history, so a reader only has to save one text.

mod checkpoint;
mod events;
mod feed;
mod follow;
mod forms;
mod losses;
mod report;

use std::sync::Arc;

use reckon_api::v1;
use reckon_delivery::erasures;
use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_requests::admission::{self, Admission};
use reckon_requests::leading::Router;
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
    ChangesService, since FeatureLevel::HOLDS, |this, leading, request|;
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
        let _slot = self.admission.count_refusal(self.admission.enter_read())?;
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
}

/// Waits until the member has all committed changes. Otherwise its lag would look like another history.
async fn catch_up(member: &Member, deadline: Instant) -> Result<(), Status> {
    consistency::ensure(member, None, deadline).await?;
    admission::check_activated(member)?;
    level::require(member, FeatureLevel::HOLDS)
}

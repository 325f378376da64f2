//! `ListHolders` and `Release`: the removed events of a stream that are held for subscriptions and links.

use std::sync::Arc;

use reckon_api::v1;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::engine::holds::Skipped;
use reckon_requests::admission::read_state;
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::leading::Leading;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{leader_handlers, wire};
use reckon_retention::scavenge::job::Holding;
use reckon_retention::scavenge::release::Releaser;
use tonic::Status;

use super::ScavengeService;

leader_handlers! {
    ScavengeService, since FeatureLevel::HOLDS, |this, leading, request|;
    list_holders(ListHoldersRequest) -> ListHoldersResponse
        => Ok(v1::ListHoldersResponse { holders: this.find_holders(leading, request.stream_id, false).await? });
    release(ReleaseRequest) -> ReleaseResponse
        => Ok(v1::ReleaseResponse { skipped: this.find_holders(leading, request.stream_id, true).await? });
}

impl ScavengeService {
    async fn find_holders(
        &self,
        leading: Leading,
        stream_id: String,
        skips: bool,
    ) -> Result<Vec<v1::Holder>, Status> {
        leading.require_level(FeatureLevel::HOLDS)?;
        wire::check_stream_id(&stream_id)?;
        let asked = stream_id.clone();
        let state =
            read_state(&leading.member, leading.deadline, move |reader| reader.stream(&asked))
                .await?;
        if state.summary().is_none() {
            wire::require_live_stream(&stream_id, &state)?;
        }
        let mut releaser = Releaser::new(Arc::clone(&leading.member), self.needs.lock().clone());
        let finding = async {
            if skips {
                Ok(releaser.release([stream_id].into(), Holding::Ignored).await?.skipped)
            } else {
                releaser.holders(stream_id).await
            }
        };
        let found = tokio::time::timeout_at(leading.deadline, finding).await;
        let found = found.map_err(|_elapsed| deadline_exceeded())?.or_status()?;
        *self.needs.lock() = releaser.into_needs();
        let to_wire = |it: Skipped| v1::Holder { name: it.holder, events: it.events.events };
        Ok(found.into_iter().map(to_wire).collect())
    }
}

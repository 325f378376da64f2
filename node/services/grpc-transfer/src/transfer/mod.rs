//! `reckon.v1.Transfer`: imports. The leader executes them; other nodes forward them.

mod importer;
mod selection;

use std::sync::Arc;

use importer::Batch;
pub(super) use importer::Importer;
use reckon_api::v1;
use reckon_engine::engine::FeatureLevel;
use reckon_requests::leading::{Leading, Router};
use reckon_requests::pipeline::Pipeline;
use reckon_requests::{leader_handlers, serve};
use tonic::Status;

/// The transfer service of one node.
#[derive(Debug, Clone)]
pub struct TransferService {
    router: Arc<Router>,
    importer: Importer,
}

serve!(Transfer for TransferService, data);

leader_handlers! {
    TransferService, since FeatureLevel::DATA, |this, leading, request|;
    import(ImportRequest) -> ImportResponse => this.import_here(leading, request).await;
}

impl TransferService {
    pub fn new(pipeline: &Pipeline) -> Self {
        Self { router: pipeline.router.clone(), importer: Importer::new(pipeline) }
    }

    async fn import_here(
        &self,
        leading: Leading,
        request: v1::ImportRequest,
    ) -> Result<v1::ImportResponse, Status> {
        leading.require_level(FeatureLevel::DATA)?;
        if request.whole_streams {
            leading.require_level(FeatureLevel::MOVES)?;
        }
        let ends_preservation = !request.preserve && leading.member.reader().is_preserving();
        let batch = leading.member.offload().run(move || Batch::of_request(request)).await?;
        let answer = self.importer.import(&leading, batch).await?;
        let ended_preservation = ends_preservation && answer.imported > 0;
        Ok(v1::ImportResponse { ended_preservation, ..answer })
    }
}

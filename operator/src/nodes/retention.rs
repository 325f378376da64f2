//! Calls about the retention rules of a store.

use reckon_api::v1;
use reckon_api::v1::scavenge_client::ScavengeClient;
use tonic::Status;

use super::{Address, CHANGE_TIMEOUT, MEMBERS_TIMEOUT, Nodes, with_timeout};

impl Nodes {
    /// The retention rules of the store, and what they have removed.
    pub async fn retention(&self, address: &Address) -> Result<v1::GetRetentionResponse, Status> {
        let mut client = ScavengeClient::new(self.channel(address));
        with_timeout(MEMBERS_TIMEOUT, |it| client.get_retention(it), v1::GetRetentionRequest {})
            .await
    }

    /// Replaces the retention rules of the store.
    pub async fn set_retention(
        &self,
        address: &Address,
        request: v1::SetRetentionRequest,
    ) -> Result<v1::SetRetentionResponse, Status> {
        let mut client = ScavengeClient::new(self.channel(address));
        with_timeout(CHANGE_TIMEOUT, |it| client.set_retention(it), request).await
    }
}

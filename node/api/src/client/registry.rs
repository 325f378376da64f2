//! The stores behind a gateway. The endpoints of the client must be those of the gateway.

use futures::StreamExt as _;
use futures::stream::BoxStream;
use tonic::{Response, Status, Streaming};

use super::Client;
use super::call::calls;
use super::channel::NodeChannel;
use super::error::Error;
use super::reopen::{Reopen, Reopened};
use crate::v1;
use crate::v1::registry_client::RegistryClient;

calls! {
    /// Returns the stores in which the caller has the right `cluster/read`. One attempt may use the whole deadline.
    call_long list_stores(ListStoresRequest) -> ListStoresResponse;
    /// Returns one store. One attempt may use the whole deadline.
    call_long describe_store(DescribeStoreRequest) -> DescribeStoreResponse;
}

impl Client {
    /// Returns the list of stores, and again after each change. A list can equal the one before.
    pub fn watch_stores(
        &self,
        request: v1::WatchStoresRequest,
    ) -> BoxStream<'static, Result<v1::ListStoresResponse, Error>> {
        Reopened::new(self.clone(), request).boxed()
    }
}

impl Reopen for v1::WatchStoresRequest {
    type Message = v1::WatchStoresResponse;
    type Item = v1::ListStoresResponse;

    async fn send(channel: NodeChannel, request: Self) -> Result<Streaming<Self::Message>, Status> {
        registry(channel).watch(request).await.map(Response::into_inner)
    }

    fn handle_message(&mut self, message: Self::Message) -> Option<Self::Item> {
        message.list
    }
}

fn registry(channel: NodeChannel) -> RegistryClient<NodeChannel> {
    RegistryClient::new(channel).max_decoding_message_size(super::ANSWER_BYTES_MAX)
}

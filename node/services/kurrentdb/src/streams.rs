//! The service `Streams`. The other files contain the handlers.

use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::streams::streams_server::Streams;
use reckon_requests::answer::Pages;
use tonic::{Request, Response, Status, Streaming};

use crate::Store;
use crate::delete::Deletion;

/// The path of a method, for the guard.
macro_rules! path {
    ($method:literal) => {
        concat!("/event_store.client.streams.Streams/", $method)
    };
}

#[tonic::async_trait]
impl Streams for Store {
    type ReadStream = Pages<api::ReadResponse>;
    type BatchAppendStream = Pages<api::BatchResponse>;

    async fn read(
        &self,
        request: Request<api::ReadRequest>,
    ) -> Result<Response<Self::ReadStream>, Status> {
        self.answer_read(path!("Read"), request).await
    }

    async fn append(
        &self,
        request: Request<Streaming<api::AppendRequest>>,
    ) -> Result<Response<api::AppendResponse>, Status> {
        self.answer_append(path!("Append"), request).await.map(Response::new)
    }

    async fn batch_append(
        &self,
        request: Request<Streaming<api::BatchRequest>>,
    ) -> Result<Response<Self::BatchAppendStream>, Status> {
        self.answer_batch(path!("BatchAppend"), request).await.map(Response::new)
    }

    async fn delete(
        &self,
        request: Request<api::DeleteRequest>,
    ) -> Result<Response<api::DeleteResponse>, Status> {
        self.answer_deletion(path!("Delete"), Deletion::Soft, request).await
    }

    async fn tombstone(
        &self,
        request: Request<api::DeleteRequest>,
    ) -> Result<Response<api::DeleteResponse>, Status> {
        self.answer_deletion(path!("Tombstone"), Deletion::Permanent, request).await
    }
}

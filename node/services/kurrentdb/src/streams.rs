//! The service `Streams`. The other files contain the handlers.

use futures::TryFutureExt as _;
use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::streams::streams_server::Streams;
use reckon_requests::answer::Pages;
use reckon_requests::service_methods;
use tonic::{Response, Streaming};

use crate::Store;
use crate::delete::Deletion;

/// The path of a method, for the guard.
macro_rules! path {
    ($method:literal) => {
        concat!("/event_store.client.streams.Streams/", $method)
    };
}

impl Streams for Store {
    type ReadStream = Pages<api::ReadResponse>;
    type BatchAppendStream = Pages<api::BatchResponse>;

    service_methods! {
        Store, |store, request|;
        read(api::ReadRequest) -> Pages<api::ReadResponse> => store.answer_read(path!("Read"), request);
        append(Streaming<api::AppendRequest>) -> api::AppendResponse
            => store.answer_append(path!("Append"), request).map_ok(Response::new);
        batch_append(Streaming<api::BatchRequest>) -> Pages<api::BatchResponse>
            => store.answer_batch(path!("BatchAppend"), request).map_ok(Response::new);
        delete(api::DeleteRequest) -> api::DeleteResponse
            => store.answer_deletion(path!("Delete"), Deletion::Soft, request);
        tombstone(api::DeleteRequest) -> api::DeleteResponse
            => store.answer_deletion(path!("Tombstone"), Deletion::Permanent, request);
    }
}

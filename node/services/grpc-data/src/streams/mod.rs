//! `reckon.v1.Streams`: appends, reads and changes of streams. The other files contain the handlers.

mod append;
mod batch;
mod chunk;
mod count;
mod erase;
mod erasure_searches;
pub(super) mod event_form;
mod life;
mod look_up;
mod pages;
mod read;
mod relay;
pub(super) mod scan;
mod search;
pub(super) mod stream_part;
#[cfg(test)]
pub(super) mod tests;
mod watch;

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_delivery::interests::Interests;
use reckon_requests::admission::Admission;
use reckon_requests::decide::Executor;
use reckon_requests::leading::Router;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::prepare::Preparer;
use reckon_requests::serve;
use reckon_requests::upcast::Upcasts;
use reckon_retention::archive::Archiver;
use tonic::transport::Channel;
use v1::streams_client::StreamsClient;

/// The streams service of one node.
#[derive(Debug, Clone)]
pub struct StreamsService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    preparer: Arc<Preparer>,
    executor: Arc<Executor>,
    upcasts: Upcasts,
    archiver: Archiver,
    interests: Interests,
    relay: Arc<relay::Relay>,
    erasure_searches: Arc<erasure_searches::ErasureSearches>,
}

serve!(Streams for StreamsService, data);

impl StreamsService {
    pub fn new(pipeline: &Pipeline, archiver: Archiver, interests: Interests) -> Self {
        Self {
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            preparer: pipeline.preparer.clone(),
            executor: pipeline.executor.clone(),
            upcasts: pipeline.upcasts.clone(),
            archiver,
            interests,
            relay: Arc::default(),
            erasure_searches: Arc::default(),
        }
    }
}

/// Creates a client of this service on the leader.
fn client(channel: Channel) -> StreamsClient<Channel> {
    StreamsClient::new(channel)
        .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::CLIENT_MESSAGE_BYTES_MAX)
}

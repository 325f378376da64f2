//! The requests of a call that stays open. The decoder of tonic keeps the buffer of its largest message, so the call gets a
//! new decoder after each large one.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame};
use parking_lot::Mutex;
use reckon_api::calls::codec::{Decode, Outgoing, WireCodec};
use tonic::codec::Codec as _;
use tonic::{Request, Status, Streaming};

use super::inlet::Inlet;

/// Replaces the [`Streaming`] of a request.
#[expect(missing_debug_implementations, reason = "a body has no text")]
pub struct Requests<T> {
    decoder: Streaming<T>,
    inlet: SharedInlet,
    bytes_max: usize,
}

/// The body of a request, and an extension of it.
#[derive(Clone)]
pub(super) struct SharedInlet(pub Arc<Mutex<Inlet>>);

impl<T: Decode> Requests<T> {
    /// The request must be unread. `bytes_max` is the largest message of its service.
    pub fn of(request: &Request<Streaming<T>>, bytes_max: usize) -> Self {
        let inlet = request.extensions().get().cloned().expect("each service has the budget");
        Self::of_inlet(inlet, bytes_max)
    }

    pub(super) fn of_inlet(inlet: SharedInlet, bytes_max: usize) -> Self {
        Self { decoder: inlet.decoder(bytes_max), inlet, bytes_max }
    }

    /// Like [`Streaming::message`].
    pub async fn message(&mut self) -> Result<Option<T>, Status> {
        let message = self.decoder.message().await?;
        if self.inlet.0.lock().take_passed_large() {
            self.decoder = self.inlet.decoder(self.bytes_max);
        }
        Ok(message)
    }

    /// Counts the requests that the caller keeps until their rest arrives. Returns whether they have room. While they have a
    /// share, a client that stalls ends the call.
    pub fn keep_incomplete(&self, bytes: usize) -> bool {
        self.inlet.0.lock().keep_incomplete(bytes)
    }
}

impl SharedInlet {
    pub fn new(inlet: Inlet) -> Self {
        Self(Arc::new(Mutex::new(inlet)))
    }

    fn decoder<T: Decode>(&self, bytes_max: usize) -> Streaming<T> {
        let decoder = WireCodec::<Outgoing, T>::default().decoder();
        Streaming::new_request(decoder, self.clone(), None, Some(bytes_max))
    }
}

impl HttpBody for SharedInlet {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        Pin::new(&mut *self.0.lock()).poll_frame(context)
    }
}

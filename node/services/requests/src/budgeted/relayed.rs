//! Decodes the streamed answer of the leader to a forwarded call, in the place of tonic. Its decoder receives a large message
//! before that has a share, and keeps the buffer afterwards.

use bytes::{Bytes, BytesMut};
use futures::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use reckon_api::calls::codec::Decode;
use reckon_base::budget::Holder;
use reckon_base::limits;
use tonic::body::Body;
use tonic::{Code, Response, Status, Streaming};

use super::inlet::{HEADER_BYTES, length};
use super::streamed::{put_body, take_body};
use crate::answer::Pages;

struct Receiver {
    body: Body,
    unread: Bytes,
    holder: Holder,
}

/// Maps the responses of a channel, so that [`receive_in_turns`] gets their bodies.
pub fn withhold_body(response: http::Response<Body>) -> http::Response<Body> {
    let (mut head, body) = response.into_parts();
    put_body(&mut head.extensions, body);
    http::Response::from_parts(head, Body::empty())
}

/// The messages of a response that has passed [`withhold_body`]. Each large one waits for its turn.
pub fn receive_in_turns<T: Decode>(response: Response<Streaming<T>>, holder: Holder) -> Pages<T> {
    let (_metadata, call, mut extensions) = response.into_parts();
    let body = take_body(&mut extensions).unwrap_or_default();
    let receiver = Receiver { body, unread: Bytes::new(), holder };
    let messages = stream::try_unfold((receiver, call), |(mut receiver, call)| async move {
        let message = receiver.receive_message().await?.map(T::read).transpose()?;
        Ok(message.map(|message| (message, (receiver, call))))
    });
    messages.boxed()
}

impl Receiver {
    async fn receive_message(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(header) = self.receive(HEADER_BYTES).await? else { return Ok(None) };
        let bytes = length(&header).filter(|bytes| *bytes <= limits::CLIENT_MESSAGE_BYTES_MAX);
        let bytes = bytes.ok_or_else(|| Status::internal("a message is too large"))?;
        let is_large = bytes > limits::SMALL_PAGE_BYTES_MAX;
        let _share = if is_large { Some(self.holder.take(bytes).await) } else { None };
        self.receive(bytes).await?.map(Some).ok_or_else(cut_off)
    }

    /// `None`: the call has ended with a success.
    async fn receive(&mut self, bytes: usize) -> Result<Option<Bytes>, Status> {
        if self.unread.len() >= bytes {
            return Ok(Some(self.unread.split_to(bytes)));
        }
        let mut collected = BytesMut::with_capacity(bytes);
        loop {
            let lacking = (bytes - collected.len()).min(self.unread.len());
            collected.extend_from_slice(&self.unread.split_to(lacking));
            if collected.len() == bytes {
                return Ok(Some(collected.freeze()));
            }
            let frame = self.body.frame().await.ok_or_else(cut_off)??;
            if let Some(trailers) = frame.trailers_ref() {
                let end = Status::from_header_map(trailers).ok_or_else(cut_off)?;
                return if end.code() == Code::Ok { Ok(None) } else { Err(end) };
            }
            self.unread = frame.into_data().unwrap_or_default();
        }
    }
}

fn cut_off() -> Status {
    Status::unavailable("the answer is cut off")
}

//! Encodes the streamed answers that can have events, in the place of tonic. Its encoder keeps the buffer of its largest
//! message while a call is idle, and begins the next page while the client may not be reading.

use std::sync::Arc;
use std::task::{Poll, ready};

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream as _, StreamExt as _};
use http::{Extensions, HeaderMap};
use http_body::Frame;
use http_body_util::StreamBody;
use parking_lot::Mutex;
use reckon_api::calls::codec::{Encode, Outgoing, frame_messages, outgoing};
use tonic::body::Body;
use tonic::{Response, Status};

use crate::answer::Pages;

/// The extension of a response that replaces its body.
#[derive(Clone)]
struct HandedOver(Arc<Mutex<Option<Body>>>);

/// Leaves tonic an empty stream.
pub fn hand_over<T: Encode>(response: Response<Pages<T>>) -> Response<Pages<T>> {
    replace(response, |message| vec![outgoing(message)])
}

/// Like [`hand_over`], for pages of several messages. Each page is encoded at once, so that its share covers all of it.
pub fn hand_over_pages<T: Encode>(response: Response<Pages<Vec<T>>>) -> Response<Pages<T>> {
    replace(response, |page| page.into_iter().map(outgoing).collect())
}

pub(super) fn put_body(extensions: &mut Extensions, body: Body) {
    extensions.insert(HandedOver(Arc::new(Mutex::new(Some(body)))));
}

pub(super) fn take_body(extensions: &mut Extensions) -> Option<Body> {
    extensions.remove::<HandedOver>()?.0.lock().take()
}

fn replace<P: 'static, T: Send + 'static>(
    response: Response<Pages<P>>,
    messages_of: fn(P) -> Vec<Outgoing>,
) -> Response<Pages<T>> {
    let (metadata, pages, mut extensions) = response.into_parts();
    let body = encode(pages.map(move |page| page.map(messages_of)).boxed());
    put_body(&mut extensions, body);
    Response::from_parts(metadata, stream::empty().boxed(), extensions)
}

fn encode(pages: BoxStream<'static, Result<Vec<Outgoing>, Status>>) -> Body {
    let mut pages = Some(pages);
    let mut messages = Vec::new();
    let mut end = None;
    Body::new(StreamBody::new(stream::poll_fn(move |context| {
        // Pages that exist already share a frame.
        while let Some(open) = &mut pages
            && (messages.is_empty() || open.size_hint().0 > 0 || open.size_hint().1 == Some(0))
        {
            match ready!(open.poll_next_unpin(context)) {
                Some(Ok(page)) => messages.extend(page),
                last => {
                    end = Some(last.and_then(Result::err).unwrap_or_else(|| Status::ok("")));
                    pages = None;
                }
            }
        }
        if !messages.is_empty() {
            return Poll::Ready(Some(
                frame_messages(std::mem::take(&mut messages)).map(Frame::data),
            ));
        }
        Poll::Ready(end.take().map(|status| trailers(&status)))
    })))
}

fn trailers(status: &Status) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
}

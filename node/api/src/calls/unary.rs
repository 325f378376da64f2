//! Sends a unary call whose request is already encoded. One path serves all methods, and a retry copies no message.

use std::future::poll_fn;

use bytes::{BufMut as _, Bytes};
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderValue, Method, Uri, Version};
use http_body_util::{BodyExt as _, Full};
use tonic::body::Body;
use tonic::codec::Codec as _;
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic::transport::Error;
use tonic::{Code, Request, Status, Streaming};
use tower::Service;

use super::client::not_ready;
use super::codec::{Decode, Messages, Outgoing, WireCodec};
use crate::connect::limits::ANSWER_BYTES_MAX;
use crate::erased::{Erased, ErasedAnswer};
use crate::v1::multiplexed_item;

/// gRPC puts a flag for compression and a length before each message.
const PREFIX_BYTES: usize = 5;

/// The request of a method with one request and one answer. `node/codegen` implements it.
pub trait UnaryRequest: Send + Sync {
    type Answer: Decode;

    fn encode_call(&self) -> EncodedCall;
}

/// A call of any unary method. Clones share the request.
#[derive(Debug, Clone)]
pub struct EncodedCall {
    path: &'static str,
    /// The request with its prefix.
    body: Bytes,
    decode: fn(Bytes) -> Result<Erased, Status>,
}

impl EncodedCall {
    /// `path` is that of the method, such as `/reckon.v1.Streams/Append`.
    pub(crate) fn new<A: Decode>(path: &'static str, request: &impl prost::Message) -> Self {
        let mut body = start_body(request.encoded_len());
        request.encode_raw(&mut body);
        Self { path, body: body.into(), decode: |bytes| A::read(bytes).map(Erased::new) }
    }

    /// The size of the encoded request.
    pub const fn request_bytes(&self) -> usize {
        self.body.len() - PREFIX_BYTES
    }

    pub(crate) const fn path(&self) -> &'static str {
        self.path
    }

    /// The encoded request.
    pub(crate) fn request(&self) -> Bytes {
        self.body.slice(PREFIX_BYTES..)
    }

    /// The request as the item of a multiplexed call, if its method can be one.
    pub(crate) fn as_item(&self) -> Option<multiplexed_item::Request> {
        let is_append = self.path == "/reckon.v1.Streams/Append";
        is_append.then(|| multiplexed_item::Request::Append(self.request()))
    }

    /// Decodes the [`UnaryRequest::Answer`].
    pub(crate) fn decode(&self, answer: Bytes) -> Result<Erased, Status> {
        (self.decode)(answer)
    }

    /// Sends the call once, with the metadata of `request`. The result holds the [`UnaryRequest::Answer`].
    pub fn send<C>(self, mut channel: C, request: Request<()>) -> ErasedAnswer<'static>
    where
        C: Service<http::Request<Body>, Response = http::Response<Body>, Error = Error>,
        C: Service<http::Request<Body>, Future: Send> + Send + 'static,
    {
        Box::pin(async move {
            poll_fn(|context| channel.poll_ready(context)).await.map_err(not_ready)?;
            let decode = self.decode;
            let response = channel.call(self.into_http(request)).await;
            let response = response.map_err(|error| Status::from_error(error.into()))?;
            decode(read_answer(response).await?)
        })
    }

    fn into_http(self, request: Request<()>) -> http::Request<Body> {
        // Unlike tonic's body, this one ends with its data, which saves a frame. `map_frame` hides its length from
        // hyper, which would add the header `content-length`.
        let body = Full::new(self.body).map_frame(|frame| frame);
        let mut http = http::Request::new(Body::new(body));
        *http.method_mut() = Method::POST;
        *http.version_mut() = Version::HTTP_2;
        *http.uri_mut() = Uri::from_static(self.path);
        let (metadata, _extensions, ()) = request.into_parts();
        let headers = http.headers_mut();
        *headers = metadata.into_headers();
        headers.insert(TE, HeaderValue::from_static("trailers"));
        headers.insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
        http
    }
}

fn start_body(request_bytes: usize) -> Vec<u8> {
    let mut body = Vec::with_capacity(PREFIX_BYTES + request_bytes);
    body.put_u8(0);
    // A node refuses a much smaller length, and reads no further.
    body.put_u32(u32::try_from(request_bytes).unwrap_or(u32::MAX));
    body
}

/// Returns the message, or the status in the headers or in the trailers.
async fn read_answer(response: http::Response<Body>) -> Result<Bytes, Status> {
    let missing = || Status::internal("Missing response message.");
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() == Code::Ok => return Err(missing()),
        Some(status) => return Err(status),
        None => {}
    }
    let decoder = WireCodec::<Outgoing, Bytes>::new(Messages::One, Messages::One).decoder();
    let status = response.status();
    let body = response.into_body();
    let mut messages = Streaming::new_response(decoder, body, status, None, Some(ANSWER_BYTES_MAX));
    let message = messages.message().await?.ok_or_else(missing)?;
    messages.trailers().await?;
    Ok(message)
}

/// Implements [`UnaryRequest`] for each line `"path" Request => Answer,`.
macro_rules! unary_requests {
    ($($path:literal $request:ty => $answer:ty,)+) => {$(
        impl $crate::calls::unary::UnaryRequest for $request {
            type Answer = $answer;

            fn encode_call(&self) -> $crate::calls::unary::EncodedCall {
                $crate::calls::unary::EncodedCall::new::<$answer>($path, self)
            }
        }
    )+};
}
pub(crate) use unary_requests;

#[cfg(test)]
mod tests {
    use std::future::ready;

    use http::{HeaderMap, StatusCode};
    use tonic::codegen::Body as _;

    use super::*;
    use crate::v1;

    const REQUEST: v1::CheckpointRequest = v1::CheckpointRequest { wait: true };
    /// A `CheckpointResponse` with the seal 7.
    const ANSWER: &[u8] = &[0, 0, 0, 0, 2, 8, 7];

    fn response(data: &'static [u8], status: &Status) -> http::Response<Body> {
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).unwrap();
        let body = Full::new(Bytes::from_static(data)).with_trailers(ready(Some(Ok(trailers))));
        http::Response::new(Body::new(body))
    }

    async fn receive(response: http::Response<Body>) -> Result<v1::CheckpointResponse, Status> {
        let mut response = Some(response);
        let channel = tower::service_fn(move |_| ready(Ok(response.take().unwrap())));
        Ok(REQUEST.encode_call().send(channel, Request::new(())).await?.restore())
    }

    #[tokio::test]
    async fn request_is_one_frame_without_a_length() {
        let mut request = Request::new(());
        request.metadata_mut().insert("note", "kept".parse().unwrap());
        let (head, mut body) = REQUEST.encode_call().into_http(request).into_parts();
        assert_eq!(head.method, Method::POST);
        assert_eq!(head.uri, "/reckon.v1.Cluster/Checkpoint");
        assert_eq!(head.headers["note"], "kept");
        assert_eq!(head.headers["te"], "trailers");
        assert_eq!(head.headers["content-type"], "application/grpc");
        assert_eq!(body.size_hint().exact(), None);
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(data, [0, 0, 0, 0, 2, 8, 1].as_slice());
        assert!(body.is_end_stream());
    }

    #[tokio::test]
    async fn answer_is_decoded() {
        assert_eq!(receive(response(ANSWER, &Status::ok(""))).await.unwrap().seal, 7);
    }

    #[tokio::test]
    async fn each_form_of_failure_keeps_its_code() {
        let of_proxy = http::Response::builder().status(StatusCode::SERVICE_UNAVAILABLE);
        for (form, response, code) in [
            ("only headers", Status::aborted("").into_http(), Code::Aborted),
            ("only trailers", response(&[], &Status::aborted("")), Code::Aborted),
            ("after the answer", response(ANSWER, &Status::aborted("")), Code::Aborted),
            ("success in the headers", Status::ok("").into_http(), Code::Internal),
            ("success without an answer", response(&[], &Status::ok("")), Code::Internal),
            ("undecodable", response(&[0, 0, 0, 0, 1, 8], &Status::ok("")), Code::Internal),
            ("too large", response(&[0, 1, 0, 0, 1], &Status::ok("")), Code::OutOfRange),
            ("status of HTTP", of_proxy.body(Body::empty()).unwrap(), Code::Unavailable),
        ] {
            assert_eq!(receive(response).await.unwrap_err().code(), code, "{form}");
        }
    }
}

//! Answers the calls that have one request.

use std::any::Any;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use http_body_util::BodyExt as _;
use tokio_stream::{Stream, StreamExt as _};
use tonic::body::Body;
use tonic::codec::EnabledCompressionEncodings;
use tonic::codegen::{Body as HttpBody, StdError};
use tonic::server::Grpc;
use tonic::{Request, Response, Status};

use super::codec::{Decode, Encode, Messages, Outgoing, WireCodec, outgoing};

/// The result of a generated server.
pub type HttpAnswer = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

type Answering<'a, A> = BoxFuture<'a, Result<Response<A>, Status>>;
type Method<T, M, A> = for<'a> fn(&'a T, Request<M>) -> Answering<'a, A>;
type Handler<A> = Box<dyn FnMut(Request<Bytes>) -> Answering<'static, A> + Send>;
type OutgoingStream = BoxStream<'static, Result<Outgoing, Status>>;

/// The settings of a generated server, under their names there.
#[derive(Debug, Clone, Copy, Default)]
pub struct Settings {
    pub accept_compression_encodings: EnabledCompressionEncodings,
    pub send_compression_encodings: EnabledCompressionEncodings,
    pub max_decoding_message_size: Option<usize>,
    pub max_encoding_message_size: Option<usize>,
}

impl Settings {
    pub fn unary<T: Send + Sync + 'static, M: Decode, A: Encode>(
        self,
        request: http::Request<Body>,
        service: &Arc<T>,
        method: Method<T, M, A>,
    ) -> HttpAnswer {
        self.answer_once(request, handler(service, method, outgoing))
    }

    pub fn server_streaming<T: Send + Sync + 'static, M: Decode, A: Encode, S>(
        self,
        request: http::Request<Body>,
        service: &Arc<T>,
        method: Method<T, M, S>,
    ) -> HttpAnswer
    where
        S: Stream<Item = Result<A, Status>> + Send + 'static,
    {
        let erase = |answers: S| -> OutgoingStream { Box::pin(answers.map(|it| it.map(outgoing))) };
        self.answer_with_stream(request, handler(service, method, erase))
    }

    fn answer_once(self, request: http::Request<Body>, handler: Handler<Outgoing>) -> HttpAnswer {
        let handler = Once(handler);
        Box::pin(async move { Ok(self.server(Messages::One).unary(handler, request).await) })
    }

    fn answer_with_stream(
        self,
        request: http::Request<Body>,
        handler: Handler<OutgoingStream>,
    ) -> HttpAnswer {
        let handler = Streamed(handler);
        Box::pin(
            async move { Ok(self.server(Messages::Many).server_streaming(handler, request).await) },
        )
    }

    fn server(self, answers: Messages) -> Grpc<WireCodec<Outgoing, Bytes>> {
        Grpc::new(WireCodec::new(answers, Messages::One))
            .apply_compression_config(
                self.accept_compression_encodings,
                self.send_compression_encodings,
            )
            .apply_max_message_size_config(
                self.max_decoding_message_size,
                self.max_encoding_message_size,
            )
    }
}

/// A generated server accepts any body. That of tonic passes unchanged.
pub fn erase_body<B: HttpBody<Error: Into<StdError>> + Send + 'static>(mut body: B) -> Body {
    if let Some(body) = (&mut body as &mut dyn Any).downcast_mut::<Body>() {
        return std::mem::take(body);
    }
    Body::new(body.map_frame(|frame| frame.map_data(into_bytes)))
}

fn into_bytes(mut data: impl Buf) -> Bytes {
    data.copy_to_bytes(data.remaining())
}

/// Decodes a request, calls the method, and erases the type of its answer.
fn handler<T: Send + Sync + 'static, M: Decode, A: 'static, E: 'static>(
    service: &Arc<T>,
    method: Method<T, M, A>,
    erase: fn(A) -> E,
) -> Handler<E> {
    let service = Arc::clone(service);
    Box::new(move |request| {
        let service = Arc::clone(&service);
        Box::pin(async move {
            let answering = method(&service, decode(request)?);
            Ok(answering.await?.map(erase))
        })
    })
}

fn decode<M: Decode>(request: Request<Bytes>) -> Result<Request<M>, Status> {
    let (metadata, extensions, bytes) = request.into_parts();
    Ok(Request::from_parts(metadata, extensions, M::read(bytes)?))
}

struct Once(Handler<Outgoing>);

impl tonic::server::UnaryService<Bytes> for Once {
    type Response = Outgoing;
    type Future = Answering<'static, Outgoing>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        (self.0)(request)
    }
}

struct Streamed(Handler<OutgoingStream>);

impl tonic::server::ServerStreamingService<Bytes> for Streamed {
    type Response = Outgoing;
    type ResponseStream = OutgoingStream;
    type Future = Answering<'static, OutgoingStream>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        (self.0)(request)
    }
}

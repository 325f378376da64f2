//! The path that all unary calls of the generated clients and servers share.
//!
//! tonic's own path is generic over both messages and the handler, so each method would have its copy of the framing,
//! the limits and the trailers. Here tonic sees one pair of types. `build.rs` puts these functions into the generated code.

use bytes::{Buf as _, Bytes};
use futures::future::BoxFuture;
use http::uri::PathAndQuery;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::{Body as HttpBody, StdError};
use tonic::server::UnaryService;
use tonic::{Request, Response, Status};

/// A request or answer of a unary call. Its methods are not generic, so only this crate compiles them.
pub(crate) trait UnaryMessage: Send + Sync + 'static {
    fn write(&self, buffer: &mut EncodeBuf<'_>);

    fn read(bytes: Bytes) -> Result<Self, Status>
    where
        Self: Sized;
}

macro_rules! unary_messages {
    ($($message:ident)+) => {$(
        impl UnaryMessage for crate::v1::$message {
            fn write(&self, buffer: &mut EncodeBuf<'_>) {
                prost::Message::encode(self, buffer).expect("the buffer grows");
            }

            fn read(bytes: Bytes) -> Result<Self, Status> {
                prost::Message::decode(bytes).map_err(|error| undecodable(&error))
            }
        }
    )+};
}

include!(concat!(env!("OUT_DIR"), "/unary_messages.rs"));

type Outgoing = Box<dyn UnaryMessage>;
type Answering = BoxFuture<'static, Result<Response<Outgoing>, Status>>;

/// Encodes any message, and passes received bytes on without a copy.
#[derive(Debug)]
pub(crate) struct UnaryCodec;

/// Sends a request, and decodes its answer.
pub(crate) async fn call<C, M: UnaryMessage, T: UnaryMessage>(
    client: &mut tonic::client::Grpc<C>,
    request: Request<M>,
    path: PathAndQuery,
    codec: UnaryCodec,
) -> Result<Response<T>, Status>
where
    C: GrpcService<Body, ResponseBody: HttpBody<Error: Into<StdError>> + Send + 'static>,
{
    let response = client.unary(request.map(outgoing), path, codec).await?;
    let (metadata, bytes, extensions) = response.into_parts();
    Ok(Response::from_parts(metadata, T::read(bytes)?, extensions))
}

/// Decodes a request, and answers it with `method`.
pub(crate) fn serve<M, S, B>(
    server: &mut tonic::server::Grpc<UnaryCodec>,
    mut method: S,
    request: http::Request<B>,
) -> impl Future<Output = http::Response<Body>>
where
    M: UnaryMessage,
    S: UnaryService<M, Response: UnaryMessage, Future: Send + 'static> + Send + 'static,
    B: HttpBody<Error: Into<StdError> + Send> + Send + 'static,
{
    let handler = Handler(Box::new(move |request| {
        let (metadata, extensions, bytes) = request.into_parts();
        let answering = method.call(Request::from_parts(metadata, extensions, M::read(bytes)?));
        Ok(Box::pin(async move { Ok(answering.await?.map(outgoing)) }))
    }));
    server.unary(handler, request)
}

fn outgoing(message: impl UnaryMessage) -> Outgoing {
    Box::new(message)
}

/// The status that gRPC prescribes for a message that cannot be parsed.
fn undecodable(error: &prost::DecodeError) -> Status {
    Status::internal(error.to_string())
}

/// Begins to answer a request. Fails if the request cannot be decoded.
struct Handler(Box<dyn FnMut(Request<Bytes>) -> Result<Answering, Status> + Send>);

impl UnaryService<Bytes> for Handler {
    type Response = Outgoing;
    type Future = Answering;

    fn call(&mut self, request: Request<Bytes>) -> Answering {
        (self.0)(request).unwrap_or_else(|status| Box::pin(std::future::ready(Err(status))))
    }
}

impl Codec for UnaryCodec {
    type Encode = Outgoing;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for UnaryCodec {
    type Item = Outgoing;
    type Error = Status;

    fn encode(&mut self, message: Outgoing, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.write(buffer);
        Ok(())
    }
}

impl Decoder for UnaryCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use tonic::Code;

    use super::*;
    use crate::v1;

    /// Sends a message to a method that expects an `M`, and returns it with its metadata.
    async fn echo<M: UnaryMessage, T: UnaryMessage>(
        request: Request<impl UnaryMessage>,
    ) -> Result<Response<T>, Status> {
        let method = tower::service_fn(|request: Request<M>| async move {
            let (metadata, extensions, message) = request.into_parts();
            Ok(Response::from_parts(metadata, message, extensions))
        });
        let server = tower::service_fn(|request: http::Request<Body>| async move {
            let mut server = tonic::server::Grpc::new(UnaryCodec);
            Ok::<_, Infallible>(serve(&mut server, method, request).await)
        });
        let path = PathAndQuery::from_static("/Test/Echo");
        call(&mut tonic::client::Grpc::new(server), request, path, UnaryCodec).await
    }

    /// Its first field is a number, and that of a `GetLinkRequest` is a text.
    type Switch = v1::CheckpointRequest;

    #[tokio::test]
    async fn messages_and_metadata_pass_both_ways() {
        // The default has no bytes.
        for wait in [true, false] {
            let mut request = Request::new(Switch { wait });
            request.metadata_mut().insert("note", "kept".parse().unwrap());
            let response = echo::<Switch, Switch>(request).await.unwrap();
            assert_eq!(response.metadata().get("note").unwrap(), "kept");
            assert_eq!(response.into_inner(), Switch { wait });
        }
    }

    #[tokio::test]
    async fn undecodable_request_or_answer_names_its_message() {
        let request = || Request::new(Switch { wait: true });
        let of_server = echo::<v1::GetLinkRequest, Switch>(request()).await.unwrap_err();
        let of_client = echo::<Switch, v1::GetLinkRequest>(request()).await.unwrap_err();
        for status in [of_server, of_client] {
            assert_eq!(status.code(), Code::Internal);
            assert!(status.message().contains("GetLinkRequest"), "{status}");
        }
    }

    /// A new version of tonic may generate other text. Its methods would still work, with a copy of the path each.
    #[test]
    fn every_generated_method_shares_the_path() {
        let generated = include_str!(concat!(env!("OUT_DIR"), "/reckon.v1.rs"));
        assert!(generated.contains("unary::call(") && generated.contains("unary::serve("));
        assert!(!generated.contains(".unary("), "update SHARED_CALLS in build.rs");
    }
}

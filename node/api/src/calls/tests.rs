use std::sync::Arc;

use futures::{future, stream};
use http_body_util::{BodyExt as _, Full};
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Code, GrpcMethod, Request, Response, Status};

use super::client;
use super::codec::{Decode, Encode, outgoing};
use super::server::{Settings, erase_body};
use crate::v1;

const PATH: &str = "/test.Mirror/Echo";

/// Its first field is a number, and that of a `GetLinkRequest` is a text.
type Switch = v1::CheckpointRequest;

const ON: Switch = Switch { wait: true };

/// Sends a message to a method that expects an `M`, and returns it with its metadata.
async fn echo<M: Decode + Encode, A: Decode>(
    settings: Settings,
    request: Request<Switch>,
) -> Result<Response<A>, Status> {
    let server = tower::service_fn(|request: http::Request<Body>| {
        let named = request.extensions().get::<GrpcMethod>().unwrap();
        assert_eq!((named.service(), named.method()), ("test.Mirror", "Echo"));
        settings.unary(request.map(erase_body), &Arc::new(()), |(), request: Request<M>| {
            let (metadata, extensions, message) = request.into_parts();
            Box::pin(future::ok(Response::from_parts(metadata, message, extensions)))
        })
    });
    client::decode(client::unary(&mut Grpc::new(server), request.map(outgoing), PATH).await?)
}

#[tokio::test]
async fn messages_and_metadata_pass_both_ways() {
    // The default has no bytes.
    for wait in [true, false] {
        let mut request = Request::new(Switch { wait });
        request.metadata_mut().insert("note", "kept".parse().unwrap());
        let response = echo::<Switch, Switch>(Settings::default(), request).await.unwrap();
        assert_eq!(response.metadata().get("note").unwrap(), "kept");
        assert_eq!(response.into_inner(), Switch { wait });
    }
}

#[tokio::test]
async fn undecodable_request_or_answer_names_its_message() {
    let settings = Settings::default();
    let of_server = echo::<v1::GetLinkRequest, Switch>(settings, Request::new(ON)).await;
    let of_client = echo::<Switch, v1::GetLinkRequest>(settings, Request::new(ON)).await;
    for status in [of_server.unwrap_err(), of_client.unwrap_err()] {
        assert_eq!(status.code(), Code::Internal);
        assert!(status.message().contains("GetLinkRequest"), "{status}");
    }
}

#[tokio::test]
async fn limits_of_the_server_apply() {
    for (settings, direction) in [
        (Settings { max_decoding_message_size: Some(1), ..Settings::default() }, "decoded"),
        (Settings { max_encoding_message_size: Some(1), ..Settings::default() }, "encoded"),
    ] {
        let status = echo::<Switch, Switch>(settings, Request::new(ON)).await.unwrap_err();
        assert!(status.message().contains(&format!("{direction} message length")), "{status}");
    }
}

#[tokio::test]
async fn stream_delivers_its_messages_before_its_error() {
    let server = tower::service_fn(|request| {
        Settings::default().server_streaming(
            request,
            &Arc::new(()),
            |(), request: Request<Switch>| {
                let answers =
                    [Ok(request.into_inner()), Ok(Switch::default()), Err(Status::aborted(""))];
                Box::pin(future::ok(Response::new(stream::iter(answers))))
            },
        )
    });
    let request = Request::new(outgoing(ON));
    let response = client::server_streaming(&mut Grpc::new(server), request, PATH).await;
    let mut answers = response.unwrap().into_inner();
    assert_eq!(answers.message().await.unwrap(), Some(ON));
    assert_eq!(answers.message().await.unwrap(), Some(Switch::default()));
    assert_eq!(answers.message().await.unwrap_err().code(), Code::Aborted);
}

#[tokio::test]
async fn body_of_another_server_keeps_its_bytes() {
    let body = erase_body(Full::new(b"message".as_slice()));
    assert_eq!(body.collect().await.unwrap().to_bytes(), "message");
}

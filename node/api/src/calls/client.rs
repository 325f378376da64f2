//! Sends the calls that have one request. `path` is that of the method, such as `/reckon.v1.Streams/Append`.

use bytes::Bytes;
use http::uri::PathAndQuery;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};
use tonic::codegen::{Body as HttpBody, StdError};
use tonic::{GrpcMethod, Request, Response, Status, Streaming};

use super::codec::{Decode, Messages, Outgoing, WireCodec};

/// Returns the answer for [`decode`].
pub async fn unary<C>(
    client: &mut Grpc<C>,
    mut request: Request<Outgoing>,
    path: &'static str,
) -> Result<Response<Bytes>, Status>
where
    C: GrpcService<Body, ResponseBody: HttpBody<Error: Into<StdError>> + Send + 'static>,
{
    client.ready().await.map_err(not_ready)?;
    let path = name_method(&mut request, path);
    client.unary(request, path, WireCodec::new(Messages::One, Messages::One)).await
}

pub fn decode<A: Decode>(response: Response<Bytes>) -> Result<Response<A>, Status> {
    let (metadata, bytes, extensions) = response.into_parts();
    Ok(Response::from_parts(metadata, A::read(bytes)?, extensions))
}

pub async fn server_streaming<C, A: Decode>(
    client: &mut Grpc<C>,
    mut request: Request<Outgoing>,
    path: &'static str,
) -> Result<Response<Streaming<A>>, Status>
where
    C: GrpcService<Body, ResponseBody: HttpBody<Error: Into<StdError>> + Send + 'static>,
{
    client.ready().await.map_err(not_ready)?;
    let path = name_method(&mut request, path);
    client.server_streaming(request, path, WireCodec::new(Messages::One, Messages::Many)).await
}

/// The same status as in the methods that tonic generates.
pub(super) fn not_ready(error: impl Into<StdError>) -> Status {
    Status::unknown(format!("Service was not ready: {}", error.into()))
}

/// Interceptors find the method in the extensions of the request.
fn name_method(request: &mut Request<Outgoing>, path: &'static str) -> PathAndQuery {
    let (service, method) = path[1..].split_once('/').expect("a path names service and method");
    request.extensions_mut().insert(GrpcMethod::new(service, method));
    PathAndQuery::from_static(path)
}

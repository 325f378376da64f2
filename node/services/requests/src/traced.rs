//! A server span for each call on the client port. It ends with the headers of the answer, so that of a stream covers
//! only its beginning.

use std::task::{Context, Poll};

use futures::future::{BoxFuture, Either};
use http::{Request, Response};
use reckon_api::Reason;
use reckon_api::trace::{TRACE_HEADER, TraceParent};
use reckon_telemetry::{Span, SpanKind};
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Status};
use tower::Service;

/// A gRPC server whose handlers see the span of their call in the header `traceparent`.
#[derive(Debug, Clone)]
pub struct Traced<S>(pub S);

impl<S: NamedService> NamedService for Traced<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Traced<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Future: Send + 'static>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let parent = || TraceParent::of_header(request.headers().get(TRACE_HEADER)?.as_bytes());
        let Some(mut span) = begin_call(request.uri().path(), parent) else {
            return Either::Left(self.0.call(request));
        };
        request.headers_mut().insert(TRACE_HEADER, span.context().to_header());
        let answering = self.0.call(request);
        Either::Right(Box::pin(async move {
            let answer = answering.await?;
            if let Some(status) = Status::from_header_map(answer.headers()) {
                record_refusal(&mut span, &status);
            }
            Ok(answer)
        }))
    }
}

/// Begins the span of a call to the method with this path.
pub fn begin_call(path: &str, parent: impl FnOnce() -> Option<TraceParent>) -> Option<Span> {
    let method = || path.trim_start_matches('/').to_owned();
    let mut span = Span::begin(method, SpanKind::Server, parent)?;
    span.set("rpc.system.name", "grpc");
    span.set("rpc.method", method());
    Some(span)
}

/// Adds the reason of a refusal. Only a fault of the store makes the span fail: a conflict is an ordinary answer.
pub fn record_refusal(span: &mut Span, status: &Status) {
    if status.code() == Code::Ok {
        return;
    }
    let reason = Reason::of(status).map_or("OTHER", Reason::as_str);
    span.set("reckon.reason", reason);
    let faults = [
        Code::Unknown,
        Code::DeadlineExceeded,
        Code::Unimplemented,
        Code::Internal,
        Code::Unavailable,
        Code::DataLoss,
    ];
    if faults.contains(&status.code()) {
        span.fail(reason);
    }
}

//! A receiver of OTLP over HTTP and gRPC, and of the requests of a sink.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::http::HeaderMap;
use axum::routing::post;
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::trace::v1::Span;
use parking_lot::Mutex;
use prost::Message as _;
use reckon_testkit::eventually;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

/// The collector accepts spans only from a program with these variables. The empty one counts as absent.
pub const CREDENTIALS: [(&str, &str); 2] =
    [("OTEL_EXPORTER_OTLP_HEADERS", "api-key=a%20b"), ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "")];

#[derive(Debug, Default)]
pub struct Collector {
    pub spans: Mutex<Vec<Span>>,
    /// The requests with logs, as debug text.
    pub logs: Mutex<String>,
    /// The headers of the requests to `/sink`.
    pub deliveries: Mutex<Vec<HeaderMap>>,
}

async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    (listener, url)
}

impl Collector {
    /// Returns the URL.
    pub async fn serve_http(self: &Arc<Self>) -> String {
        let (listener, url) = listen().await;
        let [for_spans, for_logs, for_sink] = [(); 3].map(|()| Arc::clone(self));
        let spans = move |headers: HeaderMap, body: Bytes| async move {
            assert_eq!(headers["api-key"], "a b");
            for_spans.add(ExportTraceServiceRequest::decode(body).unwrap());
        };
        let logs = move |body: Bytes| async move {
            let text = format!("{:?}", ExportLogsServiceRequest::decode(body).unwrap());
            for_logs.logs.lock().push_str(&text);
        };
        let sink = move |headers| async move { for_sink.deliveries.lock().push(headers) };
        let routes = Router::new().route("/v1/traces", post(spans)).route("/v1/logs", post(logs));
        tokio::spawn(axum::serve(listener, routes.route("/sink", post(sink))).into_future());
        url
    }

    /// Returns the URL.
    pub async fn serve_grpc(self: &Arc<Self>) -> String {
        let (listener, url) = listen().await;
        let server = Server::builder().add_service(TraceServiceServer::from_arc(Arc::clone(self)));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        url
    }

    fn add(&self, request: ExportTraceServiceRequest) {
        let scopes = request.resource_spans.into_iter().flat_map(|it| it.scope_spans);
        self.spans.lock().extend(scopes.flat_map(|it| it.spans));
    }

    /// Waits until the chain of parents from one span to another has arrived. Returns the names, without that of `root`.
    pub async fn path(&self, leaf: [u8; 8], root: [u8; 8]) -> Vec<String> {
        eventually("the spans arrive", || async {
            let (spans, mut names, mut next) = (self.spans.lock(), Vec::new(), leaf.to_vec());
            while next != root {
                let span = spans.iter().find(|span| span.span_id == next)?;
                names.insert(0, span.name.clone());
                next.clone_from(&span.parent_span_id);
            }
            Some(names)
        })
        .await
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        assert_eq!(request.metadata().get("api-key").unwrap(), "a b");
        self.add(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

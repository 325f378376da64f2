//! The HTTP routes by which health checks and test fixtures wait for KurrentDB. They need no credentials.

use axum::response::IntoResponse;
use axum::routing::{any, get};
use http::{Request, StatusCode, Uri, Version, header};
use reckon_member::node::Node;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::service::Routes;

use crate::discovery::{VERSION, serves};

const LIVE: &str = "/health/live";
const PING: &str = "/ping";
const INFO: &str = "/info";
const UNKNOWN: &str = "/";

/// Adds the routes to those of the client port.
pub fn add_probes(routes: &mut Routes, node: &Node) {
    let (of_live, of_info, paths) = (node.clone(), node.clone(), routes.axum_router_mut());
    let unknown =
        (StatusCode::NOT_FOUND, "This port serves gRPC, /health/live, /ping and /info.\n");
    *paths = std::mem::take(paths)
        .route(LIVE, get(async move |uri: Uri| liveness(&of_live, &uri)))
        .route(PING, get(async || as_json(&json!({"text": "Ping request successfully handled"}))))
        .route(INFO, get(async move || as_json(&info(&of_info))))
        .route(UNKNOWN, any(unknown));
}

/// Keeps HTTP/1 away from the gRPC services. Any web page can make a browser send such a request to a local store.
pub fn confine_http1(mut request: Request<Body>) -> Request<Body> {
    if request.version() < Version::HTTP_2 && ![LIVE, PING, INFO].contains(&request.uri().path()) {
        *request.uri_mut() = Uri::from_static(UNKNOWN);
    }
    request
}

/// Some load balancers accept only 200, which they request by `liveCode`.
fn liveness(node: &Node, uri: &Uri) -> StatusCode {
    if !serves(node) {
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    let mut parameters = uri.query().unwrap_or_default().split('&');
    let asked = parameters.find_map(|it| it.strip_prefix("liveCode=")?.parse().ok());
    asked.filter(StatusCode::is_success).unwrap_or(StatusCode::NO_CONTENT)
}

/// As in gossip, each node that serves calls is a leader.
fn info(node: &Node) -> Value {
    let is_secured = node.options().security.status().is_some();
    json!({
        "dbVersion": VERSION,
        "esVersion": VERSION,
        "state": if serves(node) { "leader" } else { "unknown" },
        "features": {"projections": false, "userManagement": false, "atomPub": false},
        "authentication": {"type": if is_secured { "internal" } else { "insecure" }, "properties": {}},
    })
}

fn as_json(value: &Value) -> impl IntoResponse + use<> {
    ([(header::CONTENT_TYPE, "application/json")], value.to_string())
}

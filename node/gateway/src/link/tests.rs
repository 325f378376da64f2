use std::convert::Infallible;
use std::net::Ipv4Addr;

use bytes::Bytes;
use futures::{FutureExt as _, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use reckon_api::Reason;
use reckon_api::proxy::LEADER_SERVICE;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tonic_health::ServingStatus;
use tonic_health::server::{HealthReporter, health_reporter};
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

use super::*;
use crate::server::{Proxy, serve};

const PATIENCE: Duration = Duration::from_secs(30);

/// A node that answers health checks, and refuses other calls with its reason.
struct Mock {
    health: BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>,
    checked: Arc<Notify>,
    reason: Reason,
}

impl Proxy for Mock {
    type Links = ();

    async fn answer(&self, (): &(), request: Request<Body>) -> Response<Body> {
        if request.uri().path() == "/" {
            return self.reason.plain("").into_http();
        }
        if request.uri().path() == "/endless" {
            let frames = stream::pending::<Result<Frame<Bytes>, Status>>();
            return Response::new(Body::new(StreamBody::new(frames)));
        }
        self.checked.notify_one();
        self.health.clone().oneshot(request).await.unwrap()
    }
}

fn listen() -> (TcpListener, String) {
    let listener = reckon_api::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

async fn start(leads: ServingStatus, reason: Reason) -> (String, HealthReporter, Arc<Notify>) {
    let ((reporter, health), (listener, address)) = (health_reporter(), listen());
    reporter.set_service_status(LEADER_SERVICE, leads).await;
    let checked = Arc::new(Notify::new());
    let mock = Mock { health: BoxCloneSyncService::new(health), checked: checked.clone(), reason };
    tokio::spawn(async move { serve(mock, &[listener], None, std::future::pending()).await });
    (address, reporter, checked)
}

fn link(addresses: &[String]) -> Arc<Link> {
    Link::new(Arc::new(Target::new("orders", addresses, None).unwrap()))
}

async fn call(link: &Arc<Link>) -> Reason {
    let answer = link.pass(Request::new(Body::empty()), TokenOwner::Caller).await;
    Reason::of(&Status::from_header_map(answer.headers()).unwrap()).unwrap()
}

async fn call_until(link: &Arc<Link>, reason: Reason) {
    let calling = async {
        while call(link).await != reason {
            tokio::time::sleep(limits::RETRY_PAUSE).await;
        }
    };
    tokio::time::timeout(PATIENCE, calling).await.unwrap();
}

#[tokio::test]
async fn search_passes_hung_node_after_caller_left() {
    let (_listener, hung) = listen();
    let (leader, _, checked) = start(ServingStatus::Serving, Reason::Revoked).await;
    assert!(call(&link(&[hung, leader])).now_or_never().is_none());
    tokio::time::timeout(PATIENCE, checked.notified()).await.unwrap();
}

#[tokio::test]
async fn unready_node_is_left_without_a_call() {
    let (old, health, _) = start(ServingStatus::Serving, Reason::NotReady).await;
    let (new, _, checked) = start(ServingStatus::NotServing, Reason::Revoked).await;
    let link = link(&[old, new]);
    call_until(&link, Reason::NotReady).await;
    for service in ["", LEADER_SERVICE] {
        health.set_service_status(service, ServingStatus::NotServing).await;
    }
    tokio::time::timeout(PATIENCE, checked.notified()).await.unwrap();
    call_until(&link, Reason::Revoked).await;
}

#[tokio::test]
async fn healthy_looking_node_without_quorum_is_left() {
    let (cut_off, ..) = start(ServingStatus::Serving, Reason::NoQuorum).await;
    let (other, ..) = start(ServingStatus::NotServing, Reason::Revoked).await;
    call_until(&link(&[cut_off, other]), Reason::Revoked).await;
}

#[tokio::test]
async fn only_first_open_answers_have_wide_windows() {
    let (leader, ..) = start(ServingStatus::Serving, Reason::Revoked).await;
    let link = link(&[leader]);
    let request = || Request::post("/endless").body(Body::empty()).unwrap();
    let open = || link.pass(request(), TokenOwner::Caller);
    let mut unread = Vec::new();
    for _ in 0..limits::WIDE_CALLS_MAX {
        drop(open().await);
        unread.push(open().await);
    }
    assert!(link.narrow.open_node().is_none());
    unread.push(open().await);
    assert!(link.narrow.open_node().is_some());
}

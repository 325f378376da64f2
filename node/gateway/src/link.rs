//! The connections on which the calls of one client reach one store. Each moves to the leader.

use std::sync::{Arc, Weak};
use std::time::Duration;

use http::{HeaderValue, Request, Response};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use reckon_api::proxy::{AUTHORITY_HEADER, GOSSIP_PATH, PROXY_HEADER};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::body::Body;

use crate::answer::{self, TokenOwner};
use crate::limits;
use crate::target::{Fitness, Node, Target, unreachable};

/// The way to a store. All calls of a connection have the same window, so there is one connection for each size.
#[derive(Debug)]
pub struct Link {
    wide: Arc<Route>,
    narrow: Arc<Route>,
}

/// It connects for the first call.
#[derive(Debug)]
struct Route {
    target: Arc<Target>,
    window_bytes: u32,
    current: Mutex<Option<Current>>,
    /// Locked while a call connects. It has the last failure with its time, which the waiting calls share.
    connecting: tokio::sync::Mutex<Option<(Instant, Status)>>,
}

#[derive(Debug)]
struct Current {
    node: Node,
    /// Whether a call has begun since the last review.
    is_used: bool,
    _reviews: AbortOnDropHandle<()>,
}

impl Link {
    pub fn new(target: Arc<Target>) -> Arc<Self> {
        let wide = Route::new(Arc::clone(&target), limits::CALL_WINDOW_BYTES);
        Arc::new(Self { wide, narrow: Route::new(target, limits::NARROW_WINDOW_BYTES) })
    }

    pub fn target(&self) -> &Arc<Target> {
        &self.wide.target
    }

    /// Passes a call to the store, and returns its answer or the refusal of the proxy.
    pub async fn pass(&self, request: Request<Body>, owner: TokenOwner) -> Response<Body> {
        let path = request.uri().path();
        let is_kurrentdb = path.starts_with("/event_store.") || path.starts_with("/kurrentdb.");
        // Appends have small answers, and are cheaper together on one connection.
        let response = if path.ends_with("/Append") {
            self.wide.send(request, owner).await
        } else if let Ok(slot) = Arc::clone(&self.target().wide_calls).try_acquire_owned() {
            let hold_slot = move |frame| {
                let _held = &slot;
                frame
            };
            self.wide.send(request, owner).await.map(|body| Body::new(body.map_frame(hold_slot)))
        } else {
            self.narrow.send(request, owner).await
        };
        if is_kurrentdb { answer::without_reasons(response) } else { response }
    }
}

impl Route {
    fn new(target: Arc<Target>, window_bytes: u32) -> Arc<Self> {
        Arc::new(Self {
            target,
            window_bytes,
            current: Mutex::default(),
            connecting: tokio::sync::Mutex::default(),
        })
    }

    async fn send(
        self: &Arc<Self>,
        mut request: Request<Body>,
        owner: TokenOwner,
    ) -> Response<Body> {
        request.headers_mut().insert(PROXY_HEADER, HeaderValue::from_static("1"));
        if request.uri().path() == GOSSIP_PATH
            && let Some(Ok(authority)) = request.uri().authority().map(|it| it.as_str().parse())
        {
            // A sidecar in front of a gateway has set it already.
            request.headers_mut().entry(AUTHORITY_HEADER).or_insert(authority);
        }
        let began = Instant::now();
        loop {
            let node = match self.open_node() {
                Some(node) => Ok(node),
                None => Box::pin(self.connect()).await,
            };
            let refusal = match node {
                Err(refusal) => refusal,
                Ok(node) => match (Arc::clone(&node.lacks_quorum), node.send(request).await) {
                    (lacks_quorum, Ok(response)) => {
                        return answer::convert(response, owner, lacks_quorum);
                    }
                    (_, Err(mut failed)) => {
                        let Some(unsent) = failed.take_message() else {
                            return answer::broken(failed.error()).into_http();
                        };
                        request = unsent;
                        unreachable(self.target.name(), &failed.error().to_string())
                    }
                },
            };
            if began.elapsed() >= limits::CONNECT_WAIT {
                return refusal.into_http();
            }
            tokio::time::sleep(limits::RETRY_PAUSE).await;
        }
    }

    /// The node for a call, unless its connection is closed.
    fn open_node(&self) -> Option<Node> {
        let mut current = self.current.lock();
        let current = current.as_mut().filter(|current| !current.node.is_closed())?;
        current.is_used = true;
        Some(current.node.clone())
    }

    async fn connect(self: &Arc<Self>) -> Result<Node, Status> {
        let began = Instant::now();
        let mut last_failure = self.connecting.lock().await;
        if let Some(node) = self.open_node() {
            return Ok(node);
        }
        if let Some((_, failure)) = last_failure.as_ref().filter(|(at, _)| *at >= began) {
            return Err(failure.clone());
        }
        let connected = self.target.connect(None, self.window_bytes).await;
        let (node, _) =
            connected.inspect_err(|it| *last_failure = Some((Instant::now(), it.clone())))?;
        self.switch_to(node.clone());
        Ok(node)
    }

    /// Sends later calls to this node. Open calls stay on their connection.
    fn switch_to(self: &Arc<Self>, node: Node) {
        let reviews =
            review(Arc::downgrade(self), Arc::clone(&self.target), node.clone(), self.window_bytes);
        let reviews = AbortOnDropHandle::new(tokio::spawn(reviews));
        *self.current.lock() = Some(Current { node, is_used: true, _reviews: reviews });
    }

    fn take_is_used(&self) -> bool {
        self.current.lock().as_mut().is_some_and(|current| std::mem::take(&mut current.is_used))
    }
}

/// Checks the node of a route, until the route has moved to a better one or the connection is closed.
async fn review(route: Weak<Route>, target: Arc<Target>, node: Node, window_bytes: u32) {
    let (mut reviewed_at, mut searched_at) = (Instant::now(), Instant::now());
    let (mut previous, mut search_interval) = (None, Duration::ZERO);
    while !node.is_closed() {
        tokio::time::sleep(limits::REVIEW_INTERVAL).await;
        let is_used = route.upgrade().is_some_and(|route| route.take_is_used());
        if !is_used && reviewed_at.elapsed() < limits::REVIEW_INTERVAL_IDLE {
            continue;
        }
        reviewed_at = Instant::now();
        let fitness = node.fitness().await.ok();
        if fitness != previous || is_used && fitness < Some(Fitness::Follower) {
            (previous, search_interval) = (fitness, Duration::ZERO);
        }
        let suffices = if is_used { Fitness::Leader } else { Fitness::Follower };
        if fitness >= Some(suffices) || searched_at.elapsed() < search_interval {
            continue;
        }
        let avoided = (fitness == Some(Fitness::Unready)).then_some(&node);
        if let Ok((other, found)) = target.connect(avoided, window_bytes).await
            && Some(found) > fitness
            && let Some(route) = route.upgrade()
        {
            return route.switch_to(other);
        }
        searched_at = Instant::now();
        search_interval =
            (search_interval * 2).clamp(limits::REVIEW_INTERVAL, limits::SEARCH_INTERVAL_MAX);
    }
}

#[cfg(test)]
mod tests;

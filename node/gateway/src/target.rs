//! The addresses of a store, and connections to its nodes.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::stream::FuturesUnordered;
use futures::{StreamExt as _, TryFutureExt as _};
use http::uri::Scheme;
use http::{Request, Response, Uri};
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use reckon_api::Reason;
use reckon_api::client::{OptionsError, endpoint_uri};
use reckon_api::connect::tls::Tls;
use reckon_api::connect::{Coalesced, Connector, Resolver, Stream};
use reckon_api::proxy::LEADER_SERVICE;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::{Code, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tower::Service as _;

use crate::answer::{self, TokenOwner};
use crate::limits;

type Problem = Box<dyn Error + Send + Sync>;

/// A store to which calls are passed. The proxy connects only to these addresses, never to one that a call or an
/// answer names.
#[derive(Debug)]
pub struct Target {
    name: String,
    addresses: Vec<Uri>,
    tls: Option<Tls>,
    connector: Connector,
    /// The index of the address that has last led to the leader.
    preferred: AtomicUsize,
    connections: Connections,
    /// See [`limits::WIDE_CALLS_MAX`].
    pub(crate) wide_calls: Arc<Semaphore>,
}

/// Runs the tasks of the connections to a store, until they are closed. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Connections(CancellationToken);

impl Connections {
    /// Ends all open calls.
    pub fn close(&self) {
        self.0.cancel();
    }
}

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for Connections {
    fn execute(&self, task: F) {
        tokio::spawn(self.0.clone().run_until_cancelled_owned(task));
    }
}

/// A connection to a node. It closes when its last clone is dropped and its last call has ended.
#[derive(Debug, Clone)]
pub struct Node {
    sender: SendRequest<Body>,
    /// The index of its address in the target.
    index: usize,
    origin: Uri,
    /// Set by an answer with `NO_QUORUM`. A node that is cut off can still pass health checks.
    pub lacks_quorum: Arc<AtomicBool>,
}

/// How well a node serves calls, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    /// It can still tell the caller why.
    Unready,
    Follower,
    /// Also a ready node whose version does not report whether it leads.
    Leader,
}

impl Target {
    /// Creates a target without connecting. An endpoint can stand for several nodes, such as a Service.
    pub fn new(name: &str, endpoints: &[String], tls: Option<Tls>) -> Result<Self, OptionsError> {
        if endpoints.is_empty() {
            return Err(OptionsError::NoEndpoint);
        }
        Ok(Self {
            name: name.to_owned(),
            addresses: endpoints.iter().map(|it| endpoint_uri(it)).collect::<Result<_, _>>()?,
            tls,
            connector: Connector::new(Resolver::system(), limits::STEP_TIMEOUT),
            preferred: AtomicUsize::new(0),
            connections: Connections::default(),
            wide_calls: Arc::new(Semaphore::new(limits::WIDE_CALLS_MAX)),
        })
    }

    pub(crate) fn with_connections(self, connections: Connections) -> Self {
        Self { connections, ..self }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Connects to the leader, or else to the best other node. The search outlives its caller, so that the next one
    /// begins at the leader. It leaves out the address of `avoided`, unless that is the only one.
    pub(crate) async fn connect(
        self: &Arc<Self>,
        avoided: Option<&Node>,
        window_bytes: u32,
    ) -> Result<(Node, Fitness), Status> {
        let avoided = avoided.filter(|_| self.addresses.len() > 1).map(|node| node.index);
        let searching = tokio::spawn(Arc::clone(self).search(avoided, window_bytes));
        searching.await.map_err(|error| unreachable(&self.name, &error.to_string()))?
    }

    async fn search(
        self: Arc<Self>,
        avoided: Option<usize>,
        window_bytes: u32,
    ) -> Result<(Node, Fitness), Status> {
        let (first, count) = (self.preferred.load(Ordering::Relaxed), self.addresses.len());
        let (mut best, mut problems) = (None::<(Node, Fitness)>, Vec::new());
        let turns = (first..first + count).map(|turn| turn % count);
        let mut untried: Vec<_> = turns.filter(|index| Some(*index) != avoided).rev().collect();
        let mut attempts = FuturesUnordered::new();
        loop {
            attempts.extend(untried.pop().map(|index| self.connect_to(index, window_bytes)));
            let suffices = best
                .as_ref()
                .is_some_and(|(node, fitness)| *fitness == Fitness::Follower || node.is_closed());
            match timeout(limits::SEARCH_DELAY, attempts.next()).await {
                Ok(Some(Ok(found @ (_, Fitness::Leader)))) => {
                    self.preferred.store(found.0.index, Ordering::Relaxed);
                    return Ok(found);
                }
                Ok(Some(Ok(found))) => {
                    best = best.filter(|best| best.1 >= found.1).or(Some(found));
                }
                Ok(Some(Err(problem))) => problems.push(problem.to_string()),
                Err(_) if !untried.is_empty() || !suffices => {}
                Ok(None) | Err(_) => break,
            }
        }
        // A stalled node closes its connections each second, but still serves stale reads.
        if let Some((closed, _)) = best.take_if(|(node, _)| node.is_closed()) {
            let again = self.connect_to(closed.index, window_bytes).await;
            best = again.map_err(|problem| problems.push(problem.to_string())).ok();
        }
        problems.dedup();
        best.ok_or_else(|| unreachable(&self.name, &problems.join("; ")))
    }

    async fn connect_to(
        &self,
        index: usize,
        window_bytes: u32,
    ) -> Result<(Node, Fitness), Problem> {
        let address = &self.addresses[index];
        let stream = self.connector.clone().call(address.clone()).await?.into_inner();
        let mut origin = address.clone().into_parts();
        let stream: Box<dyn Stream> = match &self.tls {
            None => Box::new(stream),
            Some(tls) => {
                origin.scheme = Some(Scheme::HTTPS);
                let securing = tls.handshake(address.host().unwrap_or_default(), stream);
                let secured = timeout(limits::STEP_TIMEOUT, securing).await;
                Box::new(secured.map_err(|_| "the TLS handshake timed out")??)
            }
        };
        let handshake = Builder::new(self.connections.clone())
            // h2 counts late data of cancelled calls as errors, and would end the connection after 1,024.
            .max_local_error_reset_streams(None)
            .max_header_list_size(limits::HEADERS_BYTES_MAX)
            .initial_stream_window_size(window_bytes)
            .initial_connection_window_size(limits::ANSWERS_WINDOW_BYTES)
            .handshake(TokioIo::new(limits::NODE_KEEP_ALIVE.client(Coalesced::new(stream))));
        let (sender, connection) = handshake.await?;
        // Each call reports an error of the connection.
        self.connections.execute(connection);
        let node =
            Node { sender, index, origin: Uri::from_parts(origin)?, lacks_quorum: Arc::default() };
        let fitness = node.fitness().await?;
        Ok((node, fitness))
    }
}

impl Node {
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends a call. The error contains the request if none of it was sent.
    pub async fn send(
        mut self,
        mut request: Request<Body>,
    ) -> Result<Response<Incoming>, Box<TrySendError<Request<Body>>>> {
        let mut uri = self.origin.into_parts();
        uri.path_and_query = request.uri().path_and_query().cloned().or(uri.path_and_query);
        *request.uri_mut() = Uri::from_parts(uri).expect("it has a scheme, a host and a path");
        self.sender.try_send_request(request).await.map_err(Box::new)
    }

    /// Asks the node by health checks, which need no credentials.
    pub async fn fitness(&self) -> Result<Fitness, Problem> {
        if self.lacks_quorum.swap(false, Ordering::Relaxed) {
            return Ok(Fitness::Unready);
        }
        let if_ready = match self.serves(LEADER_SERVICE).await {
            Ok(true) => return Ok(Fitness::Leader),
            Ok(false) => Fitness::Follower,
            Err(status) if Reason::of(&status).is_some() => return Ok(Fitness::Unready),
            Err(status) if status.code() == Code::NotFound => Fitness::Leader,
            Err(status) => {
                let address = self.origin.authority().map_or("", |it| it.as_str());
                return Err(format!("{address} fails a health check: {}", status.message()).into());
            }
        };
        Ok(if self.serves("").await.unwrap_or(false) { if_ready } else { Fitness::Unready })
    }

    async fn serves(&self, service: &str) -> Result<bool, Status> {
        let mut sender = self.sender.clone();
        let channel = tower::service_fn(move |request| {
            sender
                .send_request(request)
                .map_ok(|response| answer::convert(response, TokenOwner::Caller, Arc::default()))
        });
        let mut health = HealthClient::with_origin(channel, self.origin.clone());
        let checking = health.check(HealthCheckRequest { service: service.to_owned() });
        let answer = timeout(limits::STEP_TIMEOUT, checking).await;
        let answer = answer.map_err(|_| Status::unavailable("no answer in time"))??;
        Ok(answer.get_ref().status() == ServingStatus::Serving)
    }
}

/// The refusal of a call that was not sent.
pub fn unreachable(store: &str, cause: &str) -> Status {
    let message = format!("the store {store} cannot be reached: {cause}");
    Reason::StoreUnreachable.status(message, [("store", store)])
}

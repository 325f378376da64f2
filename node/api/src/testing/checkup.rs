//! A server with the service `Health` and scripted answers, for tests of its clients.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use futures::{Stream, StreamExt as _};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::{TcpListenerStream, WatchStream};
use tonic::{Request, Response, Status};

use crate::v1::health_server::{Health, HealthServer};
use crate::v1::{self, ConsistencyResult};
use crate::{Reason, v1::watch_health_response};

/// A scripted answer: the result of a consistency check, or the reason of a refusal.
pub type Said = Result<ConsistencyResult, Reason>;

/// A server with the service `Health`. Each call gets the next scripted answer; the last answer is repeated. A watch
/// ends after one message, unless [`Self::tell`] sets the messages of health watches.
#[derive(Debug, Clone)]
pub struct Checkup {
    /// The address on which the server listens.
    pub address: SocketAddr,
    answers: Arc<Mutex<VecDeque<Said>>>,
    told: Arc<watch::Sender<Option<watch_health_response::Message>>>,
}

type Answer<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl Checkup {
    /// Starts a server with these scripted answers.
    pub async fn start(answers: impl IntoIterator<Item = Said>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let address = listener.local_addr().expect("it listens");
        let answers = Arc::new(Mutex::new(answers.into_iter().collect()));
        let checkup = Self { address, answers, told: Arc::default() };
        tokio::spawn(
            tonic::transport::Server::builder()
                .add_service(checkup.service())
                .serve_with_incoming(TcpListenerStream::new(listener)),
        );
        checkup
    }

    /// Returns the service, to add it to a server with other services.
    pub fn service(&self) -> HealthServer<Self> {
        HealthServer::new(self.clone())
    }

    /// Replaces the scripted answers by this one.
    pub fn says(&self, said: Said) {
        *self.answers.lock().unwrap_or_else(PoisonError::into_inner) = VecDeque::from([said]);
    }

    /// Sends a message to all current health watches, and as the first message to new ones until another message
    /// replaces it.
    pub fn tell(&self, message: watch_health_response::Message) {
        self.told.send_replace(Some(message));
    }

    /// Returns the number of open health watches.
    pub fn listeners(&self) -> usize {
        self.told.receiver_count()
    }

    /// Returns the number of remaining scripted answers, including the repeated one.
    pub fn left(&self) -> usize {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    fn next(&self) -> Result<Option<v1::ConsistencyReport>, Status> {
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        let said = if answers.len() > 1 { answers.pop_front() } else { answers.front().copied() };
        match said.unwrap_or(Err(Reason::NotReady)) {
            Ok(result) => {
                let message = format!("it is {}", result.as_str_name());
                let check = v1::Check { status: result.into(), message, ..v1::Check::default() };
                let report = v1::ConsistencyReport {
                    result: result.into(),
                    checks: vec![check],
                    ..v1::ConsistencyReport::default()
                };
                Ok(Some(report))
            }
            Err(reason) => Err(reason.plain("refused")),
        }
    }
}

fn once<T: Send + 'static>(message: T) -> Response<Answer<T>> {
    Response::new(futures::stream::iter([Ok(message)]).boxed())
}

#[tonic::async_trait]
impl Health for Checkup {
    async fn overview(
        &self,
        _: Request<v1::OverviewRequest>,
    ) -> Result<Response<v1::OverviewResponse>, Status> {
        Ok(Response::new(v1::OverviewResponse::default()))
    }

    async fn health(
        &self,
        _: Request<v1::HealthRequest>,
    ) -> Result<Response<v1::HealthResponse>, Status> {
        Ok(Response::new(v1::HealthResponse::default()))
    }

    async fn probe_now(
        &self,
        _: Request<v1::ProbeNowRequest>,
    ) -> Result<Response<v1::ProbeNowResponse>, Status> {
        Ok(Response::new(v1::ProbeNowResponse::default()))
    }

    type WatchHealthStream = Answer<v1::WatchHealthResponse>;

    async fn watch_health(
        &self,
        _: Request<v1::WatchHealthRequest>,
    ) -> Result<Response<Self::WatchHealthStream>, Status> {
        let told = self.told.subscribe();
        if told.borrow().is_none() {
            let current = watch_health_response::Message::Current(v1::HealthResponse::default());
            return Ok(once(v1::WatchHealthResponse { message: Some(current) }));
        }
        let told = WatchStream::new(told).map(|message| Ok(v1::WatchHealthResponse { message }));
        Ok(Response::new(told.boxed()))
    }

    async fn configure_health(
        &self,
        _: Request<v1::ConfigureHealthRequest>,
    ) -> Result<Response<v1::ConfigureHealthResponse>, Status> {
        Ok(Response::new(v1::ConfigureHealthResponse::default()))
    }

    async fn check_now(
        &self,
        _: Request<v1::CheckNowRequest>,
    ) -> Result<Response<v1::CheckNowResponse>, Status> {
        Ok(Response::new(v1::CheckNowResponse { report: self.next()? }))
    }

    async fn consistency(
        &self,
        _: Request<v1::ConsistencyRequest>,
    ) -> Result<Response<v1::ConsistencyResponse>, Status> {
        Ok(Response::new(v1::ConsistencyResponse { report: self.next()? }))
    }

    type WatchStatusStream = Answer<v1::WatchStatusResponse>;

    async fn watch_status(
        &self,
        _: Request<v1::WatchStatusRequest>,
    ) -> Result<Response<Self::WatchStatusStream>, Status> {
        Ok(once(v1::WatchStatusResponse { report: self.next()? }))
    }
}

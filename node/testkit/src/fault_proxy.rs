//! An HTTP proxy that delays, slows down, damages or refuses requests to a server.

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Either, Empty, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

/// What the proxy does with a request.
#[derive(Debug, Clone, Copy)]
pub enum RequestFault {
    /// Forwards it when the rule is replaced.
    Delay,
    /// Reads its body at this number of bytes per second.
    Throttle(u32),
    /// Changes the last byte of its body.
    Damage,
    /// Answers instead of the server.
    Answer(StatusCode),
}

type Rule = Arc<dyn Fn(&Parts) -> Option<RequestFault> + Send + Sync>;

pub(crate) struct FaultProxy {
    pub address: SocketAddr,
    pub rule: watch::Sender<Rule>,
    _serving: AbortOnDropHandle<()>,
}

impl FaultProxy {
    pub async fn start(host: IpAddr, server: SocketAddr) -> Self {
        let listener = TcpListener::bind((host, 0)).await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let (rule, rules) = watch::channel::<Rule>(Arc::new(|_| None));
        let serving = tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let _ = socket.set_nodelay(true);
                let rules = rules.clone();
                let service =
                    hyper::service::service_fn(move |it| forward(it, server, rules.clone()));
                let connections = hyper::server::conn::http1::Builder::new();
                tokio::spawn(connections.serve_connection(TokioIo::new(socket), service));
            }
        });
        Self { address, rule, _serving: AbortOnDropHandle::new(serving) }
    }
}

impl std::fmt::Debug for FaultProxy {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.address.fmt(formatter)
    }
}

async fn forward(
    request: Request<Incoming>,
    server: SocketAddr,
    mut rules: watch::Receiver<Rule>,
) -> Result<Response<Either<Incoming, Empty<Bytes>>>, Box<dyn Error + Send + Sync>> {
    let (head, mut incoming) = request.into_parts();
    let fault = rules.borrow_and_update()(&head);
    let mut body = Vec::new();
    while let Some(frame) = incoming.frame().await {
        let piece = frame?.into_data().unwrap_or_default();
        if let Some(RequestFault::Throttle(rate)) = fault {
            tokio::time::sleep(Duration::from_secs(piece.len() as u64) / rate).await;
        }
        body.extend_from_slice(&piece);
    }
    match fault {
        Some(RequestFault::Answer(status)) => {
            return Ok(Response::builder().status(status).body(Either::Right(Empty::new()))?);
        }
        Some(RequestFault::Delay) => rules.changed().await?,
        Some(RequestFault::Damage) => body.iter_mut().rev().take(1).for_each(|byte| *byte ^= 1),
        Some(RequestFault::Throttle(_)) | None => {}
    }
    let socket = TokioIo::new(TcpStream::connect(server).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(socket).await?;
    tokio::spawn(connection);
    let request = Request::from_parts(head, Full::new(Bytes::from(body)));
    Ok(sender.send_request(request).await?.map(Either::Left))
}

//! Accepts the connections of clients, and serves HTTP/2 on them.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::select_all;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use reckon_api::connect::{Coalesced, Stream};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;

use crate::limits;

/// Answers calls.
pub trait Proxy: Send + Sync + 'static {
    /// What it keeps for each connection of a client.
    type Links: Default + Send + Sync + 'static;

    fn answer(
        &self,
        links: &Self::Links,
        request: Request<Body>,
    ) -> impl Future<Output = Response<Body>> + Send;
}

/// Serves until `stop` completes, and then lets open calls finish for a short time.
pub async fn serve(
    proxy: impl Proxy,
    listeners: &[TcpListener],
    tls: Option<TlsAcceptor>,
    stop: impl Future<Output = ()>,
) {
    let (proxy, stopping, connections) =
        (Arc::new(proxy), CancellationToken::new(), TaskTracker::new());
    let slots = Arc::new(Semaphore::new(limits::CONNECTIONS_MAX));
    let accepting = async {
        while let Ok(slot) = Arc::clone(&slots).acquire_owned().await {
            let stream = accept(listeners).await;
            let serving =
                serve_connection(Arc::clone(&proxy), stream, tls.clone(), stopping.clone());
            connections.spawn(serving.map(|()| drop(slot)));
        }
    };
    tokio::select! {
        () = accepting => {}
        () = stop => {}
    }
    stopping.cancel();
    connections.close();
    // Streams have no end of their own. Their clients reopen them when the connection closes.
    let _ = timeout(limits::DRAIN_TIMEOUT, connections.wait()).await;
}

async fn accept(listeners: &[TcpListener]) -> TcpStream {
    loop {
        match select_all(listeners.iter().map(|listener| Box::pin(listener.accept()))).await.0 {
            Ok((stream, _)) => return stream,
            Err(error) => {
                // Without a free file descriptor, the next attempt would fail at once.
                tracing::warn!(%error, "a connection was not accepted");
                tokio::time::sleep(limits::RETRY_PAUSE).await;
            }
        }
    }
}

/// Starts TLS, and waits for the first bytes of HTTP/2. hyper has no timeout until then.
async fn open(stream: TcpStream, tls: Option<TlsAcceptor>) -> io::Result<impl Stream> {
    stream.set_nodelay(true)?;
    let stream: Box<dyn Stream> = match tls {
        None => Box::new(stream),
        Some(tls) => Box::new(tls.accept(stream).await?),
    };
    let mut buffered = BufReader::with_capacity(1, stream);
    buffered.fill_buf().await?;
    Ok(buffered)
}

async fn serve_connection<P: Proxy>(
    proxy: Arc<P>,
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    stopping: CancellationToken,
) {
    let stream = match timeout(limits::HANDSHAKE_TIMEOUT, open(stream, tls)).await {
        Ok(Ok(stream)) => stream,
        failed => return tracing::debug!(error = ?failed.map(Result::err), "a handshake failed"),
    };
    let shared = Arc::new((proxy, P::Links::default()));
    let service = service_fn(move |request: Request<Incoming>| {
        let shared = Arc::clone(&shared);
        async move { Ok::<_, Infallible>(shared.0.answer(&shared.1, request.map(Body::new)).await) }
    });
    let stream = limits::CLIENT_KEEP_ALIVE.server(Coalesced::new(stream));
    let connection = Builder::new(TokioExecutor::new())
        .auto_date_header(false)
        .max_pending_accept_reset_streams(limits::EARLY_CANCELS_MAX)
        .max_concurrent_streams(limits::CALLS_MAX)
        .max_header_list_size(limits::HEADERS_BYTES_MAX)
        .initial_stream_window_size(limits::CALL_WINDOW_BYTES)
        .initial_connection_window_size(limits::REQUESTS_WINDOW_BYTES)
        .max_send_buf_size(limits::SEND_BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    tokio::pin!(connection);
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = stopping.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "the connection of a client broke");
    }
}

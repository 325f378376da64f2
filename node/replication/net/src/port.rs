//! Listening sockets with a limited number of open connections.
//!
//! A connection takes a file descriptor, and a process without free ones can neither seal nor answer. In that state
//! tonic accepts in a busy loop, and neither tonic nor axum ever closes an idle connection.
//!
//! The first request of a connection *admits* it, if the limit of admitted connections allows. A connection that is not
//! admitted may be closed for a newer one; the one that was idle the longest is closed first.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use axum::serve::Listener;
use futures::{Stream, stream};
use parking_lot::Mutex;
use reckon_base::limits;
use reckon_base::metrics::Gauge64;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::transport::server::Connected;

/// A listening socket that limits the number of open connections.
#[derive(Debug)]
pub struct Port {
    listener: TcpListener,
    /// Another address of the same port.
    further: Option<TcpListener>,
    connections: Arc<Connections>,
}

/// The open connections of a port.
#[derive(Debug)]
struct Connections {
    /// One permit per open connection.
    open: Arc<Semaphore>,
    /// One permit per admitted connection.
    admissions: Arc<Semaphore>,
    admitted_max: usize,
    /// The number of admitted connections.
    admitted: Gauge64,
    /// The connections that are not admitted, ordered by how long they were idle. Cancelling the token closes a
    /// connection.
    waiting: Mutex<BTreeMap<LastReceived, CancellationToken>>,
    last_id: AtomicU64,
}

/// The time at which a connection last received bytes, and the connection's number.
type LastReceived = (Instant, u64);

impl Port {
    /// Limits the port to `open_max` connections. None is admitted, so each may be closed for a newer one.
    pub fn new(listener: TcpListener, open_max: usize) -> Self {
        Self::with_admissions(listener, open_max, 0, unserved_gauge())
    }

    /// The port for other members. Connections with a member's certificate are admitted.
    pub fn for_peers(listener: TcpListener) -> Self {
        let admitted_max = limits::PEER_CONNECTIONS_ADMITTED_MAX;
        Self::with_admissions(
            listener,
            limits::PEER_CONNECTIONS_MAX,
            admitted_max,
            unserved_gauge(),
        )
    }

    /// Like [`Port::new`], but up to `admitted_max` connections stay open until the client closes them. `admitted`
    /// reports their number.
    pub fn with_admissions(
        listener: TcpListener,
        open_max: usize,
        admitted_max: usize,
        admitted: Gauge64,
    ) -> Self {
        let connections = Connections {
            open: Arc::new(Semaphore::new(open_max)),
            admissions: Arc::new(Semaphore::new(admitted_max)),
            admitted_max,
            admitted,
            waiting: Mutex::default(),
            last_id: AtomicU64::new(0),
        };
        Self { listener, further: None, connections: Arc::new(connections) }
    }

    /// Also accepts the connections of another socket, within the same limits.
    #[must_use]
    pub fn with_further(self, further: Option<TcpListener>) -> Self {
        Self { further, ..self }
    }

    /// The accepted connections, as tonic needs them.
    pub fn into_stream(self) -> impl Stream<Item = io::Result<Connection>> + Send {
        stream::unfold(self, |mut port| async move {
            let (connection, _) = port.accept().await;
            Some((Ok(connection), port))
        })
    }
}

impl Listener for Port {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        let accept = || async {
            let Some(further) = &self.further else { return self.listener.accept().await };
            tokio::select! {
                accepted = self.listener.accept() => accepted,
                accepted = further.accept() => accepted,
            }
        };
        let (stream, address) = accept_when_possible(accept).await;
        let open = self.connections.wait_for_permit().await;
        // Requests are small and wait for their answers, so they are sent without delay. An error means that the
        // connection is closed, which a read reports.
        let _ = stream.set_nodelay(true);
        (Connection::new(stream, Arc::clone(&self.connections), open), address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// A gauge that is not part of the served metrics.
fn unserved_gauge() -> Gauge64 {
    Gauge64::new("admitted", "Admitted connections").expect("the name is valid")
}

/// Retries `accept` until it succeeds. Pauses after an error: without a free file descriptor the next attempt would
/// fail at once.
async fn accept_when_possible<T, F>(mut accept: impl FnMut() -> F) -> T
where
    F: Future<Output = io::Result<T>>,
{
    let mut logged = false;
    loop {
        match accept().await {
            Ok(accepted) => return accepted,
            Err(error) if concerns_one_connection(&error) => {}
            Err(error) => {
                if !logged {
                    tracing::warn!(%error, "no connections can be accepted at the moment");
                }
                logged = true;
                tokio::time::sleep(limits::ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Whether the error concerns only a client that closed its connection before it was accepted.
fn concerns_one_connection(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset)
}

impl Connections {
    /// Waits until another connection may be open. Closes an idle one if necessary.
    async fn wait_for_permit(&self) -> OwnedSemaphorePermit {
        let free = Arc::clone(&self.open).acquire_owned();
        tokio::pin!(free);
        let permit = tokio::select! {
            biased;
            permit = &mut free => permit,
            () = self.close_longest_idle() => free.await,
        };
        permit.expect("the semaphore is never closed")
    }

    /// Closes the connection that was idle the longest, once it had enough time to send its first request.
    async fn close_longest_idle(&self) {
        loop {
            let closable_at = {
                let mut waiting = self.waiting.lock();
                let first = waiting.first_entry();
                let since = first.as_ref().map_or_else(Instant::now, |first| first.key().0);
                let closable_at = since + limits::IDLE_MIN;
                if closable_at <= Instant::now()
                    && let Some(first) = first
                {
                    first.remove().cancel();
                    return;
                }
                closable_at
            };
            tokio::time::sleep_until(closable_at).await;
        }
    }
}

/// A connection that a [`Port`] accepted.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    admission: Admission,
    /// Resolves when the connection must be closed for another one; `None` once it is admitted.
    closing: Option<Pin<Box<WaitForCancellationFutureOwned>>>,
    /// Released when the connection is closed.
    _open: OwnedSemaphorePermit,
}

/// Admits a connection; part of every request that arrives over it.
#[derive(Debug, Clone)]
pub struct Admission(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    connections: Arc<Connections>,
    id: u64,
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    /// Not admitted. The connection last received bytes at this time.
    Waiting(Instant),
    Admitted {
        _admission: OwnedSemaphorePermit,
    },
    Closed,
}

/// The limit of admitted connections is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AdmissionLimitReached {
    pub admitted_max: usize,
}

impl Admission {
    /// Admits the connection until it is closed.
    pub fn admit(&self) -> Result<(), AdmissionLimitReached> {
        let Inner { connections, id, state } = &*self.0;
        let mut state = state.lock();
        let State::Waiting(since) = *state else { return Ok(()) };
        let admission = Arc::clone(&connections.admissions).try_acquire_owned();
        let admission = admission
            .map_err(|_none| AdmissionLimitReached { admitted_max: connections.admitted_max })?;
        connections.waiting.lock().remove(&(since, *id));
        connections.admitted.inc();
        *state = State::Admitted { _admission: admission };
        Ok(())
    }

    /// Records that bytes were received. Returns false if the connection is admitted, and the time is not needed any
    /// more.
    fn received(&self) -> bool {
        let Inner { connections, id, state } = &*self.0;
        let mut state = state.lock();
        let State::Waiting(since) = &mut *state else { return false };
        let now = Instant::now();
        // The precision of `IDLE_MIN` suffices, and saves locks on busy connections.
        if now.duration_since(*since) >= limits::IDLE_MIN {
            let mut waiting = connections.waiting.lock();
            if let Some(close) = waiting.remove(&(*since, *id)) {
                waiting.insert((now, *id), close);
                *since = now;
            }
        }
        true
    }
}

impl Connection {
    /// The address of the other end. `None`: the connection is closed already.
    pub fn remote(&self) -> Option<SocketAddr> {
        let address = self.stream.peer_addr().ok()?;
        Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
    }

    fn new(stream: TcpStream, connections: Arc<Connections>, open: OwnedSemaphorePermit) -> Self {
        let id = connections.last_id.fetch_add(1, Ordering::Relaxed);
        let (since, close) = (Instant::now(), CancellationToken::new());
        connections.waiting.lock().insert((since, id), close.clone());
        let state = Mutex::new(State::Waiting(since));
        Self {
            stream,
            admission: Admission(Arc::new(Inner { connections, id, state })),
            closing: Some(Box::pin(close.cancelled_owned())),
            _open: open,
        }
    }

    /// Returns an error once the connection must be closed for another one.
    fn check_open(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let closing = self.closing.as_mut();
        if closing.is_none_or(|closing| closing.as_mut().poll(context).is_pending()) {
            return Ok(());
        }
        let why = "the connection was idle, and the limit of open connections is reached";
        Err(io::Error::new(io::ErrorKind::ConnectionAborted, why))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let Inner { connections, id, state } = &*self.admission.0;
        // Running requests may still hold the rest of the state.
        match std::mem::replace(&mut *state.lock(), State::Closed) {
            State::Waiting(since) => drop(connections.waiting.lock().remove(&(since, *id))),
            State::Admitted { .. } => connections.admitted.dec(),
            State::Closed => {}
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = Admission;

    fn connect_info(&self) -> Admission {
        self.admission.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_open(context)?;
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if self.closing.is_some() && buffer.filled().len() > before && !self.admission.received() {
            self.closing = None;
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_open(context)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_open(context)?;
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests;

//! Ends an HTTP/2 connection on which no bytes arrive.
//!
//! The keep-alive of hyper needs the answer to its ping in time. On a slow line, ping and answer wait behind data, so it
//! ends connections that work. Here every received byte counts. The receiver of a long transfer also sends pings, which
//! show the sender that its data arrives.

use std::error::Error;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::TryFutureExt as _;
use http::Uri;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use tonic::transport::server::Connected;
use tonic::transport::{Channel, Endpoint};

use super::Stream;
use super::frames::{FrameCursor, PREFACE_BYTES, TYPE_INDEX};
use super::limits::{READ_AHEAD_BYTES_MAX, RECEIPT_BYTES_MIN, RECEIPT_INTERVAL};

const PING: &[u8] = b"\0\0\x08\x06\0\0\0\0\0reckon.1";
const PING_ANSWER: &[u8] = b"\0\0\x08\x06\x01\0\0\0\0reckon.1";
/// h2 skips frames of an unknown type.
const UNKNOWN_TYPE: u8 = 0xff;

/// When a silent HTTP/2 connection counts as broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeepAlive {
    /// The connection is pinged after this time without a received byte.
    pub interval: Duration,
    /// It fails after this further time without one.
    pub timeout: Duration,
}

impl KeepAlive {
    /// Watches a connection that this process has opened. TLS must be inside `stream`.
    pub fn client<S>(self, stream: S) -> KeptAlive<S> {
        KeptAlive {
            incoming: FrameCursor::default(),
            outgoing: FrameCursor::after_preface(PREFACE_BYTES),
            silence: Silence::Since(Instant::now()),
            ..self.server(stream)
        }
    }

    /// Watches an accepted connection, from its first byte on. TLS must be inside `stream`.
    pub fn server<S>(self, stream: S) -> KeptAlive<S> {
        KeptAlive {
            stream,
            times: self,
            incoming: FrameCursor::after_preface(PREFACE_BYTES),
            outgoing: FrameCursor::default(),
            silence: Silence::Unwatched,
            timer: Box::pin(tokio::time::sleep(self.interval)),
            ping: Ping::None,
            unanswered_bytes: 0,
            receipt_at: Instant::now(),
            read_ahead: Vec::new(),
        }
    }

    /// Creates a channel with watched connections. It calls `open` when it is first used, and after a connection is lost.
    pub fn channel<O, F, S, E>(self, endpoint: &Endpoint, mut open: O) -> Channel
    where
        O: FnMut(Uri) -> F + Send + 'static,
        F: Future<Output = Result<TokioIo<S>, E>> + Send + 'static,
        S: Stream + 'static,
        E: Error + Send + Sync + 'static,
    {
        super::lazy_channel(endpoint, move |uri| {
            open(uri).map_ok(move |stream| self.client(stream.into_inner()))
        })
    }
}

/// The byte stream of an HTTP/2 connection with a [`KeepAlive`]. A single task must read and write it.
#[derive(Debug)]
pub struct KeptAlive<S> {
    stream: S,
    times: KeepAlive,
    incoming: FrameCursor,
    outgoing: FrameCursor,
    silence: Silence,
    /// Can fire early: setting it for each read would cost more.
    timer: Pin<Box<Sleep>>,
    ping: Ping,
    /// The bytes received since the last write.
    unanswered_bytes: usize,
    /// When received data has last caused a ping.
    receipt_at: Instant,
    /// Bytes that arrived while a write was blocked.
    read_ahead: Vec<u8>,
}

#[derive(Debug, Clone, Copy)]
enum Silence {
    Unwatched,
    Since(Instant),
    /// The timeout runs from the ping, so that a pause of this process does not count.
    PingedAt(Instant),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ping {
    None,
    /// It waits for the end of a frame.
    Due,
    /// These bytes must precede all others.
    Writing(&'static [u8]),
}

impl<S: Stream> KeptAlive<S> {
    fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let mut bytes = &mut buffer.filled_mut()[before..];
        if bytes.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let now = Instant::now();
        if matches!(self.silence, Silence::PingedAt(_)) {
            self.timer.as_mut().reset(now + self.times.interval);
        }
        self.silence = Silence::Since(now);
        self.unanswered_bytes = self.unanswered_bytes.saturating_add(bytes.len());
        if self.unanswered_bytes >= RECEIPT_BYTES_MIN && now >= self.receipt_at + RECEIPT_INTERVAL {
            (self.unanswered_bytes, self.receipt_at) = (0, now);
            self.start_ping(context);
        }
        while !bytes.is_empty() {
            // h2 ignores the answer to a ping that is not its own, but would log a warning.
            if self.incoming.is_at_border() && bytes.starts_with(PING_ANSWER) {
                bytes[TYPE_INDEX] = UNKNOWN_TYPE;
            }
            let passed = self.incoming.step(bytes);
            bytes = &mut bytes[passed..];
        }
        Poll::Ready(Ok(()))
    }

    fn start_ping(&mut self, context: &mut Context<'_>) {
        if self.ping == Ping::None {
            self.ping = Ping::Due;
        }
        // The next write continues it, or reports its error.
        let _ = self.poll_ping(context);
    }

    /// Sends a due ping if the position allows it. Ready when other bytes may be written.
    fn poll_ping(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.ping == Ping::Due && self.outgoing.is_at_border() {
            self.ping = Ping::Writing(PING);
        }
        while let Ping::Writing(rest) = self.ping {
            let stream = Pin::new(&mut self.stream);
            self.ping = if rest.is_empty() {
                ready!(stream.poll_flush(context))?;
                Ping::None
            } else {
                match ready!(stream.poll_write(context, rest))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => Ping::Writing(&rest[written..]),
                }
            };
        }
        Poll::Ready(Ok(()))
    }

    /// Pings a silent connection. Ready when it counts as broken.
    fn poll_silence(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        let KeepAlive { interval, timeout, .. } = self.times;
        loop {
            ready!(self.timer.as_mut().poll(context));
            let now = Instant::now();
            match self.silence {
                Silence::Unwatched => return Poll::Pending,
                Silence::Since(at) if now < at + interval => {
                    self.timer.as_mut().reset(at + interval);
                }
                Silence::Since(_) => {
                    self.silence = Silence::PingedAt(now);
                    self.timer.as_mut().reset(now + timeout);
                    self.start_ping(context);
                }
                Silence::PingedAt(at) => {
                    let silent = (now - at + interval).as_millis();
                    let message = format!("the connection was silent for {silent} ms");
                    return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, message));
                }
            }
        }
    }

    /// Runs an operation that writes. h2 may not read while that is blocked, so the silence is checked here too.
    fn poll_output<T>(
        &mut self,
        context: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.poll_ping(context)?.is_ready()
            && let Poll::Ready(result) = operation(Pin::new(&mut self.stream), context)
        {
            return Poll::Ready(result);
        }
        ready!(self.timer.as_mut().poll(context));
        let mut bytes = [0; 1024];
        while self.read_ahead.len() < READ_AHEAD_BYTES_MAX {
            let mut buffer = ReadBuf::new(&mut bytes);
            if self.poll_receive(context, &mut buffer)?.is_pending() || buffer.filled().is_empty() {
                break;
            }
            self.read_ahead.extend_from_slice(buffer.filled());
            context.waker().wake_by_ref();
        }
        self.poll_silence(context).map(Err)
    }
}

impl<S: Stream> AsyncRead for KeptAlive<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.read_ahead.is_empty() {
            let count = self.read_ahead.len().min(buffer.remaining());
            buffer.put_slice(&self.read_ahead[..count]);
            self.read_ahead = self.read_ahead.split_off(count);
            return Poll::Ready(Ok(()));
        }
        // After a failed write, the last bytes from the other end may say why it has closed the connection.
        let _ = self.poll_ping(context);
        match self.poll_receive(context, buffer) {
            Poll::Pending => self.poll_silence(context).map(Err),
            read @ Poll::Ready(_) => read,
        }
    }
}

impl<S: Stream> AsyncWrite for KeptAlive<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let writing =
            self.poll_output(context, |it, context| it.poll_write_vectored(context, parts));
        let written = ready!(writing)?;
        let mut left = written;
        for part in parts {
            let count = left.min(part.len());
            self.outgoing.advance(&part[..count]);
            left -= count;
        }
        self.unanswered_bytes = 0;
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_output(context, S::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_output(context, S::poll_shutdown)
    }
}

impl<S: Connected> Connected for KeptAlive<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.stream.connect_info()
    }
}

#[cfg(test)]
mod tests;

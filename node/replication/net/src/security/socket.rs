//! The byte stream of a connection, with or without TLS.

use std::fmt;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use reckon_api::connect::Stream;
use reckon_base::limits;
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio_util::task::AbortOnDropHandle;

/// A byte stream, and a value that lives as long as the stream.
pub struct Socket<A> {
    stream: Box<dyn Stream>,
    pub(super) attached: A,
    /// A task that ends when the connection must be closed.
    watcher: Option<AbortOnDropHandle<()>>,
    closed: bool,
}

impl<A> Socket<A> {
    pub(super) fn new(
        stream: Box<dyn Stream>,
        attached: A,
        watcher: Option<AbortOnDropHandle<()>>,
    ) -> Self {
        Self { stream, attached, watcher, closed: false }
    }
}

/// Buffers the reads of a stream below TLS.
pub(super) fn buffer<S: AsyncRead>(stream: S) -> BufReader<S> {
    BufReader::with_capacity(limits::TLS_READ_BUFFER_BYTES, stream)
}

impl<A> fmt::Debug for Socket<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").finish_non_exhaustive()
    }
}

impl<A: Unpin> AsyncRead for Socket<A> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.closed || self.watcher.as_mut().is_some_and(|it| it.poll_unpin(context).is_ready())
        {
            self.closed = true;
            let why = "the security files no longer permit this connection";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, why)));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<A: Unpin> AsyncWrite for Socket<A> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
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

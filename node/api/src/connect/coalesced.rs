//! Sends the small frames of many HTTP/2 calls in one write.
//!
//! h2 writes and flushes after each message above 256 bytes, and whenever one call has woken it. Each write costs a
//! system call here and a wake-up at the other end, which is more than the rest of a small call.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// Larger writes are passed on without a copy.
const COPIED_BYTES_MAX: usize = 8 << 10;
/// The most bytes that wait. An idle connection has no buffer.
const BUFFER_BYTES: usize = 32 << 10;

/// A byte stream that defers a flush until other tasks have run, and executes it with its next read. So it is only for
/// a task that reads whenever it is woken, as the task of an HTTP/2 connection does.
#[derive(Debug)]
pub struct Coalesced<S> {
    stream: S,
    buffer: Vec<u8>,
    flush: Flush,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flush {
    Done,
    /// There are writes that no flush has covered yet.
    Needed,
    /// The task is woken, or will be when the stream accepts more bytes.
    Due,
}

impl<S> Coalesced<S> {
    /// Wraps the stream of an HTTP/2 connection.
    pub const fn new(stream: S) -> Self {
        Self { stream, buffer: Vec::new(), flush: Flush::Done }
    }
}

impl<S: AsyncWrite + Unpin> Coalesced<S> {
    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.buffer.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.buffer))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.buffer.drain(..written)),
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_flush_now(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        (self.buffer, self.flush) = (Vec::new(), Flush::Done);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Coalesced<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let flushed = (self.flush == Flush::Due).then(|| self.poll_flush_now(context));
        // The last bytes from the other end may say why it has closed the connection.
        match (Pin::new(&mut self.stream).poll_read(context, buffer), flushed) {
            (Poll::Pending, Some(failed @ Poll::Ready(Err(_)))) => failed,
            (read, _) => read,
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Coalesced<S> {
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
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        // The stream may accept bytes before it has woken the task for a due flush.
        self.flush = Flush::Needed;
        if bytes > COPIED_BYTES_MAX || self.buffer.len() + bytes > BUFFER_BYTES {
            ready!(self.poll_drain(context))?;
        }
        if bytes > COPIED_BYTES_MAX {
            return Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        }
        let room = BUFFER_BYTES - self.buffer.len();
        self.buffer.reserve_exact(room);
        for part in parts {
            self.buffer.extend_from_slice(part);
        }
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.flush == Flush::Needed {
            self.flush = Flush::Due;
            // Tokio runs a task that wakes itself after all other tasks that are ready.
            context.waker().wake_by_ref();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_flush_now(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<S: Connected> Connected for Coalesced<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.stream.connect_info()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn flushed_writes_leave_with_the_next_read() {
        let (near, mut far) = duplex(64);
        let (mut near, mut received) = (Coalesced::new(near), [0; 8]);
        for part in ["one", "two"] {
            near.write_all(part.as_bytes()).await.unwrap();
            near.flush().await.unwrap();
        }
        assert!(far.read(&mut received).now_or_never().is_none());
        assert!(near.read_u8().now_or_never().is_none());
        assert_eq!(far.read(&mut received).await.unwrap(), 6);
        assert_eq!(&received[..6], b"onetwo");
    }

    #[tokio::test]
    async fn slow_receiver_gets_all_bytes_in_order() {
        let sizes = [1, 300, COPIED_BYTES_MAX + 1, 5_000, COPIED_BYTES_MAX, 70_000, 2];
        let writes = (0..).zip(sizes.repeat(2)).chain((0..20).map(|byte| (byte, 5_000)));
        let writes: Vec<Vec<u8>> = writes.map(|(byte, bytes)| vec![byte; bytes]).collect();
        let (expected, (near, mut far)) = (writes.concat(), duplex(1_000));
        let sending = tokio::spawn(async move {
            let mut near = Coalesced::new(near);
            for write in &writes {
                near.write_all(write).await.unwrap();
                near.flush().await.unwrap();
            }
            near.read_u8().await.unwrap();
            near.write_all(b"last").await.unwrap();
            near.shutdown().await.unwrap();
        });
        let mut received = vec![0; expected.len()];
        far.read_exact(&mut received).await.unwrap();
        assert!(received == expected);
        far.write_u8(0).await.unwrap();
        let mut last = String::new();
        far.read_to_string(&mut last).await.unwrap();
        assert_eq!(last, "last");
        sending.await.unwrap();
    }

    #[tokio::test]
    async fn last_bytes_are_read_after_failed_write() {
        let (near, mut far) = duplex(64);
        far.write_u8(7).await.unwrap();
        drop(far);
        let mut near = Coalesced::new(near);
        near.write_u8(1).await.unwrap();
        near.flush().await.unwrap();
        assert_eq!(near.read_u8().await.unwrap(), 7);
    }
}

//! Loses the requests or the answers of the calls from one node to another, while calls in the other direction work.
//! A partition of the simulated network cannot do that: each connection needs packets in both directions.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, ReadBuf};
use turmoil::net::TcpStream;

/// The header of an HTTP/2 frame: three bytes of length, type, flags, and four bytes of stream id.
const FRAME_HEADER_BYTES: usize = 9;

/// The part of a connection's data that is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// All data that the caller sends.
    Requests,
    /// All data that the caller should receive.
    AnswersAndPings,
    /// The answers to calls. Keep-alive pings are answered, as by the proxy of a mesh.
    Answers,
}

/// The losses on the connections that one node opens, by the name of the called node.
pub type Losses = Arc<Mutex<BTreeMap<String, Loss>>>;

/// Applies the losses to the caller's end of one connection.
#[derive(Debug)]
pub struct LossFilter {
    losses: Losses,
    to: String,
    has_lost: bool,
    /// Received bytes, from the start of a frame.
    received: BytesMut,
    /// The rest of the frame that the caller is reading.
    passed: BytesMut,
}

impl LossFilter {
    pub fn new(losses: Losses, to: &str) -> Self {
        let (received, passed) = (BytesMut::new(), BytesMut::new());
        Self { losses, to: to.to_owned(), has_lost: false, received, passed }
    }

    /// Whether the next write is lost.
    pub fn loses_write(&mut self) -> io::Result<bool> {
        let is_lost = self.loss()? == Some(Loss::Requests);
        self.has_lost |= is_lost;
        Ok(is_lost)
    }

    /// Reads the frames that are not lost.
    pub fn poll_read(
        &mut self,
        socket: &mut TcpStream,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let loss = self.loss()?;
        while self.passed.is_empty() {
            if let Some(frame) = self.take_frame() {
                let is_of_call = frame[5..FRAME_HEADER_BYTES] != [0; 4];
                match loss {
                    Some(Loss::AnswersAndPings) => self.has_lost = true,
                    Some(Loss::Answers) if is_of_call => self.has_lost = true,
                    _ => self.passed = frame,
                }
                continue;
            }
            let mut read = buffer.take(buffer.remaining());
            ready!(Pin::new(&mut *socket).poll_read(context, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            self.received.extend_from_slice(read.filled());
        }
        buffer.put_slice(&self.passed.split_to(self.passed.len().min(buffer.remaining())));
        Poll::Ready(Ok(()))
    }

    /// The current loss. A connection that has lost data fails when the fault ends: TCP never skips bytes.
    fn loss(&self) -> io::Result<Option<Loss>> {
        match self.losses.lock().get(&self.to).copied() {
            None if self.has_lost => Err(io::ErrorKind::ConnectionReset.into()),
            loss => Ok(loss),
        }
    }

    fn take_frame(&mut self) -> Option<BytesMut> {
        let &[high, middle, low] = self.received.first_chunk()?;
        let bytes = FRAME_HEADER_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize;
        (self.received.len() >= bytes).then(|| self.received.split_to(bytes))
    }
}

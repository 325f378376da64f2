//! The operations that wait for the writer, in the order in which they must reach the disk.

use std::future::poll_fn;
use std::io;
use std::task::{Poll, Waker};

use futures::channel::oneshot;
use openraft::storage::IOFlushed;
use parking_lot::{Condvar, Mutex};

use crate::types::{Entry, LogId, TypeConfig, Vote};

/// Receives the result of an operation for a waiting caller.
pub type Done = oneshot::Sender<io::Result<()>>;

/// One operation on the log.
pub enum Op {
    /// Appends entries. `done` is openraft's callback for durable entries.
    Append { entries: Vec<Entry>, done: IOFlushed<TypeConfig> },
    /// Saves a vote.
    Vote { vote: Vote, done: Done },
    /// Removes the entries after `after`, or all.
    Truncate { after: Option<LogId>, done: Done },
    /// Removes the entries up to `upto`.
    Purge { upto: LogId, done: Done },
}

/// The operations between the store and the writer. The proposer and openraft limit its length: both stop when too much
/// is unflushed. A limit here would block Raft's core and its heartbeats.
#[derive(Default)]
pub struct Queue {
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

#[derive(Default)]
struct Waiting {
    ops: Vec<Op>,
    closed: bool,
    /// The writer's thread has written all that it has taken, and waits.
    has_idle_thread: bool,
    waker: Option<Waker>,
    #[cfg(feature = "planted-bugs")]
    held_back: Option<Vote>,
}

#[cfg(feature = "planted-bugs")]
impl Waiting {
    /// Plants the bug: a vote is acknowledged at once, but written behind the next entries.
    fn hold_back(&mut self, op: Op) -> Option<Op> {
        use reckon_base::planted::{Planted, has};
        match op {
            Op::Vote { vote, done } if has(Planted::VoteBehindLog) => {
                self.held_back = Some(vote);
                let _ = done.send(Ok(()));
                None
            }
            Op::Append { .. } => {
                if let Some(vote) = self.held_back.take() {
                    self.ops.push(op);
                    return Some(Op::Vote { vote, done: oneshot::channel().0 });
                }
                Some(op)
            }
            other => Some(other),
        }
    }
}

impl Queue {
    /// Adds an operation. Returns an error if the log is closed.
    pub fn push(&self, op: Op) -> io::Result<()> {
        let mut waiting = self.waiting.lock();
        if waiting.closed {
            return Err(closed());
        }
        #[cfg(feature = "planted-bugs")]
        let Some(op) = waiting.hold_back(op) else { return Ok(()) };
        waiting.ops.push(op);
        self.notify_writer(waiting.waker.take());
        Ok(())
    }

    /// Accepts no more operations. Queued ones are still returned.
    pub fn close(&self) {
        let mut waiting = self.waiting.lock();
        waiting.closed = true;
        self.notify_writer(waiting.waker.take());
    }

    /// Whether the log is open, and its thread has written all operations.
    pub fn is_idle(&self) -> bool {
        let waiting = self.waiting.lock();
        waiting.has_idle_thread && waiting.ops.is_empty() && !waiting.closed
    }

    /// Returns all queued operations without waiting.
    pub fn take(&self) -> Vec<Op> {
        std::mem::take(&mut self.waiting.lock().ops)
    }

    /// Blocks until an operation is queued, and returns all of them. `None`: the queue is closed and empty.
    pub fn wait(&self) -> Option<Vec<Op>> {
        let mut waiting = self.waiting.lock();
        while waiting.ops.is_empty() && !waiting.closed {
            waiting.has_idle_thread = true;
            self.changed.wait(&mut waiting);
        }
        waiting.has_idle_thread = false;
        Some(std::mem::take(&mut waiting.ops)).filter(|ops| !ops.is_empty())
    }

    /// Like [`Queue::wait`], but asynchronous.
    pub async fn next(&self) -> Option<Vec<Op>> {
        poll_fn(|context| {
            let mut waiting = self.waiting.lock();
            if waiting.ops.is_empty() && !waiting.closed {
                waiting.waker = Some(context.waker().clone());
                return Poll::Pending;
            }
            Poll::Ready(Some(std::mem::take(&mut waiting.ops)).filter(|ops| !ops.is_empty()))
        })
        .await
    }

    fn notify_writer(&self, waker: Option<Waker>) {
        self.changed.notify_one();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// The error of operations after the log was closed.
pub fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")
}

//! Sends the appends of many callers over a few streams.
//!
//! A unary call costs more than an append. An appender therefore keeps a few `AppendBatch` streams open and sends the
//! appends of all callers over them, with many in flight at once. When a stream breaks, the unanswered appends are sent
//! again on the next stream, possibly to another node. Because events have ids, no append takes effect twice.

mod job;
mod lane;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::append::name_events;
use super::error::Error;
use super::{Client, Expect};
use crate::v1;
use job::Job;
use lane::Lane;

/// How many streams an appender keeps open. Each stream has one task on the client and one on the server, so two
/// streams use two cores. More streams would only make the server's groups of appends smaller.
const LANES: usize = 2;

/// The maximum number of appends in the queue of one lane. When it is full, callers wait.
const JOBS_QUEUED_MAX: usize = 1024;

/// Sends the appends of many callers over a few streams, for high throughput. Cheap to clone: clones share the streams.
/// The streams close when the last clone is dropped and all appends are answered.
#[derive(Debug, Clone)]
pub struct Appender {
    client: Client,
    lanes: Arc<[mpsc::Sender<Job>; LANES]>,
    turn: Arc<AtomicUsize>,
}

impl Client {
    /// Creates an appender with its own streams. They are opened when there is an append to send. Must be called inside
    /// a tokio runtime.
    pub fn appender(&self) -> Appender {
        let lanes = [(); LANES].map(|()| {
            let (jobs, queue) = mpsc::channel(JOBS_QUEUED_MAX);
            tokio::spawn(Lane::new(self.clone(), queue).run());
            jobs
        });
        Appender { client: self.clone(), lanes: Arc::new(lanes), turn: Arc::default() }
    }
}

impl Appender {
    /// Appends events to one or more streams atomically, with the same deadline and retries as [`Client::append`].
    /// Concurrent appends may take effect in any order: if an append must follow another one, wait for the answer to
    /// the first. Dropping the future does not cancel the append.
    pub async fn append(
        &self,
        mut request: v1::AppendRequest,
    ) -> Result<v1::AppendResponse, Error> {
        name_events(&mut request);
        let deadline = Instant::now() + self.client.options().deadline;
        let (answer, answered) = oneshot::channel();
        let lane = self.turn.fetch_add(1, Ordering::Relaxed) % LANES;
        let ended = || Error::Protocol { message: "the appender's task has ended".to_owned() };
        let job = Job::new(&request, &self.client.shared.unanswered, deadline, answer);
        // The job has a copy. After the wait, this memory would no longer be in the processor's cache.
        drop(request);
        self.lanes[lane].send(job).await.map_err(|_closed| ended())?;
        answered.await.unwrap_or_else(|_dropped| Err(ended()))
    }

    /// Appends events to one stream.
    pub async fn append_to(
        &self,
        stream_id: impl Into<String>,
        expect: Expect,
        events: Vec<v1::NewEvent>,
    ) -> Result<v1::AppendResponse, Error> {
        let append = v1::StreamAppend {
            stream_id: stream_id.into(),
            expectation: Some(expect.to_message()),
            events,
        };
        self.append(v1::AppendRequest { appends: vec![append], condition: None, history: None })
            .await
    }
}

//! The task of one started link on the leader. It derives the next batch while the previous one is replicated.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use reckon_base::limits;
use reckon_base::metrics::LinkMetrics;
use reckon_engine::engine::links::{LinkCommand, LinkOutcome, LinkRun};
use reckon_engine::engine::{Command, Outcome, ReadError, Refusal};
use reckon_raft::Member;
use reckon_raft::intake::Full;
use reckon_raft::proposer::ProposeError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout_at};

use super::definition::{Definition, decode};
use super::deriver::{Deriver, PageEnd};
use super::failure::{FailedEvent, LinkFailure};
use crate::interests::Interests;

/// Runs one link until its future is dropped, or the link is stopped.
#[derive(Debug)]
pub(super) struct Runner {
    pub name: String,
    pub run: LinkRun,
    pub member: Arc<Member>,
    pub interests: Interests,
    pub metrics: LinkMetrics,
    pub slots: Slots,
    /// Why the link makes no progress.
    pub error: Mutex<Option<LinkFailure>>,
    /// Whether the task has tried the events at its checkpoint. Until then, `error` says nothing.
    pub has_status: AtomicBool,
    /// Since when the link has events to process. `None`: it waits at the end of its source.
    pub behind_since: Mutex<Option<Instant>>,
}

/// Limits the memory and the threads of all links. Links get their slots in the order of their requests.
#[derive(Debug, Clone)]
pub(super) struct Slots {
    batches: Arc<Semaphore>,
    threads: Arc<Semaphore>,
}

impl Default for Slots {
    fn default() -> Self {
        Self {
            batches: Arc::new(Semaphore::new(limits::LINK_BATCHES_MAX)),
            threads: Arc::new(Semaphore::new(limits::LINK_THREADS_MAX)),
        }
    }
}

/// An encoded advance.
struct Batch {
    command: Bytes,
    _slot: OwnedSemaphorePermit,
}

/// The result of one page.
struct Step {
    deriver: Deriver,
    batch: Option<Batch>,
    end: PageEnd,
}

/// Why a link must begin again at its replicated checkpoint.
#[derive(Debug, thiserror::Error)]
enum RunError {
    /// No failure of the link: the leader has changed, or the batch was outdated.
    #[error("the checkpoint is unknown")]
    Interrupted,
    #[error("{0}")]
    Event(FailedEvent),
    #[error("the source cannot be read: {0}")]
    Read(#[from] ReadError),
    #[error("the derived events cannot be appended: {0}")]
    Full(Full),
    #[error("the derived events cannot be appended: {0}")]
    Refused(Refusal),
}

impl Runner {
    pub async fn run(self: Arc<Self>) {
        let reader = self.member.reader();
        let Some(link) = reader.link(&self.name) else { return };
        let definition = match self.offload(move || Definition::compile(&decode(&link)?)).await {
            Ok(definition) => Arc::new(definition),
            // Only another version of the program can have another result.
            Err(error) => {
                let cause = format!("this version cannot run the link: {error}");
                return self.report(LinkFailure::Other(cause));
            }
        };
        while let Some(from) = reader.link(&self.name).and_then(|link| link.checkpoint_of(self.run))
        {
            match self.process(&definition, from).await {
                Ok(()) | Err(RunError::Interrupted) => {}
                // The event is tried again: it may be erased or released meanwhile.
                Err(RunError::Event(event)) => self.report(LinkFailure::Event(event)),
                Err(error) => self.report(LinkFailure::Other(error.to_string())),
            }
            sleep(limits::LINK_RETRY_PAUSE).await;
        }
    }

    /// Processes the source from a checkpoint on, until an error occurs.
    async fn process(&self, definition: &Arc<Definition>, from: u64) -> Result<(), RunError> {
        // Registered before the first read, so that no event is missed.
        let interest = self.interests.register(definition.source.interest());
        let mut deriver = Deriver::new(self.name.clone(), self.run, Arc::clone(definition), from);
        let mut progress_due = Instant::now();
        let mut batch = None;
        let is_retry = matches!(*self.error.lock(), Some(LinkFailure::Event(_)));
        let mut events_max = if is_retry { 1 } else { limits::READ_PAGE_EVENTS_MAX };
        loop {
            self.behind_since.lock().get_or_insert_with(Instant::now);
            let next = self.read_page(deriver, events_max, Instant::now() >= progress_due);
            events_max = limits::READ_PAGE_EVENTS_MAX;
            // A page that cannot be read must not cancel the batch before it.
            let (written, step) = futures::future::join(self.write(batch), next).await;
            let step = written.and(step)?;
            (deriver, batch) = (step.deriver, step.batch);
            if batch.is_some() {
                progress_due = Instant::now() + limits::LINK_PROGRESS_INTERVAL;
            }
            if let PageEnd::Failed(event) = step.end {
                self.write(batch).await?;
                return Err(RunError::Event(event));
            }
            self.has_status.store(true, Ordering::Release);
            if step.end == PageEnd::Full {
                // Without a batch, nothing else in this loop has to wait.
                tokio::task::yield_now().await;
                continue;
            }
            self.write(batch.take()).await?;
            *self.error.lock() = None;
            *self.behind_since.lock() = None;
            sleep(limits::LINK_PAUSE).await;
            if deriver.has_progress() {
                let _ = timeout_at(progress_due, interest.notified()).await;
            } else {
                interest.notified().await;
            }
        }
    }

    /// Processes one page. Progress without derived events becomes a batch only if it `is_due`, or ends at a failure.
    async fn read_page(
        &self,
        mut deriver: Deriver,
        events_max: usize,
        is_due: bool,
    ) -> Result<Step, RunError> {
        self.member.intake().memory().pause_read().await;
        let slot = acquire(&self.slots.batches).await;
        let reader = self.member.reader();
        let reader = reader.with_claim(reader.link(&self.name).ok_or(RunError::Interrupted)?.claim);
        self.offload(move || {
            let end = deriver.read_page(&reader, events_max)?;
            let is_needed = match end {
                PageEnd::Failed(_) => deriver.has_moved(),
                PageEnd::Full | PageEnd::CaughtUp => {
                    deriver.has_events() || (is_due && deriver.has_progress())
                }
            };
            let batch = is_needed.then(|| {
                let command = Command::Link(LinkCommand::Advance(deriver.take_advance())).encode();
                Batch { command, _slot: slot }
            });
            Ok(Step { deriver, batch, end })
        })
        .await
    }

    /// Proposes a batch like the append of a client, and waits while the leader has no capacity.
    async fn write(&self, batch: Option<Batch>) -> Result<(), RunError> {
        let Some(batch) = batch else { return Ok(()) };
        loop {
            match self.member.proposer().propose(batch.command.clone()).await {
                Ok(Outcome::Link(LinkOutcome::Advanced { derived, skipped, failed })) => {
                    self.metrics.count_events(derived, skipped, failed);
                    *self.error.lock() = None;
                    return Ok(());
                }
                Ok(Outcome::Refused(refusal)) => return Err(RunError::Refused(refusal)),
                Err(ProposeError::Full(full @ (Full::Disk { .. } | Full::Followers { .. }))) => {
                    return Err(RunError::Full(full));
                }
                Err(ProposeError::Full(_) | ProposeError::TooManyRequests) => {
                    sleep(limits::LINK_BUSY_PAUSE).await;
                }
                Ok(_) | Err(_) => return Err(RunError::Interrupted),
            }
        }
    }

    /// Runs blocking work. The work keeps its slot also if the link is stopped meanwhile.
    async fn offload<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let slot = acquire(&self.slots.threads).await;
        let working = self.member.offload().run(move || {
            let result = work();
            drop(slot);
            result
        });
        working.await
    }

    fn report(&self, error: LinkFailure) {
        let mut shown = self.error.lock();
        if shown.is_none() {
            tracing::warn!(target: "reckon_node::links::runner", link = %self.name, %error, "a link makes no progress");
        }
        *shown = Some(error);
        self.has_status.store(true, Ordering::Release);
    }
}

async fn acquire(slots: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    Arc::clone(slots).acquire_owned().await.expect("the semaphore is never closed")
}

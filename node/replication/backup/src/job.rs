//! The environment of a backup job: a thread of its own, a rate limit, cancellation and progress reports.

use futures::future::LocalBoxFuture;
use reckon_api::erased::Erased;
use reckon_base::limits;
use reckon_base::memory::Pressure;
use reckon_base::offload::Offload;
use reckon_base::pace::Pace;
use send_wrapper::SendWrapper;
use tokio::runtime::Builder;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::error::BackupError;

/// The progress of a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    pub phase: Phase,
    /// Bytes to transfer in this phase; 0 while the number is unknown.
    pub bytes_total: u64,
    pub bytes_done: u64,
}

/// The phase of a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    /// No file is transferred yet: the job seals the store, waits for the lock, or lists the repository.
    #[default]
    Preparing,
    /// Files are sent to the repository.
    Uploading,
    /// Files are fetched from the repository.
    Fetching,
    /// Files in the repository are read back and checked.
    Verifying,
}

/// A running job.
#[derive(Debug)]
pub struct Job {
    stop: CancellationToken,
    progress: watch::Sender<Progress>,
    pace: Pace,
    /// The memory pressure of the node. `None`: the job does not pause for it.
    memory: Option<watch::Receiver<Pressure>>,
}

impl Job {
    /// Creates a job. `stop` cancels it before the next piece of a file. It transfers at most
    /// `bytes_per_second_max`.
    pub fn new(
        stop: CancellationToken,
        progress: watch::Sender<Progress>,
        bytes_per_second_max: u64,
    ) -> Self {
        Self { stop, progress, pace: Pace::new(bytes_per_second_max), memory: None }
    }

    /// A job for a short read, without a limit or progress.
    pub(crate) fn unobserved() -> Self {
        Self::new(CancellationToken::new(), watch::Sender::default(), u64::MAX)
    }

    /// The same job, which pauses between two files while memory is critical.
    #[must_use]
    pub fn pausing_for(self, memory: watch::Receiver<Pressure>) -> Self {
        Self { memory: Some(memory), ..self }
    }

    /// The same job without a limit on its rate.
    #[must_use]
    pub fn unpaced(self) -> Self {
        Self { pace: Pace::new(u64::MAX), ..self }
    }

    /// Waits while memory is critical, in total about [`limits::MEMORY_PAUSE_MAX`]. Must not be called while a transfer
    /// is in progress, because it would time out.
    pub async fn wait_for_memory(&mut self) -> Result<(), BackupError> {
        let Some(mut memory) = self.memory.take() else { return Ok(()) };
        let relief = async {
            let waited = memory.wait_for(|pressure| !pressure.pauses_background()).await;
            waited.is_ok()
        };
        let waiting = tokio::time::timeout(limits::MEMORY_PAUSE_MAX, relief);
        let waited = self.stop.run_until_cancelled(waiting).await.ok_or(BackupError::Cancelled)?;
        if waited == Ok(true) {
            self.memory = Some(memory);
        }
        Ok(())
    }

    /// Fails if the job was cancelled.
    pub fn check(&self) -> Result<(), BackupError> {
        if self.stop.is_cancelled() { Err(BackupError::Cancelled) } else { Ok(()) }
    }

    /// Begins a phase.
    pub fn begin_phase(&self, phase: Phase, bytes_total: u64) {
        self.progress.send_replace(Progress { phase, bytes_total, bytes_done: 0 });
    }

    /// Adds bytes that need no transfer to the progress.
    pub fn add_skipped(&self, bytes: u64) {
        self.progress.send_modify(|progress| progress.bytes_done += bytes);
    }

    /// Adds transferred bytes to the progress, and waits until the rate limit allows the next ones.
    pub async fn add_transferred(&mut self, bytes: usize) -> Result<(), BackupError> {
        self.add_skipped(bytes as u64);
        self.check()?;
        let stop = self.stop.clone();
        stop.run_until_cancelled(self.pace.wait(bytes)).await.ok_or(BackupError::Cancelled)
    }
}

/// Runs a job on a thread and a runtime of its own. The job reads files, computes digests, and signs and
/// encrypts data, which would block the threads of requests and Raft.
pub async fn run_on_own_thread<T, F>(
    offload: &Offload,
    work: impl FnOnce() -> F + Send + 'static,
) -> Result<T, BackupError>
where
    F: Future<Output = Result<T, BackupError>>,
    T: Send + 'static,
{
    if offload.is_in_place() {
        // A simulation has only one thread.
        let working = SendWrapper::new(Box::pin(work()));
        return working.await;
    }
    let running = move || block_on(Box::pin(async move { work().await.map(Erased::new) }));
    offload.run_in_background(running).await.map(Erased::restore)
}

fn block_on(job: LocalBoxFuture<'_, Result<Erased, BackupError>>) -> Result<Erased, BackupError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(BackupError::Start)?.block_on(job)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn job_waits_while_memory_is_critical() {
        let memory = watch::Sender::new(Pressure::Critical);
        let job = Job::new(CancellationToken::new(), watch::Sender::default(), u64::MAX);
        let mut job = job.pausing_for(memory.subscribe());
        {
            let waiting = job.wait_for_memory();
            tokio::pin!(waiting);
            assert!(futures::poll!(waiting.as_mut()).is_pending());
            memory.send_replace(Pressure::Normal);
            waiting.await.unwrap();
        }
        job.wait_for_memory().await.unwrap();
    }
}

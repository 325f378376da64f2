//! A thread for work that must run in order and may block. Apply uses it: apply reads files, and must not delay
//! heartbeats.

use std::sync::mpsc;
use std::{fmt, io, thread};

use tokio::sync::oneshot;

use crate::limits::THREAD_STACK_BYTES;
use crate::offload::Offload;

type Job = Box<dyn FnOnce() + Send>;

/// A thread that runs one piece of work after the other. It ends when its last handle is dropped.
#[derive(Clone)]
pub struct DedicatedThread {
    /// `None`: work runs on the caller's thread, as in simulations.
    jobs: Option<mpsc::Sender<Job>>,
}

impl DedicatedThread {
    /// Starts the thread, unless `offload` runs work on the caller's thread.
    pub fn start(name: &str, offload: &Offload) -> io::Result<Self> {
        if offload.is_in_place() {
            return Ok(Self { jobs: None });
        }
        let (jobs, waiting) = mpsc::channel::<Job>();
        let work = move || waiting.into_iter().for_each(|job| job());
        thread::Builder::new().name(name.to_owned()).stack_size(THREAD_STACK_BYTES).spawn(work)?;
        Ok(Self { jobs: Some(jobs) })
    }

    /// Runs the work after all work that was passed before. Returns an error if the thread has ended in a panic.
    pub async fn run<T, F>(&self, work: F) -> io::Result<T>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let Some(jobs) = &self.jobs else { return Ok(work()) };
        let ended = || io::Error::other("the thread for this work has ended");
        let (done, result) = oneshot::channel();
        // Sending fails only if the caller has given up.
        let job = Box::new(move || drop(done.send(work())));
        jobs.send(job).map_err(|_closed| ended())?;
        result.await.map_err(|_panicked| ended())
    }
}

impl fmt::Debug for DedicatedThread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DedicatedThread").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_runs_in_order_on_one_thread() {
        let own = DedicatedThread::start("tested", &Offload::pool()).unwrap();
        let place = || thread::current().name().map(str::to_owned);
        let (first, second) = tokio::join!(own.run(place), own.run(place));
        assert_eq!(first.unwrap().as_deref(), Some("tested"));
        assert_eq!(second.unwrap().as_deref(), Some("tested"));
        let in_place = DedicatedThread::start("tested", &Offload::inline()).unwrap();
        assert_eq!(in_place.run(place).await.unwrap(), place());
    }

    #[tokio::test]
    async fn panic_ends_all_later_work() {
        let own = DedicatedThread::start("tested", &Offload::pool()).unwrap();
        own.run(|| panic!("found a fault")).await.unwrap_err();
        own.run(|| ()).await.unwrap_err();
    }
}

//! Runs work that may read files or take long apart from the threads that serve requests.
//!
//! A read of a sealed file blocks its thread, and a blocked thread of a runtime delays every request on it. So callers
//! pass such work to [`Offload`] and wait for the result.
//!
//! This module does not depend on the work. A simulation has one thread and no real disk: there the work runs on the
//! caller's thread, so that the same seed gives the same run.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, thread};

use reckon_api::erased::Erased;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::{JoinError, JoinHandle};
use tokio_util::task::AbortOnDropHandle;

use crate::limits;
use crate::limits::THREAD_STACK_BYTES;

/// Runs blocking work. Clones share the limit.
#[derive(Debug, Clone)]
pub struct Offload(Runner);

/// The kinds of work. Each has threads of its own, so readers never take those that appends need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    General,
    /// Pages of single streams, and snapshots. They mostly wait for the disk.
    Reads,
    /// Pages of all streams. Their filters keep a processor busy.
    Scans,
}

/// Returns how long the next piece of work takes.
pub type Pause = Arc<dyn Fn() -> Duration + Send + Sync>;

#[derive(Clone)]
enum Runner {
    /// The blocking threads of the caller's runtime, limited by the semaphore of each [`Lane`].
    Pool([Arc<Semaphore>; 3]),
    /// The caller's own thread, after a pause.
    Inline(Pause),
}

impl Offload {
    /// Uses the blocking threads of the caller's runtime. At most [`limits::OFFLOADED_WORK_MAX`] pieces of work run at
    /// once; others wait in order.
    pub fn pool() -> Self {
        Self::pool_within(u64::MAX)
    }

    /// Like [`Self::pool`], with as many threads for readers as a memory limit in bytes permits.
    pub fn pool_within(memory: u64) -> Self {
        let affordable = usize::try_from(memory / limits::READER_THREAD_MEMORY_BYTES);
        let reads = affordable.unwrap_or(usize::MAX).clamp(2, limits::OFFLOADED_WORK_MAX);
        let scans = thread::available_parallelism().map_or(2, |it| it.get().clamp(2, reads));
        let threads = [limits::OFFLOADED_WORK_MAX, reads, scans];
        Self(Runner::Pool(threads.map(|threads| Arc::new(Semaphore::new(threads)))))
    }

    /// Runs work on the caller's thread at once.
    pub fn inline() -> Self {
        Self::paced(Arc::new(|| Duration::ZERO))
    }

    /// Runs work on the caller's thread, each piece after the pause that `pause` returns. A simulated disk answers at
    /// once, but other events must be able to happen in the meantime, as with a real disk.
    pub fn paced(pause: Pause) -> Self {
        Self(Runner::Inline(pause))
    }

    /// Whether work runs on the caller's thread.
    pub fn is_in_place(&self) -> bool {
        matches!(self.0, Runner::Inline(_))
    }

    /// Waits for the duration of the next piece of work, if work runs on the caller's thread.
    pub async fn pause(&self) {
        if let Runner::Inline(pause) = &self.0 {
            let takes = pause();
            if !takes.is_zero() {
                tokio::time::sleep(takes).await;
            }
        }
    }

    /// Runs the work and returns its result. If the caller gives up, work that has started is finished, and other work
    /// is dropped. A panic of the work is passed to the caller.
    pub async fn run<T, F>(&self, work: F) -> T
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        self.run_erased(Lane::General, erase(work)).await.restore()
    }

    /// Like [`Self::run`], on the threads of a lane.
    pub async fn run_in<T, F>(&self, lane: Lane, work: F) -> T
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        self.run_erased(lane, erase(work)).await.restore()
    }

    async fn run_erased(&self, lane: Lane, work: Work) -> Erased {
        let Runner::Pool(lanes) = &self.0 else {
            self.pause().await;
            return work();
        };
        let turns = &lanes[lane as usize];
        let ended = match Arc::clone(turns).try_acquire_owned() {
            Ok(turn) => start_in_pool(work, turn).await,
            Err(_busy) => start_in_turn(work, Arc::clone(turns)).await.flatten(),
        };
        match ended {
            Ok(found) => found,
            Err(ended) if ended.is_panic() => std::panic::resume_unwind(ended.into_panic()),
            // The runtime is shutting down, and the caller's task with it.
            Err(_never_begun) => std::future::pending().await,
        }
    }

    /// Like [`Self::run`], for work that is not urgent: on a new thread with a low priority. A thread of the pool would
    /// keep the low priority.
    pub async fn run_in_background<T, F>(&self, work: F) -> T
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        self.run_erased_in_background(erase(work)).await.restore()
    }

    async fn run_erased_in_background(&self, work: Work) -> Erased {
        if self.is_in_place() {
            return self.run_erased(Lane::General, work).await;
        }
        let ended = start_in_background(work).await.expect("the thread sends before it ends");
        ended.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

/// Work of any type. Otherwise each caller would compile its own kind of task or thread.
type Work = Box<dyn FnOnce() -> Erased + Send>;

fn erase<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Work {
    Box::new(|| Erased::new(work()))
}

fn start_in_pool(work: Work, turn: OwnedSemaphorePermit) -> JoinHandle<Erased> {
    tokio::task::spawn_blocking(move || {
        let _turn = turn;
        work()
    })
}

/// A task waits for the turn. The caller would keep it while a stalled client does not poll its answer.
fn start_in_turn(
    work: Work,
    turns: Arc<Semaphore>,
) -> AbortOnDropHandle<Result<Erased, JoinError>> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let turn = turns.acquire_owned().await.expect("the semaphore is never closed");
        start_in_pool(work, turn).await
    }))
}

fn start_in_background(work: Work) -> oneshot::Receiver<thread::Result<Erased>> {
    let (done, ended) = oneshot::channel();
    let aside = move || {
        #[cfg(target_os = "linux")]
        lower_priority();
        // The caller may have given up.
        let _ = done.send(catch_unwind(AssertUnwindSafe(work)));
    };
    if let Err(error) =
        thread::Builder::new().name("aside".to_owned()).stack_size(THREAD_STACK_BYTES).spawn(aside)
    {
        panic!("no thread can be started: {error}");
    }
    ended
}

/// The kernel's scale ends at 19. At 5 a thread receives a third of the processor time of one at 0, so the work
/// progresses on a machine that is always busy.
#[cfg(target_os = "linux")]
const NICENESS_ASIDE: i32 = 5;

/// Other systems have one niceness for all threads of a process.
#[cfg(target_os = "linux")]
fn lower_priority() {
    let niced =
        rustix::process::setpriority_process(Some(rustix::thread::gettid()), NICENESS_ASIDE);
    if let Err(error) = niced {
        tracing::debug!(%error, "background work runs with the normal priority");
    }
}

impl fmt::Debug for Runner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pool(_) => "Pool",
            Self::Inline(_) => "Inline",
        })
    }
}

impl Default for Offload {
    fn default() -> Self {
        Self::pool()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn only_pooled_work_uses_another_thread() {
        let own = thread::current().id();
        assert_ne!(Offload::pool().run(|| thread::current().id()).await, own);
        assert_eq!(Offload::inline().run(|| thread::current().id()).await, own);
    }

    #[tokio::test]
    async fn work_beyond_limit_waits() {
        let offload = Offload::pool();
        let (release, held) = mpsc::channel::<()>();
        let held = Arc::new(std::sync::Mutex::new(held));
        let running: Vec<_> = (0..limits::OFFLOADED_WORK_MAX)
            .map(|_| {
                let (offload, held) = (offload.clone(), Arc::clone(&held));
                tokio::spawn(async move {
                    offload.run(move || held.lock().unwrap().recv().unwrap()).await;
                })
            })
            .collect();
        let Runner::Pool([turns, ..]) = &offload.0 else { panic!("a pool") };
        while turns.available_permits() > 0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(offload.run_in(Lane::Scans, || 1).await, 1);
        let waiting = offload.run(|| 7);
        tokio::pin!(waiting);
        assert!(futures::poll!(waiting.as_mut()).is_pending());
        for _ in &running {
            release.send(()).unwrap();
        }
        assert_eq!(waiting.await, 7);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn background_work_runs_with_low_priority() {
        let own = || rustix::process::getpriority_process(Some(rustix::thread::gettid())).unwrap();
        let before = own();
        let aside = Offload::pool().run_in_background(own).await;
        assert_eq!((aside, own()), (NICENESS_ASIDE, before));
    }

    #[tokio::test]
    #[should_panic(expected = "found a fault")]
    async fn panic_of_work_reaches_caller() {
        Offload::pool().run(|| panic!("found a fault")).await;
    }
}

//! The threads of a node that run tasks.

use std::num::NonZeroUsize;
use std::time::Duration;

use anyhow::Context as _;
use reckon_base::limits;
use reckon_engine::storage::blocking;
use tokio::runtime::{Builder, Runtime};

const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Separate runtimes, so that the load of clients delays no heartbeat, and Raft no check of its progress.
#[derive(Debug)]
pub struct Runtimes {
    pub clients: Runtime,
    /// Raft, the peer port and the proposer.
    pub raft: Runtime,
    pub upkeep: Runtime,
}

impl Runtimes {
    pub fn start() -> anyhow::Result<Self> {
        // More threads would notify each other without finding work, which costs a fifth of the appends on two
        // processors.
        let half = processors() / 2;
        Ok(Self {
            clients: start("clients", half.clamp(1, limits::CLIENT_THREADS_MAX), || ())?,
            raft: start("raft", half.clamp(1, limits::RAFT_THREADS_MAX), hand_over_tasks)?,
            upkeep: start("upkeep", limits::UPKEEP_THREADS, hand_over_tasks)?,
        })
    }

    /// All tasks have ended or timed out; a remaining one must not keep the process alive.
    pub fn stop(self) {
        for runtime in [self.clients, self.upkeep, self.raft] {
            runtime.shutdown_timeout(STOP_TIMEOUT);
        }
    }
}

/// A debug build can have the threads of a larger machine, so that tests meet the races between them.
fn processors() -> usize {
    let of_test = std::env::var("TEST_PROCESSORS").ok().filter(|_| cfg!(debug_assertions));
    of_test
        .and_then(|it| it.parse().ok())
        .or_else(|| std::thread::available_parallelism().ok())
        .map_or(1, NonZeroUsize::get)
}

fn start(name: &'static str, threads: usize, prepare_thread: fn()) -> anyhow::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name(name)
        .thread_stack_size(limits::THREAD_STACK_BYTES)
        .event_interval(limits::TASKS_BETWEEN_POLLS)
        .on_thread_start(prepare_thread)
        .enable_all()
        .build()
        .with_context(|| format!("the {name} runtime cannot start"))
}

/// While this thread waits for the engine or a sealed file, another thread runs its tasks.
fn hand_over_tasks() {
    blocking::set_hand_over(|wait| tokio::task::block_in_place(wait));
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use reckon_raft::state_machine::SharedEngine;

    use super::*;

    #[test]
    fn tasks_run_while_others_wait_for_engine() {
        let (runtimes, engine) = (Runtimes::start().unwrap(), SharedEngine::default());
        let _hanging_apply = engine.write();
        for runtime in [&runtimes.raft, &runtimes.upkeep] {
            for _ in 0..=runtime.metrics().num_workers() {
                let (engine, (begun, has_begun)) = (Arc::clone(&engine), mpsc::channel());
                runtime.spawn(async move {
                    begun.send(()).unwrap();
                    drop(blocking::write(&engine));
                });
                has_begun.recv_timeout(Duration::from_mins(1)).unwrap();
            }
        }
    }
}

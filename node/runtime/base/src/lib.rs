//! What all parts of a node use: its limits, its metrics, its environment, and the ways to run work on other threads.

pub mod budget;
pub mod dedicated_thread;
pub mod environment;
pub mod gathering;
pub mod limits;
pub mod memory;
pub mod metrics;
pub mod offload;
pub mod opaque;
pub mod pace;
#[cfg(feature = "planted-bugs")]
pub mod planted;
pub mod private_folder;
pub mod rate;
pub mod recent_misses;
pub mod seals;
pub mod slices;
pub mod supervise;
pub mod task;
pub mod undecided;

//! Links derive streams from the events of other streams. The leader runs one task for each started link: it reads the
//! source, evaluates filter and transform, and proposes the derived events together with the new checkpoint.
//!
//! A task keeps nothing that must survive: after any error it continues at the replicated checkpoint. The checkpoint
//! stays before an event that fails, so the task of each leader finds the same failure.

pub mod definition;
mod deriver;
pub mod failure;
pub mod lag;
pub mod linker;
mod metadata;
mod runner;
#[cfg(test)]
mod tests;

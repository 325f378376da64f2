//! Removes the oldest events of streams: for requests, and for the retention rules of the store.
//!
//! The leader chooses for each stream which events to remove: [`cut`] decides, and [`needs`] finds the events that
//! subscriptions have still to deliver. Then it proposes the removal from up to a thousand streams as one command.
//! Apply compares what the leader saw, so nothing is removed that a subscription needs after a reset in between.

mod clock;
pub mod cut;
mod holders;
pub mod job;
pub mod keeper;
pub mod needs;
mod packing;
mod page;
pub mod release;
pub mod retention;
#[cfg(test)]
mod tests;
mod unread;

pub use page::{Page, ScavengeError, Scavenged, Scavenger};

//! Delivery of committed events to followers and to the consumers of subscriptions: selects events, reads them,
//! notifies waiting tasks about new ones, and distributes the events of a subscription among its consumers.

pub mod buffered;
mod copies;
pub mod definition;
pub mod dispatch;
pub mod emitter;
pub mod emitters;
pub mod erasures;
pub mod group;
pub mod health;
pub mod interests;
pub mod links;
pub mod monitor;
pub mod protected;
pub mod quotes;
mod readers;
mod recorder;
pub mod removals;
pub mod replay;
mod revealed_keys;
pub mod source;

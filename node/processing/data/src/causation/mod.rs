//! Causes and effects of events: which events are related, and how they form a graph.
//!
//! Each event names at most one cause, but any client may name any id. So a cause may be missing, may be a later event,
//! or may be the event itself, and one event may have a million effects. [`Explorer`] therefore visits each event once
//! and ends at a number of events. This module does not depend on the protocol.

mod explorer;
mod graph;
mod text;

pub use explorer::{Explorer, Start};
pub use graph::{Graph, Node};
pub use text::{Labels, dot, mermaid};

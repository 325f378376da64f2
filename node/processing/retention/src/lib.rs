//! Removes old events, on request or by retention rules, and moves them to archives.

pub mod archive;
pub mod scavenge;
pub mod snapshot_content;
pub mod stream_metadata;
pub mod uncovered;

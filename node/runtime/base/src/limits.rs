//! All other limits of the node for queues, batches, frames and names, with their reasons. Names state the units.
//!
//! Each topic has a file. Conditions between limits are checked at compile time, beside the limits.

mod aggregates;
mod archives;
mod backups;
mod budget;
mod causation;
mod delivery;
mod discovery;
mod health;
mod imports;
mod keys;
mod kurrentdb;
mod links;
mod memory;
mod multiplexer;
mod process;
mod raft;
mod requests;
mod scavenges;
mod schemas;
mod security;
mod snapshots;
mod upcasts;

pub use aggregates::*;
pub use archives::*;
pub use backups::*;
pub use budget::*;
pub use causation::*;
pub use delivery::*;
pub use discovery::*;
pub use health::*;
pub use imports::*;
pub use keys::*;
pub use kurrentdb::*;
pub use links::*;
pub use memory::*;
pub use multiplexer::*;
pub use process::*;
pub use raft::*;
pub use reckon_engine::limits::*;
pub use requests::*;
pub use scavenges::*;
pub use schemas::*;
pub use security::*;
pub use snapshots::*;
pub use upcasts::*;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_limits_match_the_code() {
        let page = include_str!("../../../docs/limits.md");
        let mebibytes = |bytes: usize| format!("{} MiB", bytes >> 20);
        let bytes = |bytes: usize| format!("{bytes} bytes");
        let thousands = |number: usize| format!("{},{:03}", number / 1_000, number % 1_000);
        assert_eq!(STREAM_ID_BYTES_MAX, EVENT_TYPE_BYTES_MAX);
        assert_eq!(STREAM_ID_BYTES_MAX, REFERENCE_ID_BYTES_MAX);
        for (name, maximum) in [
            ("event: data, metadata and all other fields", mebibytes(EVENT_BYTES_MAX)),
            ("append", mebibytes(APPEND_BYTES_MAX)),
            ("events in an append", thousands(APPEND_EVENTS_MAX)),
            ("streams in an append", APPEND_STREAMS_MAX.to_string()),
            (
                "stream id, event type, causation, correlation or actor id",
                bytes(STREAM_ID_BYTES_MAX),
            ),
            ("tags of an event", TAGS_MAX.to_string()),
            ("tag", bytes(TAG_BYTES_MAX)),
            ("data of a snapshot", mebibytes(SNAPSHOT_BYTES_MAX)),
            ("metadata of a snapshot", format!("{} KiB", SNAPSHOT_METADATA_BYTES_MAX >> 10)),
        ] {
            let row = format!("\n| {name} | {maximum} |\n");
            assert!(page.contains(&row), "limits.md does not contain {row}");
        }
    }
}

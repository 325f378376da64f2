//! Limits of searches for causes and effects.

use super::{
    CLIENT_MESSAGE_BYTES_MAX, EVENT_BYTES_MAX, EVENT_TYPE_BYTES_MAX, REFERENCE_ID_BYTES_MAX,
    STREAM_ID_BYTES_MAX,
};

/// Events on a page of effects or of a correlation, if the request sets no number.
pub const CAUSATION_PAGE_DEFAULT: usize = 100;

/// Most events in a chain of causes. A client can create a chain of any length, and the answer begins with the first
/// cause.
pub const CAUSATION_CHAIN_EVENTS_MAX: usize = 10_000;

/// Bytes of events after which a chain ends. The last event may exceed this limit.
pub const CAUSATION_CHAIN_BYTES_MAX: usize = 8 << 20;

/// Events in a graph, if the request sets no number. Larger pictures are hard to read.
pub const CAUSATION_GRAPH_NODES_DEFAULT: usize = 1_000;

/// Most events in a graph.
pub const CAUSATION_GRAPH_NODES_MAX: usize = 5_000;

/// Look-ups for a chain or a graph that run without a pause, so that other reads get a turn.
pub const CAUSATION_STEP_SEARCHES: usize = 32;

const _: () = {
    // Names and ids of an event in a graph, its edge, and its id in the lists of a graph.
    let node = STREAM_ID_BYTES_MAX + EVENT_TYPE_BYTES_MAX + 2 * REFERENCE_ID_BYTES_MAX + 512;
    assert!(CAUSATION_GRAPH_NODES_MAX * node <= CLIENT_MESSAGE_BYTES_MAX);
    assert!(CAUSATION_CHAIN_BYTES_MAX + 2 * EVENT_BYTES_MAX <= CLIENT_MESSAGE_BYTES_MAX);
};

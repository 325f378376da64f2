//! Tests `reckon.v1.Causation` through gRPC against real processes: each call and its refusals, also on followers.

mod calls;
mod graph;
mod refusals;
mod spelling;

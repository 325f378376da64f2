//! Tests schemas, upcasts, links, archives, erasure, export and import against real nodes.

mod archives;
mod erasure;
mod levels;
mod links;
#[path = "../processes/mod.rs"]
mod processes;
mod schemas;
mod store;
#[path = "../consumers/support.rs"]
#[allow(dead_code, reason = "each test binary uses a part of the module")]
mod support;
mod transfer;
mod upcasts;
mod watch;

//! Tests schemas, upcasts, links, archives, erasure, export and import against real nodes.

mod archives;
mod erasure;
mod import_files;
mod levels;
mod link_sums;
pub mod links;
mod repeated_imports;
mod schemas;
mod sweeps;
mod transfer;
mod unconverted;
mod upcasts;
mod watch;

use reckon_api::client::{Client, Expect};
use reckon_api::v1;

/// Appends events to a stream at any version.
pub async fn append(
    client: &Client,
    stream: &str,
    events: Vec<v1::NewEvent>,
) -> v1::AppendResponse {
    client.append_to(stream, Expect::Any, events).await.expect("an append")
}

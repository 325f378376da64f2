//! `reckon checkpoint`.
//!
//! A *seal* writes the part of the state that is only in memory (the *overlay*) to immutable files.

use reckon_api::{Client, v1};
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;

/// Write a checkpoint on every member now.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon checkpoint
  reckon checkpoint --wait --timeout 1m")]
pub struct Checkpoint {
    /// Wait until the checkpoint of the leader is durable.
    #[arg(long)]
    wait: bool,
}

#[derive(Debug, Serialize)]
struct PrintedCheckpoint {
    seal: u64,
    sealed_position: u64,
}

impl Checkpoint {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let v1::CheckpointResponse { seal, sealed_position } = client.checkpoint(self.wait).await?;
        if output.is_json() {
            return output.json(&PrintedCheckpoint { seal, sealed_position });
        }
        let state = if self.wait { "are sealed" } else { "will be sealed; --wait confirms that" };
        output.line(&format!("seal {seal}: all events below position {sealed_position} {state}"))
    }
}

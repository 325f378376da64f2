//! `reckon transfer-leader`.

use reckon_api::{Client, v1};
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;

/// Transfer the leadership to another voter, and wait until it leads.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon transfer-leader
  reckon transfer-leader --to 2 --output json | jq .leader_id")]
pub struct TransferLeader {
    /// The node id of the new leader, as `reckon members` shows it. Default: the most up-to-date voter.
    #[arg(long, value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
    to: Option<u64>,
}

#[derive(Debug, Serialize)]
struct PrintedTransfer {
    leader_id: u64,
    term: u64,
}

impl TransferLeader {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let answer = client.transfer_leader(self.to.unwrap_or_default()).await?;
        let v1::TransferLeaderResponse { leader_id, term } = answer;
        if output.is_json() {
            return output.json(&PrintedTransfer { leader_id, term });
        }
        output.line(&format!("node {leader_id} leads since term {term}"))
    }
}

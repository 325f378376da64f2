//! `reckon fence` and `reckon recover`: without an operator, continue a store that lost its quorum with one surviving
//! member.
//!
//! A *fenced* member must not take part in Raft. An *epoch* is a generation of the store's history; a recovery after a
//! lost quorum and a restore start a new one.

use reckon_api::{Client, v1};
use serde::Serialize;

use crate::decision::{Approval, Decision};
use crate::failure::Failure;
use crate::output::Output;

/// Show the state of one member, and fence it if that state is approved.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A fenced member takes no part in Raft and serves no clients, until `reckon recover` or
`reckon aside set`. Its process ends and must be restarted.

Examples:
  reckon fence -e 10.0.0.2:7430
  reckon fence -e 10.0.0.2:7430 --approve 9c6cd3f8b50d882c")]
pub struct Fence {
    #[command(flatten)]
    approval: Approval,

    /// The reason for the fence. The member's status shows it later.
    #[arg(long, value_name = "TEXT", default_value = "the store lost its quorum")]
    reason: String,
}

/// Show the state of a fenced member, and continue the store with it alone if that state is approved.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Events that only other members have are lost. If several members are left, use the one whose log
ends last.

Examples:
  reckon recover -e 10.0.0.2:7430
  reckon recover -e 10.0.0.2:7430 --approve 51a0de09b7d2c4e3")]
pub struct Recover {
    #[command(flatten)]
    approval: Approval,
}

#[derive(Debug, Serialize)]
struct PrintedFence<'a> {
    endpoint: &'a str,
    node_id: u64,
    fenced: &'a str,
}

#[derive(Debug, Serialize)]
struct PrintedRecovery<'a> {
    endpoint: &'a str,
    node_id: u64,
    epoch: u64,
    next_position: u64,
}

impl Fence {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let Self { approval, reason } = self;
        let Some(subject) = Decision::Fence.check_approval(client, &approval, output).await? else {
            return Ok(());
        };
        let v1::StatusResponse { node_id, volume_id, .. } = subject.status;
        let (endpoint, nonce) = (subject.endpoint, subject.nonce);
        let request =
            v1::FenceRequest { volume_id, nonce: nonce.clone(), reason, older_copy: false };
        client.fence(endpoint, request).await?;
        if output.is_json() {
            return output.json(&PrintedFence { endpoint, node_id, fenced: &nonce });
        }
        output.line(&format!("member {node_id} is fenced, and its process ends"))?;
        output.line("After its restart, continue the store with it, or set its data aside:")?;
        output.line(&format!("  reckon recover -e {endpoint}"))?;
        output.line(&format!("  reckon aside set -e {endpoint}"))
    }
}

impl Recover {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let Some(subject) =
            Decision::Recover.check_approval(client, &self.approval, output).await?
        else {
            return Ok(());
        };
        let (endpoint, status) = (subject.endpoint, subject.status);
        let request = v1::RecoverRequest {
            volume_id: status.volume_id,
            nonce: status.fence.unwrap_or_default().nonce,
            last_log_term: status.last_log_term,
            last_log_index: status.last_log_index,
        };
        let epoch = client.recover(endpoint, request).await?.epoch;
        let v1::StatusResponse { node_id, next_position, .. } = status;
        if output.is_json() {
            return output.json(&PrintedRecovery { endpoint, node_id, epoch, next_position });
        }
        output.line(&format!(
            "the store continues with member {node_id} in epoch {epoch}, with all events below position {next_position}"
        ))?;
        output.line("Set aside the data of the other members, so that their nodes can join again.")
    }
}

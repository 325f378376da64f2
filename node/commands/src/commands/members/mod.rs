//! `reckon members`: shows the members of a store, and changes them in a store without an operator.

mod change;
mod master_keys;
mod plan;
mod show;

use clap::Subcommand;
use reckon_api::{Client, Reason, v1};

use self::change::Change;
use self::master_keys::MasterKeys;
use self::plan::{Goal, find};
use crate::arguments::endpoint::with_port;
use crate::failure::Failure;
use crate::output::Output;

/// Show the members of the store, or add, promote, remove and replace them.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Without a command, the members are listed. A change is refused if the store would lose its quorum.
Repeat an interrupted command: it continues, or names the command that does.

Examples:
  reckon members
  reckon members --output json | jq '.members[] | select(.role == \"leader\").name'
  reckon members replace store-2 --timeout 1h")]
pub struct Members {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the members, with the replication state that the leader sees.
    #[command(after_help = "\
Examples:
  reckon members list")]
    List,
    /// Add a running node with an empty data folder, and make it a voter when it has caught up.
    #[command(after_help = "\
Examples:
  reckon members add store-4:7430 --timeout 1h
  reckon members add store-4:7430 --learner")]
    #[command(visible_alias = "create")]
    Add {
        /// The client address of the node.
        #[arg(value_name = "HOST[:PORT]")]
        address: String,
        /// Leave it a learner, which has all events but does not count for the quorum.
        #[arg(long)]
        learner: bool,
    },
    /// Make a learner a voter when it has caught up.
    #[command(after_help = "\
Examples:
  reckon members promote store-4 --timeout 1h")]
    Promote {
        /// The node id or the name of the learner.
        member: String,
    },
    /// Remove a member. If it leads, the leadership is transferred first.
    #[command(after_help = "\
Examples:
  reckon members remove store-4
  reckon members remove 4")]
    #[command(visible_alias = "delete")]
    Remove {
        /// The node id or the name of the member.
        member: String,
    },
    /// Replace a member by a running node with an empty data folder. A voter stays until that has caught up.
    #[command(after_help = "\
Examples:
  reckon members replace store-2 --timeout 1h
  reckon members replace store-2 --with store-4:7430")]
    Replace {
        /// The node id or the name of the member.
        member: String,
        /// The client address of the new node. Default: the address of the member.
        #[arg(long, value_name = "HOST[:PORT]")]
        with: Option<String>,
    },
}

impl Members {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        if let Some(Command::Remove { member } | Command::Replace { member, .. }) = &self.command {
            output.confirmation.ask(&format!("remove the member `{member}`"))?;
        }
        let seen = client.members().await?;
        let command = match self.command {
            None | Some(Command::List) => return show::print_members(&seen, output),
            Some(command) => command,
        };
        check_no_operator(client).await?;
        let mut change = Change::new(client, seen);
        let goal = command.goal(&mut change).await?;
        let members = change.reach(&goal, output).await?;
        show::print_members(&members, output)?;
        output.notices(MasterKeys::ask(client).await.notices())?;
        output.notices(goal.notices(&members.membership.unwrap_or_default().members))
    }
}

impl Command {
    /// Finds the named members, and lets a new node request its id.
    async fn goal(self, change: &mut Change<'_>) -> Result<Goal, Failure> {
        let nothing = Goal::default();
        Ok(match self {
            Self::List => nothing,
            Self::Add { address, learner } => {
                let node = change.join(&with_port(&address)).await?;
                plan::addition(change.members(), node, learner)?
            }
            Self::Promote { member } => {
                let learner = find(change.members(), &member, |it| !it.voter)?;
                Goal { voter: Some(learner.node_id), ..nothing }
            }
            Self::Remove { member } => Goal {
                leaving: Some(find(change.members(), &member, |_| true)?.node_id),
                ..nothing
            },
            Self::Replace { member, with } => {
                let old = find(change.members(), &member, |it| it.voter)?.clone();
                let address = with_port(with.as_ref().unwrap_or(&old.client_address));
                let node = change.join(&address).await?;
                plan::replacement(change.members(), &old, node)?
            }
        })
    }
}

/// The operator would undo a change.
async fn check_no_operator(client: &Client) -> Result<(), Failure> {
    let is_pod = |status: &v1::StatusResponse| !status.pod_uid.is_empty();
    if client.statuses().await.iter().any(|(_, status)| status.as_ref().is_ok_and(is_pod)) {
        let message = "the operator manages the members of this store: change `spec.replicas` of its \
                       EventStore, or delete the claim and the pod of a lost member";
        return Err(Failure::refused(Reason::UnsafeMembershipChange, message.to_owned()));
    }
    Ok(())
}

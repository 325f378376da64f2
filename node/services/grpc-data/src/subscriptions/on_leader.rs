//! Executes calls about subscriptions on the leader. Other nodes forward them, because only the leader has the current
//! progress of subscriptions.

use reckon_delivery::emitter::EmitterHandle;
use reckon_engine::engine::{Command, Outcome, SubscriptionCommand};
use reckon_raft::proposer::{ProposeError, Proposer};
use reckon_requests::forward::deadline_exceeded;
pub(super) use reckon_requests::leading::Leading;
use reckon_requests::outcome_or_status;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::stall::{self, GaveUp};
use tonic::Status;

use super::SubscriptionsService;

/// Proposes a command and returns its outcome.
pub(crate) async fn decide(
    leading: &Leading,
    command: SubscriptionCommand,
) -> Result<Outcome, Status> {
    let proposing = propose(leading.member.proposer(), command);
    let decided = tokio::time::timeout_at(leading.deadline, proposing).await;
    outcome_or_status(decided.map_err(|_elapsed| deadline_exceeded())?)
}

/// Proposes a command. Creations and updates use space, so they are refused together with appends when there is too
/// little. All other commands are accepted then too: consumers continue, and subscriptions can be deleted.
async fn propose(
    proposer: &Proposer,
    command: SubscriptionCommand,
) -> Result<Outcome, ProposeError> {
    let uses_space =
        matches!(command, SubscriptionCommand::Create { .. } | SubscriptionCommand::Update { .. });
    let command = Command::Subscription(command).encode();
    if uses_space {
        proposer.propose(command).await
    } else {
        proposer.propose_removal(command).await
    }
}

impl SubscriptionsService {
    /// The emitter of a subscription. Its start can wait for the log.
    pub(super) async fn emitter(
        &self,
        leading: &Leading,
        name: &str,
    ) -> Result<EmitterHandle, Status> {
        let starting = self.emitters(&leading.member).get(name, leading.term);
        let started = stall::wait(&leading.member, leading.deadline, starting).await;
        started.map_err(GaveUp::before_proposal)?.or_status()
    }

    /// Proposes a change of a subscription and then notifies its emitter. This runs in a separate task, so that the
    /// emitter is also notified if the caller's deadline passes first. Otherwise the emitter would continue with the
    /// old state, and its progress could not be stored.
    pub(super) async fn change(
        &self,
        leading: &Leading,
        name: &str,
        command: SubscriptionCommand,
    ) -> Result<Outcome, Status> {
        let (proposer, name) = (leading.member.proposer().clone(), name.to_owned());
        let emitters = self.emitters(&leading.member).clone();
        let change = async move {
            let decided = propose(&proposer, command).await;
            emitters.refresh(&name).await;
            decided
        };
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::RefreshLost) {
            let changed = tokio::time::timeout_at(leading.deadline, change).await;
            return outcome_or_status(changed.map_err(|_elapsed| deadline_exceeded())?);
        }
        let changing = tokio::spawn(change);
        let changed = tokio::time::timeout_at(leading.deadline, changing).await;
        let changed = changed.map_err(|_elapsed| deadline_exceeded())?;
        outcome_or_status(changed.unwrap_or(Err(ProposeError::Unknown)))
    }
}

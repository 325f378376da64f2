//! Carries out the steps of a membership change. Each names the membership that it was planned for.

use std::time::Duration;

use reckon_api::client::Error;
use reckon_api::{Client, Reason, v1};
use tokio::time::Instant;

use super::master_keys::MasterKeys;
use super::plan::{Goal, Step, answers};
use crate::failure::Failure;
use crate::output::{Output, print_status_line};

/// The time between two looks at a learner that catches up.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// A membership change in progress.
#[derive(Debug)]
pub struct Change<'a> {
    client: &'a Client,
    /// The last answer of the leader.
    seen: v1::MembersResponse,
}

impl<'a> Change<'a> {
    pub const fn new(client: &'a Client, seen: v1::MembersResponse) -> Self {
        Self { client, seen }
    }

    pub fn members(&self) -> &[v1::Member] {
        self.seen.membership.as_ref().map_or(&[], |membership| &membership.members)
    }

    /// Lets the node at a client address request its id, unless it has one. Returns the request that adds it.
    pub async fn join(&mut self, address: &str) -> Result<v1::AddLearnerRequest, Failure> {
        let (client, addresses) = (self.client, [address.to_owned()]);
        let mut asked = client.ask_when_up(&addresses, |address| client.status(address)).await;
        let (_, status) = asked.pop().expect("one address has one answer");
        let status = status.map_err(|error| Failure::Hinted {
            source: Box::new(error),
            hint: format!(
                "start a node with an empty data folder, whose client address is {address}"
            ),
        })?;
        if let Some(fence) = &status.fence {
            let message = format!(
                "the node at {address} is fenced ({}): run `reckon aside set -e {address}` first",
                fence.reason
            );
            return Err(Failure::refused(Reason::UnsafeMembershipChange, message));
        }
        // The node asks one member after the other.
        let mut members = self.members().to_vec();
        members.sort_by_key(|member| (!member.leader, !answers(member)));
        let request = v1::JoinRequest {
            cluster_id: self.seen.cluster_id.clone(),
            volume_id: status.volume_id.clone(),
            members: members.into_iter().map(|member| member.client_address).collect(),
        };
        let node_id = client.join(address, request).await?.node_id;
        self.seen = client.members().await?;
        Ok(v1::AddLearnerRequest {
            read_replica: false,
            node_id,
            seen: None,
            peer_address: status.peer_address,
            client_address: status.client_address,
            name: status.pod_name,
            volume_id: status.volume_id,
            epoch: status.epoch,
        })
    }

    /// Takes steps until the goal is reached, and returns the members then. Waits at most for the client's deadline.
    pub async fn reach(
        mut self,
        goal: &Goal,
        output: &mut Output,
    ) -> Result<v1::MembersResponse, Failure> {
        let give_up_at = Instant::now() + self.client.options().deadline;
        let leader = self.members().iter().find(|member| member.leader);
        let index = leader.and_then(|leader| leader.matched_index).unwrap_or_default();
        let (mut last, mut has_new_leader) = (Step::Done, false);
        loop {
            let step = goal.next_step(self.members(), index)?;
            if goal.leaving.is_some() && !matches!(step, Step::Add(_) | Step::Wait(_)) {
                MasterKeys::ask(self.client).await.check_removal(self.members(), goal)?;
            }
            let obstacle = match self.take(step, goal).await {
                Ok(()) => match step {
                    Step::Done => return Ok(self.seen),
                    Step::Wait(learner) => {
                        if last != step {
                            print_status_line(&format!("member {learner} is catching up"));
                        }
                        self.still_lagging(learner)
                    }
                    _ => {
                        has_new_leader |= step == Step::TransferLeader;
                        report(step, output)?;
                        continue;
                    }
                },
                Err(error) if may_pass(&error, has_new_leader) => error.into(),
                Err(error) => return Err(error.into()),
            };
            if Instant::now() >= give_up_at {
                return Err(obstacle);
            }
            last = step;
            tokio::time::sleep(LOOK_INTERVAL).await;
            self.seen = self.client.members().await?;
        }
    }

    async fn take(&mut self, step: Step, goal: &Goal) -> Result<(), Error> {
        let seen = self.seen.membership.as_ref();
        let seen =
            seen.map(|it| v1::MembershipToken { log_term: it.log_term, log_index: it.log_index });
        let changed = match step {
            Step::Done | Step::Wait(_) => return Ok(()),
            Step::Add(_) => {
                let node = goal.joining.clone().unwrap_or_default();
                // With `seen`, the leader also requires the master keys, which a learner may lack.
                let seen = goal.voter.and(seen);
                self.client.add_learner(v1::AddLearnerRequest { seen, ..node }).await?
            }
            Step::Promote(node_id) => {
                self.client.promote_member(v1::PromoteRequest { node_id, seen }).await?
            }
            Step::Remove(node_id) => {
                self.check_successor(goal, seen).await?;
                self.client.remove_member(v1::RemoveRequest { node_id, seen }).await?
            }
            Step::TransferLeader => {
                self.client.transfer_leader(0).await?;
                self.seen = self.client.members().await?;
                return Ok(());
            }
        };
        self.seen.membership = changed.membership;
        Ok(())
    }

    /// Lets the leader check a learner whose promotion follows a removal. Adding a member again changes nothing.
    async fn check_successor(
        &self,
        goal: &Goal,
        seen: Option<v1::MembershipToken>,
    ) -> Result<(), Error> {
        let learner = self.members().iter().find(|it| Some(it.node_id) == goal.voter && !it.voter);
        let Some((learner, node)) = learner.zip(goal.joining.clone()) else { return Ok(()) };
        let request = v1::AddLearnerRequest { seen, name: learner.name.clone(), ..node };
        self.client.add_learner(request).await.map(drop)
    }

    fn still_lagging(&self, learner: u64) -> Failure {
        let member = self.members().iter().find(|member| member.node_id == learner);
        let (state, hint) = if member.is_some_and(answers) {
            ("has not caught up", "it goes on: repeat the command with a longer --timeout")
        } else {
            (
                "does not answer the leader",
                "check that it runs, and that the leader reaches its peer address",
            )
        };
        let waited = self.client.options().deadline.as_millis();
        let message = format!("member {learner} is still a learner after {waited} ms: it {state}");
        Failure::Finding { message, hint }
    }
}

/// Whether a refusal can end by itself. A new leader does not know yet which members answer.
fn may_pass(error: &Error, has_new_leader: bool) -> bool {
    match error.reason() {
        Some(Reason::MembershipChanged | Reason::MemberLags) => true,
        Some(Reason::UnsafeMembershipChange) => has_new_leader,
        _ => false,
    }
}

/// Says at once that a step is done, because a later one may fail.
fn report(step: Step, output: &mut Output) -> Result<(), Failure> {
    let line = match step {
        _ if output.is_json() => return Ok(()),
        Step::Add(id) => format!("member {id} is added as a learner"),
        Step::Promote(id) => format!("member {id} is a voter"),
        Step::Remove(id) => format!("member {id} is removed"),
        Step::TransferLeader => "the leadership is transferred".to_owned(),
        Step::Wait(_) | Step::Done => return Ok(()),
    };
    output.line(&line)?;
    output.flush()
}

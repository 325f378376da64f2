//! A member *abstains* while it cannot vouch for its log or its identity: its log was damaged, or its folder is a copy.
//!
//! It may have forgotten votes and acknowledged entries, and Raft is safe only if no member does. So it takes no part in
//! Raft until other members have told it a [`Floor`], and then acts as if it had promised all that the floor covers. The
//! abstention ends when its own log and vote have reached the floor.

mod floor;

use std::sync::atomic::{AtomicBool, Ordering};

use openraft::raft::VoteRequest;
use reckon_api::v1;
use reckon_log::types::{TypeConfig, Vote};
use tokio::sync::watch;

pub use self::floor::{Floor, NoFloor};
use crate::snapshot::log_position;

/// Whether a member abstains.
#[derive(Debug, Default)]
pub struct Abstention {
    state: watch::Sender<Option<Abstaining>>,
    /// Another process may have the identity of this one, and receive its calls.
    is_identity_unproven: AtomicBool,
}

/// Why a member abstains.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    #[error("its data folder is a copy")]
    Copy,
    #[error("its log has lost data ({0})")]
    Damage(String),
}

/// The state of a member that abstains.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{cause}, so it abstains {}", .floor.as_ref().map_or_else(ToString::to_string, |_| "until it has caught up".to_owned()))]
pub struct Abstaining {
    cause: Cause,
    floor: Result<Floor, NoFloor>,
}

impl Abstention {
    /// Must be called before the member receives calls, and before it may stand for election.
    pub fn begin(&self, cause: Cause) {
        self.require_proof_of_identity();
        self.state.send_replace(Some(Abstaining { cause, floor: Err(NoFloor::TooFewAnswers) }));
    }

    pub fn end(&self) {
        self.state.send_replace(None);
    }

    pub async fn wait_for_end(&self) {
        // The sender is borrowed, so the wait cannot fail.
        let _ = self.state.subscribe().wait_for(Option::is_none).await;
    }

    /// `None`: the member does not abstain.
    pub fn current(&self) -> Option<Abstaining> {
        self.state.borrow().clone()
    }

    pub fn is_active(&self) -> bool {
        self.state.borrow().is_some()
    }

    pub fn folder_state(&self) -> v1::FolderState {
        match self.state.borrow().as_ref().map(|it| &it.cause) {
            None => v1::FolderState::Intact,
            Some(Cause::Copy) => v1::FolderState::Copied,
            Some(Cause::Damage(_)) => v1::FolderState::Damaged,
        }
    }

    pub fn floor(&self) -> Option<Floor> {
        self.state.borrow().as_ref()?.floor.ok()
    }

    /// Records the result of a poll. Each floor stays valid, so the lowest one counts.
    pub fn record_floor(&self, found: Result<Floor, NoFloor>) {
        self.state.send_modify(|state| {
            let Some(state) = state else { return };
            state.floor = match state.floor {
                Ok(known) => Ok(found.map_or(known, |found| found.lower(known))),
                Err(_) => found,
            };
        });
    }

    /// Keeps the member from leading until [`Self::record_call`].
    pub fn require_proof_of_identity(&self) {
        self.is_identity_unproven.store(true, Ordering::Relaxed);
    }

    /// Records that a call to the address in the membership has reached this process.
    pub fn record_call(&self) {
        self.is_identity_unproven.store(false, Ordering::Relaxed);
    }

    pub fn has_proven_identity(&self) -> bool {
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::CopyLeads) {
            return true;
        }
        !self.is_identity_unproven.load(Ordering::Relaxed)
    }

    /// Whether the stored vote of this member may confirm a read.
    pub fn vouches(&self) -> bool {
        self.has_proven_identity() && !self.is_active()
    }

    /// Refuses a leader that this member may have helped to replace. Raft itself refuses one below `vote_term`, the term
    /// of the stored vote. Its answer ends the term of that leader, so that the next one reaches the floor.
    pub fn check_leader(&self, leader: &Vote, vote_term: u64) -> Result<(), Abstaining> {
        let term = leader.leader_id.term;
        self.check(|floor| term >= floor.term || term < vote_term)
    }

    /// Refuses a candidate, also this member, that may lack an acknowledged entry or would get a second vote in a term.
    /// A pre-vote may have any term: by its election the candidate reaches the next one.
    pub fn check_candidate(
        &self,
        request: &VoteRequest<TypeConfig>,
        is_pre_vote: bool,
    ) -> Result<(), Abstaining> {
        let last = request.last_log_id.as_ref().map_or_default(log_position);
        self.check(|floor| {
            last >= floor.last && (is_pre_vote || request.vote.leader_id.term > floor.term)
        })
    }

    fn check(&self, allows: impl FnOnce(Floor) -> bool) -> Result<(), Abstaining> {
        let state = self.state.borrow();
        state.as_ref().filter(|it| !it.floor.is_ok_and(allows)).cloned().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests;

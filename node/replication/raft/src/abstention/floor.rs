//! Derives from the statuses of other members what a member may have promised before it lost data. Pure.

use reckon_api::v1::{self, FolderState};
use reckon_engine::storage::LogPosition;

/// An upper bound of the promises on which the store relies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Floor {
    /// The member has helped to elect no leader of a later term.
    pub term: u64,
    /// A log that ends here or later has each entry that its acknowledgements have committed, or will commit.
    pub last: LogPosition,
}

/// Why no floor is known. Continues the words "it abstains".
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoFloor {
    #[error("until all members answer, or a leader with a quorum of intact voters")]
    TooFewAnswers,
    #[error("until it is reached at the peer address that the store has for it")]
    NotAddressed,
    #[error(
        "until the store is recovered from its lost quorum: a majority of the voters has damaged logs"
    )]
    DamagedQuorum,
}

impl Floor {
    /// `statuses` are those of this member and of other members of its epoch, all from after its start.
    /// `have_votes_expired`: they are so late that no candidate still waits for answers to requests from before the start.
    pub fn find(
        membership: &v1::Membership,
        statuses: &[v1::StatusResponse],
        have_votes_expired: bool,
    ) -> Result<Self, NoFloor> {
        let status_of =
            |member: &v1::Member| statuses.iter().find(|it| it.node_id == member.node_id);
        let voters = || membership.members.iter().filter(|it| it.voter);
        let quorum = voters().count() / 2 + 1;
        let term =
            statuses.iter().map(|it| it.term.max(it.last_log_term)).max().unwrap_or_default();
        // A learner may be a voter by an entry that only this member and the learner had.
        let all: Option<Vec<_>> =
            membership.members.iter().filter(|it| !it.read_replica).map(status_of).collect();

        // Each earlier quorum shares a member with this one. Only the leader knows the entries that it has yet to commit.
        let intact = || voters().filter_map(status_of).filter(|it| is_intact(it));
        if let Some(leader) = intact().find(|it| it.role() == v1::Role::Leader && it.term == term)
            && intact().count() >= quorum
            && (have_votes_expired || all.is_some())
        {
            return Ok(Self { term, last: last_entry(leader) });
        }

        let last = all.into_iter().flatten().map(last_entry).max().ok_or(NoFloor::TooFewAnswers)?;
        // Copies count, so that a store starts after a restore of all its volumes.
        let damaged =
            voters().filter_map(status_of).filter(|it| it.folder_state() == FolderState::Damaged);
        if damaged.count() >= quorum {
            return Err(NoFloor::DamagedQuorum);
        }
        Ok(Self { term, last })
    }

    pub(super) fn lower(self, other: Self) -> Self {
        Self { term: self.term.min(other.term), last: self.last.min(other.last) }
    }
}

fn is_intact(status: &v1::StatusResponse) -> bool {
    status.fence.is_none()
        && matches!(status.folder_state(), FolderState::Intact | FolderState::Unspecified)
}

const fn last_entry(status: &v1::StatusResponse) -> LogPosition {
    LogPosition { term: status.last_log_term, index: status.last_log_index }
}

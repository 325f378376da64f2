//! Detects a leader that sends other entries than this member has applied.
//!
//! Applied entries are committed, and Raft never replaces a committed entry. So either this member or the leader runs
//! on a stale volume. Accepting the entries would silently replace acknowledged events.

use openraft::raft::AppendEntriesRequest;
use reckon_engine::storage::{EntryMark, LogPosition};
use reckon_log::types::{TypeConfig, Vote};
use reckon_raft::history;
use reckon_raft::snapshot::log_position;

/// The start of the nonce with which such a member fences itself.
pub const NONCE_PREFIX: &str = "contradiction-";

/// The evidence that the leader of `term` has another history than this member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Contradiction {
    #[error(
        "the leader of term {term} has another entry at log index {index} than the one that this member has applied"
    )]
    Entry { term: u64, index: u64 },
    #[error(
        "the leader of term {term} has another history: this member has seen member {first_leader} lead in that term"
    )]
    SecondLeader { term: u64, first_leader: u64 },
}

impl Contradiction {
    pub(super) fn nonce(self) -> String {
        match self {
            Self::Entry { term, index } => format!("{NONCE_PREFIX}{term}-{index}"),
            Self::SecondLeader { term, .. } => format!("{NONCE_PREFIX}{term}"),
        }
    }
}

/// Compares a leader with the stored vote. A term has two leaders only if a voter has forgotten its vote.
pub fn find_second_leader(leader: &Vote, own: Option<Vote>) -> Option<Contradiction> {
    let first = own.filter(|own| own.committed && leader.committed)?.leader_id;
    let is_second =
        first.term == leader.leader_id.term && first.voted_for != leader.leader_id.voted_for;
    is_second
        .then_some(Contradiction::SecondLeader { term: first.term, first_leader: first.voted_for })
}

/// The entries that a request shows of the leader's log.
pub fn marks_of(request: &AppendEntriesRequest<TypeConfig>) -> impl Iterator<Item = EntryMark> {
    let previous = request.prev_log_id.as_ref().map(log_position).map(EntryMark::from);
    previous.into_iter().chain(request.entries.iter().map(history::mark_of))
}

/// Finds an entry of the leader of `term` that cannot be in one log with the applied entries. `differs` compares one with
/// the history of this member. `vote_term` is the newest term that this member has voted or followed in, and must be
/// read after `applied`: each applied entry was committed in that term or before, so every leader since then has it
/// (Raft's Leader Completeness).
pub fn find_contradiction(
    term: u64,
    mut sent: impl Iterator<Item = EntryMark>,
    applied: Option<LogPosition>,
    vote_term: u64,
    differs: impl Fn(EntryMark) -> bool,
) -> Option<Contradiction> {
    #[cfg(feature = "planted-bugs")]
    let applied = applied
        .filter(|_| !reckon_base::planted::has(reckon_base::planted::Planted::HistoryOverwritten));
    let applied = applied?;
    // A deposed leader may have other entries: its requests are refused because of their term.
    if term < vote_term.max(applied.term) {
        return None;
    }
    let found = sent.find(|sent| {
        let by_index = sent.position.index.cmp(&applied.index);
        // Within one log, the order of log ids is that of their indexes.
        sent.position.cmp(&applied) != by_index || (by_index.is_le() && differs(*sent))
    })?;
    Some(Contradiction::Entry { term, index: found.position.index.min(applied.index) })
}

#[cfg(test)]
mod tests {
    use reckon_log::entry::log_id;
    use reckon_log::types::{Entry, LogId, Payload};

    use super::*;

    /// Compares with entries 1 to 5 of term 1.
    fn own(sent: EntryMark) -> bool {
        sent.position.index <= 5 && sent.position.term != 1
    }

    fn request(prev: Option<LogId>, entries: &[LogId]) -> AppendEntriesRequest<TypeConfig> {
        let entry = |log_id: &LogId| Entry { log_id: *log_id, payload: Payload::Blank };
        AppendEntriesRequest {
            vote: Vote::new_committed(7, 2),
            prev_log_id: prev,
            leader_commit: None,
            entries: entries.iter().map(entry).collect(),
        }
    }

    #[test]
    fn only_applied_entries_cannot_be_replaced() {
        let applied = Some(LogPosition { term: 1, index: 3 });
        let at = |index| Some(Contradiction::Entry { term: 7, index });
        for (sent, found) in [
            (request(Some(log_id(1, 5)), &[log_id(2, 6)]), None),
            (request(Some(log_id(1, 3)), &[log_id(2, 4), log_id(2, 5)]), None),
            (request(Some(log_id(1, 2)), &[log_id(1, 3), log_id(2, 4)]), None),
            (request(Some(log_id(1, 2)), &[log_id(2, 3)]), at(3)),
            (request(Some(log_id(2, 3)), &[]), at(3)),
            (request(Some(log_id(2, 4)), &[]), None),
            (request(None, &[log_id(2, 1)]), at(1)),
        ] {
            assert_eq!(find_contradiction(7, marks_of(&sent), applied, 7, own), found, "{sent:?}");
        }
        let other = || [LogPosition { term: 2, index: 1 }.into()].into_iter();
        assert_eq!(find_contradiction(7, other(), applied, 8, own), None, "the leader is deposed");
        assert_eq!(find_contradiction(7, other(), None, 7, own), None, "nothing is applied");
    }

    #[test]
    fn terms_reveal_other_history_of_purged_log() {
        for (term, index, differs) in [
            (2, 9, false),
            (3, 9, false),
            (3, 11, false),
            (4, 11, false),
            (4, 9, true),
            (4, 10, true),
            (2, 10, true),
            (2, 11, true),
        ] {
            let found = find_contradiction(
                7,
                [LogPosition { term, index }.into()].into_iter(),
                Some(LogPosition { term: 3, index: 10 }),
                7,
                |_| false,
            );
            assert_eq!(found.is_some(), differs, "{term}, {index}");
        }
    }
}

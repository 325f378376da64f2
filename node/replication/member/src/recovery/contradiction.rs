//! Detects a leader that sends other entries than this member has applied.
//!
//! Applied entries are committed, and Raft never replaces a committed entry. So either this member or the leader runs
//! on a stale volume. Accepting the entries would silently replace acknowledged events.

use openraft::entry::RaftEntry as _;
use openraft::raft::AppendEntriesRequest;
use reckon_log::types::{Entry, LogId, TypeConfig};

/// A log index at which the leader has another entry than this member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the leader of term {term} has another entry at log index {index} than the one that this member has applied"
)]
pub struct Contradiction {
    /// The term of the leader that sent the entry.
    pub term: u64,
    pub index: u64,
}

/// The log ids that a request shows of the leader's log.
pub fn log_ids_of(request: &AppendEntriesRequest<TypeConfig>) -> impl Iterator<Item = LogId> {
    request.prev_log_id.into_iter().chain(request.entries.iter().map(Entry::log_id))
}

/// Finds a log id of the leader of `term` that cannot be in one log with the applied entries. `own` returns the log id at
/// an index while the log has it. `vote_term` is the newest term that this member has voted or followed in, and must be
/// read after `applied`: each applied entry was committed in that term or before, so every leader since then has it
/// (Raft's Leader Completeness).
pub fn find_contradiction(
    term: u64,
    mut sent: impl Iterator<Item = LogId>,
    applied: Option<LogId>,
    vote_term: u64,
    own: impl Fn(u64) -> Option<LogId>,
) -> Option<Contradiction> {
    let applied = applied?;
    // A deposed leader may have other entries: its requests are refused because of their term.
    if term < vote_term.max(applied.committed_leader_id().term) {
        return None;
    }
    let differs = sent.find(|sent| {
        // Within one log, the order of log ids is that of their indexes.
        sent.cmp(&applied) != sent.index.cmp(&applied.index)
            || (sent.index < applied.index && own(sent.index).is_some_and(|own| own != *sent))
    })?;
    Some(Contradiction { term, index: differs.index.min(applied.index) })
}

#[cfg(test)]
mod tests {
    use reckon_log::entry::log_id;
    use reckon_log::types::{Payload, Vote};

    use super::*;

    /// Entries 1 to 5 of term 1.
    fn own(index: u64) -> Option<LogId> {
        (1..=5).contains(&index).then(|| log_id(1, index))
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
        let applied = Some(log_id(1, 3));
        let at = |index| Some(Contradiction { term: 7, index });
        for (sent, found) in [
            (request(Some(log_id(1, 5)), &[log_id(2, 6)]), None),
            (request(Some(log_id(1, 3)), &[log_id(2, 4), log_id(2, 5)]), None),
            (request(Some(log_id(1, 2)), &[log_id(1, 3), log_id(2, 4)]), None),
            (request(Some(log_id(1, 2)), &[log_id(2, 3)]), at(3)),
            (request(Some(log_id(2, 3)), &[]), at(3)),
            (request(Some(log_id(2, 4)), &[]), None),
            (request(None, &[log_id(2, 1)]), at(1)),
        ] {
            assert_eq!(
                find_contradiction(7, log_ids_of(&sent), applied, 7, own),
                found,
                "{sent:?}"
            );
        }
        let other = || [log_id(2, 1)].into_iter();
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
                [log_id(term, index)].into_iter(),
                Some(log_id(3, 10)),
                7,
                |_| None,
            );
            assert_eq!(found.is_some(), differs, "{term}, {index}");
        }
    }
}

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

/// Returns the first log id of a request, including the one before its first entry, that differs from an applied entry.
/// `own` returns the log id at an index while the log has it. `vote_term` is the newest term that this member has voted
/// or followed in, and must be read after `applied`: each applied entry was committed in that term or before, so every
/// leader since then has it (Raft's Leader Completeness).
pub fn find_contradiction(
    request: &AppendEntriesRequest<TypeConfig>,
    applied: Option<LogId>,
    vote_term: u64,
    own: impl Fn(u64) -> Option<LogId>,
) -> Option<Contradiction> {
    // A deposed leader may have other entries: its requests are refused because of their term.
    if request.vote.leader_id.term < vote_term {
        return None;
    }
    let applied = applied?.index();
    let sent = request.prev_log_id.into_iter().chain(request.entries.iter().map(Entry::log_id));
    let mut sent = sent.take_while(|sent| sent.index() <= applied);
    let differs = sent.find(|sent| own(sent.index()).is_some_and(|own| own != *sent))?;
    Some(Contradiction { term: request.vote.leader_id.term, index: differs.index() })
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
            assert_eq!(find_contradiction(&sent, applied, 7, own), found, "{sent:?}");
        }
        // The leader of term 7 is deposed.
        assert_eq!(find_contradiction(&request(None, &[log_id(2, 1)]), applied, 8, own), None);
        // Nothing is applied, or the log is purged there.
        assert_eq!(find_contradiction(&request(None, &[log_id(2, 1)]), None, 7, own), None);
        assert_eq!(find_contradiction(&request(None, &[log_id(2, 1)]), applied, 7, |_| None), None);
    }
}

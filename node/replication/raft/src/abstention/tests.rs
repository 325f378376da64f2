//! Tests which answers give a floor, and what a floor allows.

use reckon_engine::storage::LogPosition;
use reckon_log::entry::log_id;

use super::*;

/// One letter for each voter: Leader, Intact, Copied, Damaged, Newer term, `-` for no answer. `?` is a silent learner.
/// The log of the n-th ends at index n. Returns the term and the index of the floor.
fn find(voters: &str, have_votes_expired: bool) -> Result<(u64, u64), NoFloor> {
    let mut membership = v1::Membership::default();
    let mut statuses = Vec::new();
    for (node_id, letter) in (1..).zip(voters.chars()) {
        membership.members.push(v1::Member { node_id, voter: letter != '?', ..Default::default() });
        let mut status = v1::StatusResponse {
            node_id,
            term: 7,
            last_log_term: 7,
            last_log_index: node_id,
            ..Default::default()
        };
        match letter {
            '-' | '?' => continue,
            'L' => status.set_role(v1::Role::Leader),
            'C' => status.set_folder_state(v1::FolderState::Copied),
            'D' => status.set_folder_state(v1::FolderState::Damaged),
            'N' => status.term = 8,
            _ => {}
        }
        statuses.push(status);
    }
    Floor::find(&membership, &statuses, have_votes_expired)
        .map(|floor| (floor.term, floor.last.index))
}

#[test]
fn floor_needs_all_voters_or_led_quorum() {
    for (voters, expected) in [
        ("DII", Ok((7, 3))),
        ("DLN", Ok((8, 3))),
        ("CCC", Ok((7, 3))),
        ("DL", Ok((7, 2))),
        ("DIIL-", Ok((7, 4))),
        ("DDIII", Ok((7, 5))),
        ("DIL?", Ok((7, 3))),
        ("DI?", Err(NoFloor::TooFewAnswers)),
        ("", Err(NoFloor::TooFewAnswers)),
        ("DI-", Err(NoFloor::TooFewAnswers)),
        ("CL-", Err(NoFloor::TooFewAnswers)),
        ("CC-", Err(NoFloor::TooFewAnswers)),
        ("DIII-", Err(NoFloor::TooFewAnswers)),
        ("DINL-", Err(NoFloor::TooFewAnswers)),
        ("DCIL-", Err(NoFloor::TooFewAnswers)),
        ("D", Err(NoFloor::DamagedQuorum)),
        ("DDI", Err(NoFloor::DamagedQuorum)),
    ] {
        assert_eq!(find(voters, true), expected, "{voters}");
    }
    assert_eq!(find("DIIL-", false), Err(NoFloor::TooFewAnswers));
}

#[test]
fn member_keeps_the_promises_of_its_floor() {
    let abstention = Abstention::default();
    let follows = |term| abstention.check_leader(&Vote::new_committed(term, 2), 6).is_ok();
    let votes = |term, index| {
        let request = VoteRequest::new(Vote::new(term, 2), Some(log_id(6, index)));
        abstention.check_candidate(&request, false).is_ok()
    };
    let floor = |index| Ok(Floor { term: 7, last: LogPosition { term: 6, index } });
    abstention.begin(Cause::Copy);
    assert!(!follows(9) && !votes(9, 99));

    abstention.record_call();
    for found in [floor(10), floor(50), Err(NoFloor::TooFewAnswers)] {
        abstention.record_floor(found);
    }
    assert!(follows(7) && !follows(6));
    assert!(follows(5), "Raft refuses it, and names the stored vote");
    assert!(votes(8, 10) && !votes(8, 9) && !votes(7, 10));
    assert!(!abstention.vouches());
}

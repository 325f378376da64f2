use StallCause::{Disk, NoEntries, NoLeader, NoQuorum, Removed};

use super::*;

const PERIOD: Duration = Duration::from_secs(1);

fn follower(at: Instant) -> Answer {
    Answer {
        node_id: 2,
        at,
        term: 3,
        leads: false,
        stall: None,
        has_removed_us: false,
        committed_index: 9,
        matched_index: 9,
    }
}

fn leader(at: Instant) -> Answer {
    Answer { leads: true, ..follower(at) }
}

/// A healthy follower of three voters.
fn healthy(now: Instant) -> Observation {
    Observation {
        now,
        term: 3,
        contact: Contact::Follower { heard_at: Some(now), polls_leader: true },
        quorum: 2,
        is_read_replica: false,
        committed_index: 9,
        disk_work: [None; 3],
        file_writes: None,
        voters: vec![Voter::Answers(leader(now))],
        callers: 2,
        followers: Vec::new(),
        followers_with_space: Vec::new(),
        majority_report: None,
    }
}

const UNACKNOWLEDGED: Contact = Contact::Leader { acknowledged_at: None };
const UNHEARD: Contact = Contact::Follower { heard_at: None, polls_leader: true };

/// `expect` has a character for each second: `.` advances, `s` stalled, `x` stalled while others serve; `M`, `S` and `X`
/// are the same for a muted leader. `fault` changes a healthy observation in the given second.
#[track_caller]
fn check(expect: &str, cause: StallCause, fault: impl Fn(&mut Observation, u32)) {
    let start = Instant::now();
    let mut judge = Judge::new(PERIOD, start);
    let verdicts = (0..expect.len() as u32 * 10).map(|tick| {
        let mut seen = healthy(start + PERIOD * tick / 10);
        fault(&mut seen, tick / 10);
        judge.judge(&seen)
    });
    let verdicts: Vec<_> = verdicts.collect();
    let found = verdicts.iter().step_by(10).map(|verdict| {
        assert!(verdict.stall.is_none_or(|stall| stall.cause == cause), "{verdict:?}");
        let signs = if verdict.is_muted { ['M', 'S', 'X'] } else { ['.', 's', 'x'] };
        signs[verdict.stall.map_or(0, |stall| 1 + usize::from(stall.others_serve))]
    });
    assert_eq!(found.collect::<String>(), expect);
}

#[test]
fn leader_with_a_minority_stays_muted() {
    check(".MSSSSSXXXXX", NoQuorum, |seen, _| {
        (seen.contact, seen.quorum) = (UNACKNOWLEDGED, 3);
        seen.voters =
            vec![Voter::Answers(follower(seen.now)), Voter::Silent, Voter::Silent, Voter::Down];
    });
}

#[test]
fn muted_leader_sends_when_quorum_returns() {
    check(".MSSSSSSSs.", NoQuorum, |seen, second| {
        seen.contact = Contact::Leader { acknowledged_at: (second >= 10).then_some(seen.now) };
        let returning = if second < 9 { Voter::Down } else { Voter::Answers(follower(seen.now)) };
        seen.voters = vec![returning, Voter::Down];
    });
}

#[test]
fn replaced_leader_sends_to_learn_the_term() {
    check("xxxx", NoQuorum, |seen, _| {
        seen.contact = UNACKNOWLEDGED;
        seen.voters = vec![Voter::Answers(Answer { term: 4, ..leader(seen.now) })];
    });
}

#[test]
fn answered_leader_without_acknowledgements_alternates() {
    check(".....SSSSssssS", NoQuorum, |seen, _| {
        seen.contact = UNACKNOWLEDGED;
        seen.voters = vec![Voter::Answers(follower(seen.now)), Voter::Down];
    });
}

#[test]
fn voter_with_hanging_disk_gives_no_quorum() {
    check(".MS", NoQuorum, |seen, _| {
        seen.contact = UNACKNOWLEDGED;
        seen.voters = vec![Voter::Answers(Answer { stall: Some(Disk), ..follower(seen.now) })];
    });
}

#[test]
fn slow_disks_neither_stall_nor_mute() {
    check("....................", Disk, |seen, second| {
        seen.contact = Contact::Leader { acknowledged_at: (second % 3 == 0).then_some(seen.now) };
        seen.disk_work = [Some((second / 3).into()); 3];
        seen.voters = vec![Voter::Answers(follower(seen.now)); 2];
    });
}

#[test]
fn hanging_disk_stalls_then_mutes_the_leader() {
    for part in 0..3 {
        check("..........xXX.", Disk, |seen, second| {
            seen.contact = Contact::Leader { acknowledged_at: Some(seen.now) };
            seen.disk_work[part] = (second < 13).then_some(7);
            seen.voters = vec![Voter::Answers(follower(seen.now)); 2];
        });
    }
}

#[test]
fn hanging_seal_stalls_after_time_for_its_bytes() {
    for (expected, seconds) in [("..........xXXX", 0), ("............xX", 2)] {
        check(expected, Disk, |seen, _| {
            let unsynced_bytes = seconds * limits::DISK_BYTES_PER_SECOND_MIN;
            seen.contact = Contact::Leader { acknowledged_at: Some(seen.now) };
            seen.file_writes = Some(RunningWrites { ended: 7, unsynced_bytes });
            seen.voters = vec![Voter::Answers(follower(seen.now)); 2];
        });
    }
}

#[test]
fn paused_process_is_no_hanging_disk() {
    check("....", Disk, |seen, second| {
        *seen = healthy(seen.now + Duration::from_mins(second.into()));
        seen.disk_work = [Some(7); 3];
    });
}

#[test]
fn follower_needs_contact_in_both_directions() {
    check(".....xxx", NoLeader, |seen, _| seen.contact = UNHEARD);
    check(".....ssx", NoLeader, |seen, _| seen.voters = vec![Voter::Silent; 2]);
}

#[test]
fn follower_is_stalled_only_without_progress() {
    check(".....xxx", NoEntries, |seen, _| seen.committed_index = 1);
    check(".....xxx", NoEntries, |seen, _| {
        seen.voters = vec![Voter::Answers(Answer { matched_index: 1, ..leader(seen.now) })];
    });
    check("........", NoEntries, |seen, second| seen.committed_index = (second / 3).into());
}

#[test]
fn survivor_without_majority_is_not_excluded() {
    check(".....sssss", NoLeader, |seen, _| seen.voters = vec![Voter::Down, Voter::Silent]);
}

#[test]
fn voters_that_only_acknowledge_count_for_majority() {
    for (witness, expect) in [(None, ".....ssxxx"), (Some(NoLeader), ".....sssss")] {
        check(expect, NoLeader, |seen, _| {
            let answer = |stall| Voter::Answers(Answer { stall, ..follower(seen.now) });
            seen.voters = vec![Voter::Silent, Voter::Down, answer(Some(NoLeader)), answer(witness)];
            seen.quorum = 3;
        });
    }
}

#[test]
fn read_replica_assumes_no_majority() {
    check(".....sssss", NoLeader, |seen, _| {
        (seen.is_read_replica, seen.voters) = (true, vec![Voter::Silent; 3]);
    });
}

#[test]
fn report_of_operator_replaces_the_assumption() {
    for (expect, voter, serves, age) in [
        (".....ssss", Voter::Silent, false, 0),
        (".....xxxx", Voter::Down, true, 0),
        // The report is from before this outage.
        (".....ssxx", Voter::Silent, false, 20),
    ] {
        check(expect, NoLeader, |seen, _| {
            seen.voters = vec![voter; 2];
            seen.majority_report = Some((serves, seen.now - PERIOD * age));
        });
    }
}

#[test]
fn removed_member_stays_excluded_without_answers() {
    check(".xxxxxxx", Removed, |seen, second| {
        seen.contact = UNHEARD;
        let leader = Voter::Answers(Answer { has_removed_us: true, ..leader(seen.now) });
        seen.voters = vec![if second < 3 { leader } else { Voter::Down }];
    });
}

#[test]
fn follower_offers_only_if_it_reaches_quorum() {
    let start = Instant::now();
    let other = Voter::Answers(follower(start));
    for (voters, expect) in [
        ([Voter::Silent, other], Some(Offer { reached_voters: 0b100, lacks_callers: false })),
        ([Voter::Silent, Voter::Silent], None),
        ([Voter::Answers(leader(start)), other], None),
        (
            [Voter::Answers(Answer { term: 2, ..leader(start) }), other],
            Some(Offer { reached_voters: 0b100, lacks_callers: false }),
        ),
    ] {
        let mut judge = Judge::new(PERIOD, start);
        let offers = [0, 1, 2].map(|half| {
            let seen =
                Observation { voters: voters.to_vec(), ..healthy(start + PERIOD * half / 2) };
            judge.judge(&seen).offer
        });
        assert_eq!(offers, [None, None, expect], "{voters:?}");
    }
}

/// `reached` has, for each follower from node 2 on, the voters in its offer.
fn successor_among(reached: &[Option<&[u64]>]) -> Option<u64> {
    let offers = reached.iter().map(|ids| ids.map(|ids| Offer::reaching(ids.iter().copied())));
    let (now, followers) = (Instant::now(), (2..).zip(offers).collect());
    let quorum = reached.len() / 2 + 1;
    let seen = Observation { contact: UNACKNOWLEDGED, followers, quorum, ..healthy(now) };
    Judge::new(PERIOD, now).judge(&seen).successor
}

#[test]
fn leader_that_no_quorum_reaches_hands_over() {
    assert_eq!(successor_among(&[Some(&[3]), Some(&[2])]), Some(2));
    assert_eq!(successor_among(&[Some(&[3]), None]), None);
}

#[test]
fn successor_is_one_that_the_others_reach() {
    let reached = [Some(&[3, 4, 5][..]), Some(&[4, 5]), Some(&[3, 5]), Some(&[3, 4])];
    assert_eq!(successor_among(&reached), Some(3));
}

#[test]
fn full_leader_needs_a_quorum_with_space() {
    for (others, expected) in [(vec![2], vec![None]), (vec![2, 3], vec![None, Some(2), Some(3)])] {
        let start = Instant::now();
        let mut judge = Judge::new(PERIOD, start);
        let mut successors: Vec<_> = (0..40)
            .map(|tick| {
                let mut seen = healthy(start + PERIOD * tick / 10);
                seen.contact = Contact::Leader { acknowledged_at: Some(seen.now) };
                seen.followers_with_space.clone_from(&others);
                judge.judge(&seen).successor
            })
            .collect();
        successors.dedup();
        assert_eq!(successors, expected);
    }
}

#[test]
fn only_follower_with_callers_gets_leadership() {
    for (callers, expected) in [(0, None), (1, Some(2))] {
        let start = Instant::now();
        let mut judge = Judge::new(PERIOD, start);
        let offer = (0..30).find_map(|tick| {
            let now = start + PERIOD * tick / 10;
            let voters = vec![Voter::Silent, Voter::Answers(follower(now))];
            judge.judge(&Observation { voters, callers, ..healthy(now) }).offer
        });
        assert!(offer.is_some());
        assert_eq!(
            Observation { followers: vec![(2, offer)], ..healthy(start) }.better_leader(),
            expected
        );
    }
}

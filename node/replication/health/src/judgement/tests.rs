//! Tables for each check: the statuses of three members, changed in one point, and the expected result.

use proptest::prelude::*;
use reckon_api::v1::check::Data;

use super::*;

const CLUSTER: &str = "orders";

fn member(node_id: u64) -> v1::Member {
    v1::Member {
        node_id,
        voter: true,
        name: format!("orders-{}", node_id - 1),
        volume_id: format!("volume-{node_id}"),
        peer_address: format!("orders-{}:7431", node_id - 1),
        ..v1::Member::default()
    }
}

fn membership(voters: &[u64]) -> v1::Membership {
    v1::Membership {
        log_term: 1,
        log_index: 5,
        members: voters.iter().map(|node_id| member(*node_id)).collect(),
        joint: false,
    }
}

fn seal(seal: u64, digest: &str) -> v1::Seal {
    v1::Seal { seal, position: seal * 100, digest: digest.to_owned() }
}

/// The status of a member in a healthy store of three, with member 1 as the leader in term 4.
fn status(node_id: u64) -> v1::StatusResponse {
    let role = if node_id == 1 { Role::Leader } else { Role::Follower };
    v1::StatusResponse {
        node_id,
        cluster_id: CLUSTER.to_owned(),
        epoch: 1,
        volume_id: format!("volume-{node_id}"),
        peer_address: format!("orders-{}:7431", node_id - 1),
        role: role.into(),
        term: 4,
        leader_id: 1,
        last_log_index: 90,
        committed_index: 90,
        applied_index: 90,
        membership: Some(membership(&[1, 2, 3])),
        seal: 2,
        sealed_position: 200,
        digest: "b".to_owned(),
        seals: vec![seal(1, "a"), seal(2, "b")],
        ready: true,
        activated: true,
        ..v1::StatusResponse::default()
    }
}

/// The answers of three members to member 1, which runs the checks.
struct Store {
    answers: Vec<MemberAnswer>,
    membership: v1::Membership,
}

impl Store {
    fn healthy() -> Self {
        let answer =
            |node_id| MemberAnswer { member: member(node_id), answer: Ok(status(node_id)) };
        Self { answers: [1, 2, 3].map(answer).to_vec(), membership: membership(&[1, 2, 3]) }
    }

    /// This store with a change to the status of one member.
    fn with(mut self, node_id: u64, change: impl FnOnce(&mut v1::StatusResponse)) -> Self {
        let entry = self.answers.iter_mut().find(|entry| entry.member.node_id == node_id);
        change(entry.expect("a member").answer.as_mut().expect("it answers"));
        self
    }

    fn without(mut self, node_id: u64) -> Self {
        let entry = self.answers.iter_mut().find(|entry| entry.member.node_id == node_id);
        entry.expect("a member").answer = Err("connection refused".to_owned());
        self
    }

    fn judge(&self) -> v1::ConsistencyReport {
        self.judge_at(0)
    }

    fn judge_at(&self, at_us: u64) -> v1::ConsistencyReport {
        let observer = Observer { node_id: 1, cluster_id: CLUSTER.to_owned(), epoch: 1 };
        let timing = CheckTiming { at_us, duration_us: 0 };
        judge(&observer, &self.membership, &self.answers, &CHECKS, timing)
    }
}

/// Checks the result of the report and of one check. The message of that check must contain `message`.
#[track_caller]
fn check(store: &Store, result: ConsistencyResult, kind: CheckKind, message: &str) {
    let report = store.judge();
    assert_eq!(report.result(), result, "{report:#?}");
    let check = report.checks.iter().find(|check| check.kind() == kind).expect("all checks");
    assert_eq!(check.status(), result, "{check:#?}");
    assert!(check.message.contains(message), "no `{message}` in: {}", check.message);
}

use CheckKind::{LeaderConsensus as Leader, LogConsistency as Log, MembershipConsensus as Members};
use ConsistencyResult::{Degraded, Healthy, NoQuorum, SplitBrain};

#[test]
fn store_is_healthy_if_all_members_agree() {
    for (kind, message) in [
        (Members, "all 3 members answer and have the same membership"),
        (Leader, "all members follow leader 1"),
        (Log, "no differences between the members found"),
        (CheckKind::Quorum, "3 of 3 voters answer; the quorum survives the loss of 1 of them"),
    ] {
        check(&Store::healthy(), Healthy, kind, message);
    }
}

fn append_room(full: &str, full_followers: &[u64]) -> v1::AppendRoom {
    v1::AppendRoom { full: full.to_owned(), full_followers: full_followers.to_vec() }
}

#[test]
fn store_that_refuses_appends_is_degraded() {
    let full_leader =
        Store::healthy().with(1, |it| it.append_room = Some(append_room("its disk is full", &[])));
    check(&full_leader, Degraded, Log, "member 1 refuses appends: its disk is full");
    let full_follower =
        Store::healthy().with(2, |it| it.append_room = Some(append_room("its disk is full", &[])));
    check(&full_follower, Degraded, Log, "member 2 cannot accept appends: its disk is full");
    let with_space = Store::healthy().with(1, |it| it.append_room = Some(append_room("", &[])));
    check(&with_space, Healthy, Log, "no differences between the members found");
}

#[test]
fn full_members_with_older_programs_are_found() {
    let follower = Store::healthy().with(1, |it| it.append_room = Some(append_room("", &[3])));
    check(&follower, Degraded, Log, "member 3 cannot accept appends");
    let leader = |available| {
        Store::healthy().with(1, |it| {
            it.bytes.insert("disk_available".to_owned(), available);
        })
    };
    check(&leader(90 << 20), Degraded, Log, "member 1 refuses appends: its disk is full");
    check(&leader(100 << 20), Healthy, Log, "no differences between the members found");
}

#[test]
fn missing_voters_use_up_margin_then_quorum() {
    let one_less = Store::healthy().without(3);
    check(&one_less, Degraded, Members, "no valid status from member 3: connection refused");
    check(
        &one_less,
        Degraded,
        CheckKind::Quorum,
        "2 of 3 voters answer; the quorum survives the loss of 0 of them",
    );
    assert_eq!(one_less.judge().checks[1].message, "all answering members follow leader 1");
    let one_left = Store::healthy().without(2).without(3);
    check(&one_left, NoQuorum, CheckKind::Quorum, "1 of 3 voters answer, 2 are needed");
    let report = one_left.judge();
    let Some(Data::Quorum(margin)) = &report.checks[3].data else { panic!("{report:#?}") };
    let numbers = (margin.total, margin.available, margin.required, margin.margin, margin.can_lose);
    assert_eq!(numbers, (3, 1, 2, -1, 0));
    let Some(Data::Membership(members)) = &report.checks[0].data else { panic!("{report:#?}") };
    assert_eq!((members.checked, members.responded, members.failed.len()), (3, 1, 2));
}

#[test]
fn quorum_counts_only_voters() {
    for (voters, lost, available, can_lose, result) in [
        (1, 0, 1, 0, Healthy),
        (2, 0, 2, 0, Healthy),
        (2, 1, 1, 0, NoQuorum),
        (5, 0, 5, 2, Healthy),
        (5, 2, 3, 0, Degraded),
        (5, 3, 2, 0, NoQuorum),
    ] {
        let ids: Vec<u64> = (1..=voters).collect();
        let answers = ids.iter().map(|id| {
            let gone = *id > voters - lost;
            let answer = if gone { Err("gone".to_owned()) } else { Ok(status(*id)) };
            MemberAnswer { member: member(*id), answer }
        });
        let store = Store { answers: answers.collect(), membership: membership(&ids) };
        let quorum = &store.judge().checks[3];
        let Some(Data::Quorum(margin)) = &quorum.data else { panic!("{quorum:#?}") };
        assert_eq!(u64::from(margin.available), available);
        assert_eq!((margin.can_lose, quorum.status()), (can_lose, result), "{voters} less {lost}");
    }
    let mut learner = Store::healthy().without(3);
    learner.membership.members[2].voter = false;
    check(&learner, Degraded, Members, "no valid status from member 3");
    let quorum = &learner.judge().checks[3];
    assert_eq!(quorum.status(), Healthy, "a learner does not count for the quorum");
}

#[test]
fn answer_of_another_store_is_split_brain() {
    check(
        &Store::healthy().with(2, |it| "billing".clone_into(&mut it.cluster_id)),
        SplitBrain,
        Members,
        "the address of member 2 belongs to the store billing, not to the store orders",
    );
    check(
        &Store::healthy().with(2, |it| it.epoch = 2),
        SplitBrain,
        Members,
        "the address of member 2 is in epoch 2 of the store, not in epoch 1",
    );
    // An empty volume does not count as another store.
    let empty = |it: &mut v1::StatusResponse| {
        it.cluster_id.clear();
        it.node_id = 0;
    };
    check(&Store::healthy().with(2, empty), Degraded, Members, "belongs to no store");
}

#[test]
fn duplicate_node_id_is_split_brain() {
    check(
        &Store::healthy().with(2, |it| "restored".clone_into(&mut it.volume_id)),
        SplitBrain,
        Members,
        "member 2 runs on volume restored, but its id belongs to volume volume-2",
    );
    // The pod of member 3 runs on a copy of member 2's volume.
    let copied = |it: &mut v1::StatusResponse| {
        it.node_id = 2;
        "volume-2".clone_into(&mut it.volume_id);
    };
    check(
        &Store::healthy().with(3, copied),
        SplitBrain,
        Members,
        "more than one node uses node id 2",
    );
}

#[test]
fn member_replaced_at_its_address_gives_no_status() {
    // The pod of member 3 lost its volume and joined again as member 4, so the membership has two members with one
    // address. Member 4 is still fetching the log entries that member 3 had acknowledged.
    let mut store = Store::healthy();
    store.answers[2].member.matched_index = Some(90);
    let replacement = v1::StatusResponse {
        node_id: 4,
        volume_id: "volume-4".to_owned(),
        membership: None,
        last_log_index: 0,
        ..status(3)
    };
    store.answers[2].answer = Ok(replacement.clone());
    let new = v1::Member { voter: false, peer_address: "orders-2:7431".to_owned(), ..member(4) };
    store.answers.push(MemberAnswer { member: new, answer: Ok(replacement) });
    check(
        &store,
        Degraded,
        Members,
        "no valid status from member 3: the node at its address is member 4",
    );
}

#[test]
fn store_with_unready_or_closed_member_is_degraded() {
    let closed = Store::healthy().with(2, |it| it.activated = false);
    check(&closed, Degraded, Members, "not open to clients yet: member 2");
    let replaying = |it: &mut v1::StatusResponse| it.ready = false;
    let starting = Store::healthy().with(2, replaying).with(3, replaying);
    check(&starting, Degraded, Members, "not ready yet: members 2, 3");
}

#[test]
fn different_memberships_at_one_index_are_split_brain() {
    let newer = |it: &mut v1::StatusResponse| {
        it.membership = Some(v1::Membership { log_index: 50, ..membership(&[1, 2, 3]) });
    };
    let message = "the membership at log index 50 has not reached members 1, 3 yet";
    check(&Store::healthy().with(2, newer), Degraded, Members, message);
    let other = |it: &mut v1::StatusResponse| it.membership = Some(membership(&[2, 3]));
    let message = "different memberships at log index 5: member";
    check(&Store::healthy().with(2, other), SplitBrain, Members, message);
    let other_term = |it: &mut v1::StatusResponse| {
        it.membership = Some(v1::Membership { log_term: 2, ..membership(&[1, 2, 3]) });
    };
    check(&Store::healthy().with(2, other_term), SplitBrain, Members, message);
    // The first membership of a store has log index 0, and so has a member without a membership.
    let mut young = Store::healthy().with(3, |it| it.membership = None);
    for entry in &mut young.answers[..2] {
        let first = v1::Membership { log_term: 0, log_index: 0, ..membership(&[1, 2]) };
        entry.answer.as_mut().unwrap().membership = Some(first);
    }
    assert_eq!(young.judge().checks[0].status(), Degraded);
}

#[test]
fn removed_node_reports_that_it_is_removed() {
    let mut store = Store::healthy();
    for entry in &mut store.answers {
        entry.answer.as_mut().unwrap().membership = Some(membership(&[2, 3]));
    }
    check(&store, Degraded, Members, "node 1 is not a member of the store");
}

#[test]
fn two_leaders_in_one_term_are_split_brain() {
    let leads = |it: &mut v1::StatusResponse| {
        it.role = Role::Leader.into();
        it.leader_id = it.node_id;
    };
    check(
        &Store::healthy().with(2, leads),
        SplitBrain,
        Leader,
        "term 4 has more than one leader: 1, 2",
    );
    check(
        &Store::healthy().with(2, |it| it.leader_id = 3),
        SplitBrain,
        Leader,
        "term 4 has more than one leader: 1, 3",
    );
    let deposes = |it: &mut v1::StatusResponse| {
        leads(it);
        it.term = 5;
    };
    check(
        &Store::healthy().with(2, deposes),
        Degraded,
        Leader,
        "not following leader 2 yet: members 1, 3",
    );
}

#[test]
fn store_without_a_leader_is_degraded() {
    let mut store = Store::healthy();
    for entry in &mut store.answers {
        let status = entry.answer.as_mut().unwrap();
        status.role = Role::Candidate.into();
        status.leader_id = 0;
    }
    check(&store, Degraded, Leader, "no member reports a leader of term 4");
    let mut cut = Store::healthy().without(3);
    for entry in &mut cut.answers[..2] {
        let status = entry.answer.as_mut().unwrap();
        (status.role, status.leader_id) = (Role::Follower.into(), 3);
    }
    check(&cut, Degraded, Leader, "the leader, member 3, does not answer this node");
    check(
        &Store::healthy().with(3, |it| it.leader_id = 0),
        Degraded,
        Leader,
        "not following leader 1 yet: member 3",
    );
}

#[test]
fn lagging_or_damaged_voter_is_degraded() {
    let behind = |voter: bool| {
        move |it: &mut v1::StatusResponse| {
            let members = &mut it.membership.as_mut().unwrap().members;
            members[2].voter = voter;
            members[2].lag_bytes = Some(limits::CONSISTENCY_LAG_BYTES_MAX + 1);
        }
    };
    let voter = Store::healthy().with(1, behind(true));
    check(&voter, Degraded, Log, "member 3 is more than 16 MiB of the log behind the leader");
    let learner = Store::healthy().with(1, behind(false)).judge();
    assert_eq!(learner.checks[2].status(), Healthy);
    let damaged = |it: &mut v1::StatusResponse| it.fenced_files = vec!["runs/0-1".to_owned()];
    check(
        &Store::healthy().with(2, damaged),
        Degraded,
        Log,
        "member 2 is replacing damaged files: 1",
    );
    let mut alone = Store { membership: membership(&[1]), ..Store::healthy() };
    alone.answers.truncate(1);
    let alone = alone.with(1, damaged).with(1, |it| it.membership = Some(membership(&[1])));
    check(&alone, Degraded, Log, "the only member has damaged files: 1");
}

#[test]
fn only_problems_that_reach_clients_fail_calls() {
    let damaged = |it: &mut v1::StatusResponse| it.fenced_files = vec!["runs/0-1".to_owned()];
    let full = |it: &mut v1::StatusResponse| {
        let full = "its disk is full".to_owned();
        it.append_room = Some(v1::AppendRoom { full, ..v1::AppendRoom::default() });
    };
    let two_damaged = || Store::healthy().with(1, damaged).with(2, damaged);
    for (case, store, expected) in [
        ("healthy", Store::healthy(), false),
        ("one intact member", two_damaged(), false),
        ("no intact member", two_damaged().with(3, damaged), true),
        ("an empty member", two_damaged().with(3, |it| it.ready = false), true),
        ("full follower", Store::healthy().with(2, full), false),
        ("full leader", Store::healthy().with(1, full), true),
        ("closed", Store::healthy().with(1, |it| it.replaced = true), true),
    ] {
        assert_eq!(store.judge().checks.iter().any(|it| it.fails_calls), expected, "{case}");
    }
}

#[test]
fn newest_event_ahead_of_clock_is_degraded() {
    let newest_us = 1_772_454_600_000_001;
    let store = Store::healthy().with(2, |it| it.last_us = newest_us);
    let later = |by_us: u64| {
        let report = store.judge_at(newest_us - by_us);
        let check = report.checks[2].clone();
        (check.status(), check.message, time_ahead_us(&report))
    };
    let most_us = u64::try_from(limits::CLOCK_AHEAD_MAX.as_micros()).unwrap();
    let (status, message, ahead_us) = later(3_600_000_000);
    assert_eq!((status, ahead_us), (Degraded, 3_600_000_000));
    assert!(
        message.ends_with("all new events get the same time until 2026-03-02T12:31:00Z"),
        "{message}"
    );
    assert_eq!(later(most_us + 1).1, message, "the message stays the same from check to check");
    assert_eq!(
        later(most_us),
        (Healthy, "no differences between the members found".to_owned(), most_us)
    );
    assert_eq!(store.judge_at(newest_us + 1).checks[2].status(), Healthy);
}

#[test]
fn log_check_reports_progress_of_each_member() {
    let store = Store::healthy().with(3, |it| {
        it.committed_index = 80;
        it.applied_index = 70;
        it.term = 3;
    });
    let report = store.judge();
    let Some(Data::Log(log)) = &report.checks[2].data else { panic!("{report:#?}") };
    assert_eq!((log.term_min, log.term_max), (3, 4));
    assert_eq!((log.committed_index_min, log.committed_index_max), (80, 90));
    let lags: Vec<_> = log.reports.iter().map(|it| (it.node_id, it.lag_entries)).collect();
    assert_eq!(lags, [(1, 0), (2, 0), (3, 20)]);
    assert_eq!(log.seal_compared, 2);
}

/// The digests of a member, one character for each seal, from the first seal on; `.` is a seal that the member does not
/// have.
fn sealed(digests: &str) -> impl FnOnce(&mut v1::StatusResponse) {
    let seals: Vec<v1::Seal> = digests
        .chars()
        .enumerate()
        .filter(|(_, digest)| *digest != '.')
        .map(|(index, digest)| seal(index as u64 + 1, &digest.to_string()))
        .collect();
    move |it| {
        let last = seals.last().cloned().unwrap_or_default();
        (it.seal, it.sealed_position, it.digest) = (last.seal, last.position, last.digest);
        it.seals = seals;
    }
}

/// A member that differs: node id, first seal that differs, start and end position of the difference, and whether a
/// majority contradicts the member.
type Differing = (u64, u64, u64, u64, bool);

#[track_caller]
fn digests(of: [&str; 3], compared: u64, expect: &[Differing]) {
    let [one, two, three] = of.map(sealed);
    let store = Store::healthy().with(1, one).with(2, two).with(3, three);
    let report = store.judge();
    let Some(Data::Log(log)) = &report.checks[2].data else { panic!("{report:#?}") };
    let found: Vec<Differing> = log
        .divergences
        .iter()
        .map(|it| (it.node_id, it.seal, it.from_position, it.to_position, it.minority))
        .collect();
    assert_eq!(found, expect, "{of:?}");
    assert_eq!(log.seal_compared, compared, "{of:?}");
    let result = if expect.is_empty() { Healthy } else { SplitBrain };
    assert_eq!(report.result(), result, "{of:?}");
}

#[test]
fn replicas_are_compared_at_common_seals() {
    digests(["abc", "abc", "abc"], 3, &[]);
    digests(["abcd", "abc", "ab"], 3, &[]);
    digests(["...d", "abc.", ".bcd"], 4, &[]);
    digests(["...d", "..c", ".b"], 0, &[]);
    digests(["", "", ""], 0, &[]);
}

#[test]
fn differing_replica_is_reported_with_positions() {
    digests(["abcd", "abxy", "abcd"], 2, &[(2, 3, 200, 300, true)]);
    digests(["xyz", "abc", "abc"], 0, &[(1, 1, 0, 100, true)]);
    // The difference may be in seals that a member has dropped.
    digests(["..cd", "abcd", "..xy"], 0, &[(3, 3, 0, 300, true)]);
    // The third member decides which of the others is correct, although its seals do not reach back to the first
    // difference.
    digests(["abcd", "abxy", "...d"], 2, &[(2, 3, 200, 300, true)]);
}

#[test]
fn without_majority_all_differing_replicas_are_reported() {
    digests(["ab", "ax", ""], 1, &[(1, 2, 100, 200, false), (2, 2, 100, 200, false)]);
    digests(
        ["ab", "ax", "ay"],
        1,
        &[(1, 2, 100, 200, false), (2, 2, 100, 200, false), (3, 2, 100, 200, false)],
    );
}

#[test]
fn divergence_message_names_member_and_positions() {
    let store = Store::healthy().with(2, sealed("ax"));
    check(
        &store,
        SplitBrain,
        Log,
        "member 2 has different contents from position 100 to below 200 (seal 2) than the majority, members 1, 3",
    );
}

/// The state of a member in a correct store: its term, whether it has the term's leader, the number of membership
/// changes that it has received, its first seal and the number of its seals, and whether it answers.
type MemberState = (u64, bool, u64, (u64, u64), bool);

fn answer_of(
    (term, follows, changes, (first, seals), answers): MemberState,
    node_id: u64,
) -> MemberAnswer {
    let leader = term % 5 + 1;
    let leads = follows && leader == node_id;
    let seals: Vec<v1::Seal> =
        (first..first + seals).map(|number| seal(number, &format!("digest {number}"))).collect();
    let last = seals.last().cloned().unwrap_or_default();
    let voters: Vec<u64> = (1..=changes).collect();
    let status = v1::StatusResponse {
        term,
        role: if leads { Role::Leader.into() } else { Role::Follower.into() },
        leader_id: if follows { leader } else { 0 },
        membership: Some(v1::Membership {
            log_term: changes,
            log_index: changes.saturating_sub(1) * 10,
            ..membership(&voters)
        }),
        seal: last.seal,
        sealed_position: last.position,
        digest: last.digest,
        seals,
        ..status(node_id)
    };
    let answer = if answers { Ok(status) } else { Err("timeout".to_owned()) };
    MemberAnswer { member: member(node_id), answer }
}

proptest! {
    #[test]
    fn lag_and_missing_members_are_never_split_brain(
        members in proptest::collection::vec(
            (1_u64..8, any::<bool>(), 0_u64..6, (1_u64..20, 0_u64..16), any::<bool>()),
            5,
        ),
    ) {
        let answers = members.into_iter().zip(1..).map(|(it, id)| answer_of(it, id)).collect();
        let store = Store { answers, membership: membership(&[1, 2, 3, 4, 5]) };
        let report = store.judge();
        prop_assert_ne!(report.result(), SplitBrain, "{:#?}", report);
        let enough = store.answers.iter().filter(|entry| entry.answer.is_ok()).count() >= 3;
        prop_assert_eq!(report.checks[3].status() == NoQuorum, !enough);
    }

    #[test]
    fn one_differing_replica_of_five_is_always_found(
        firsts in proptest::collection::vec(1_u64..8, 5),
        from in 1_u64..12,
        odd in 1_u64..6,
    ) {
        let answers = firsts
            .into_iter()
            .zip(1..)
            .map(|(first, id)| {
                let mut answer = answer_of((1, false, 5, (first, 12), true), id);
                let status = answer.answer.as_mut().expect("it answers");
                for seal in status.seals.iter_mut().filter(|it| id == odd && it.seal >= from) {
                    seal.digest.push_str(" of another history");
                }
                status.digest = status.seals.last().expect("twelve").digest.clone();
                answer
            })
            .collect();
        let report = Store { answers, membership: membership(&[1, 2, 3, 4, 5]) }.judge();
        let Some(Data::Log(log)) = &report.checks[2].data else { panic!("{report:#?}") };
        let named: Vec<u64> = log.divergences.iter().map(|it| it.node_id).collect();
        prop_assert_eq!(named, [odd]);
        // All members have the seals 8 to 12, so there is a majority. The difference must not be reported before it
        // begins.
        let found = &log.divergences[0];
        prop_assert!(found.minority && found.seal >= from, "{:#?}", found);
        prop_assert!(found.from_position < found.to_position);
        prop_assert!(found.from_position <= from * 100);
    }
}

#[test]
fn only_the_wanted_checks_run() {
    let store = Store::healthy().without(2).without(3);
    let observer = Observer { node_id: 1, cluster_id: CLUSTER.to_owned(), epoch: 1 };
    let wanted = [CheckKind::LogConsistency];
    let timing = CheckTiming { at_us: 7, duration_us: 3 };
    let report = judge(&observer, &store.membership, &store.answers, &wanted, timing);
    assert_eq!(report.checks.len(), 1);
    assert_eq!(report.result(), Healthy);
    assert_eq!((report.node_id, report.checks[0].at_us, report.checks[0].duration_us), (1, 7, 3));
}

#[test]
fn reports_differ_only_by_results_and_messages() {
    let before = Store::healthy().judge();
    let later = Store::healthy().with(1, |it| it.committed_index = 100).judge();
    assert_ne!(before, later);
    assert!(!differs(&before, &later));
    assert!(differs(&before, &Store::healthy().without(3).judge()));
    assert!(differs(&Store::healthy().without(2).judge(), &Store::healthy().without(3).judge()));
}

#[test]
fn member_without_acknowledged_entries_has_stale_volume() {
    let acknowledged = |index| {
        let mut store = Store::healthy();
        store.answers[1].member.matched_index = Some(index);
        store
    };
    let found = |store: &Store| {
        let report = store.judge();
        let log = report.checks.iter().find_map(|check| match &check.data {
            Some(Data::Log(log)) => Some(log.regressed.clone()),
            _ => None,
        });
        (report.result(), log.unwrap())
    };
    assert_eq!(found(&acknowledged(90)), (ConsistencyResult::Healthy, vec![]));
    assert_eq!(found(&acknowledged(91)), (ConsistencyResult::SplitBrain, vec![2]));
    // Entries that were acknowledged to a leader of an earlier term may have been replaced correctly.
    let later = acknowledged(91).with(2, |status| status.term = 5);
    assert_eq!(found(&later).1, Vec::<u64>::new());
    let another = acknowledged(91).with(2, |status| status.leader_id = 3);
    assert_eq!(found(&another).1, Vec::<u64>::new());
    let deposed = acknowledged(91).with(1, |status| status.role = Role::Follower.into());
    assert_eq!(found(&deposed).1, Vec::<u64>::new());
}

#[test]
fn leader_with_unwritten_entry_has_no_stale_volume() {
    let mut store = Store::healthy();
    store.answers[0].member.matched_index = Some(91);
    assert_eq!(store.judge().result(), Healthy);
}

#[test]
fn stalled_voter_is_named_and_gives_no_margin() {
    let Store { mut answers, membership } = Store::healthy();
    let stall =
        v1::Stall { cause: v1::StallCause::NoLeader.into(), message: "the cause".to_owned() };
    answers[2].answer = Ok(v1::StatusResponse { stall: Some(stall), ready: false, ..status(3) });
    let observer = Observer { node_id: 1, cluster_id: CLUSTER.to_owned(), epoch: 1 };
    let report = judge(&observer, &membership, &answers, &CHECKS, CheckTiming::default());
    assert_eq!(report.result(), ConsistencyResult::Degraded);
    assert_eq!(report.checks[0].message, "member 3 cannot advance: the cause");
    assert!(report.checks[3].message.starts_with("2 of 3 voters"), "{report:?}");
}

#[test]
fn moved_client_port_is_reported_unlike_alias() {
    for (advertised, expected) in [("alias:7430", None), ("10.0.0.5:9000", Some("10.0.0.5:7430"))] {
        let mut view = v1::StatusResponse { client_address: advertised.to_owned(), ..status(1) };
        view.membership.as_mut().unwrap().members[0].client_address = "10.0.0.5:7430".to_owned();
        assert_eq!(super::former_client_address(&view), expected);
    }
}

#[test]
fn voter_that_cannot_call_leader_completes_quorum() {
    for (cause, result) in [(v1::StallCause::NoLeader, Degraded), (v1::StallCause::Disk, NoQuorum)]
    {
        let stall = v1::Stall { cause: cause.into(), message: String::new() };
        let store = Store::healthy().without(3).with(2, |it| it.stall = Some(stall));
        check(&store, result, CheckKind::Quorum, "1 of 3 voters");
    }
}

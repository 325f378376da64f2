//! Observes a member for the judge, and carries out its verdicts.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::FutureExt as _;
use openraft::metrics::RaftMetrics;
use openraft::{Instant as _, ServerState};
use reckon_api::v1;
use reckon_base::{limits, task};
use reckon_log::types::TypeConfig;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::Offer;
use super::judge::{Contact, Judge, Observation, Verdict, Voter};
use super::polls::{Polls, Target};
use crate::intake::DiskLevel;
use crate::{Member, membership};

type Metrics = RaftMetrics<TypeConfig>;

/// Keeps [`Member::advance`] current until Raft stops. Waits neither for Raft's core nor for the disk.
pub async fn monitor(member: Arc<Member>) {
    let mut judge = Judge::new(member.stall_period(), Instant::now());
    let mut polls = Polls::of_statuses();
    let mut callers = Polls::of_callers();
    // Raft's core waits for the disk when it saves a vote or cuts the log.
    let ask_core = || Box::pin(member.raft().with_raft_state(|_| ()));
    let (mut question, mut core_answers) = (ask_core(), 0);
    let mut transfer = None;
    loop {
        match question.as_mut().now_or_never() {
            Some(Ok(())) => (question, core_answers) = (ask_core(), core_answers + 1),
            Some(Err(_stopped)) => return,
            None => {}
        }
        let metrics = member.metrics();
        let seen = observe(&member, &metrics, core_answers, &polls, &callers);
        let verdict = judge.judge(&seen);
        polls.set_targets(&member, poll_targets(&metrics, verdict.polls_all));
        let asked = verdict.counts_callers.then(|| answering_voters(&metrics, &seen));
        callers.set_targets(&member, asked.unwrap_or_default());
        publish(&member, &metrics, verdict);
        if let Some(to) = verdict.successor
            && transfer.as_ref().is_none_or(JoinHandle::is_finished)
        {
            transfer = Some(task::spawn(hand_over(Arc::clone(&member), to)));
        }
        sleep(limits::RAFT_LOOK_INTERVAL).await;
    }
}

fn observe(
    member: &Member,
    metrics: &Metrics,
    core_answers: u64,
    polls: &Polls<Voter>,
    callers: &Polls<bool>,
) -> Observation {
    let (now, advance) = (Instant::now(), member.advance());
    let contact = if metrics.state != ServerState::Leader {
        let polls_leader = !poll_targets(metrics, false).is_empty();
        Contact::Follower { heard_at: *advance.leader_heard_at.lock(), polls_leader }
    } else if membership::is_sole_voter(metrics) {
        Contact::Leader { acknowledged_at: Some(now) }
    } else {
        let age = metrics.last_quorum_acked.map(|at| at.elapsed());
        Contact::Leader { acknowledged_at: age.and_then(|age| now.checked_sub(age)) }
    };
    let last_index = member.log().last_log_id().map_or(0, |id| id.index);
    let durable_index = member.log().durable_up_to(last_index);
    let committed_index = metrics.local_committed.map_or(0, |id| id.index);
    let next_applied = member.applied().borrow().next_index;
    let applies = metrics.last_applied < metrics.local_committed && !member.installer().busy();
    let disk_work = [
        (durable_index < last_index).then_some(durable_index),
        Some(core_answers),
        applies.then_some(next_applied),
    ];
    #[cfg(feature = "planted-bugs")]
    let disk_work = disk_work.map(|work| {
        work.filter(|_| {
            !reckon_base::planted::has(reckon_base::planted::Planted::HangingDiskIgnored)
        })
    });
    let mut answers = advance.heartbeat_answers.lock();
    answers.retain(|_, answer| now - answer.at < member.stall_period());
    let followers = metrics
        .membership_config
        .voter_ids()
        .filter_map(|id| Some((id, answers.get(&id)?.message)));
    let followers: Vec<_> = followers.collect();
    let is_full = *member.intake().disk_level().borrow() == DiskLevel::Full;
    let with_space = followers.iter().filter(|(_, answer)| is_full && answer.has_ample_space);
    Observation {
        now,
        followers_with_space: with_space.map(|(id, _)| *id).collect(),
        followers: followers.iter().map(|(id, answer)| (*id, offer_in(answer))).collect(),
        term: metrics.current_term,
        contact,
        quorum: metrics.membership_config.voter_ids().count() / 2 + 1,
        is_read_replica: metrics
            .membership_config
            .get_node(&metrics.id)
            .is_some_and(|it| it.read_replica),
        committed_index,
        disk_work,
        file_writes: member.store().running_writes(),
        voters: polls.results(),
        callers: callers.results().into_iter().filter(|calls| *calls).count(),
        majority_report: *advance.majority_report.lock(),
    }
}

fn offer_in(answer: &v1::ReplicateResponse) -> Option<Offer> {
    (answer.offer_to_lead != 0).then_some(Offer {
        reached_voters: answer.offer_to_lead,
        lacks_callers: answer.lacks_callers,
    })
}

/// All other voters, or only the leader.
fn poll_targets(metrics: &Metrics, all: bool) -> Vec<Target> {
    let membership = &metrics.membership_config;
    let is_target = |id: &u64| *id != metrics.id && (all || metrics.current_leader == Some(*id));
    let with_address = |id| Some((id, membership.get_node(&id)?.peer_address.clone()));
    membership.voter_ids().filter(is_target).filter_map(with_address).collect()
}

/// Without fenced members, which answer a probe but call no voter.
fn answering_voters(metrics: &Metrics, seen: &Observation) -> Vec<Target> {
    let mut voters = poll_targets(metrics, true);
    voters.retain(|(id, _)| seen.answers().any(|answer| answer.node_id == *id));
    voters
}

fn publish(member: &Member, metrics: &Metrics, verdict: Verdict) {
    let Verdict { stall, is_muted, offer, .. } = verdict;
    #[cfg(feature = "planted-bugs")]
    let is_muted = is_muted
        && !reckon_base::planted::has(reckon_base::planted::Planted::LeaderWithoutQuorumSends);
    let (advance, leads) = (member.advance(), metrics.state == ServerState::Leader);
    let term_if = |condition: bool| if condition { metrics.current_term } else { 0 };
    advance.muted_term.store(term_if(is_muted), Ordering::Relaxed);
    advance.suspended_term.store(term_if(leads && stall.is_some()), Ordering::Relaxed);
    *advance.offer.lock() = offer.map(|offer| (metrics.current_term, offer));
    if advance.stall() == stall {
        return;
    }
    advance.stall.send_replace(stall);
    let Some(stall) = stall else { return tracing::info!("this member advances again") };
    tracing::warn!(why = %stall, others_serve = stall.others_serve, "this member cannot advance");
}

async fn hand_over(member: Arc<Member>, to: u64) {
    tracing::warn!(
        to,
        "transferring the leadership: the disk hangs or is full, or no quorum reaches this member"
    );
    // The fault can hide the new leader from this member, so an error says nothing about the result.
    let _ = member.transfer_leader(to, limits::TRANSFER_TIMEOUT).await;
    sleep(member.stall_period() / 2).await;
}

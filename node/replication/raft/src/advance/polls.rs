//! Polls the status of other voters. Unlike a heartbeat, a poll renews no lease and waits for no disk.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use reckon_api::v1;
use reckon_base::{limits, task};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::judge::{Answer, Voter};
use crate::Member;

/// The node id and the peer address of a voter.
pub type Target = (u64, String);

/// Asks a voter once.
type Ask<T> = for<'a> fn(&'a Member, &'a Target) -> BoxFuture<'a, T>;

/// One task for each polled voter, so that a silent voter does not delay the answers of the others.
#[derive(Debug)]
pub struct Polls<T> {
    ask: Ask<T>,
    running: BTreeMap<Target, (watch::Receiver<Option<T>>, AbortOnDropHandle<()>)>,
}

impl Polls<Voter> {
    pub fn of_statuses() -> Self {
        Self::new(|member, target| {
            Box::pin(async {
                timeout(member.stall_period(), poll(member, target)).await.unwrap_or(Voter::Silent)
            })
        })
    }
}

impl Polls<bool> {
    /// Whether the calls of each voter reach this member.
    pub fn of_callers() -> Self {
        Self::new(|member, (_, address)| Box::pin(is_called_from(member, address)))
    }
}

impl<T: Copy + Send + Sync + 'static> Polls<T> {
    const fn new(ask: Ask<T>) -> Self {
        Self { ask, running: BTreeMap::new() }
    }

    /// Polls exactly these voters from now on.
    pub fn set_targets(&mut self, member: &Arc<Member>, targets: Vec<Target>) {
        self.running.retain(|target, _| targets.contains(target));
        for target in targets {
            self.running.entry(target).or_insert_with_key(|target| {
                let (sender, result) = watch::channel(None);
                let polling = poll_repeatedly(Arc::clone(member), target.clone(), self.ask, sender);
                (result, AbortOnDropHandle::new(task::spawn(polling)))
            });
        }
    }

    /// The last result of each voter that has one.
    pub fn results(&self) -> Vec<T> {
        self.running.values().filter_map(|(result, _)| *result.borrow()).collect()
    }
}

async fn poll_repeatedly<T>(
    member: Arc<Member>,
    target: Target,
    ask: Ask<T>,
    result: watch::Sender<Option<T>>,
) {
    let period = member.stall_period();
    loop {
        result.send_replace(Some(ask(&member, &target).await));
        sleep(if member.advance().stall().is_some() { period / 4 } else { period / 2 }).await;
    }
}

async fn is_called_from(member: &Member, address: &str) -> bool {
    #[cfg(feature = "planted-bugs")]
    if reckon_base::planted::has(reckon_base::planted::Planted::HandOverCircles) {
        return true;
    }
    let Ok(mut peer) = member.raft_connections().control(address) else { return false };
    let probing = peer.probe(v1::ProbeRequest { store: false, voters: true });
    let answer = timeout(member.stall_period() + limits::VOTER_PROBE_TIMEOUT, probing).await;
    let Ok(Ok(answer)) = answer else { return false };
    let own = member.identity();
    answer.get_ref().cluster_id == own.cluster_id
        && !answer.get_ref().silent_voters.contains(&own.node_id)
}

async fn poll(member: &Member, (node_id, address): &Target) -> Voter {
    let connections = member.raft_connections();
    let Ok(mut peer) = connections.control(address) else { return Voter::Silent };
    match peer.status(v1::StatusRequest {}).await {
        Ok(status) => classify(member, *node_id, status.get_ref()),
        Err(failure) => {
            connections.drop_control(address);
            if is_refused(&failure) { Voter::Down } else { Voter::Silent }
        }
    }
}

fn is_refused(failure: &tonic::Status) -> bool {
    std::iter::successors(failure.source(), |&error| error.source())
        .filter_map(<dyn Error>::downcast_ref::<io::Error>)
        .any(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

fn classify(member: &Member, node_id: u64, status: &v1::StatusResponse) -> Voter {
    let own = member.identity();
    if status.cluster_id != own.cluster_id || status.fence.is_some() || status.epoch < own.epoch {
        return Voter::Down;
    }
    if status.epoch > own.epoch {
        return Voter::Recovered;
    }
    // A member that has replaced the voter counts for no quorum of this member. But as a leader it can report a removal.
    let leads = status.role() == v1::Role::Leader;
    if status.node_id != node_id && !leads {
        return Voter::Down;
    }
    let theirs = status.membership.as_ref();
    let listed = theirs.and_then(|it| it.members.iter().find(|it| it.node_id == own.node_id));
    let has_removed_us =
        listed.is_none() && theirs.is_some_and(|it| it.log_index >= member.membership().log_index);
    Voter::Answers(Answer {
        node_id,
        at: Instant::now(),
        term: status.term,
        leads,
        stall: status.stall.as_ref().map(v1::Stall::cause),
        has_removed_us,
        matched_index: listed.and_then(|it| it.matched_index).unwrap_or_default(),
        committed_index: status.committed_index,
    })
}

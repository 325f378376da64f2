//! The consistency checker requests the status of all members in parallel, and keeps the report that follows from it.
//!
//! Every node runs its own checker. [`crate::judgement`] decides what the statuses mean.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reckon_api::v1::{self, CheckKind, ConsistencyResult};
use reckon_base::limits;
use reckon_base::metrics::HealthMetrics;
use reckon_member::node::Node;
use reckon_raft::network::Connections;
use reckon_raft::{Member, PeerNode};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout};

use crate::hand_over::{self, HandOver};
use crate::judgement::{self, CHECKS, CheckTiming, MemberAnswer, Observer};
use crate::probe::reaches;
use crate::settings::Settings;

/// The report of all checks.
pub type Report = Arc<v1::ConsistencyReport>;

/// Handle to the checker of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Checker {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    node: Node,
    metrics: HealthMetrics,
    settings: watch::Receiver<Settings>,
    connections: Connections,
    /// Held while a check runs: only one check at a time requests the status of the members.
    running: Mutex<()>,
    last: watch::Sender<Option<Report>>,
}

/// The results of one run of the checks.
#[derive(Debug)]
struct Round {
    report: Report,
    /// The term of a leader to which this node cannot forward appends.
    unreached_term: Option<u64>,
    /// The term in which this node leads, if no follower can forward appends to it.
    cut_off_term: Option<u64>,
}

impl Checker {
    pub(super) fn new(
        node: Node,
        connections: Connections,
        metrics: HealthMetrics,
        settings: watch::Receiver<Settings>,
    ) -> Self {
        let (running, last) = (Mutex::default(), watch::Sender::new(None));
        let shared = Shared { node, metrics, settings, connections, running, last };
        Self { shared: Arc::new(shared) }
    }

    /// Runs all checks at each interval until the node stops.
    pub(super) async fn run(self) {
        let Some(member) = crate::wait_for_member(&self.shared.node).await else { return };
        let mut settings = self.shared.settings.clone();
        let mut hand_over = HandOver::default();
        loop {
            let began = Instant::now();
            let mut interval = settings.borrow_and_update().consistency_interval;
            let Round { unreached_term, cut_off_term, .. } =
                self.run_checks(&member, &CHECKS).await;
            self.shared.node.record_unreached_leader(unreached_term);
            hand_over.consider(&self.shared.node, &member, cut_off_term).await;
            if unreached_term.is_some() || cut_off_term.is_some() {
                // The reports of the other members, and the hand-over, depend on the next round.
                interval = Duration::from_millis(limits::CONSISTENCY_INTERVAL_MS_MIN);
            }
            if !crate::wait_for_next_round(&self.shared.node, &mut settings, began + interval).await
            {
                return;
            }
        }
    }

    /// Runs a check now. Keeps the report as the last one if it covers all checks.
    pub async fn check(&self, member: &Member, wanted: &[CheckKind]) -> Report {
        self.run_checks(member, wanted).await.report
    }

    async fn run_checks(&self, member: &Member, wanted: &[CheckKind]) -> Round {
        let _one_at_a_time = self.shared.running.lock().await;
        let (at_us, began) = ((self.shared.node.environment().clock)(), Instant::now());
        let membership = member.membership();
        let (mut answers, unreached_leader) = tokio::join!(
            biased;
            self.request_all(member, &membership),
            self.find_unreached_leader(member)
        );
        let unreached_term = match unreached_leader {
            Some(leader) => self.confirm_unreached(leader, &answers).await,
            None => None,
        };
        let own = answers.iter_mut().find(|it| it.member.node_id == member.identity().node_id);
        if let Some(MemberAnswer { answer: Ok(status), .. }) = own {
            status.cannot_forward = unreached_term == Some(status.term);
        }
        record_held_indexes(member, &answers);
        let took = began.elapsed();
        let duration_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let identity = member.identity();
        let observer = Observer {
            node_id: identity.node_id,
            cluster_id: identity.cluster_id.clone(),
            epoch: identity.epoch,
        };
        let timing = CheckTiming { at_us, duration_us };
        let report = judgement::judge(&observer, &membership, &answers, wanted, timing);
        let report = Arc::new(report);
        if wanted == CHECKS {
            let time_ahead = Duration::from_micros(judgement::time_ahead_us(&report));
            self.shared.metrics.record_check(report.result(), took, time_ahead);
            self.publish(&report);
        }
        let cut_off_term = hand_over::find_cut_off_term(identity.node_id, &answers);
        Round { report, unreached_term, cut_off_term }
    }

    /// Requests the status of all members with their sizes, also of read replicas.
    pub async fn survey(&self, member: &Member) -> v1::OverviewResponse {
        let node_id = member.identity().node_id;
        let others = member.membership().members.into_iter().filter(|it| it.node_id != node_id);
        let requests = others.map(
            |v1::Member { node_id, name, peer_address, client_address, .. }| async move {
                let (status, bytes) = tokio::join!(
                    self.request_status(&peer_address),
                    self.request_bytes(&client_address)
                );
                let error = match status {
                    Ok(status) if status.node_id == node_id => {
                        return Ok(v1::StatusResponse {
                            bytes: bytes.unwrap_or_default(),
                            ..status
                        });
                    }
                    Ok(_) => {
                        "another node, or one with an empty volume, has its address".to_owned()
                    }
                    Err(error) => error,
                };
                Err(v1::FailedMember { node_id, name, error })
            },
        );
        let own = timeout(limits::CONSISTENCY_ANSWER_TIMEOUT, self.shared.node.status());
        let (own, answers) = tokio::join!(own, futures::future::join_all(requests));
        let mut overview = v1::OverviewResponse {
            node_id,
            members: vec![own.unwrap_or_else(|_disk_hangs| self.shared.node.brief_status())],
            report: self.shared.last.borrow().as_deref().cloned(),
            ..v1::OverviewResponse::default()
        };
        for answer in answers {
            match answer {
                Ok(status) => overview.members.push(status),
                Err(failed) => overview.unreachable.push(failed),
            }
        }
        overview.members.sort_by_key(|status| status.node_id);
        overview
    }

    /// Makes the report the last one, and logs it if the result or a message changed.
    fn publish(&self, report: &Report) {
        let before = self.shared.last.send_replace(Some(Arc::clone(report)));
        let first = before.is_none();
        let result_before = before.as_ref().map_or_default(|before| before.result());
        let has_changed = before.is_none_or(|before| judgement::differs(&before, report));
        if !has_changed {
            return;
        }
        let (result, why) = (report.result(), problems(report));
        if result == ConsistencyResult::SplitBrain && result_before != result {
            self.shared.metrics.count_split_brain();
        }
        match result {
            ConsistencyResult::SplitBrain => {
                tracing::error!(why, "split brain: members of the store have different histories");
            }
            ConsistencyResult::NoQuorum => tracing::warn!(why, "the store has no quorum"),
            ConsistencyResult::Degraded => tracing::info!(why, "the store is degraded"),
            _ if first => {}
            _ => tracing::info!("the store is healthy again"),
        }
    }

    /// Requests the status of all members in parallel, and of this node even if it is not in the membership. A read replica
    /// is part of its own checks only.
    async fn request_all(&self, member: &Member, membership: &v1::Membership) -> Vec<MemberAnswer> {
        let own = member.identity().node_id;
        let mut members = membership.members.clone();
        members.retain(|other| !other.read_replica || other.node_id == own);
        if !members.iter().any(|known| known.node_id == own) {
            members.push(v1::Member { node_id: own, ..v1::Member::default() });
        }
        let requests = members.into_iter().map(|other| async move {
            let mut answer = if other.node_id == own {
                Ok(self.shared.node.brief_status())
            } else {
                self.request_status(&other.peer_address).await
            };
            if let Ok(status) = &mut answer
                && judgement::omits_append_room(status)
            {
                status.bytes = self.request_bytes(&other.client_address).await.unwrap_or_default();
            }
            MemberAnswer { member: other, answer }
        });
        futures::future::join_all(requests).await
    }

    /// The leader, if its client port accepts no connection of this node. A call would also fail under mere load.
    async fn find_unreached_leader(&self, member: &Member) -> Option<(u64, PeerNode)> {
        let (node_id, leader) = member.other_leader()?;
        (!reaches(&self.shared.node, &leader.client_address).await).then_some((node_id, leader))
    }

    /// The term of an unreached leader, if only its client port fails, and does so again. A silent leader is a finding
    /// of its own. Without DNS no port accepts a new connection, but the open ones still forward.
    async fn confirm_unreached(
        &self,
        (node_id, leader): (u64, PeerNode),
        answers: &[MemberAnswer],
    ) -> Option<u64> {
        let mut statuses = answers.iter().filter_map(|it| it.answer.as_ref().ok());
        let status = statuses.find(|it| it.node_id == node_id && it.role() == v1::Role::Leader)?;
        let node = &self.shared.node;
        let (peer, client) = tokio::join!(
            biased;
            reaches(node, &leader.peer_address),
            reaches(node, &leader.client_address)
        );
        (peer && !client).then_some(status.term)
    }

    async fn request_status(&self, address: &str) -> Result<v1::StatusResponse, String> {
        let answer =
            self.shared.connections.status(address, limits::CONSISTENCY_ANSWER_TIMEOUT).await;
        answer.map_err(|status| status.message().to_owned())
    }

    /// Requests the byte counts of a member's status. They are only in the status for clients, not in the one for
    /// peers.
    async fn request_bytes(&self, client_address: &str) -> Option<BTreeMap<String, u64>> {
        let limit = limits::CONSISTENCY_ANSWER_TIMEOUT;
        Some(self.shared.connections.client_status(client_address, limit).await.ok()?.bytes)
    }

    /// The last report of all checks; the receiver is notified of each new one.
    pub fn reports(&self) -> watch::Receiver<Option<Report>> {
        self.shared.last.subscribe()
    }
}

/// Records how far the logs of the other members reach, to detect stale volumes later. Only members with the same
/// leader count: a member that follows another leader may have another history.
fn record_held_indexes(member: &Member, answers: &[MemberAnswer]) {
    let (own, leader) = (member.identity(), member.metrics().current_leader);
    for MemberAnswer { member: other, answer } in answers {
        let Ok(status) = answer else { continue };
        let same_store = status.cluster_id == own.cluster_id && status.epoch == own.epoch;
        let is_other_member = status.node_id == other.node_id && status.node_id != own.node_id;
        if same_store && is_other_member && leader.is_some_and(|leader| leader == status.leader_id)
        {
            member.store().raise_high_water(status.node_id, status.held_index);
        }
    }
}

/// The messages of all checks that are not healthy.
fn problems(report: &v1::ConsistencyReport) -> String {
    let unhealthy =
        report.checks.iter().filter(|check| check.status() != ConsistencyResult::Healthy);
    unhealthy.map(|check| check.message.as_str()).collect::<Vec<_>>().join("; ")
}

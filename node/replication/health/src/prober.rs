//! The prober sends a health probe to every other member at each interval, and keeps the outcomes.
//!
//! Every node runs its own prober: if two nodes find different states, the difference shows where the network is
//! interrupted. [`crate::roster`] decides what the outcomes mean.

use std::sync::Arc;

use parking_lot::Mutex;
use reckon_api::v1::{self, HealthState};
use reckon_base::metrics::HealthMetrics;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_raft::network::Connections;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::probe::Probes;
use crate::roster::{Outcome, Roster};
use crate::settings::Settings;
use crate::standing::Change;

/// Handle to the prober of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Prober {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    node: Node,
    metrics: HealthMetrics,
    settings: watch::Receiver<Settings>,
    probes: Probes,
    roster: Mutex<Roster>,
    /// Number of all notices since the start.
    noticed: watch::Sender<u64>,
}

/// The requested node id is not that of another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("node_id is {0}, which is not the id of another member of the store")]
pub struct NoSuchMember(pub u64);

impl Prober {
    pub(super) fn new(
        node: Node,
        connections: Connections,
        metrics: HealthMetrics,
        settings: watch::Receiver<Settings>,
    ) -> Self {
        let probes = Probes { connections, environment: node.environment().clone() };
        let (roster, noticed) = (Mutex::default(), watch::Sender::new(0));
        Self { shared: Arc::new(Shared { node, metrics, settings, probes, roster, noticed }) }
    }

    /// Probes all other members at each interval until the node stops.
    pub(super) async fn run(self) {
        let Some(member) = crate::wait_for_member(&self.shared.node).await else { return };
        let mut settings = self.shared.settings.clone();
        loop {
            let began = Instant::now();
            let now = *settings.borrow_and_update();
            self.probe(&member, other_members(&member), now.probe_type).await;
            if !crate::wait_for_next_round(
                &self.shared.node,
                &mut settings,
                began + now.probe_interval,
            )
            .await
            {
                return;
            }
        }
    }

    /// Probes all other members now, or only the one with `node_id`.
    pub async fn probe_now(
        &self,
        member: &Member,
        kind: v1::ProbeType,
        node_id: Option<u64>,
    ) -> Result<Vec<v1::ProbeResult>, NoSuchMember> {
        let mut other_members = other_members(member);
        if let Some(node_id) = node_id {
            other_members.retain(|other| other.node_id == node_id);
            if other_members.is_empty() {
                return Err(NoSuchMember(node_id));
            }
        }
        let in_force = self.shared.settings.borrow().probe_type;
        let kind = if kind == v1::ProbeType::Unspecified { in_force } else { kind };
        Ok(self.probe(member, other_members, kind).await)
    }

    /// Probes these members in parallel, and records each outcome as it arrives.
    async fn probe(
        &self,
        member: &Member,
        other_members: Vec<v1::Member>,
        kind: v1::ProbeType,
    ) -> Vec<v1::ProbeResult> {
        self.update_members(member);
        let own = member.identity();
        let probing = other_members.into_iter().map(|other| async move {
            let settings = *self.shared.settings.borrow();
            let outcome = self.shared.probes.probe(own, &other, kind, settings.probe_timeout).await;
            // Only probes of the configured type change the state. Otherwise a `ping` would make a member healthy that
            // accepts connections but does not answer calls.
            if kind == settings.probe_type {
                self.record(&other, &outcome, settings.probe_failures);
            }
            v1::ProbeResult {
                node_id: other.node_id,
                name: other.name,
                r#type: kind.into(),
                answered: outcome.answer.is_ok(),
                latency_us: outcome.took_us,
                error: outcome.answer.err().unwrap_or_default(),
                state: self.shared.roster.lock().state(other.node_id).into(),
            }
        });
        futures::future::join_all(probing).await
    }

    fn update_members(&self, member: &Member) {
        let now_us = (self.shared.node.environment().clock)();
        let mut roster = self.shared.roster.lock();
        let before = roster.addresses();
        roster.set_members(other_members(member), now_us);
        self.update_gauges(&roster);
        if roster.addresses() != before {
            self.shared.noticed.send_modify(|_| {});
        }
    }

    fn record(&self, other: &v1::Member, outcome: &Outcome, failures_max: u32) {
        self.shared.metrics.record_probe(outcome.answer.is_ok(), outcome.took_us);
        let mut roster = self.shared.roster.lock();
        let Some(change) = roster.record(other.node_id, outcome, failures_max) else { return };
        self.update_gauges(&roster);
        let noticed = roster.noticed();
        drop(roster);
        self.shared.metrics.state_changed(change.to);
        if change.causes_notice() {
            log_change(other, change, outcome);
            self.shared.noticed.send_replace(noticed);
        }
    }

    fn update_gauges(&self, roster: &Roster) {
        for state in STATES {
            self.shared.metrics.set_members(state, roster.count(state));
        }
    }

    /// The health of the other members.
    pub fn view(&self, member: &Member) -> v1::HealthResponse {
        self.view_and_number(member).0
    }

    /// The health of the other members, and the number of the last notice in it.
    pub fn view_and_number(&self, member: &Member) -> (v1::HealthResponse, u64) {
        self.update_members(member);
        let settings = *self.shared.settings.borrow();
        let roster = self.shared.roster.lock();
        let view = v1::HealthResponse {
            cluster_id: member.identity().cluster_id.clone(),
            node_id: member.identity().node_id,
            members: roster.members(),
            settings: Some(settings.to_message()),
            notices: roster.notices().cloned().collect(),
        };
        (view, roster.noticed())
    }

    /// The node ids and client addresses of the other members.
    pub fn addresses(&self) -> Vec<(u64, String)> {
        self.shared.roster.lock().addresses()
    }

    /// The number of the last notice. The receiver is notified of each new one, and of changed [`Self::addresses`].
    pub fn noticed(&self) -> watch::Receiver<u64> {
        self.shared.noticed.subscribe()
    }

    /// The notices after the one with this number; `None` if some of them are already dropped.
    pub fn notices_after(&self, number: u64) -> Option<Vec<v1::HealthNotice>> {
        self.shared.roster.lock().notices_after(number)
    }
}

const STATES: [HealthState; 4] =
    [HealthState::Unknown, HealthState::Healthy, HealthState::Suspect, HealthState::Failed];

fn other_members(member: &Member) -> Vec<v1::Member> {
    let own = member.identity().node_id;
    let members = member.membership().members.into_iter();
    members.filter(|other| other.node_id != own).collect()
}

fn log_change(other: &v1::Member, change: Change, outcome: &Outcome) {
    let (member, name) = (other.node_id, other.name.as_str());
    match (change.to, &outcome.answer) {
        (HealthState::Failed, Err(why)) => {
            tracing::warn!(member, name, why, "member failed");
        }
        (_, Err(why)) => {
            tracing::info!(member, name, why, "member is suspect: its last probe failed");
        }
        (_, Ok(())) => tracing::info!(member, name, "member answers again"),
    }
}

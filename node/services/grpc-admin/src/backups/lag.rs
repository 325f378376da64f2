//! The lag of the continuous backup. Followers measure it too: an election must not reset it, and their leader may lack
//! the setting.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_member::node::Node;
use reckon_raft::Member;
use tokio::time::{Instant, sleep};

/// Measures and reports the lag on one node.
#[derive(Debug)]
pub(super) struct Lag {
    node: Node,
    metrics: Metrics,
    /// The seals that the location may lack, each with the time of its first change.
    unsent: VecDeque<(u64, Instant)>,
}

impl Lag {
    pub const fn new(node: Node, metrics: Metrics) -> Self {
        Self { node, metrics, unsent: VecDeque::new() }
    }

    /// Reports a lag only while the leader makes no continuous backup.
    pub async fn measure_until_leading(&mut self) -> Arc<Member> {
        self.report(None);
        let mut ask_at = Instant::now();
        loop {
            sleep(limits::INCREMENT_LOOK_INTERVAL).await;
            let member = self.node.member().filter(|_| self.node.replayed().is_ok());
            let Some(member) = member.filter(|member| member.activated()) else { continue };
            if member.leads() {
                return member;
            }
            let Some((_, leader)) = member.other_leader().filter(|_| Instant::now() >= ask_at)
            else {
                continue;
            };
            // A leader that does not answer must not delay the uploads of its successor.
            let limit = limits::VOTER_PROBE_TIMEOUT;
            let request = v1::ProbeRequest::default();
            let answer =
                member.connections().probe(&leader.peer_address, request, limit).await.ok();
            let seal = answer.as_ref().and_then(|answer| answer.uploaded_seal);
            let mut status =
                v1::ContinuousBackupStatus { seal: seal.unwrap_or(0), ..Default::default() };
            self.measure(&member, &mut status);
            ask_at = Instant::now() + Duration::from_millis(status.interval_ms);
            status.error = format!(
                "the leader {} uploads nothing: it lacks backup.continuous_url",
                leader.name
            );
            self.report((answer.is_some() && seal.is_none()).then_some(status));
        }
    }

    /// Adds the lag to the status of the uploads.
    pub async fn measure_while_leading(&mut self, member: &Member) {
        let node = self.node.clone();
        while member.leads() {
            node.continuous_backup().send_modify(|status| {
                if let Some(status) = status {
                    self.measure(member, status);
                    self.set_metrics(status);
                }
            });
            sleep(limits::INCREMENT_LOOK_INTERVAL).await;
        }
    }

    /// Sets the lag and the interval of a status that has the newest seal of the location.
    fn measure(&mut self, member: &Member, status: &mut v1::ContinuousBackupStatus) {
        let (unsent, seal) = (&mut self.unsent, member.engine_summary().covering_seal);
        if unsent.back().is_none_or(|last| last.0 < seal) {
            unsent.push_back((seal, Instant::now()));
        }
        unsent.drain(..unsent.partition_point(|(seal, _)| *seal <= status.seal));
        if unsent.len() > limits::SEALS_REMEMBERED {
            // The oldest time then stands for two seals.
            unsent[1].1 = unsent[0].1;
            unsent.pop_front();
        }
        let interval =
            self.node.options().member.checkpointer.interval_for(member.intake().state_bytes());
        let lag = unsent.front().map_or(Duration::ZERO, |(_, since)| since.elapsed());
        (status.lag_ms, status.interval_ms) = (lag.as_millis() as u64, interval.as_millis() as u64);
    }

    fn report(&self, status: Option<v1::ContinuousBackupStatus>) {
        self.set_metrics(&status.clone().unwrap_or_default());
        self.node.continuous_backup().send_replace(status);
    }

    fn set_metrics(&self, status: &v1::ContinuousBackupStatus) {
        let [lag, interval] = [status.lag_ms, status.interval_ms].map(Duration::from_millis);
        self.metrics.backups().set_lag(lag, interval);
    }
}

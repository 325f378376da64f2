//! Health of the node and its store: the HTTP probes and metrics of the node itself, its memory usage, probes of the
//! other members, and checks that all members agree.
//!
//! The probes and checks only observe: other components decide what to do about the results. The memory monitor acts,
//! and so does a leader that clients cannot reach.

pub mod activity;
pub mod checker;
mod hand_over;
pub mod http;
pub mod judgement;
pub mod memory;
pub mod probe;
pub mod prober;
pub mod raft;
pub mod roster;
pub mod settings;
pub mod standing;

use std::sync::Arc;

use activity::Activity;
use checker::Checker;
use memory::MemoryMonitor;
use prober::Prober;
use reckon_api::v1;
use reckon_base::metrics::Metrics;
use reckon_base::supervise::supervise;
use reckon_base::task;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_raft::network::Connections;
use settings::{Settings, SettingsError};
use tokio::sync::watch;
use tokio::time::Instant;

/// Handle to the prober, the consistency checker and the memory monitor of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Health {
    pub prober: Prober,
    pub checker: Checker,
    pub memory: MemoryMonitor,
    pub activity: Activity,
    settings: Arc<watch::Sender<Settings>>,
}

impl Health {
    /// Starts their tasks on the upkeep runtime, where client load cannot delay them and make other members look failed.
    /// The prober and the checker begin once this node is a member.
    pub fn start(node: &Node, metrics: &Metrics, settings: Settings) -> Self {
        let (sender, settings) = watch::channel(settings);
        let health_metrics = metrics.health();
        // Separate from the connections of Raft: a probe that times out closes its connection.
        let connections = Connections::new(Arc::clone(&node.environment().dial));
        let prober = Prober::new(
            node.clone(),
            connections.clone(),
            health_metrics.clone(),
            settings.clone(),
        );
        let memory = MemoryMonitor::new(node.clone(), metrics.memory().clone(), settings.clone());
        let checker = Checker::new(node.clone(), connections, health_metrics.clone(), settings);
        let probing = prober.clone();
        task::spawn_on(
            node.upkeep_runtime(),
            supervise("prober", metrics.clone(), move || probing.clone().run()),
        );
        let checking = checker.clone();
        let check = supervise("checker", metrics.clone(), move || checking.clone().run());
        task::spawn_on(node.upkeep_runtime(), check);
        let monitor = memory.clone();
        let monitoring = supervise("memory", metrics.clone(), move || monitor.clone().run());
        task::spawn_on(node.upkeep_runtime(), monitoring);
        let activity = Activity::default();
        task::spawn_on(node.upkeep_runtime(), activity.clone().run(node.clone(), metrics.clone()));
        Self { prober, checker, memory, activity, settings: Arc::new(sender) }
    }

    /// The settings that are in force.
    pub fn settings(&self) -> Settings {
        *self.settings.borrow()
    }

    /// Changes the settings, from the next probe and check on.
    pub fn configure(
        &self,
        request: &v1::ConfigureHealthRequest,
    ) -> Result<Settings, SettingsError> {
        let mut outcome = Ok(self.settings());
        let is_new = self.settings.send_if_modified(|settings| {
            outcome = settings.changed_by(request);
            let Ok(changed) = outcome else { return false };
            std::mem::replace(settings, changed) != changed
        });
        if is_new {
            tracing::info!(settings = ?self.settings(), "health settings changed");
        }
        outcome
    }
}

/// Waits until the next round is due, or until the settings change. Returns false if the node is stopping.
async fn wait_for_next_round(
    node: &Node,
    settings: &mut watch::Receiver<Settings>,
    at: Instant,
) -> bool {
    tokio::select! {
        () = tokio::time::sleep_until(at) => true,
        // The sender is dropped only when the node stops.
        changed = settings.changed() => changed.is_ok(),
        () = node.wait_for_drain() => false,
    }
}

/// Waits until this node is a member of a store; `None` if the node stops before.
async fn wait_for_member(node: &Node) -> Option<Arc<Member>> {
    let mut member = node.watch_member();
    let member = member.wait_for(Option::is_some).await.ok()?;
    member.clone()
}

//! The linker keeps one task for each started link while this node is the leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use reckon_base::metrics::Metrics;
use reckon_base::supervise::supervise;
use reckon_base::{limits, task};
use reckon_engine::engine::links::{LinkRun, LinkState, Links};
use reckon_member::node::Node;
use reckon_raft::Member;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::failure::LinkFailure;
use super::runner::{Runner, Slots};
use crate::interests::Interests;

/// Starts and ends the tasks of links.
#[derive(Debug)]
pub struct Linker {
    interests: Interests,
    metrics: Metrics,
    slots: Slots,
    tasks: Mutex<BTreeMap<String, Task>>,
    changed: Notify,
}

/// The task of one link. It ends when this value is dropped.
#[derive(Debug)]
struct Task {
    runner: Arc<Runner>,
    _stop: DropGuard,
}

impl Linker {
    /// Starts the linker on the current runtime. It works from when the node is a member until the node stops.
    pub fn start(node: Node, interests: Interests, metrics: Metrics) -> Arc<Self> {
        let linker = Arc::new(Self {
            interests,
            metrics: metrics.clone(),
            slots: Slots::default(),
            tasks: Mutex::default(),
            changed: Notify::new(),
        });
        let shared = Arc::clone(&linker);
        task::spawn(supervise("linker", metrics, move || Arc::clone(&shared).run(node.clone())));
        linker
    }

    /// Checks the tasks now, because a link was created, updated, started, stopped or deleted.
    pub fn refresh(&self) {
        self.changed.notify_one();
    }

    /// Counts a failed event that a call has skipped, and lets a new task continue after it at once.
    pub fn continue_after_skip(&self, name: &str) {
        self.metrics.links().count_events(0, 1, 1);
        self.tasks.lock().remove(name);
        self.refresh();
    }

    /// Why a started link makes no progress.
    pub fn failure(&self, name: &str, link: &LinkState) -> Option<LinkFailure> {
        let failure = self.runner(name, link.run)?.error.lock().clone()?;
        let is_passed = matches!(
            &failure,
            LinkFailure::Event(event) if link.next_position > Some(event.position)
        );
        (!is_passed).then_some(failure)
    }

    /// Waits for a bounded time until the status of the link with this name is known, or with `None` that of all. So a
    /// new leader does not report a failed link as running.
    pub async fn wait_for_status(&self, member: &Member, name: Option<&str>) {
        let is_known = |(link_name, link): (&str, &Arc<LinkState>)| {
            !link.running
                || name.is_some_and(|name| name != link_name)
                || self
                    .runner(link_name, link.run)
                    .is_some_and(|runner| runner.has_status.load(Ordering::Acquire))
        };
        let until = Instant::now() + limits::LINK_STATUS_WAIT_MAX;
        while member.leads_open_store()
            && Instant::now() < until
            && !member.reader().links().iter().all(is_known)
        {
            self.refresh();
            tokio::time::sleep(limits::LINK_STATUS_INTERVAL).await;
        }
    }

    fn runner(&self, name: &str, run: LinkRun) -> Option<Arc<Runner>> {
        let tasks = self.tasks.lock();
        tasks.get(name).filter(|task| task.runner.run == run).map(|task| Arc::clone(&task.runner))
    }

    async fn run(self: Arc<Self>, node: Node) {
        tokio::select! {
            biased;
            () = node.wait_for_drain() => {}
            () = self.follow_links(&node) => {}
        }
        self.tasks.lock().clear();
    }

    /// Updates the tasks until Raft stops.
    async fn follow_links(&self, node: &Node) {
        let mut watched = node.watch_member();
        let member = watched.wait_for(Option::is_some).await.ok().and_then(|member| member.clone());
        let Some(member) = member else { return };
        let mut leadership = member.role_changes();
        loop {
            self.update_tasks(&member);
            tokio::select! {
                biased;
                changed = leadership.changed() => if changed.is_err() { return },
                () = self.changed.notified() => {}
                // A new leader may apply the commands of earlier leaders only after its election.
                () = tokio::time::sleep(limits::LINK_CHECK_INTERVAL) => {}
            }
        }
    }

    fn update_tasks(&self, member: &Arc<Member>) {
        let links =
            if member.leads_open_store() { member.reader().links() } else { Links::default() };
        let mut tasks = self.tasks.lock();
        tasks.retain(|name, task| links.get(name).is_some_and(|link| link.run == task.runner.run));
        for (name, link) in links.iter().filter(|(_, link)| link.running) {
            tasks.entry(name.to_owned()).or_insert_with(|| self.spawn(member, name, link.run));
        }
        let failing = tasks.values().filter(|task| task.runner.error.lock().is_some()).count();
        let stopped = links.iter().filter(|(_, link)| !link.running).count();
        self.metrics.links().set_links(tasks.len() - failing, stopped, failing);
        let oldest = tasks.values().filter_map(|task| *task.runner.behind_since.lock()).min();
        self.metrics.links().set_lag(oldest.as_ref().map_or_default(Instant::elapsed));
    }

    fn spawn(&self, member: &Arc<Member>, name: &str, run: LinkRun) -> Task {
        let runner = Arc::new(Runner {
            name: name.to_owned(),
            run,
            member: Arc::clone(member),
            interests: self.interests.clone(),
            metrics: self.metrics.links().clone(),
            slots: self.slots.clone(),
            error: Mutex::default(),
            has_status: AtomicBool::new(false),
            behind_since: Mutex::new(Some(Instant::now())),
        });
        let stop = CancellationToken::new();
        let task = Task { runner: Arc::clone(&runner), _stop: stop.clone().drop_guard() };
        task::spawn(supervise("link", self.metrics.clone(), move || {
            let (runner, stop) = (Arc::clone(&runner), stop.clone());
            async move {
                stop.run_until_cancelled(Box::pin(runner.run())).await;
            }
        }));
        task
    }
}

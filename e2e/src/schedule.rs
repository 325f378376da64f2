//! Decides when each test starts, and on which cluster. Tests spend most of their time waiting, so several run at once.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// The maximum number of tests that run at a time by default. [`crate::processors`] may allow fewer.
pub const RUNNING_MAX: usize = 3;

/// The part of a cluster that a test changes or measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// Only its own namespace. Such tests share a cluster.
    Namespace,
    /// The Kubernetes nodes, and possibly the operator. The test is alone in its cluster.
    Nodes,
    /// The operator or other objects of the charts. The test is alone in its cluster, and restores them.
    Operator,
    /// All processors, for many nodes or a flood of appends. No other test runs at the same time.
    Machine,
    /// The whole installation, which the test does not restore. It is the last test of its cluster.
    Installation,
    /// A further cluster without Reckon, which no other test uses.
    EmptyCluster,
}

/// The tests of a run that wait or run.
#[derive(Debug)]
pub struct Schedule {
    state: Mutex<State>,
    changed: Condvar,
}

/// The right of a test to use a cluster. Dropping it starts the next tests.
#[derive(Debug)]
pub struct Turn<'a> {
    schedule: &'a Schedule,
    test: Running,
}

#[derive(Debug)]
struct State {
    /// In the order of their priority.
    waiting: Vec<(&'static str, Needs)>,
    running: Vec<Running>,
    running_max: usize,
    /// The indexes of the clusters on which tests may start.
    clusters: Vec<usize>,
    /// The index of the next further cluster.
    empty: usize,
}

#[derive(Clone, Copy, Debug)]
struct Running {
    name: &'static str,
    needs: Needs,
    cluster: usize,
}

impl Schedule {
    /// Schedules `tests` on this number of clusters. Earlier tests start first. Each must call [`Self::wait_for_turn`].
    pub fn new(tests: Vec<(&'static str, Needs)>, clusters: usize, running_max: usize) -> Self {
        let (empty, clusters) = (clusters, (0..clusters).collect());
        let mut state = State { waiting: tests, running: Vec::new(), running_max, clusters, empty };
        state.start_tests();
        Self { state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Blocks until this test may start.
    pub fn wait_for_turn(&self, name: &str) -> Turn<'_> {
        let mut state = self.state();
        loop {
            if let Some(&test) = state.running.iter().find(|test| test.name == name) {
                return Turn { schedule: self, test };
            }
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Blocks until all tests have ended.
    pub fn wait_for_end(&self) {
        let is_busy = |state: &mut State| !state.running.is_empty();
        drop(self.changed.wait_while(self.state(), is_busy));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Turn<'_> {
    /// The index of the cluster.
    pub fn cluster(&self) -> usize {
        self.test.cluster
    }

    /// Starts no more tests on this cluster, unless it is the only one left.
    pub fn retire_cluster(&self) {
        self.schedule.state().retire(self.test.cluster);
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut state = self.schedule.state();
        state.running.retain(|test| test.name != self.test.name);
        state.start_tests();
        self.schedule.changed.notify_all();
    }
}

impl State {
    /// Starts each waiting test that has a cluster now.
    fn start_tests(&mut self) {
        while self.running.len() < self.running_max {
            let next = self.waiting.iter().enumerate().find_map(|(place, &(name, needs))| {
                Some((place, Running { name, needs, cluster: self.cluster_for(needs)? }))
            });
            let Some((place, test)) = next else { return };
            self.waiting.remove(place);
            self.running.push(test);
            match test.needs {
                Needs::Installation => self.retire(test.cluster),
                Needs::EmptyCluster => self.empty += 1,
                _ => {}
            }
        }
    }

    fn cluster_for(&self, needs: Needs) -> Option<usize> {
        let is_idle = |cluster: &usize| self.running.iter().all(|test| test.cluster != *cluster);
        let idle = self.clusters.iter().copied().find(is_idle);
        let shared = self.running.iter().find(|test| test.needs == Needs::Namespace);
        // Tests that need a cluster mostly wait, the others mostly compute. A mix makes the best use of the processors.
        let needs_cluster = |needs| !matches!(needs, Needs::Namespace | Needs::Machine);
        let mixes = idle.is_some() && self.waiting.iter().any(|(_, needs)| needs_cluster(*needs));
        match needs {
            _ if self.running.iter().any(|test| test.needs == Needs::Machine) => None,
            Needs::Machine => idle.filter(|_| self.running.is_empty()),
            Needs::Namespace if mixes && shared.is_some() => None,
            Needs::Namespace => shared.map(|test| test.cluster).or(idle),
            Needs::Installation if self.clusters.len() == 1 && self.waiting.len() > 1 => None,
            Needs::Nodes | Needs::Operator | Needs::Installation => idle,
            Needs::EmptyCluster => Some(self.empty),
        }
    }

    fn retire(&mut self, cluster: usize) {
        if self.clusters.len() > 1 {
            self.clusters.retain(|other| *other != cluster);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Needs::*, *};

    /// Ends the running tests in the order of their start. `expected` has the running tests before each end, each as
    /// its name and its cluster.
    #[track_caller]
    fn check(needs: &[Needs], clusters: usize, running_max: usize, expected: &[&str]) {
        let tests = ["a", "b", "c", "d", "e"].into_iter().zip(needs.iter().copied()).collect();
        let schedule = Schedule::new(tests, clusters, running_max);
        let mut steps = Vec::new();
        loop {
            let running = schedule.state().running.clone();
            let Some(first) = running.first() else { break };
            let shown = running.iter().map(|test| format!("{}{}", test.name, test.cluster));
            steps.push(shown.collect::<Vec<_>>().join(" "));
            drop(schedule.wait_for_turn(first.name));
        }
        assert_eq!(steps, expected);
    }

    #[test]
    fn only_namespace_tests_share_a_cluster() {
        let needs = [Namespace, Nodes, Namespace, Operator];
        check(&needs, 1, 9, &["a0 c0", "c0", "b0", "d0"]);
        check(&needs, 2, 9, &["a0 b1 c0", "b1 c0", "c0 d1", "d1"]);
    }

    #[test]
    fn namespace_tests_yield_only_to_startable_tests() {
        check(&[Namespace, Namespace, Nodes], 2, 2, &["a0 c1", "c1 b0", "b0"]);
        check(&[Namespace, Namespace, Machine], 2, 2, &["a0 b0", "b0", "c0"]);
    }

    #[test]
    fn running_tests_are_limited() {
        check(&[Namespace; 4], 2, 2, &["a0 b0", "b0 c0", "c0 d0", "d0"]);
        check(&[Machine, Nodes, Machine, Namespace], 2, 9, &["a0", "b0 d1", "d1", "c0"]);
        check(&[Nodes, Namespace, Operator], 3, 1, &["a0", "b0", "c0"]);
    }

    #[test]
    fn empty_clusters_are_used_once() {
        check(&[EmptyCluster, EmptyCluster, Nodes], 1, 1, &["a1", "b2", "c0"]);
    }

    #[test]
    fn installation_is_last_in_its_cluster() {
        check(&[Installation, Nodes, Nodes], 1, 9, &["b0", "c0", "a0"]);
        check(&[Installation, Nodes, Nodes], 2, 9, &["a0 b1", "b1", "c1"]);
    }
}

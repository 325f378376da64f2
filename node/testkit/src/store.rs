//! A store of real node processes on loopback.

use reckon_api::client::{Client, Options};
use tempfile::TempDir;

use crate::ports::Ports;
use crate::{NodeProcess, eventually};

/// A store of real processes. Dropping it kills them and deletes their volumes.
#[derive(Debug)]
pub struct Store {
    pub nodes: Vec<NodeProcess>,
    _folder: TempDir,
}

impl Store {
    /// Starts `size` nodes that form a store without an operator.
    pub fn start(size: usize) -> Self {
        Self::start_with(size, &[])
    }

    /// Starts `size` nodes with additional settings, as `path=value`.
    pub fn start_with(size: usize, settings: &[&str]) -> Self {
        let mut store = Self::prepare(size, size, settings);
        store.nodes.iter_mut().for_each(NodeProcess::start);
        store
    }

    /// Prepares `size` nodes without starting them. The first `expect` nodes form a store, and the others join it.
    /// `settings` are additional settings, as `path=value`.
    pub fn prepare(size: usize, expect: usize, settings: &[&str]) -> Self {
        let folder = TempDir::new().expect("a temporary folder");
        let ports: Vec<Ports> = (0..size).map(|_| Ports::reserve()).collect();
        let peers: Vec<u16> = ports.iter().map(|ports| ports.numbers[1]).collect();
        let prepare = |(index, ports)| {
            // The founding nodes discover only each other; joining nodes discover all.
            let peers = if index < expect { &peers[..expect] } else { &peers };
            let mut node = NodeProcess::new(folder.path(), index, ports, peers, expect);
            node.settings.extend(settings.iter().map(|&setting| setting.to_owned()));
            node
        };
        let nodes = ports.into_iter().enumerate().map(prepare).collect();
        Self { nodes, _folder: folder }
    }

    /// Waits until every running node is ready and activated and all report one leader. Returns the leader's index.
    pub async fn ready(&self) -> usize {
        eventually("the store is ready", || async {
            let mut leaders = Vec::new();
            for node in self.nodes.iter().filter(|node| node.is_started()) {
                node.check_alive();
                let status = node.status().await.ok()?;
                if !status.ready || !status.activated || status.leader_id == 0 {
                    return None;
                }
                leaders.push((status.leader_id, status.term, status.node_id));
            }
            let (leader, term, _) = *leaders.first()?;
            if leaders.iter().any(|(other, at, _)| (*other, *at) != (leader, term)) {
                return None;
            }
            let statuses = leaders.iter().position(|(_, _, own)| *own == leader)?;
            let running: Vec<usize> =
                (0..self.nodes.len()).filter(|index| self.nodes[*index].is_started()).collect();
            Some(running[statuses])
        })
        .await
    }

    /// Waits until all running nodes are ready and have the newest feature level. Returns the leader's index.
    pub async fn at_newest_level(&self) -> usize {
        let leader = self.ready().await;
        for node in self.nodes.iter().filter(|node| node.is_started()) {
            node.at_newest_level().await;
        }
        leader
    }

    /// A client of all nodes.
    pub fn connect(&self) -> Client {
        let options = Options::new(self.nodes.iter().map(NodeProcess::endpoint));
        Client::new(options).expect("addresses").accept_incomplete()
    }
}

/// Starts one node with additional settings, waits for the newest feature level, and returns a client of it.
pub async fn one_node(settings: &[&str]) -> (Store, Client) {
    connect_at_newest_level(Store::start_with(1, settings)).await
}

/// The same as [`one_node`] for three nodes.
pub async fn three_nodes(settings: &[&str]) -> (Store, Client) {
    connect_at_newest_level(Store::start_with(3, settings)).await
}

async fn connect_at_newest_level(store: Store) -> (Store, Client) {
    store.at_newest_level().await;
    let client = store.connect();
    (store, client)
}

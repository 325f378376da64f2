//! The node's work on the keys of encrypted streams: it loads master keys, creates and rewraps data keys, and updates
//! the key tables beside backups. The engine has the replicated state. `docs/erasure.md` describes erasure for users.
//!
//! Only `folder` reads master keys. A simulation sets them in the keyring of its environment instead.

mod commands;
mod copies;
pub mod folder;
mod kms;
pub mod origins;
pub mod reports;
mod rotation;
pub mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) use commands::random;
pub use commands::{KeyError, create, erase, propose};
pub use copies::is_local;
use parking_lot::Mutex;
use reckon_backup::NewPlace;
use reckon_base::metrics::Metrics;
use reckon_base::supervise::supervise;
use reckon_base::task;
use reckon_engine::encryption::MasterKeyId;
use reckon_engine::engine::keys::Keys;
use reckon_engine::storage::blocking;
pub use rotation::require_master;
use tokio::sync::Notify;

use crate::node::Node;
use reckon_raft::Member;

/// The state that the services and tasks of one node share. It is not replicated.
#[derive(Debug, Default)]
pub struct LocalKeys {
    recent: Mutex<Arc<Keys>>,
    rule_seen: AtomicBool,
    /// Locked while the master keys of the keyring are replaced.
    files: Mutex<folder::Files>,
    /// By the URLs of the locations.
    copies: Mutex<BTreeMap<String, copies::Update>>,
    copies_wanted: Notify,
    /// Set while the volume is a copy that the incarnation of the store does not account for.
    pub new_place: Mutex<Option<NewPlace>>,
}

impl LocalKeys {
    /// Whether this node has ever read or proposed an encryption rule. Takes no lock.
    pub fn has_seen_rule(&self) -> bool {
        self.rule_seen.load(Ordering::Acquire)
    }

    fn note_rule(&self) {
        self.rule_seen.store(true, Ordering::Release);
    }

    /// The keys of the store. Does not wait for apply, so they may be outdated.
    pub fn recent(&self, member: &Member) -> Arc<Keys> {
        match member.engine().try_read() {
            Some(engine) => self.remember(engine.keys()),
            None => Arc::clone(&self.recent.lock()),
        }
    }

    /// The keys of the store, as far as this member has applied the log.
    pub fn current(&self, member: &Member) -> Arc<Keys> {
        self.remember(blocking::read(member.engine()).keys())
    }

    fn remember(&self, keys: &Keys) -> Arc<Keys> {
        let mut recent = self.recent.lock();
        if recent.revision() != keys.revision() {
            *recent = Arc::new(keys.clone());
            if keys.has_rules() {
                self.note_rule();
            }
        }
        Arc::clone(&recent)
    }
}

/// Starts the tasks that rotate the master key and update backup locations, on the current runtime.
pub fn start(node: &Node, metrics: &Metrics) {
    spawn_task("key-rotation", node, metrics, rotation::run);
    spawn_task("key-copies", node, metrics, copies::run);
}

/// The master keys that wrap existing or new keys.
pub fn used_masters(keys: &Keys) -> BTreeSet<MasterKeyId> {
    keys.masters().keys().copied().chain(keys.master()).collect()
}

/// Runs a supervised task until the node stops.
pub fn spawn_task<F>(
    name: &'static str,
    node: &Node,
    metrics: &Metrics,
    task: impl Fn(Node, Metrics) -> F + Send + 'static,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let (node, metrics) = (node.clone(), metrics.clone());
    task::spawn(supervise(name, metrics.clone(), move || {
        let (node, running) = (node.clone(), Box::pin(task(node.clone(), metrics.clone())));
        async move {
            let stopping = pin!(node.wait_for_drain());
            futures::future::select(stopping, running).await;
        }
    }));
}

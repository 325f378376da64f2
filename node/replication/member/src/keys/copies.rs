//! Updates the key tables beside backups after erasures and rotations. The leader updates object stores. Every member
//! except read replicas updates `file://` locations, because each may have its own folder there.
//!
//! New keys cause no update: the next backup writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckon_api::v1;
use reckon_backup as backup;
use reckon_backup::{BackupError, KeySource, Lineage};
use reckon_base::metrics::Metrics;
use reckon_base::{limits, task};
use reckon_engine::encryption::MasterKeyId;
use reckon_engine::engine::keys::Keys;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;
use url::Url;

use super::used_masters;
use crate::incarnation::{self, Declared};
use crate::node::Node;
use reckon_raft::Member;

/// The last update of a location.
#[derive(Debug)]
pub(super) struct Update {
    pub result: v1::KeyTableCopy,
    /// The master keys that the store used then.
    masters: BTreeSet<MasterKeyId>,
    /// The lineage whose table was updated; `None` if the update failed.
    lineage: Option<Lineage>,
    repeat_at: Instant,
}

impl Update {
    fn is_outdated(&self, keys: &Keys) -> bool {
        self.result.revision < keys.erasure_revision()
            || self.masters != used_masters(keys)
            || self.repeat_at <= Instant::now()
    }
}

/// Whether a location is a folder on the machines of the nodes.
pub fn is_local(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| url.scheme() == "file")
}

/// Never returns.
pub(super) async fn run(node: Node, metrics: Metrics) {
    let local = node.keys();
    // One task for each location, so that one that does not answer delays no other.
    let mut running = BTreeMap::<String, AbortOnDropHandle<()>>::new();
    loop {
        // Without a request, the interval begins the next round.
        let _ = timeout(limits::KEYS_LOOK_INTERVAL, local.copies_wanted.notified()).await;
        let Some(member) = node.member().filter(|_| node.started().is_ok()) else { continue };
        let keys = local.recent(&member);
        let mut urls = keys.locations();
        urls.retain(|url| (is_local(url) && !node.is_read_replica()) || member.leads());
        local.copies.lock().retain(|url, _| urls.contains(url));
        running.retain(|url, task| urls.contains(url) && !task.is_finished());
        urls.retain(|url| !running.contains_key(url));
        for url in urls {
            if local.copies.lock().get(&url).is_none_or(|last| last.is_outdated(&keys)) {
                let updating = update_location(
                    node.clone(),
                    Arc::clone(&member),
                    url.clone(),
                    Arc::clone(&keys),
                );
                running.insert(url, AbortOnDropHandle::new(task::spawn(updating)));
            }
        }
        let failed = local.copies.lock().values().filter(|it| !it.result.error.is_empty()).count();
        metrics.keys().set_failed_locations(failed);
    }
}

async fn update_location(node: Node, member: Arc<Member>, url: String, keys: Arc<Keys>) {
    let masters = used_masters(&keys);
    let mut result = v1::KeyTableCopy { revision: keys.revision(), ..Default::default() };
    let mut lineage = None;
    match write_table(&node, &member, url.clone()).await {
        Ok(written) => {
            result.present = written.is_some();
            lineage =
                written.as_ref().and_then(|written| written.lineage).filter(|_| keys.are_sealed());
            // A backup may write another table at any time, with any master key of the store.
            let WrittenTable { needed, is_versioned, .. } = written.unwrap_or_default();
            result.needed_master_keys = needed.union(&masters).map(ToString::to_string).collect();
            result.versioned = is_versioned;
        }
        Err(error) => result.error = error,
    }
    let mut copies = node.keys().copies.lock();
    if !result.error.is_empty() && copies.get(&url).is_none_or(|last| last.result.error.is_empty())
    {
        tracing::warn!(
            url = url.as_str(),
            error = result.error.as_str(),
            "the key table beside backups was not updated"
        );
    }
    let wait =
        if result.present { limits::KEY_COPY_CHECK_INTERVAL } else { limits::KEYS_RETRY_DELAY };
    // Frequent erasures must not postpone the next check of all pages.
    let planned = copies.get(&url).map(|last| last.repeat_at).filter(|at| *at > Instant::now());
    let repeat_at = planned.into_iter().fold(Instant::now() + wait, Instant::min);
    copies.insert(url, Update { result, masters, lineage, repeat_at });
}

#[derive(Default)]
struct WrittenTable {
    /// `None`: only predecessors have backups at the location.
    lineage: Option<Lineage>,
    /// The master keys that the location needs.
    needed: BTreeSet<MasterKeyId>,
    is_versioned: bool,
}

/// `None`: the folder of this store is missing, or its successor has deleted the backups there. Before the first backup
/// of a promoted store, the folder of a predecessor is enough.
async fn write_table(
    node: &Node,
    member: &Member,
    url: String,
) -> Result<Option<WrittenTable>, String> {
    let own = incarnation::settle(node, member, Declared::Nothing)
        .await
        .map_err(|error| error.to_string())?;
    let (identity, own_node) = (member.identity().clone(), node.clone());
    let (reader, keyring) = (member.reader(), node.environment().keyring.clone());
    // The check without a cause examines all pages.
    let last = (node.keys().copies.lock().get(&url))
        .filter(|last| last.repeat_at > Instant::now())
        .and_then(|last| Some((last.lineage?, last.result.revision)));
    let write = move || async move {
        let folder = own_node.open_location(&url)?.folder(&identity.cluster_id);
        let generation = folder.generation_for(own).await?;
        if generation.is_none() && !folder.has_only_predecessors(&reader).await? {
            return Ok(None);
        }
        match folder.check_not_tidied().await {
            Err(BackupError::Tidied { .. }) => return Ok(None),
            checked => checked?,
        }
        let lineage = generation.map(|generation| Lineage { generation, epoch: identity.epoch });
        let done = last.filter(|last| Some(last.0) == lineage).map(|last| last.1);
        let source = KeySource { reader, keyring, lineage: lineage.unwrap_or_default() };
        let mut needed = BTreeSet::new();
        if lineage.is_some() {
            needed = folder.update_keys(&source, done).await?;
        }
        needed.extend(folder.update_predecessors(&source).await?);
        let probe = source.reader.keys().revision();
        let predecessors = source.reader.succession().predecessors;
        let soft_deletion = own_node.options().soft_deletion;
        let is_versioned = folder.keeps_old_versions(probe, &predecessors, soft_deletion).await?;
        Ok(Some(WrittenTable { lineage, needed, is_versioned }))
    };
    // The thread has the timeout, so that it ends before the next attempt begins.
    let writing = backup::run_on_own_thread(member.offload(), move || async move {
        timeout(limits::KEY_COPY_TIMEOUT, write()).await.map_err(|elapsed| {
            BackupError::Repository {
                what: "the key table cannot be written".to_owned(),
                why: elapsed.to_string(),
            }
        })?
    });
    writing.await.map_err(|error| error.to_string())
}

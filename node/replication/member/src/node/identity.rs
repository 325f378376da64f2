//! The three ways in which an empty volume gets its identity: it founds a store, joins one, or restores one.

use std::sync::Arc;

use reckon_backup::run_on_own_thread;
use reckon_base::limits;
use reckon_engine::engine::keys::Keys;
use reckon_engine::engine::{
    CorruptState, with_inherited_locations, with_origin_locations, with_restore_time,
    with_retention_of, with_succession_of,
};
use reckon_engine::storage::{Checkpoint, FORMAT_VERSION, Identity, Origin, Store};
use reckon_raft::{Member, PeerNode, new_epoch, restored};
use tokio::time::timeout;

use super::{FIRST_EPOCH, FIRST_NODE_ID, Node, NodeError};

/// The action in the errors of a node that cannot save its identity or start its member.
const BECOME_MEMBER: &str = "become a member";

/// The backup that a store is restored from. All its files are received.
#[derive(Debug)]
pub struct Restored {
    /// The checkpoint as it was backed up.
    pub checkpoint: Checkpoint,
    /// The epoch of the store that was backed up.
    pub epoch: u64,
    pub origin: Origin,
    /// Whether the new store is open to clients at once.
    pub activated: bool,
    pub kind: Founding,
}

/// How a new store relates to the one that was backed up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Founding {
    /// That store may continue beside it. Its backup is at the location `url`.
    Restore { url: String },
    /// It replaces that store, whose standby this node was at the location `url`.
    Promotion { is_lossless: bool, url: String },
}

impl Node {
    /// Makes this node the first member of a new store. The log is created before the identity, and the identity before
    /// the first entry. So a crash never founds two stores: the next call starts again or continues.
    pub async fn initialise(
        &self,
        cluster_id: &str,
        volume_id: &str,
        node: PeerNode,
    ) -> Result<Arc<Member>, NodeError> {
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_volume(volume_id)?;
        self.check_not_fenced()?;
        if cluster_id.is_empty() {
            return Err(NodeError::EmptyClusterId);
        }
        let node = PeerNode { read_replica: false, ..node };
        let member = match self.member() {
            None => {
                self.check_no_standby()?;
                let identity = Identity {
                    node_id: FIRST_NODE_ID,
                    cluster_id: cluster_id.to_owned(),
                    epoch: FIRST_EPOCH,
                    format_version: FORMAT_VERSION,
                };
                self.become_member(identity).await?
            }
            Some(member) => {
                let own = member.identity();
                // A founder that has lost its log must not begin another one.
                let is_founder = own.node_id == FIRST_NODE_ID && !member.abstention().is_active();
                if own.cluster_id != cluster_id || !is_founder {
                    return Err(NodeError::already_initialised(own));
                }
                member
            }
        };
        member.initialise(node).await.map_err(|error| NodeError::Raft(error.to_string()))?;
        Ok(member)
    }

    /// Saves an identity that the store's leader has allocated, and starts Raft with it.
    pub async fn start_with_identity(
        &self,
        identity: Identity,
        volume_id: &str,
    ) -> Result<Arc<Member>, NodeError> {
        self.check_volume(volume_id)?;
        let stopped = self.stop_standby_for(&identity.cluster_id).await?;
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_not_fenced()?;
        match self.member() {
            None => {
                self.leave_standby(stopped).await?;
                self.become_member(identity).await
            }
            Some(member) if *member.identity() == identity => Ok(member),
            Some(member) => Err(NodeError::already_initialised(member.identity())),
        }
    }

    /// Makes this node the first member of a store that is restored from a backup, whose files are all received. Files,
    /// checkpoint and identity take effect in one transaction, so that a crash leaves either a founder or an empty
    /// volume.
    pub async fn found_restored(
        &self,
        cluster_id: &str,
        volume_id: &str,
        backup: Restored,
    ) -> Result<Arc<Member>, NodeError> {
        let _one_at_a_time = self.shared.forming.lock().await;
        self.check_volume(volume_id)?;
        self.check_not_fenced()?;
        if let Some(member) = self.member() {
            return Err(NodeError::already_initialised(member.identity()));
        }
        if matches!(backup.kind, Founding::Restore { .. }) {
            self.check_no_standby()?;
        }
        let identity = Identity {
            node_id: FIRST_NODE_ID,
            cluster_id: cluster_id.to_owned(),
            epoch: new_epoch::next_epoch(backup.epoch),
            format_version: FORMAT_VERSION,
        };
        let Restored { checkpoint: backed_up, origin, activated, kind, .. } = backup;
        let node = PeerNode { read_replica: false, ..self.peer_node() };
        let mut checkpoint = restored::checkpoint(&backed_up, FIRST_NODE_ID, node, activated)
            .map_err(NodeError::failed(BECOME_MEMBER))?;
        let now_us = (self.environment().clock)();
        let inheriting = match kind {
            Founding::Promotion { is_lossless, url } => {
                let loss_us = (!is_lossless).then_some(now_us);
                let locations = self.locations_of_source(&backed_up, &origin.cluster_id, url).await;
                with_retention_of(&checkpoint.state, &backed_up.state)
                    .and_then(|it| {
                        with_succession_of(&it, &backed_up.state, &origin.cluster_id, loss_us)
                    })
                    .and_then(|it| with_inherited_locations(&it, locations?))
            }
            Founding::Restore { url } => {
                with_origin_locations(&checkpoint.state, &origin.cluster_id, &backed_up.state, url)
            }
        };
        checkpoint.state = inheriting.map_err(NodeError::failed(BECOME_MEMBER))?;
        checkpoint.state = with_restore_time(&checkpoint.state, now_us)
            .map_err(NodeError::failed(BECOME_MEMBER))?;
        self.assign_and_start(identity, move |store, identity| {
            store.install_with_identity(&checkpoint, &identity, &origin).map(drop)
        })
        .await
    }

    /// The URLs at which the source of this standby has backups with keys.
    async fn locations_of_source(
        &self,
        source: &Checkpoint,
        source_id: &str,
        followed: String,
    ) -> Result<Vec<String>, CorruptState> {
        let mut urls = Vec::from_iter(Keys::of_state(&source.state)?.locations());
        // A sole location is the followed one, which the source may reach by another URL.
        if urls.len() == 1 {
            urls.clear();
        }
        // If this URL is another place here, its registration would block the first backup.
        if let Some(own) = &self.options().continuous_backup_url
            && *own != followed
            && urls.contains(own)
            && self.lacks_folder(own, source_id).await
        {
            urls.retain(|url| url != own);
        }
        urls.push(followed);
        Ok(urls)
    }

    /// Whether a location answers, and has no folder of a store.
    async fn lacks_folder(&self, url: &str, cluster_id: &str) -> bool {
        let node = self.clone();
        let url = url.to_owned();
        let cluster_id = cluster_id.to_owned();
        let examining = run_on_own_thread(&self.environment().offload, move || async move {
            node.open_location(&url)?.folder(&cluster_id).check_owner().await
        });
        matches!(timeout(limits::KEY_CALL_TIMEOUT, examining).await, Ok(Ok(false)))
    }

    async fn become_member(&self, identity: Identity) -> Result<Arc<Member>, NodeError> {
        self.assign_and_start(identity, |store, identity| store.assign(identity)).await
    }

    /// Runs `assign`, which saves the identity on the volume durably, and starts the member.
    async fn assign_and_start<E>(
        &self,
        identity: Identity,
        assign: impl FnOnce(Store, Identity) -> Result<(), E> + Send + 'static,
    ) -> Result<Arc<Member>, NodeError>
    where
        E: std::fmt::Display + Send + 'static,
    {
        let log = self.open_log(false).await.map_err(NodeError::failed(BECOME_MEMBER))?;
        let store = self.shared.store.clone();
        let assigned = identity.clone();
        let assigning = self.environment().offload.run(move || assign(store, assigned));
        assigning.await.map_err(NodeError::failed(BECOME_MEMBER))?;
        self.start_member(identity, log, false).await.map_err(NodeError::failed(BECOME_MEMBER))
    }
}

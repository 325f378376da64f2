//! Replaces a damaged log by its usable entries, if other voters can supply the rest.

use std::sync::Arc;

use reckon_base::limits;
use reckon_engine::storage::Identity;
use reckon_log::salvage::Salvage;
use reckon_log::types::StoredMembership;
use reckon_log::{LogStore, OpenError};
use reckon_raft::member::StartError;
use reckon_raft::snapshot;
use tokio::time::timeout;

use crate::node::Node;

impl Node {
    /// Opens the log of a member. Returns its damage as an error only if a person must decide about it.
    pub(crate) async fn open_or_salvage_log(
        &self,
        identity: &Identity,
    ) -> Result<LogStore, StartError> {
        let damage = match self.open_log(true).await {
            Err(StartError::Log(error)) if error.is_damage() => error,
            opened => return opened,
        };
        // With the catalogue of another volume, a start would remove the sealed files of this one.
        let is_catalogue_suspect =
            matches!(damage, OpenError::Foreign) && !self.is_at_listed_address(identity);
        if is_catalogue_suspect || self.is_read_replica() || self.store().member_fence().is_some() {
            return Err(damage.into());
        }
        let disk = Arc::clone(&self.options().member.disk);
        let checkpoint = self.store().checkpoint().map(|it| snapshot::log_id(it.applied));
        let reading = move || Salvage::after(&damage, &*disk, checkpoint).map(|it| (it, damage));
        let (salvage, damage) = self.environment().offload.run(reading).await?;
        if !self.has_other_voters(identity, &salvage).await {
            return Err(damage.into());
        }
        self.replace_log(identity, &damage, salvage).await.map_err(|error| {
            tracing::error!(%error, "the damaged log cannot be replaced");
            damage.into()
        })
    }

    fn sealed_membership(&self) -> Option<StoredMembership> {
        snapshot::decode_membership(&self.store().checkpoint()?.membership).ok()
    }

    fn is_at_listed_address(&self, identity: &Identity) -> bool {
        let listed =
            self.sealed_membership().and_then(|it| it.get_node(&identity.node_id).cloned());
        listed.is_some_and(|it| it.peer_address == self.options().peer_address)
    }

    /// A wrong result loses nothing: the node then refuses to start, or abstains until it is recovered.
    async fn has_other_voters(&self, identity: &Identity, salvage: &Salvage) -> bool {
        let sealed = self.sealed_membership();
        let membership = salvage.membership().or(sealed.as_ref().map(StoredMembership::membership));
        if membership.is_some_and(|it| it.voter_ids().any(|id| id != identity.node_id)) {
            return true;
        }
        // The entries that added them may be lost.
        let peers =
            timeout(limits::ABSTENTION_POLL_TIMEOUT, self.options().discovery.query_peers());
        matches!(peers.await, Ok(Ok(peers)) if peers.len() > 1)
    }

    async fn replace_log(
        &self,
        identity: &Identity,
        damage: &OpenError,
        salvage: Salvage,
    ) -> anyhow::Result<LogStore> {
        let folder = format!("damaged-log-{}", (self.environment().clock)());
        let store = self.store().clone();
        let disk = Arc::clone(&self.options().member.disk);
        let damage = damage.to_string();
        let needed = salvage.bytes() + 2 * self.options().member.log.file_bytes;
        let set_aside = move || {
            let free = disk.space()?.available_bytes;
            anyhow::ensure!(
                free >= needed,
                "the disk has {free} bytes free, a new log needs {needed}"
            );
            // First, so that the member abstains with the shorter log also after a crash.
            store.set_log_damage(Some(damage.clone()))?;
            disk.set_aside(&folder)?;
            tracing::error!(
                damage,
                folder,
                "the log is set aside: other members will replace its lost entries"
            );
            Ok(())
        };
        self.environment().offload.run(set_aside).await?;
        let log = self.open_log(false).await?;
        salvage.write(log.clone(), identity.node_id).await?;
        Ok(log)
    }
}

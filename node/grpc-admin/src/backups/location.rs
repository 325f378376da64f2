//! Checks that a backup location belongs to this store, and registers it with the leader, so that erasures reach it.

use reckon_api::{Reason, v1};
use reckon_backup::{Lineage, manifest};
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::engine::keys::KeyCommand;
use reckon_member::incarnation::{self, Declared};
use reckon_member::keys::reports::Report;
use reckon_member::keys::{self, reports};
use reckon_member::node::Node;
use reckon_raft::{Member, wire as peer_wire};
use reckon_requests::leading::until;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{consistency, level};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use super::{BackupsService, job_error_status};

impl BackupsService {
    /// The lineage in which this store changes a location. Refuses the location of another incarnation, and one with a
    /// backup that is newer than the store. With `claim`, a location without an owner becomes that of this store.
    pub(super) async fn own_lineage(
        &self,
        member: &Member,
        url: &str,
        claim: bool,
    ) -> Result<Lineage, Status> {
        let own = incarnation::settle(&self.node, member, Declared::Nothing).await.or_status()?;
        let (cluster_id, epoch) = (member.identity().cluster_id.clone(), member.identity().epoch);
        let examining = self.run_job(
            url.to_owned(),
            watch::Sender::default(),
            move |repository, _job| async move {
                let folder = repository.folder(&cluster_id);
                let generation = if claim {
                    Some(folder.claim(own).await?)
                } else {
                    folder.generation_for(own).await?
                };
                let newest =
                    folder.ids().await?.iter().filter_map(|id| manifest::state_of(id)).max();
                let newer = folder.other_history("a backup that is newer than the store");
                Ok((Lineage { generation: generation.unwrap_or_default(), epoch }, newest, newer))
            },
        );
        let (lineage, newest, newer) = examining.await?;
        let is_newer = || newest > Some((lineage, member.engine().read().seals()));
        if is_newer() {
            consistency::ensure(member, None, Instant::now() + limits::BACKUP_SEAL_TIMEOUT).await?;
        }
        if !is_newer() {
            return Ok(lineage);
        }
        // Otherwise the store would be accepted once it has sealed more often than the backup.
        incarnation::settle(&self.node, member, Declared::Copy).await.or_status()?;
        Err(job_error_status(&newer))
    }

    /// Refuses a registered location that has lost the folder of this store. A new folder would hide the backups on a
    /// volume that is not mounted: erasures would miss them, and their master keys would count as unused.
    pub(super) async fn check_still_there(&self, member: &Member, url: &str) -> Result<(), Status> {
        if !member.reader().keys().locations().contains(url) {
            return Ok(());
        }
        let cluster_id = member.identity().cluster_id.clone();
        let examining =
            self.run_job(url.to_owned(), watch::Sender::default(), |repository, _job| async move {
                Ok((repository.folder(&cluster_id).check_owner().await?, repository.is_local()))
            });
        let (is_there, is_local) = examining.await?;
        // Each member may have its own folder at a `file://` location.
        let may_have_it = |other: &Report| {
            let copy = other.answer.as_ref().and_then(|answer| answer.copies.get(url));
            copy.is_none_or(|copy| copy.present)
        };
        if is_there
            || (is_local
                && reports::collect(&self.node, member, false)
                    .await
                    .iter()
                    .skip(1)
                    .any(may_have_it))
        {
            return Ok(());
        }
        Err(Reason::BackupNotFound.plain(
            "the location had backups with keys of this store, and has no folder of it now; check whether its volume \
             is mounted. If these backups are deleted, use `reckon key forget-location` first",
        ))
    }

    pub(super) async fn take_location(&self, url: String) -> Result<(), Status> {
        let member = self.member()?;
        level::require(&member, FeatureLevel::SEALED_KEYS)?;
        let own = incarnation::settle(&self.node, &member, Declared::Nothing).await.or_status()?;
        let own = own.expect("the feature level never falls");
        self.archiver.check_take_over(&member).await.or_status()?;
        if !url.is_empty() {
            let cluster_id = member.identity().cluster_id.clone();
            let taking = self.run_job(
                url.clone(),
                watch::Sender::default(),
                move |repository, _job| async move {
                    repository.folder(&cluster_id).take_over(own).await
                },
            );
            taking.await?;
            if member.reader().keys().has_keys() {
                register_location(&self.node, &member, &url).await?;
            }
        }
        self.archiver.take_over(&member, own).await.or_status()?;
        incarnation::settle(&self.node, &member, Declared::Successor).await.or_status().map(drop)
    }
}

/// Registers a backup location. Afterwards this member has applied every erasure that does not reach the location by
/// itself.
pub(super) async fn register_location(
    node: &Node,
    member: &Member,
    url: &str,
) -> Result<(), Status> {
    let deadline = Instant::now() + limits::BACKUP_SEAL_TIMEOUT;
    if let Some((leader, peer)) = member.other_leader() {
        let envelope = Some(peer_wire::envelope(member.identity(), leader));
        let mut client = member.connections().control(&peer.peer_address).or_status()?;
        let call =
            client.add_key_location(v1::AddKeyLocationRequest { envelope, url: url.to_owned() });
        match timeout_at(deadline, call).await {
            Ok(Ok(_)) => {}
            Ok(Err(status)) if Reason::of(&status).is_some() => return Err(status),
            Ok(Err(_)) | Err(_) => {
                member.connections().drop_control(&peer.peer_address);
                return Err(Reason::NoQuorum.plain("the leader cannot be reached from this node"));
            }
        }
    } else {
        until(deadline, keys::propose(node, member, KeyCommand::AddLocation(url.to_owned())))
            .await?;
    }
    consistency::ensure(member, None, deadline).await
}

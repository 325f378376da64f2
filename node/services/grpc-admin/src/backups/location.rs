//! Checks that a backup location belongs to this store, and registers it with the leader, so that erasures reach it.

use reckon_api::{Reason, v1};
use reckon_backup::{Lineage, NewestPoint, Repository};
use reckon_base::limits;
use reckon_engine::engine::FeatureLevel;
use reckon_engine::engine::keys::KeyCommand;
use reckon_member::incarnation::{self, Declared};
use reckon_member::keys::{self, reports};
use reckon_member::node::Node;
use reckon_raft::{Member, wire as peer_wire};
use reckon_requests::leading::until;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{consistency, level};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use super::{BackupsService, invalid, job_error_status};

impl BackupsService {
    /// The lineage in which this store changes a location. Refuses the location of another incarnation, and one with a
    /// point that the history of this store lacks. With `claim`, a location without an owner becomes that of this store.
    pub(super) async fn own_lineage(
        &self,
        member: &Member,
        url: &str,
        claim: bool,
    ) -> Result<Lineage, Status> {
        let own = incarnation::settle(&self.node, member, Declared::Nothing).await.or_status()?;
        let (cluster_id, epoch) = (member.identity().cluster_id.clone(), member.identity().epoch);
        let store = member.reader();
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
                // A backup needs no right in those folders. Without that right, erasures fail.
                if claim && let Err(error) = folder.mark_in_predecessors(&store).await {
                    tracing::warn!(%error, "the folder of a predecessor cannot be written");
                }
                let newest = folder.newest_point().await?;
                let newer = folder
                    .other_history("a backup that is newer than the store, or has other events");
                Ok((Lineage { generation: generation.unwrap_or_default(), epoch }, newest, newer))
            },
        );
        let (lineage, newest, newer) = examining.await?;
        let Some(newest) = newest else { return Ok(lineage) };
        if lacks_point(member, lineage, &newest).await? {
            consistency::ensure(member, None, Instant::now() + limits::BACKUP_SEAL_TIMEOUT).await?;
        }
        if !lacks_point(member, lineage, &newest).await? {
            return Ok(lineage);
        }
        // Otherwise the store would be accepted once it has sealed more often than the backup.
        incarnation::settle(&self.node, member, Declared::Copy).await.or_status()?;
        Err(job_error_status(&newer))
    }

    /// Refuses a registered location that has lost the folder of this store. A new folder would hide the backups on a
    /// volume that is not mounted: erasures would miss them, and their master keys would count as unused.
    pub(super) async fn check_still_there(&self, member: &Member, url: &str) -> Result<(), Status> {
        if self.node.is_read_replica() && keys::is_local(url) {
            return Err(Reason::InvalidArgument.status(
                "a read replica makes no backups to a `file://` location, because erasures do not wait for it; \
                 use a voter",
                [("field", "url")],
            ));
        }
        let Some(known) = spellings(member, url).await.pop() else { return Ok(()) };
        let cluster_id = member.identity().cluster_id.clone();
        let store = member.reader();
        let examining =
            self.run_job(url.to_owned(), watch::Sender::default(), |repository, _job| async move {
                let folder = repository.folder(&cluster_id);
                Ok(folder.check_owner().await? || folder.has_only_predecessors(&store).await?)
            });
        if examining.await? || (keys::is_local(url) && self.has_other_folder(member, &known).await)
        {
            return Ok(());
        }
        Err(Reason::BackupNotFound.plain(
            "the location had backups with keys of this store, and no member that answers finds its folder now; check \
             whether its volume is mounted. If these backups are deleted, use `reckon key forget-location` first",
        ))
    }

    /// Whether another member finds its own folder at a `file://` location now.
    async fn has_other_folder(&self, member: &Member, url: &str) -> bool {
        let (give_up, mut again) = (Instant::now() + limits::KEY_CALL_TIMEOUT, true);
        loop {
            let reports = reports::collect(&self.node, member, std::mem::take(&mut again)).await;
            let others = reports.iter().skip(1).filter(|it| !it.is_read_replica);
            let mut copies = others.filter_map(|it| Some(it.answer.as_ref()?.copies.get(url)));
            if copies.clone().flatten().any(|copy| copy.present) {
                return true;
            }
            if copies.all(|copy| copy.is_some()) || Instant::now() >= give_up {
                return false;
            }
            tokio::time::sleep(limits::ERASURE_POLL_INTERVAL).await;
        }
    }

    /// `None`: this node has no continuous backup.
    pub(super) async fn is_continuous_location(&self, url: &str) -> Option<bool> {
        let (own, url) = (self.node.options().continuous_backup_url.clone()?, url.to_owned());
        Some(
            self.node
                .environment()
                .offload
                .run(move || Repository::is_same_location(&own, &url))
                .await,
        )
    }

    /// Each take-over opens a closed store. Unless it cancels the promotion, the store would serve until it closes
    /// again.
    async fn check_reopens(&self, member: &Member, url: &str) -> Result<(), Status> {
        if !member.is_replaced()
            || (!url.is_empty() && self.is_continuous_location(url).await != Some(false))
        {
            return Ok(());
        }
        Err(invalid(
            "url",
            "must be the location of the continuous backup, because a standby has closed this store there",
        ))
    }

    pub(super) async fn take_location(&self, url: String) -> Result<(), Status> {
        let member = self.member()?;
        level::require(&member, FeatureLevel::SEALED_KEYS)?;
        let own = incarnation::settle(&self.node, &member, Declared::Nothing).await.or_status()?;
        let own = own.expect("the feature level never falls");
        self.check_reopens(&member, &url).await?;
        self.archiver.check_take_over(&member).await.or_status()?;
        if !url.is_empty() {
            consistency::ensure(&member, None, Instant::now() + limits::KEY_CALL_TIMEOUT).await?;
            let (cluster_id, store) = (member.identity().cluster_id.clone(), member.reader());
            let taking = self.run_job(
                url.clone(),
                watch::Sender::default(),
                move |repository, _job| async move {
                    let folder = repository.folder(&cluster_id);
                    folder.check_erasures(&store).await?;
                    folder.take_over(own).await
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

/// Whether a point is outside the history of the store, as far as this member has applied it.
async fn lacks_point(
    member: &Member,
    lineage: Lineage,
    point: &NewestPoint,
) -> Result<bool, Status> {
    let is_newer = point.state > (lineage, member.engine().read().seals());
    if is_newer || point.state.0 != lineage {
        return Ok(is_newer);
    }
    let (point, store) = (point.clone(), member.reader());
    member
        .offload()
        .run(move || point.contradicts(&store))
        .await
        .map_err(reckon_requests::wire::read_failed)
}

/// The URLs under which a location is registered.
pub(crate) async fn spellings(member: &Member, url: &str) -> Vec<String> {
    let (known, url) = (member.reader().keys().locations(), url.to_owned());
    let is_same = move |known: &String| Repository::is_same_location(known, &url);
    member.offload().run(move || known.into_iter().filter(is_same).collect()).await
}

/// The entries under which a location is registered as that of an origin.
pub(crate) async fn origin_entries(member: &Member, url: &str) -> Vec<String> {
    let origins = member.reader().keys().origins();
    let url = url.to_owned();
    let selecting = move || {
        let same = origins.iter().filter(|it| Repository::is_same_location(&it.url, &url));
        same.map(ToString::to_string).collect()
    };
    member.offload().run(selecting).await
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

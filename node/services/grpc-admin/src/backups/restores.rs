//! Creates a store from backups: at once by a restore, or later by the promotion of a standby.

use reckon_api::{Reason, v1};
use reckon_backup as backup;
use reckon_backup::{BackupError, Folder, Job, Manifest, Point, Progress, Repository, Selection};
use reckon_engine::encryption::Keyring;
use reckon_engine::storage::{Origin, Standby};
use reckon_member::node::{Founding, NodeError, Restored};
use reckon_raft::Member;
use reckon_requests::refusals::OrStatus as _;
use tokio::sync::watch;
use tonic::Status;
use v1::promote_standby_response::State;

use super::messages::describe_backup;
use super::repetition::Repetition;
use super::{BackupsService, id_or_latest, invalid, revocations};

/// Longer texts are refused, because the volume records them.
const NONCE_BYTES_MAX: usize = 64;

impl BackupsService {
    pub(super) async fn begin_standby(
        &self,
        request: v1::FollowBackupsRequest,
    ) -> Result<(), Status> {
        let v1::FollowBackupsRequest { url, from_cluster_id, cluster_id, volume_id } = request;
        let mut wanted = Standby { url, from_cluster_id, cluster_id, ..Standby::default() };
        self.node.check_may_follow(&volume_id, &wanted).or_status()?;
        if let Some(known) = self.node.standby() {
            if (&known.url, &known.cluster_id) == (&wanted.url, &wanted.cluster_id) {
                return Ok(());
            }
            wanted.from_cluster_id = known.from_cluster_id;
        }
        let (asked, keyring) = (wanted.clone(), self.node.environment().keyring.clone());
        let checking = self.run_job(
            asked.url,
            watch::Sender::default(),
            move |repository, mut job| async move {
                let mut folder = repository.folder_of(&asked.from_cluster_id).await?;
                // A node may also begin to follow in order to join a store that was promoted already.
                let promotion = folder.promotion(folder.generation().await?.unwrap_or(0)).await?;
                if promotion.is_none_or(|it| it.cluster_id != asked.cluster_id) {
                    folder =
                        find_source(&repository, folder.cluster_id(), &asked.cluster_id).await?;
                }
                let selection = backup::choose(&folder, &Point::Latest).await?;
                backup::check_fetch(&folder, &selection, Some(&keyring), &mut job).await?;
                Ok(folder.cluster_id().to_owned())
            },
        );
        wanted.from_cluster_id = checking.await?;
        tracing::info!(source = wanted.from_cluster_id, "this node becomes a standby");
        self.node.follow(&volume_id, wanted).await.or_status()
    }

    pub(super) async fn continue_promotion(
        &self,
        request: v1::PromoteStandbyRequest,
    ) -> Result<State, Status> {
        let (activates, bytes) = (request.activate, request.approve_loss.len());
        if bytes > NONCE_BYTES_MAX {
            return Err(invalid(
                "approve_loss",
                &format!("has {bytes} bytes, must have at most {NONCE_BYTES_MAX}"),
            ));
        }
        self.node.promote(request).await.or_status()?;
        if let Some(standby) = self.node.standby_status() {
            return Ok(State::Standby(standby));
        }
        self.node.check_not_fenced().or_status()?;
        let founded = self.node.member().zip(self.node.store().standby());
        let (member, standby) =
            founded.ok_or_else(|| Reason::NotReady.plain("the new store is starting"))?;
        if activates {
            reckon_member::formation::begin_serving(&self.node, &member).await.or_status()?;
        }
        let promotion = standby.promotion.unwrap_or_default();
        Ok(State::Promoted(v1::PromotedStore {
            store: Some(self.describe_restored(&member, &standby.cluster_id).await?),
            is_lossless: promotion.is_lossless,
            is_announced: promotion.is_announced,
        }))
    }

    pub(super) async fn preview_restore(
        &self,
        request: v1::RestoreRequest,
    ) -> Result<v1::PlanRestoreResponse, Status> {
        let v1::RestoreRequest {
            url, from_cluster_id, point, cluster_id, accept_incomplete, ..
        } = request;
        let point = point_of(point)?;
        let keyring = self.node.environment().keyring.clone();
        let node = self.node.clone();
        self.run_job(url, watch::Sender::default(), move |repository, mut job| async move {
            let folder = if cluster_id.is_empty() {
                repository.folder_of(&from_cluster_id).await?
            } else {
                find_source(&repository, &from_cluster_id, &cluster_id).await?
            };
            let mut selection = select(&folder, &point).await?;
            let lacks_master_key = accept_incomplete
                && note_missing_master_key(&folder, &mut selection, &keyring, &mut job).await;
            let keyring = (!lacks_master_key).then_some(&keyring);
            let bytes = backup::check_fetch(&folder, &selection, keyring, &mut job).await?;
            revocations::inherit(&node, &folder, &mut selection).await?;
            selection.check_complete(accept_incomplete)?;
            let point = v1::Backup { bytes, ..describe_backup(selection.id, &selection.manifest) };
            Ok(v1::PlanRestoreResponse { point: Some(point), notices: selection.notices })
        })
        .await
    }

    pub(super) async fn restore_backup(
        &self,
        request: v1::RestoreRequest,
        told: watch::Sender<Progress>,
    ) -> Result<v1::RestoredStore, Status> {
        self.node.check_volume(&request.volume_id).or_status()?;
        if request.cluster_id.is_empty() {
            return Err(invalid("cluster_id", "must not be empty"));
        }
        self.node.check_not_fenced().or_status()?;
        let asked = Some(v1::RestoreRequest { activate: false, ..request.clone() });
        let point = point_of(request.point)?;
        if let Some(member) = self.node.member() {
            let restored = self.describe_restored(&member, &request.cluster_id).await?;
            let repetition = Repetition::new(&member, &restored, request.from_cluster_id, point);
            if *self.fetched_for.lock() != asked && !repetition.names_its_backup() {
                let comparing =
                    self.run_job(request.url, told, |repository, _| repetition.check(repository));
                comparing.await??;
            }
            if request.activate {
                reckon_member::formation::begin_serving(&self.node, &member).await.or_status()?;
            }
            return Ok(restored);
        }
        self.node.check_no_standby().or_status()?;
        let (store, from) = (self.node.store().clone(), request.from_cluster_id);
        let keyring = self.node.environment().keyring.clone();
        let node = self.node.clone();
        let new_cluster_id = request.cluster_id.clone();
        let accept_incomplete = request.accept_incomplete;
        let url = request.url.clone();
        let fetched = self.run_job(request.url, told, move |repository, mut job| async move {
            let folder = find_source(&repository, &from, &new_cluster_id).await?;
            let mut selection = select(&folder, &point).await?;
            selection.check_complete(accept_incomplete)?;
            tracing::info!(
                id = selection.id,
                position = selection.manifest.position,
                "restoring a backup"
            );
            let lacks_master_key = accept_incomplete
                && note_missing_master_key(&folder, &mut selection, &keyring, &mut job).await;
            let keyring = (!lacks_master_key).then_some(&keyring);
            let checkpoint = backup::fetch(&folder, &selection, &store, keyring, &mut job).await?;
            // After the files, so that it has the revocations of that time too.
            let first_group = revocations::inherit(&node, &folder, &mut selection).await?;
            selection.check_complete(accept_incomplete)?;
            Ok((selection, checkpoint, first_group))
        });
        let (Selection { id: backup_id, manifest, notices, .. }, checkpoint, first_group) =
            fetched.await?;
        *self.fetched_for.lock() = asked;
        let Manifest { cluster_id, position, last_event_us, epoch, .. } = manifest;
        let origin =
            Origin { cluster_id, backup_id, position, last_event_us, notices, first_group };
        let restored = Restored {
            checkpoint,
            epoch,
            origin,
            activated: request.activate,
            kind: Founding::Restore { url },
        };
        let founding = self.node.found_restored(&request.cluster_id, &request.volume_id, restored);
        let member = founding.await.or_status()?;
        // The restore is complete in any case, and clients retry.
        self.node.recovers_soon(&member).await;
        let restored = self.describe_restored(&member, &request.cluster_id).await?;
        tracing::info!(
            backup = restored.backup_id,
            position = restored.position,
            cluster_id = restored.cluster_id,
            "the store was restored from a backup"
        );
        Ok(restored)
    }

    /// Returns the answer of a node that has already restored this store from a backup. Refuses the request if the node
    /// belongs to another store.
    async fn describe_restored(
        &self,
        member: &Member,
        cluster_id: &str,
    ) -> Result<v1::RestoredStore, Status> {
        let own = member.identity();
        let origin = self.node.store().origin().filter(|_| own.cluster_id == cluster_id);
        let Origin { cluster_id, backup_id, position, last_event_us, notices, .. } =
            origin.ok_or_else(|| NodeError::already_initialised(own)).or_status()?;
        let reader = member.reader();
        let uses_archives = member.offload().run(move || reader.uses_archives()).await;
        Ok(v1::RestoredStore {
            node_id: own.node_id,
            cluster_id: own.cluster_id.clone(),
            epoch: own.epoch,
            from_cluster_id: cluster_id,
            backup_id,
            position,
            last_event_us,
            uses_archives: uses_archives.map_err(reckon_requests::wire::read_failed)?,
            notices,
        })
    }
}

/// Selects a point, and says if the history continues in another store.
async fn select(folder: &Folder, point: &Point) -> Result<Selection, BackupError> {
    let mut selection = backup::choose(folder, point).await?;
    let Selection { manifest, notices, is_incomplete, .. } = &mut selection;
    if *point == Point::Latest {
        match folder.check_end(manifest).await {
            Err(lost @ BackupError::Damaged { .. }) => {
                notices.push(lost.to_string());
                *is_incomplete = true;
            }
            checked => checked?,
        }
    }
    let replaced_by =
        |id: String| format!("the store {id} has replaced the store {}", folder.cluster_id());
    let state = (manifest.lineage(), manifest.seal);
    if let Some(id) = folder.successor().await
        && folder.newest_point().await?.is_some_and(|newest| newest.state == state)
    {
        notices.push(format!("{}: later events are only in its backups", replaced_by(id)));
        *is_incomplete |= *point == Point::Latest;
    }
    if manifest.needs_keys {
        match folder.successors_since(manifest.generation).await {
            Ok(ids) => notices.extend(
                ids.into_iter()
                    .map(|id| format!("{}: repeat the erasures that it has made", replaced_by(id))),
            ),
            Err(error) => notices.push(format!(
                "if another store has replaced this one, repeat the erasures that it has made: {error}"
            )),
        }
    }
    Ok(selection)
}

/// Returns whether this node lacks a master key of the point. The fetch meets any other problem again.
async fn note_missing_master_key(
    folder: &Folder,
    selection: &mut Selection,
    keyring: &Keyring,
    job: &mut Job,
) -> bool {
    let checked = backup::check_point(folder, selection, Some(keyring), job).await;
    let Err(BackupError::MasterKey(missing)) = checked else { return false };
    selection.notices.push(format!(
        "{missing}: encrypted events cannot be read until you add it, or erase their keys"
    ));
    true
}

fn point_of(requested: Option<v1::restore_request::Point>) -> Result<Point, Status> {
    match requested {
        None => Ok(Point::Latest),
        Some(v1::restore_request::Point::Position(position)) => Ok(Point::Position(position)),
        Some(v1::restore_request::Point::TimeUs(time_us)) => Ok(Point::Time(time_us)),
        Some(v1::restore_request::Point::BackupId(id)) => id_or_latest(id),
    }
}

/// The backups from which a store with a new id is made.
async fn find_source(
    repository: &Repository,
    from: &str,
    new: &str,
) -> Result<Folder, BackupError> {
    let folder = repository.folder_of(from).await?;
    if folder.cluster_id() == new {
        return Err(BackupError::SameStore(new.to_owned()));
    }
    repository.check_unused(new).await.map(|()| folder)
}

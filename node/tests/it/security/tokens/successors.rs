//! A restore keeps later revocations, and a planned switch keeps the tokens.

use futures::TryStreamExt as _;
use reckon_api::v1::backups_client::BackupsClient;
use reckon_api::v1::promote_standby_response::State;
use reckon_api::v1::revocation_target::Kind;
use reckon_api::{Reason, v1};
use reckon_security::capability::{self, Draft, Key};
use reckon_security::right::{Actions, Scope};
use reckon_testkit::eventually;

use super::revocations::first_outcome;
use super::{by_id, policy, revoke, token_of};
use crate::backup::support::BackupFolder;
use crate::backup::uploads::{QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS, increments};
use crate::security::store::{STORE, SecureStore, now};

/// A store with a continuous backup, and an empty node with its volume id.
async fn start_pair(root: &Key, url: &str) -> (SecureStore, SecureStore, String) {
    let uploads = [&format!("backup.continuous_url={url}"), "backup.continuous_interval_ms=100"];
    let [source, empty] = [&uploads[..], &["formation.mode=operator"]].map(|settings| {
        let mut store = SecureStore::prepare(1, &policy(root), settings);
        store.processes.nodes[0].set_variable(QUIET_TIME_VARIABLE, SHORT_QUIET_TIME_MS);
        store.processes.nodes[0].start();
        store
    });
    uploaded(&source).await;
    let volume_id = eventually("a status", || async { empty.status(0).await.ok() }).await.volume_id;
    (source, empty, volume_id)
}

async fn uploaded(store: &SecureStore) -> u64 {
    eventually("the location has all events", || async {
        let status =
            store.status(0).await.ok().filter(|it| it.feature_level == it.feature_level_max)?;
        let uploads = status.continuous_backup?;
        (uploads.seal > 0 && uploads.position == status.next_position).then_some(uploads.position)
    })
    .await
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Loss {
    Refuse,
    Approve,
}

async fn promote(
    new: &SecureStore,
    folder: &BackupFolder,
    volume_id: String,
    loss: Loss,
) -> v1::RestoredStore {
    let backups = BackupsClient::new(new.admin(0));
    let request = v1::FollowBackupsRequest {
        url: folder.url(),
        cluster_id: "successor".to_owned(),
        volume_id: volume_id.clone(),
        ..Default::default()
    };
    backups.clone().follow_backups(request).await.unwrap();
    eventually("the standby is promoted", || async {
        let promotion = new.status(0).await.ok()?.standby.and_then(|it| it.promotion);
        let nonce = promotion.filter(|_| loss == Loss::Approve).map(|it| it.loss_nonce);
        let request = v1::PromoteStandbyRequest {
            volume_id: volume_id.clone(),
            activate: true,
            approve_loss: nonce.unwrap_or_default(),
            ..Default::default()
        };
        match backups.clone().promote_standby(request).await.ok()?.into_inner().state? {
            State::Promoted(promoted) => promoted.store,
            State::Standby(_) => None,
        }
    })
    .await
}

#[tokio::test]
async fn restore_keeps_a_later_revocation() {
    let folder = BackupFolder::new();
    let root = Key::generate();
    let (source, mut new, volume_id) = start_pair(&root, &folder.url()).await;
    let position = uploaded(&source).await;
    revoke(&source, 0, v1::RevocationTarget { kind: Some(Kind::Issuer(root.did().to_owned())) })
        .await;
    uploaded(&source).await;
    let request = v1::RestoreRequest {
        url: folder.url(),
        point: Some(v1::restore_request::Point::Position(position)),
        cluster_id: "restored".to_owned(),
        volume_id,
        activate: true,
        ..Default::default()
    };
    let steps = BackupsClient::new(new.admin(0)).restore(request).await.unwrap().into_inner();
    steps.try_collect::<Vec<_>>().await.unwrap();
    let draft = Draft::new(STORE, &[Actions::ALL], &[Scope::All], now());
    let token = capability::create(&root, &draft).unwrap();
    assert_eq!(first_outcome(&new, 0, &token).await, Err(Reason::Revoked));

    new.processes.nodes[0].kill();
    new.processes.nodes[0].start();
    new.ready().await;
    assert_eq!(first_outcome(&new, 0, &token).await, Err(Reason::Revoked));
    let status = new.status(0).await.unwrap();
    let origin = status.origin.unwrap();
    assert_eq!(
        (origin.position, status.next_position, origin.notices),
        (position, position + 1, vec![])
    );
}

#[tokio::test]
async fn planned_switch_keeps_tokens_and_revocations() {
    let (root, folder) = (Key::generate(), BackupFolder::new());
    let (source, new, volume_id) = start_pair(&root, &folder.url()).await;
    let [prepared, lost] = [token_of(&root), token_of(&root)];
    revoke(&source, 0, by_id(&lost)).await;
    let promoted = promote(&new, &folder, volume_id, Loss::Refuse).await;
    assert_eq!(promoted.notices, [""; 0]);
    assert_eq!(first_outcome(&new, 0, &prepared).await, Ok(()));
    assert_eq!(first_outcome(&new, 0, &lost).await, Err(Reason::Revoked));
}

#[tokio::test]
async fn promotion_with_loss_keeps_saved_revocations() {
    let root = Key::generate();
    let folder = BackupFolder::new();
    let (mut source, new, volume_id) = start_pair(&root, &folder.url()).await;
    let earlier = increments(&folder);
    revoke(&source, 0, v1::RevocationTarget { kind: Some(Kind::Issuer(root.did().to_owned())) })
        .await;
    uploaded(&source).await;
    source.processes.nodes[0].kill();
    for lost in increments(&folder).iter().filter(|it| !earlier.contains(it)) {
        std::fs::remove_file(lost).unwrap();
    }
    promote(&new, &folder, volume_id, Loss::Approve).await;
    assert_eq!(first_outcome(&new, 0, &token_of(&root)).await, Err(Reason::Revoked));
}

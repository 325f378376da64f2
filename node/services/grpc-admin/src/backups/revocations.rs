//! Carries revocations through a backup location, so that a restore gives no revoked key its rights back.

use bytes::Bytes;
use reckon_backup::{BackupError, Folder, RevocationList, Selection, Uploader};
use reckon_engine::engine::StateReader;
use reckon_member::node::Node;
use reckon_requests::revocations::LoadError;
use reckon_requests::revocations::saved::{self, Inherited};

pub(super) fn list(store: &StateReader, now_us: u64) -> Result<RevocationList, BackupError> {
    let (version, contents) = saved::encode(store, now_us).map_err(unreadable)?;
    Ok(RevocationList { version, contents })
}

/// Precedes each increment. Returns the version at the location, and writes nothing if that is `known` already.
pub(super) async fn save(
    store: &StateReader,
    uploader: &Uploader,
    known: Option<u64>,
    now_us: u64,
) -> Result<Option<u64>, BackupError> {
    if known >= Some(saved::version(store).map_err(unreadable)?) {
        return Ok(known);
    }
    let list = list(store, now_us)?;
    let version = list.version;
    uploader.folder().write_revocations(uploader.lineage(), list).await?;
    Ok(Some(version))
}

/// Returns the first group of the restored store, and adds what it lacks to the notices of the point.
pub(super) async fn inherit(
    node: &Node,
    folder: &Folder,
    point: &mut Selection,
) -> Result<Bytes, BackupError> {
    let now_us = (node.environment().clock)();
    let saved = folder.read_revocations(&point.manifest, now_us).await?;
    // A node without a security folder checks no tokens.
    if node.security().current().is_some() {
        point.notices.extend(saved.notice);
        point.is_incomplete |= saved.is_damaged;
    }
    let mut omissions = Vec::new();
    let group = first_group(node, &saved.lists, &mut omissions)?;
    for omission in omissions {
        point.add_lack(omission);
    }
    Ok(group)
}

/// See [`reckon_member::standby::InheritRevocations`].
pub(super) fn first_group(
    node: &Node,
    lists: &[(Bytes, u64)],
    notices: &mut Vec<String>,
) -> Result<Bytes, BackupError> {
    let environment = node.environment();
    let Inherited { group, omitted } =
        Inherited::of(lists, (environment.clock)(), &|| (environment.new_id)())
            .map_err(|it| damaged(&it))?;
    if omitted > 0 {
        notices.push(format!(
            "the new store lacks {omitted} later revocations, because there are too many: repeat them"
        ));
    }
    Ok(group)
}

fn unreadable(error: LoadError) -> BackupError {
    match error {
        LoadError::Read(error) => error.into(),
        other => damaged(&other),
    }
}

fn damaged(error: &dyn std::error::Error) -> BackupError {
    BackupError::Damaged { object: "the list of revocations".to_owned(), what: error.to_string() }
}

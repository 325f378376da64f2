//! Carries revocations through a backup location, so that a restore gives no revoked key its rights back.

use bytes::Bytes;
use reckon_backup::{BackupError, Folder, Lineage, Selection};
use reckon_engine::engine::StateReader;
use reckon_member::node::Node;
use reckon_requests::revocations::LoadError;
use reckon_requests::revocations::saved::{self, Inherited};

/// Must precede each point. Returns the version at the location, and writes nothing if that is `known` already.
pub(super) async fn save(
    store: &StateReader,
    (folder, lineage): (&Folder, Lineage),
    known: Option<u64>,
    now_us: u64,
) -> Result<Option<u64>, BackupError> {
    let unreadable = |error| match error {
        LoadError::Read(error) => error.into(),
        other => damaged(&other),
    };
    if known >= Some(saved::version(store).map_err(unreadable)?) {
        return Ok(known);
    }
    let (version, contents) = saved::encode(store, now_us).map_err(unreadable)?;
    folder.write_revocations(lineage, version, contents).await?;
    Ok(Some(version))
}

/// Returns the first group of the restored store, and adds what it lacks to the notices of the point.
pub(super) async fn inherit(
    node: &Node,
    folder: &Folder,
    point: &mut Selection,
) -> Result<Bytes, BackupError> {
    let environment = node.environment();
    let now_us = (environment.clock)();
    let saved = folder.read_revocations(&point.manifest, now_us).await?;
    // A node without a security folder checks no tokens.
    point.notices.extend(saved.notice.filter(|_| node.security().current().is_some()));
    let Inherited { group, omitted } =
        Inherited::of(&saved.lists, now_us, &|| (environment.new_id)())
            .map_err(|it| damaged(&it))?;
    if omitted > 0 {
        point.notices.push(format!(
            "the new store lacks {omitted} later revocations, because there are too many: repeat them"
        ));
    }
    Ok(group)
}

fn damaged(error: &dyn std::error::Error) -> BackupError {
    BackupError::Damaged { object: "the list of revocations".to_owned(), what: error.to_string() }
}

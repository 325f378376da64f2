//! Finds an erased key in the backups of the store from which this one was restored. An erasure does not change them,
//! because that store may still run.

pub use reckon_backup::OriginKey;
use reckon_backup::{BackupError, run_on_own_thread};
use reckon_engine::engine::keys::Key;
use reckon_raft::Member;

use crate::node::Node;

/// Returns the first location that may still have the key in the folder of another store, with the finding.
pub async fn find_key(
    node: &Node,
    member: &Member,
    key: &Key,
) -> Option<(String, Result<OriginKey, BackupError>)> {
    let predecessors = member.reader().succession().predecessors;
    let mut known: Vec<_> = predecessors.into_iter().map(|it| it.cluster_id).collect();
    known.push(member.identity().cluster_id.clone());
    let keys = member.reader().keys();
    let origins = keys.origins();
    let mut urls = keys.locations();
    urls.extend(origins.iter().map(|origin| origin.url.clone()));
    // Only its first backup registers this one.
    urls.extend(node.options().continuous_backup_url.clone());
    let mut in_old_versions = None;
    for url in urls {
        let here = origins.iter().filter(|origin| origin.url == url);
        let expected: Vec<_> = here.map(|origin| origin.cluster_id.clone()).collect();
        let node = node.clone();
        let location = url.clone();
        let known = known.clone();
        let key = key.clone();
        let finding = run_on_own_thread(member.offload(), move || async move {
            let soft_deletion = node.options().soft_deletion;
            node.open_location(&location)?.find_key(&key, &known, &expected, soft_deletion).await
        });
        match finding.await.transpose() {
            // The caller may accept old versions, so any other finding has precedence.
            Some(Ok(OriginKey::InOldVersions)) => {
                in_old_versions.get_or_insert((url, Ok(OriginKey::InOldVersions)));
            }
            Some(found) => return Some((url, found)),
            None => {}
        }
    }
    in_old_versions
}

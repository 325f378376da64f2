//! Finds an erased key in the backups of the store from which this one was restored. An erasure does not change them,
//! because that store may still run.

use reckon_backup::{BackupError, run_on_own_thread};
use reckon_engine::encryption::KeyId;
use reckon_raft::Member;

use crate::node::Node;

/// The folder of another store at a backup location of this one.
#[derive(Debug)]
pub struct OriginFolder {
    pub url: String,
    pub cluster_id: String,
}

/// Returns a folder whose tables still have the key.
pub async fn find_key(
    node: &Node,
    member: &Member,
    key: KeyId,
) -> Result<Option<OriginFolder>, BackupError> {
    let predecessors = member.reader().succession().predecessors;
    let mut known: Vec<_> = predecessors.into_iter().map(|it| it.cluster_id).collect();
    known.push(member.identity().cluster_id.clone());
    let mut urls = member.reader().keys().locations().clone();
    // Only its first backup registers this one.
    urls.extend(node.options().continuous_backup_url.clone());
    for url in urls {
        let node = node.clone();
        let location = url.clone();
        let known = known.clone();
        let finding = run_on_own_thread(member.offload(), move || async move {
            node.open_location(&location)?.find_key_holder(key, &known).await
        });
        if let Some(cluster_id) = finding.await? {
            return Ok(Some(OriginFolder { url, cluster_id }));
        }
    }
    Ok(None)
}

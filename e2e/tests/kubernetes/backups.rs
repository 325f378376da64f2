//! Tests backups: a store is backed up on a schedule and continuously, deleted with its volumes, and restored.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use reckon_e2e::{
    kubernetes::{condition, pod_is_ready},
    wait::wait_until,
    workload::{Ledger, read_everything, start_writers, verify},
};
use reckon_testkit::S3Server;

use crate::{
    failpoints::{check_failpoints_reached, enable_failpoints},
    failures::wait_for_appends,
    suite::{Fixture, READY_LIMIT, manifest},
};

/// The number of acknowledged appends before the last backup, and after it.
const APPENDS: u64 = 300;

/// The failpoints of a backup and a restore.
const POINTS: &[&str] = &[
    "EventStore.LookUpBackups",
    "EventStore.BackUp",
    "EventStore.RecordBackup",
    "EventStore.Restore",
];

/// Starts an object store, and creates the Secret `backup-keys` for it.
pub async fn start_object_store(fixture: &Fixture) -> Result<S3Server> {
    let object_store = S3Server::start_at(fixture.local_cluster()?.machine_address()).await;
    let literals: Vec<String> = object_store
        .environment()
        .into_iter()
        .map(|(name, value)| format!("--from-literal={name}={value}"))
        .collect();
    let mut create = vec!["create", "secret", "generic", "backup-keys"];
    create.extend(literals.iter().map(String::as_str));
    fixture.kubectl(&create).await?;
    Ok(object_store)
}

pub async fn destroyed_store_is_restored_from_its_backup(fixture: Arc<Fixture>) -> Result<()> {
    enable_failpoints(&fixture, POINTS).await?;
    let _object_store = start_object_store(&fixture).await?;
    let url = S3Server::url();
    let backup = format!(
        "  backup:\n    url: {url}\n    schedule: \"* * * * *\"\n    keep: {{ last: 3 }}\n    credentials: backup-keys\n    continuous: {{}}\n"
    );
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, &backup))?;
    fixture.wait_ready("orders").await?;
    let (client, endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    let written = read_everything(&client).await?.len() as u64;
    let position = wait_until("a backup has all events", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let position = store["status"]["backup"]["lastSuccess"]["position"].as_u64();
        Ok(position.filter(|position| *position >= written))
    })
    .await?;
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    ensure!(condition(&store, "BackedUp") == Some("True"), "{}", store["status"]);
    fixture.progress.print(format_args!("backed up to position {position} of {written}"));

    // Only increments have the next events.
    let suspend = r#"{"spec": {"backup": {"suspend": true}}}"#;
    fixture.kubectl(&["patch", "evs", "orders", "--type=merge", "--patch", suspend]).await?;
    let writers = start_writers(&client, &ledger, "later", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    let written = read_everything(&client).await?.len() as u64;
    wait_until("an increment has all events", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let position = store["status"]["backup"]["continuous"]["position"].as_u64();
        Ok(position.filter(|position| *position >= written))
    })
    .await?;

    drop((client, endpoint));
    fixture.kubectl(&["delete", "evs", "orders", "--timeout=120s"]).await?;
    fixture.kubectl(&["delete", "pvc", "--all", "--timeout=120s"]).await?;

    let restore = format!("  restoreFrom:\n    url: {url}\n    credentials: backup-keys\n");
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 1, &restore))?;
    fixture.wait_ready("orders").await?;
    let restored = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    ensure!(
        restored["status"]["clusterID"] == restored["metadata"]["uid"],
        "the restored store must have its own cluster id: {}",
        restored["status"]
    );
    fixture.kubectl(&["scale", "evs/orders", "--replicas=3"]).await?;
    fixture.wait_ready("orders").await?;
    // A restored store must not depend on the credentials of the backup, even after the restart of a pod.
    fixture.kubectl(&["delete", "secret", "backup-keys"]).await?;
    fixture.kubernetes.kill_pod(&fixture.namespace, "orders-0").await?;
    wait_until("the pod is replaced", READY_LIMIT, || async {
        let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
        Ok((pods.len() == 3 && pods.iter().all(pod_is_ready)).then_some(()))
    })
    .await?;
    fixture.wait_ready("orders").await?;
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    ensure!(pods.len() == 3, "{} pods", pods.len());
    for pod in pods {
        let address = fixture.kubernetes.pod_endpoint(&pod).await?;
        let client = fixture.login("orders").await?.client([address.address()])?;
        let verified = verify(&client, &ledger).await.with_context(|| pod.name_any())?;
        ensure!(verified.read_back >= ledger.counts().acknowledged, "{verified:?}");
    }
    check_failpoints_reached(&fixture, POINTS).await
}

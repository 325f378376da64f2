//! Tests that the members move to volumes of another class while clients append events.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use reckon_e2e::{
    kubernetes::{condition, is_ready},
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};
use serde_json::{Value, json};

use crate::{
    failpoints::{check_failpoints_reached, enable_failpoints},
    failures::{report_append_gap, wait_for_appends},
    operations::patch_store,
    suite::{Fixture, manifest},
};

pub const MOVE_LIMIT: Duration = Duration::from_mins(10);

/// Less than the deadline of a client's call.
const APPEND_GAP_MAX: Duration = Duration::from_secs(5);

const POINTS: &[&str] = &[
    "EventStore.ReplaceSet",
    "EventStore.Promote",
    "EventStore.Remove",
    "EventStore.DeleteClaim",
    "EventStore.RestartPod",
    "EventStore.TransferLeader",
];

pub async fn voters_move_to_another_class_under_load(fixture: Arc<Fixture>) -> Result<()> {
    copy_default_class(&fixture, "moved").await?;
    let replicas = "  readReplicas: {count: 1}\n";
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, replicas))?;
    fixture.wait_ready("orders").await?;
    enable_failpoints(&fixture, POINTS).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    let from = Instant::now();
    let work = async {
        wait_for_appends(&ledger, 100).await?;
        patch_store(&fixture, r#"{"spec":{"storage":{"storageClassName":"moved"}}}"#).await?;
        wait_until("all members have moved", MOVE_LIMIT, || async {
            let classes =
                fixture.kubectl(&["get", "pvc", "--output=jsonpath={..storageClassName}"]).await?;
            ensure!(
                classes.split_whitespace().eq(["moved"; 4]),
                "the claims have the classes {classes}"
            );
            let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
            Ok((is_ready(&store) && condition(&store, "ReadReplicasReady") == Some("True"))
                .then_some(()))
        })
        .await?;
        wait_for_appends(&ledger, 100).await
    };
    writers.during(work).await?;
    let gap = ledger.longest_append_gap(from, Instant::now());
    report_append_gap(
        &fixture,
        &format!("moved after {} s", from.elapsed().as_secs()),
        &ledger,
        from,
    );
    writers.finish().await?;
    verify(&client, &ledger).await?;
    ensure!(gap < APPEND_GAP_MAX, "the store has acknowledged no append for {gap:?}");
    check_failpoints_reached(&fixture, POINTS).await
}

/// Creates a storage class with the provisioner of the local cluster.
pub async fn copy_default_class(fixture: &Fixture, name: &str) -> Result<()> {
    fixture.local_cluster()?;
    let classes = fixture.kubectl(&["get", "storageclasses", "--output=json"]).await?;
    let mut class = serde_json::from_str::<Value>(&classes)?["items"][0].take();
    class["metadata"] = json!({ "name": name });
    fixture.kubernetes.apply(&fixture.namespace, &class.to_string()).map(drop)
}

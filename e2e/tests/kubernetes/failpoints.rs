//! Tests that the operator can exit after any of its actions. The next operator must continue with only the state in
//! Kubernetes.

use std::{collections::BTreeSet, sync::Arc};

use anyhow::{Context, Result, ensure};
use reckon_e2e::{
    kubernetes::{OPERATOR_NAMESPACE, condition},
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};

use crate::{
    failures::{report_append_gap, wait_for_appends},
    maintenance::{pod_uids, wait_for_ready_members},
    operations::{patch_store, ready_reason},
    subscriptions::subscription,
    suite::{Fixture, READY_LIMIT, SOON},
};

/// The number of acknowledged appends to wait for between two steps.
const APPENDS: u64 = 100;

/// The environment variable with the failpoints at which the operator exits.
const VARIABLE: &str = "RECKON_OPERATOR_FAILPOINTS";

/// The log message of the operator before it exits at a failpoint.
const EXIT_MESSAGE: &str = "exiting at a failpoint point=\"";

/// All failpoints that a store and a subscription pass from their creation to their deletion.
const POINTS: &[&str] = &[
    "Apply.ConfigMap",
    "Apply.Deployment",
    "Apply.PodDisruptionBudget",
    "Apply.Secret",
    "Apply.Service",
    "Apply.ServiceAccount",
    "Apply.StatefulSet",
    "Delete.ConfigMap",
    "Delete.PodDisruptionBudget",
    "Delete.Secret",
    "Delete.Service",
    "Delete.ServiceAccount",
    "EventStore.Activate",
    "EventStore.AddFinalizer",
    "EventStore.AddLearner",
    "EventStore.DeleteOwned",
    "EventStore.DeleteSet",
    "EventStore.GrowClaim",
    "EventStore.Initialise",
    "EventStore.Join",
    "EventStore.Label",
    "EventStore.Latch",
    "EventStore.LatchEpoch",
    "EventStore.LockOperation",
    "EventStore.Promote",
    "EventStore.RaiseFeatureLevel",
    "EventStore.RecordIntent",
    "EventStore.Remove",
    "EventStore.RemoveFinalizer",
    "EventStore.ReplaceSet",
    "EventStore.RestartPod",
    "EventStore.TransferLeader",
    "Status.EventStore",
    "Status.Subscription",
    "Subscription.AddFinalizer",
    "Subscription.DeleteSink",
    "Subscription.Deregister",
    "Subscription.Register",
    "Subscription.RemoveFinalizer",
    "Subscription.Update",
];

pub async fn operator_crashes_at_failpoints_do_no_harm(fixture: Arc<Fixture>) -> Result<()> {
    enable_failpoints(&fixture, POINTS).await?;
    fixture.apply_store("orders", 1)?;
    // Wait for the store first. Some actions run only once. An operator that exits at a failpoint of the store during
    // such an action for the subscription would never reach the failpoint of this action.
    wait_for_ready_members(&fixture, 1).await?;
    // The sink has an unreachable address, because this test needs no deliveries.
    let sink = "  poolSize: 3\n  sink:\n    url: http://unreachable.invalid/\n";
    fixture.kubernetes.apply(&fixture.namespace, &subscription("billing", "orders", sink))?;
    wait_until_registered(&fixture).await?;
    // The sink is applied only after the nodes have loaded its grant. Its failpoint must not interrupt the scaling.
    wait_until("the sink is applied", READY_LIMIT, || async {
        fixture.kubectl(&["get", "deployment", "billing-sink"]).await.map(Some)
    })
    .await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    let work = async {
        wait_for_appends(&ledger, APPENDS).await?;
        let from = std::time::Instant::now();
        fixture.kubectl(&["scale", "evs/orders", "--replicas=3"]).await?;
        wait_for_ready_members(&fixture, 3).await?;
        let before = pod_uids(&fixture).await?;
        patch_store(&fixture, r#"{"spec":{"restart":"now","storage":{"size":"2Gi"}}}"#).await?;
        wait_until("the pods are new and their volumes are larger", READY_LIMIT, || async {
            let now = pod_uids(&fixture).await?;
            let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
            let replaced = now.len() == 3 && now.iter().all(|uid| !before.contains(uid));
            let settled = ready_reason(&store) == Some("AllMembersReady")
                && condition(&store, "StorageReady") == Some("True");
            Ok((replaced && settled).then_some(()))
        })
        .await?;
        let change = r#"{"spec":{"poolSize":5}}"#;
        fixture.kubectl(&["patch", "rsub", "billing", "--type=merge", "--patch", change]).await?;
        wait_until_registered(&fixture).await?;
        fixture.kubectl(&["scale", "evs/orders", "--replicas=1"]).await?;
        wait_for_ready_members(&fixture, 1).await?;
        wait_for_appends(&ledger, APPENDS).await?;
        report_append_gap(&fixture, "operators exited at all failpoints", &ledger, from);
        Ok(())
    };
    writers.during(work).await?;
    writers.finish().await?;
    verify(&client, &ledger).await?;
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    ensure!(
        store["status"]["clusterID"] == store["metadata"]["uid"],
        "the store must be formed only once"
    );
    fixture.kubectl(&["delete", "rsub", "billing", "--timeout=60s"]).await?;
    fixture.kubectl(&["delete", "evs", "orders", "--timeout=120s"]).await?;
    check_failpoints_reached(&fixture, POINTS).await
}

/// Enables these failpoints: every operator exits once at each of them.
pub async fn enable_failpoints(fixture: &Fixture, points: &[&str]) -> Result<()> {
    fixture.test_programs()?;
    set(fixture, &format!("{VARIABLE}={}", points.join(","))).await
}

/// Disables all failpoints. Fails unless operators have exited at each of `points` since [`enable_failpoints`].
pub async fn check_failpoints_reached(fixture: &Fixture, points: &[&str]) -> Result<()> {
    let namespace = format!("--namespace={OPERATOR_NAMESPACE}");
    let logs = ["logs", &namespace, "--selector=app.kubernetes.io/name", "--tail=-1"];
    // On a busy machine the kubelet may have restarted an operator, so read the log of the previous container too.
    let before = [&logs[..], &["--previous", "--ignore-errors"]].concat();
    let before = fixture.kubernetes.kubectl(&before).await.unwrap_or_default();
    let logs = fixture.kubernetes.kubectl(&logs).await? + &before;
    let reached: BTreeSet<&str> = logs
        .lines()
        .filter_map(|line| line.split_once(EXIT_MESSAGE)?.1.split_once('"'))
        .map(|(point, _)| point)
        .collect();
    fixture.progress.print(format_args!("operators exited at {} failpoints", reached.len()));
    let missed: Vec<_> = points.iter().filter(|point| !reached.contains(*point)).collect();
    set(fixture, &format!("{VARIABLE}-")).await?;
    ensure!(missed.is_empty(), "no operator reached these failpoints: {missed:?}");
    Ok(())
}

async fn set(fixture: &Fixture, variable: &str) -> Result<()> {
    let (namespace, operator) =
        (format!("--namespace={OPERATOR_NAMESPACE}"), "deployment/reckon-operator");
    fixture.kubernetes.kubectl(&["set", "env", &namespace, operator, variable]).await?;
    let rollout = ["rollout", "status", &namespace, operator, "--timeout=120s"];
    fixture
        .kubernetes
        .kubectl(&rollout)
        .await
        .context("the operator does not become ready")
        .map(drop)
}

/// Waits until the store has the current definition of the subscription.
async fn wait_until_registered(fixture: &Fixture) -> Result<()> {
    wait_until("the subscription is registered", SOON, || async {
        let shown = fixture.kubernetes.subscription(&fixture.namespace, "billing").await?;
        let conditions = shown["status"]["conditions"].as_array().cloned().unwrap_or_default();
        let registered = conditions.iter().any(|one| {
            one["type"] == "Registered"
                && one["status"] == "True"
                && one["observedGeneration"] == shown["metadata"]["generation"]
        });
        Ok(registered.then_some(()))
    })
    .await
}

//! Tests changes of a store's specification: hibernation, deletion protection, the image, and the feature level.
//!
//! The *feature level* is a replicated number: members use a new command only when the store has reached the level of
//! this command.

use std::sync::Arc;

use anyhow::{Result, ensure};
pub use reckon_e2e::kubernetes::condition_reason;
use reckon_e2e::{
    kubernetes::condition,
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};

use crate::{
    charts::chart,
    failures::wait_for_appends,
    maintenance::pod_uids,
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

pub async fn hibernated_store_resumes_with_all_events(fixture: Arc<Fixture>) -> Result<()> {
    fixture.ready_store("orders", 3).await?;
    let (client, endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, 100).await?;
    writers.finish().await?;
    drop((client, endpoint));
    let claims = || fixture.kubectl(&["get", "pvc", "--output=name"]);
    let (identity, volumes) = (cluster_id(&fixture).await?, claims().await?);

    patch_store(&fixture, r#"{"spec":{"hibernate":true}}"#).await?;
    wait_until("all pods are deleted", SOON, || async {
        let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((pods.is_empty() && ready_reason(&store) == Some("Hibernated")).then_some(()))
    })
    .await?;
    ensure!(claims().await? == volumes, "a hibernated store must keep its volumes");

    patch_store(&fixture, r#"{"spec":{"hibernate":false}}"#).await?;
    wait_until("the store has resumed", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((ready_reason(&store) == Some("AllMembersReady")).then_some(()))
    })
    .await?;
    ensure!(cluster_id(&fixture).await? == identity, "the cluster id must not change");
    let (client, _endpoint) = fixture.client("orders").await?;
    verify(&client, &ledger).await?;
    Ok(())
}

pub async fn protected_store_cannot_be_deleted(fixture: Arc<Fixture>) -> Result<()> {
    let protected = manifest("orders", 1, "  deletionProtection: true\n");
    fixture.kubernetes.apply(&fixture.namespace, &protected)?;
    fixture.wait_ready("orders").await?;
    // The API server enforces a new policy only after a short delay.
    wait_until("the deletion is refused", SOON, || async {
        let refused = fixture.kubectl(&["delete", "evs", "orders", "--dry-run=server"]).await;
        Ok(refused.is_err_and(|error| format!("{error:#}").contains("is protected")).then_some(()))
    })
    .await?;
    let refused = fixture.kubectl(&["delete", "evs", "orders", "--timeout=10s"]).await;
    ensure!(refused.is_err(), "a protected store was deleted");
    fixture.wait_ready("orders").await?;
    patch_store(&fixture, r#"{"spec":{"deletionProtection":false}}"#).await?;
    fixture.kubectl(&["delete", "evs", "orders", "--timeout=120s"]).await?;
    Ok(())
}

pub async fn protected_volumes_survive_namespace_deletion(fixture: Arc<Fixture>) -> Result<()> {
    const POLICY: &str = "reckon-system-reckon-operator-namespace-protection";
    let kubernetes = &fixture.kubernetes;
    let namespace = format!("{}-kept", fixture.namespace);
    let own = format!("--namespace={namespace}");
    kubernetes.kubectl(&["create", "namespace", &namespace]).await?;
    kubernetes.apply(&namespace, &manifest("ledger", 3, "  deletionProtection: true\n"))?;
    kubernetes.wait_ready(&namespace, "ledger", READY_LIMIT).await?;
    let delete = ["delete", "namespace", &namespace];
    wait_until("the deletion of the namespace is refused", SOON, || async {
        let refused = kubernetes.kubectl(&[&delete[..], &["--dry-run=server"]].concat()).await;
        let message = refused.err().map_or_default(|error| format!("{error:#}"));
        Ok(message.contains("protected EventStore ledger").then_some(()))
    })
    .await?;

    // Without this policy the namespace can be deleted. The volumes must still be protected, even if Kubernetes deletes
    // them first.
    kubernetes.kubectl(&["delete", "validatingadmissionpolicybinding", POLICY]).await?;
    wait_until("the deletion of the namespace is accepted", SOON, || async {
        Ok(kubernetes.kubectl(&[&delete[..], &["--wait=false"]].concat()).await.ok())
    })
    .await?;
    wait_until("the namespace reports the protected volumes", SOON, || async {
        let messages = "--output=jsonpath={.status.conditions[*].message}";
        let reported = kubernetes.kubectl(&["get", "namespace", &namespace, messages]).await?;
        Ok(reported.contains("belongs to the protected EventStore ledger").then_some(()))
    })
    .await?;
    let claims = ["get", "pvc", &own, "--output=jsonpath={.items[*].status.phase}"];
    let phases = kubernetes.kubectl(&claims).await?;
    ensure!(phases == "Bound Bound Bound", "the volumes are {phases:?}");

    let unprotect = r#"--patch={"spec":{"deletionProtection":false}}"#;
    kubernetes.kubectl(&["patch", "evs", "ledger", &own, "--type=merge", unprotect]).await?;
    wait_until("the namespace is deleted", READY_LIMIT, || async {
        Ok(kubernetes.kubectl(&["get", "namespace", &namespace]).await.is_err().then_some(()))
    })
    .await?;
    check_protected_types(&fixture).await?;
    kubernetes.install(fixture.progress).await
}

/// Turns the protection of the resource types on, and off again.
async fn check_protected_types(fixture: &Fixture) -> Result<()> {
    let (kubernetes, chart) = (&fixture.kubernetes, chart("reckon"));
    for protects in [true, false] {
        let set = format!("--set=deletionProtection.resourceTypes={protects}");
        let upgrade =
            ["upgrade", "reckon", &chart, "--namespace=reckon-system", "--reuse-values", &set];
        kubernetes.helm(&upgrade).await?;
        for name in ["eventstores.reckon.dev", "subscriptions.reckon.dev"] {
            wait_until("the policy follows the value", SOON, || async {
                let is_refused = match kubernetes
                    .kubectl(&["delete", "crd", name, "--dry-run=server"])
                    .await
                {
                    Err(error) if format!("{error:#}").contains(&format!("Deleting {name}")) => {
                        true
                    }
                    other => other.map(|_| false)?,
                };
                Ok((is_refused == protects).then_some(()))
            })
            .await?;
        }
    }
    Ok(())
}

pub async fn broken_image_stops_rollout_after_one_pod(fixture: Arc<Fixture>) -> Result<()> {
    fixture.ready_store("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, 100).await?;
    patch_store(&fixture, r#"{"spec":{"image":"reckon.invalid/node:none"}}"#).await?;
    wait_until("the rollout is paused", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((ready_reason(&store) == Some("RolloutPaused")).then_some(()))
    })
    .await?;
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    ensure!(condition(&store, "Stalled") == Some("True"), "the condition `Stalled` must be true");
    wait_for_appends(&ledger, 100).await?;
    let broken = fixture
        .kubernetes
        .pods(&fixture.namespace, "orders")
        .await?
        .into_iter()
        .filter(|pod| {
            let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
            containers
                .into_iter()
                .any(|one| one.image.as_deref() == Some("reckon.invalid/node:none"))
        })
        .count();
    ensure!(broken == 1, "{broken} pods have the broken image, must be 1");

    patch_store(&fixture, r#"{"spec":{"image":null}}"#).await?;
    wait_until("the store runs the previous image again", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((ready_reason(&store) == Some("AllMembersReady")).then_some(()))
    })
    .await?;
    writers.finish().await?;
    verify(&client, &ledger).await?;
    Ok(())
}

pub async fn held_feature_level_rises_after_release(fixture: Arc<Fixture>) -> Result<()> {
    let held = manifest("orders", 3, "  updates:\n    holdFeatureLevel: true\n");
    fixture.kubernetes.apply(&fixture.namespace, &held)?;
    fixture.wait_ready("orders").await?;
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    ensure!(store["status"]["featureLevel"] == 1, "the level was raised: {}", store["status"]);
    let before = pod_uids(&fixture).await?;

    patch_store(&fixture, r#"{"spec":{"updates":{"holdFeatureLevel":false}}}"#).await?;
    wait_until("the feature level has risen", SOON, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let risen = store["status"]["featureLevel"].as_u64() > Some(1);
        Ok((risen && condition(&store, "FeatureLevelRaised") == Some("True")).then_some(()))
    })
    .await?;

    patch_store(&fixture, r#"{"spec":{"image":"reckon.dev/node:0.1.0"}}"#).await?;
    wait_until("the older version is refused", SOON, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((ready_reason(&store) == Some("VersionRefused")).then_some(()))
    })
    .await?;
    ensure!(pod_uids(&fixture).await? == before, "pods were replaced");
    Ok(())
}

pub async fn patch_store(fixture: &Fixture, change: &str) -> Result<()> {
    fixture.kubectl(&["patch", "evs", "orders", "--type=merge", "--patch", change]).await?;
    Ok(())
}

/// The reason of the condition `Ready`, if it describes the latest specification.
pub fn ready_reason(store: &serde_json::Value) -> Option<&str> {
    condition_reason(store, "Ready")
}

/// The cluster id in the status of the store.
async fn cluster_id(fixture: &Fixture) -> Result<serde_json::Value> {
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    Ok(store["status"]["clusterID"].clone())
}

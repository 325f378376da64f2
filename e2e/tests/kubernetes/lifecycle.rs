//! Tests invalid specifications, the deletion of stores, and the upgrade and removal of the operator.

use std::sync::Arc;

use anyhow::{Result, ensure};
use kube::ResourceExt;
use reckon_e2e::{
    kubernetes::OPERATOR_NAMESPACE,
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};

use crate::{
    failures::wait_for_appends,
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

/// The kinds of all objects that the operator or Kubernetes creates for a store, except volumes.
const KINDS: &str = "statefulsets,pods,services,endpointslices,configmaps,secrets,serviceaccounts,poddisruptionbudgets";

pub async fn invalid_specifications_are_refused_with_a_reason(fixture: Arc<Fixture>) -> Result<()> {
    let refused = |manifest: &str, expected: &str| {
        let outcome = fixture.kubernetes.apply(&fixture.namespace, manifest);
        let message = match outcome {
            Ok(_) => anyhow::bail!("accepted instead of refused with {expected:?}:\n{manifest}"),
            Err(error) => format!("{error:#}"),
        };
        ensure!(message.contains(expected), "{expected:?} is not in: {message}");
        Ok(())
    };
    refused(&manifest("orders", 2, ""), "replicas must be 1, 3, 5 or 7")?;
    refused(&manifest("orders", 9, ""), "replicas")?;
    refused(&manifest("orders", 3, "  colour: red\n"), "unknown field")?;
    refused(&manifest("9orders", 3, ""), "must start with a letter")?;
    refused(&manifest("orders", 3, "").replace("1Gi", "0Gi"), "greater than zero")?;
    // The form of a grant in the `access.yaml` of a node.
    let grant = "  access: {grants: [{to: {serviceAccount: checkout}, can: ['*'], on: ['*']}]}\n";
    refused(&manifest("orders", 3, grant), "scopes: Required value")?;
    let client =
        |peer: &str| manifest("orders", 3, &format!("  networkPolicy: {{clients: [{peer}]}}\n"));
    refused(&client("{podSelector: {matchLabels: {access: true}}}"), "must be of type string")?;
    refused(&client("{namespaceSelector: {team: shop}}"), "matchLabels: Required value")?;
    let fractions = "  hibernate: true\n  resources: {requests: {cpu: 0.5}}\n";
    let unreadable = fractions.replace("0.5", "true");
    for (name, fields, reason) in
        [("wrong", unreadable.as_str(), "Unreadable"), ("right", fractions, "Hibernated")]
    {
        fixture.kubernetes.apply(&fixture.namespace, &manifest(name, 1, fields))?;
        wait_for_reason(&fixture, name, reason).await?;
    }
    fixture.kubernetes.apply(&fixture.namespace, &manifest("wrong", 1, fractions))?;
    wait_for_reason(&fixture, "wrong", "Hibernated").await?;
    // Only the operator can tell that a class does not exist.
    let misspelt = manifest("misspelt", 1, "    storageClassName: absent\n");
    fixture.kubernetes.apply(&fixture.namespace, &misspelt)?;
    wait_until("the store reports its missing storage class", READY_LIMIT, || async {
        let output = r#"--output=jsonpath={.status.conditions[?(@.type=="Ready")].message}"#;
        let message = fixture.kubectl(&["get", "evs", "misspelt", output]).await?;
        ensure!(message.contains("storage class absent does not exist"), "Ready: {message}");
        Ok(Some(()))
    })
    .await?;
    // Without a class, the pending claim is replaced by one of the default class.
    fixture.apply_store("misspelt", 1)?;
    fixture.wait_ready("misspelt").await
}

pub async fn wait_for_reason(fixture: &Fixture, store: &str, reason: &str) -> Result<()> {
    wait_until(&format!("store {store} has the reason {reason}"), READY_LIMIT, || async {
        let output = r#"--output=jsonpath={.status.conditions[?(@.type=="Ready")].reason}"#;
        let found = fixture.kubectl(&["get", "evs", store, output]).await?;
        ensure!(found == reason, "Ready: {found}");
        Ok(Some(()))
    })
    .await
}

pub async fn deleted_store_keeps_volumes_only_with_policy_retain(
    fixture: Arc<Fixture>,
) -> Result<()> {
    for (name, policy) in [("kept", "Retain"), ("dropped", "Delete")] {
        let more = format!("    reclaimPolicy: {policy}\n");
        fixture.kubernetes.apply(&fixture.namespace, &manifest(name, 1, &more))?;
    }
    for name in ["kept", "dropped"] {
        fixture.wait_ready(name).await?;
    }
    fixture.kubectl(&["delete", "evs", "kept", "dropped", "--timeout=120s"]).await?;
    wait_until("all objects of the stores are deleted", SOON, || async {
        let left = fixture
            .kubectl(&["get", KINDS, "--selector=reckon.dev/store", "--output=name"])
            .await?;
        ensure!(left.trim().is_empty(), "left: {left}");
        Ok(Some(()))
    })
    .await?;
    let claims = || fixture.kubectl(&["get", "pvc", "--output=name"]);
    wait_until("the volume of the store `dropped` is deleted", SOON, || async {
        Ok((!claims().await?.contains("dropped")).then_some(()))
    })
    .await?;
    let kept = claims().await?;
    ensure!(kept.lines().count() == 1 && kept.contains("kept"), "left: {kept}");
    Ok(())
}

pub async fn operator_upgrade_and_uninstall_keep_stores_running(
    fixture: Arc<Fixture>,
) -> Result<()> {
    let kubernetes = &fixture.kubernetes;
    let namespace = format!("--namespace={OPERATOR_NAMESPACE}");
    fixture.ready_store("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, 100).await?;
    let before = pods(&fixture).await?;

    let chart = reckon_e2e::images::workspace().join("charts/reckon").display().to_string();
    kubernetes
        .helm(&[
            "upgrade",
            "reckon",
            &chart,
            &namespace,
            "--set=log.format=json",
            "--wait",
            "--timeout=120s",
        ])
        .await?;
    fixture.wait_ready("orders").await?;
    wait_for_appends(&ledger, 100).await?;
    ensure!(
        pods(&fixture).await? == before,
        "the upgrade of the operator changed or restarted pods"
    );

    for release in ["reckon", "reckon-crds"] {
        kubernetes.helm(&["uninstall", release, &namespace, "--wait", "--timeout=120s"]).await?;
    }
    let stores = fixture.kubectl(&["get", "evs", "--output=name"]).await?;
    ensure!(
        stores.contains("orders"),
        "uninstalling the chart deleted the custom resource definitions"
    );
    let finalizers = fixture.kubectl(&["get", "evs", "--output=jsonpath={..finalizers}"]).await?;
    ensure!(finalizers.is_empty(), "finalizers block the deletion of the store: {finalizers}");
    wait_for_appends(&ledger, 100).await?;
    ensure!(pods(&fixture).await? == before, "uninstalling the operator changed or restarted pods");

    // Install the operator again for the next tests. It must manage the existing store without changes.
    kubernetes.install(fixture.progress).await?;
    fixture.wait_ready("orders").await?;
    ensure!(
        pods(&fixture).await? == before,
        "installing the operator again changed or restarted pods"
    );
    writers.finish().await?;
    verify(&client, &ledger).await?;
    Ok(())
}

/// The UIDs of the store's pods, and the restarts of their containers.
async fn pods(fixture: &Fixture) -> Result<Vec<(Option<String>, i32)>> {
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    Ok(pods
        .iter()
        .map(|pod| {
            let statuses = pod.status.as_ref().and_then(|it| it.container_statuses.as_ref());
            let restarts = statuses.into_iter().flatten().map(|it| it.restart_count).sum();
            (pod.uid(), restarts)
        })
        .collect())
}

//! Tests the read replicas of a store, and `spec.monitoring`.

use std::sync::Arc;

use anyhow::{Result, ensure};
use reckon_e2e::{
    kubernetes::{condition, is_ready},
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};

use crate::{
    failures::wait_for_appends,
    operations::patch_store,
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

const SPECIFICATION: &str = "  readReplicas: {count: 2}\n  networkPolicy: {clients: [{ipBlock: {cidr: 0.0.0.0/0}}]}\n  monitoring: {logLevel: 'info,reckon_node::raft=debug'}\n";

pub async fn read_replicas_serve_without_affecting_the_store(fixture: Arc<Fixture>) -> Result<()> {
    let (kubernetes, namespace) = (&fixture.kubernetes, &fixture.namespace);
    kubernetes.apply(namespace, &manifest("orders", 1, SPECIFICATION))?;
    fixture.wait_ready("orders").await?;
    wait_for_replicas(&fixture).await?;
    let log = fixture.kubectl(&["logs", "orders-read-0"]).await?;
    ensure!(log.contains("reckon_node::raft=debug"), "{log}");

    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    for pod in ["orders-read-0", "orders-read-1"] {
        kubernetes.kill_pod(namespace, pod).await?;
    }
    writers.during(wait_for_appends(&ledger, 100)).await?;
    writers.finish().await?;
    wait_for_replicas(&fixture).await?;
    let replicas = kubernetes.endpoint(namespace, "orders-read").await?;
    verify(&fixture.login("orders").await?.client([replicas.address()])?, &ledger).await?;

    for (wanted, members, gone) in
        [(r#"{"count":1}"#, 2, "orders-read-1"), ("null", 1, "orders-read")]
    {
        patch_store(&fixture, &format!(r#"{{"spec":{{"readReplicas":{wanted}}}}}"#)).await?;
        wait_until("the member and its objects are removed", SOON, || async {
            let objects = fixture.kubectl(&["get", "pods,pvc,services,statefulsets"]).await?;
            let now = client.members().await?.membership.unwrap_or_default().members.len();
            Ok((now == members && !objects.contains(gone)).then_some(()))
        })
        .await?;
    }
    wait_until("the status has no read replicas", SOON, || async {
        let store = kubernetes.store(namespace, "orders").await?;
        Ok(condition(&store, "ReadReplicasReady").is_none().then_some(()))
    })
    .await
}

/// Waits for both read replicas. Fails if the store is not ready meanwhile.
async fn wait_for_replicas(fixture: &Fixture) -> Result<()> {
    let all_ready = wait_until("the read replicas are ready", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let has_all = store["status"]["readReplicas"]["readyReplicas"] == 2
            && store["status"]["readReplicas"]["members"][1]["kubernetesNode"].is_string()
            && condition(&store, "ReadReplicasReady") == Some("True");
        Ok((has_all || !is_ready(&store)).then_some(store))
    });
    let store = all_ready.await?;
    ensure!(is_ready(&store), "the store is not ready: {}", store["status"]);
    Ok(())
}

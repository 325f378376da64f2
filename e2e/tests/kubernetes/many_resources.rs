//! An operator with a thousand `Subscription`s. The times are printed: measure them with release programs.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use reckon_e2e::{
    kubernetes::OPERATOR_NAMESPACE,
    progress::Size,
    wait::{fetch, wait_until},
};
use serde_json::{Value, json};

use crate::{
    maintenance::kill_operators,
    suite::{Fixture, SOON},
};

const SUBSCRIPTIONS: u64 = 1_000;

/// This many of them have a sink.
const SINKS: u64 = 5;

/// Limit for a step that concerns all subscriptions, with debug programs on a busy machine.
const LIMIT: Duration = Duration::from_mins(10);

/// These reconciles of a ready store take longer than the operator's interval for checking the store's objects.
const QUIET_RECONCILES: u64 = 14;

const METRICS_PORT: u16 = 7440;
const READY: &str = r#"reckon_operator_subscriptions{condition="Ready",status="True"}"#;
const STORE_RECONCILES: &str = r#"reckon_operator_reconciles_total{kind="EventStore""#;
const SUBSCRIPTION_RECONCILES: &str = r#"reckon_operator_reconciles_total{kind="Subscription""#;

/// The verbs with which the API server counts writes.
const WRITE_VERBS: [&str; 6] = ["POST", "PUT", "PATCH", "APPLY", "DELETE", "DELETECOLLECTION"];

/// The labels of the writes of a cluster at rest: heartbeats, and tokens with their reviews.
const ROUTINE_WRITES: [&str; 4] = [
    r#",resource="leases""#,
    r#",resource="nodes""#,
    r#",resource="tokenreviews""#,
    r#",subresource="token""#,
];

/// Reads the metrics of the operator that holds the lease.
struct Operator<'a> {
    fixture: &'a Fixture,
    memory_bytes_max: AtomicU64,
}

pub async fn operator_manages_a_thousand_subscriptions(fixture: Arc<Fixture>) -> Result<()> {
    fixture.local_cluster()?;
    let (kubernetes, namespace) = (&fixture.kubernetes, &fixture.namespace);
    let operator = Operator { fixture: &fixture, memory_bytes_max: AtomicU64::new(0) };
    fixture.ready_store("orders", 3).await?;
    fail_over(&fixture, "without subscriptions").await?;
    fixture.wait_ready("orders").await?;

    let begun = Instant::now();
    let items: Vec<_> = (0..SUBSCRIPTIONS).map(subscription).collect();
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
    kubernetes.apply(namespace, &list.to_string())?;
    let applied = begun.elapsed();
    operator.wait_for(READY, SUBSCRIPTIONS).await?;
    fixture.progress.print(format_args!(
        "{SUBSCRIPTIONS} subscriptions: applied after {applied:.0?}, ready after {:.0?}",
        begun.elapsed()
    ));
    operator.wait_for_rest().await?;

    kill_operators(&fixture).await?;
    operator.wait_for(SUBSCRIPTION_RECONCILES, SUBSCRIPTIONS).await?;
    // One request deletes them faster than the operator can follow.
    let all = format!("--raw=/apis/reckon.dev/v1alpha1/namespaces/{namespace}/subscriptions");
    kubernetes.kubectl(&["delete", &all]).await?;
    fail_over(&fixture, "during their deletion").await?;
    let left = kubernetes.list("reckon.dev/v1alpha1", "subscriptions").await?.len();
    fixture.progress.print(format_args!("{left} deletions were still waiting"));
    wait_until("all subscriptions are deleted", LIMIT, || async {
        Ok((operator.read(READY).await? == 0).then_some(()))
    })
    .await?;
    let memory = Size(operator.memory_bytes_max.into_inner());
    fixture.progress.print(format_args!("the operator used at most {memory}"));
    Ok(())
}

fn subscription(number: u64) -> Value {
    let selector = json!({ "stream": format!("orders-{number}") });
    let mut spec = json!({ "storeRef": { "name": "orders" }, "selector": selector });
    if number < SINKS {
        spec["sink"] = json!({ "service": { "name": "billing" }, "replicas": 0 });
    }
    json!({
        "apiVersion": "reckon.dev/v1alpha1", "kind": "Subscription",
        "metadata": { "name": format!("reader-{number}") }, "spec": spec,
    })
}

/// Kills the leader, and prints when the operator has labelled the next one.
async fn fail_over(fixture: &Fixture, when: &str) -> Result<()> {
    let pods: Api<Pod> = Api::namespaced(fixture.kubernetes.client(), &fixture.namespace);
    let labelled = ListParams::default().labels("reckon.dev/role=leader");
    let leader = pods.list(&labelled).await?.items.pop().context("no pod is the leader")?;
    fixture.kubernetes.kill_pod(&fixture.namespace, &leader.name_any()).await?;
    let begun = Instant::now();
    wait_until("another pod is labelled as the leader", SOON, || async {
        Ok(pods.list(&labelled).await?.into_iter().find(|pod| pod.uid() != leader.uid()))
    })
    .await?;
    fixture.progress.print(format_args!("failover {when}: {:.1?}", begun.elapsed()));
    Ok(())
}

impl Operator<'_> {
    /// Waits until the operator has reconciled all resources without a write.
    async fn wait_for_rest(&self) -> Result<()> {
        // An object whose status has changed is applied once more, up to two periods later.
        for _ in 0..4 {
            let before = self.count_writes().await?;
            ensure!(before >= SUBSCRIPTIONS, "the API server has counted {before} writes");
            let refreshed = self.read(SUBSCRIPTION_RECONCILES).await? + SUBSCRIPTIONS;
            let checked = self.read(STORE_RECONCILES).await? + QUIET_RECONCILES;
            self.wait_for(SUBSCRIPTION_RECONCILES, refreshed).await?;
            self.wait_for(STORE_RECONCILES, checked).await?;
            let writes = self.count_writes().await? - before;
            self.fixture.progress.print(format_args!("{writes} writes at rest, {before} before"));
            if writes == 0 {
                return Ok(());
            }
        }
        bail!("the operator writes at rest")
    }

    /// Counts the writes of all clients. No other test runs beside this one.
    async fn count_writes(&self) -> Result<u64> {
        let metrics = self.fixture.kubernetes.kubectl(&["get", "--raw=/metrics"]).await?;
        let writes = (metrics.lines())
            .filter(|line| {
                WRITE_VERBS.iter().any(|verb| line.contains(&format!(r#"verb="{verb}""#)))
            })
            .filter(|line| !ROUTINE_WRITES.iter().any(|label| line.contains(label)));
        Ok(writes.map(|line| sum(line, "apiserver_request_total{")).sum())
    }

    async fn wait_for(&self, series: &str, minimum: u64) -> Result<()> {
        wait_until(&format!("{series} reaches {minimum}"), LIMIT, || async {
            let value = self.read(series).await?;
            ensure!(value >= minimum, "it is {value}");
            Ok(Some(()))
        })
        .await
    }

    /// Fails if an operator was restarted, as after reaching its memory limit.
    async fn read(&self, series: &str) -> Result<u64> {
        let pods: Api<Pod> = Api::namespaced(self.fixture.kubernetes.client(), OPERATOR_NAMESPACE);
        let mut value = None;
        for status in
            pods.list(&ListParams::default()).await?.into_iter().filter_map(|it| it.status)
        {
            let mut containers = status.container_statuses.iter().flatten();
            ensure!(containers.all(|it| it.restart_count == 0), "restarted: {status:?}");
            let address = status.pod_ip.context("an operator has no address")?.parse()?;
            let metrics = fetch(SocketAddr::new(address, METRICS_PORT), "/metrics")?;
            let memory = sum(&metrics, "process_resident_memory_bytes");
            self.memory_bytes_max.fetch_max(memory, Ordering::Relaxed);
            if sum(&metrics, "reckon_operator_leading") == 1 {
                value = Some(sum(&metrics, series));
            }
        }
        value.context("no operator holds the lease")
    }
}

/// The sum of all series that begin with `prefix`.
fn sum(metrics: &str, prefix: &str) -> u64 {
    let series = metrics.lines().filter(|line| line.starts_with(prefix));
    series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

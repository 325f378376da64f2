//! Tests maintenance and losses: nodes are drained, volumes are resized or lost, nodes are deleted, and operators
//! are killed.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use reckon_api::Client;
use reckon_e2e::{
    kubernetes::{condition, pod_is_ready},
    wait::wait_until,
    workload::{Ledger, fill, start_writers, verify},
};
use tokio::sync::Mutex;

use crate::{
    failures::{leader, report_append_gap, wait_for_appends},
    moves::MOVE_LIMIT,
    operations::{patch_store, ready_reason},
    remediation::lose_volumes,
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

/// The number of acknowledged appends to wait for between two steps.
const APPENDS: u64 = 100;

/// The environment variable with the amount of data that a new member must copy, in MiB. Set it to measure how long
/// that takes.
const FILL_VARIABLE: &str = "RECKON_E2E_FILL_MIB";
/// The default of [`FILL_VARIABLE`].
const FILL_MIB: usize = 16;

/// Limit for the replacement of a member on a deleted node. Kubernetes deletes the pods of the node after at most two
/// minutes; only then does `remediation.replaceAfter` begin.
const LOST_NODE_LIMIT: Duration = Duration::from_mins(5);

pub async fn draining_every_node_loses_no_append(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    fixture.ready_store_apart("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    for node in cluster.nodes() {
        let has_leader = leader_node(&fixture, &client).await?.as_deref() == Some(node.name());
        let from = Instant::now();
        writers.during(cluster.drain(node.name(), READY_LIMIT)).await?;
        writers.during(wait_for_appends(&ledger, APPENDS)).await?;
        cluster.uncordon(node.name()).await?;
        writers.during(wait_for_ready_members(&fixture, 3)).await?;
        let which = if has_leader { " with the leader" } else { "" };
        report_append_gap(&fixture, &format!("{} drained{which}", node.name()), &ledger, from);
    }
    writers.finish().await?;
    verify(&client, &ledger).await?;
    Ok(())
}

pub async fn member_with_lost_volume_is_replaced(fixture: Arc<Fixture>) -> Result<()> {
    fixture.ready_store("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mib = std::env::var(FILL_VARIABLE).map_or(Ok(FILL_MIB), |mib| mib.parse())?;
    fill(&client, &ledger, mib).await?;
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    let members = client.members().await?;
    let lost = leader(&members)?.clone();
    let from = Instant::now();
    writers.during(lose_volumes(&fixture, std::slice::from_ref(&lost.name))).await?;
    writers.during(wait_for_replacement(&client, lost.node_id, READY_LIMIT)).await?;
    let replaced = from.elapsed();
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    let replaced = replaced.as_secs_f64();
    let what =
        format!("the leader's volume with {mib} MiB lost, another voter after {replaced:.0} s");
    report_append_gap(&fixture, &what, &ledger, from);
    writers.finish().await?;
    verify(&client, &ledger).await?;
    Ok(())
}

pub async fn member_on_deleted_node_is_replaced(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    let replaced = manifest("orders", 3, "  remediation:\n    replaceAfter: 1m\n");
    fixture.kubernetes.apply(&fixture.namespace, &replaced)?;
    fixture.wait_ready("orders").await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    let members = client.members().await?;
    let (pod, node) = find_separate_pod(&fixture, &leader(&members)?.name).await?;
    let members = members.membership.unwrap_or_default().members;
    let lost = members.iter().find(|member| member.name == pod).context("the pod is no member")?;
    let node = cluster.node(&node)?;
    let from = Instant::now();
    node.crash()?;
    writers.during(cluster.wait_node(node.name(), false, SOON)).await?;
    // Delete the Node object, as an administrator does if the machine is lost for good.
    fixture.kubernetes.kubectl(&["delete", "node", node.name()]).await?;
    let old = lost.node_id;
    writers.during(wait_for_replacement(&client, old, LOST_NODE_LIMIT)).await?;
    writers.during(wait_for_ready_members(&fixture, 3)).await?;
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    let what = format!(
        "the node of {pod} lost for good, another voter after {:.0} s",
        from.elapsed().as_secs_f64()
    );
    report_append_gap(&fixture, &what, &ledger, from);
    writers.finish().await?;
    verify(&client, &ledger).await?;
    // Restore the node for the next tests.
    node.start()?;
    cluster.wait_node(node.name(), true, READY_LIMIT).await
}

pub async fn store_scales_while_operators_are_killed(fixture: Arc<Fixture>) -> Result<()> {
    fixture.apply_store("orders", 1)?;
    kill_operators_until_ready(&fixture, 1).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    let from = Instant::now();
    for replicas in [3, 1] {
        fixture.kubectl(&["scale", "evs/orders", &format!("--replicas={replicas}")]).await?;
        writers.during(kill_operators_until_ready(&fixture, replicas)).await?;
        writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    }
    report_append_gap(&fixture, "store scaled while operators were killed", &ledger, from);
    writers.finish().await?;
    verify(&client, &ledger).await?;
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    ensure!(
        store["status"]["clusterID"] == store["metadata"]["uid"],
        "the store must be formed only once"
    );
    Ok(())
}

/// Waits until the store is ready, and its three volumes and its claim template have this size.
async fn wait_for_volumes(fixture: &Fixture, size: &str, limit: Duration) -> Result<()> {
    wait_until(&format!("the volumes have {size}"), limit, || async {
        let sizes = "--output=jsonpath={.items[*].status.capacity.storage}";
        let claims = fixture.kubectl(&["get", "pvc", sizes]).await?;
        let template = "{.spec.volumeClaimTemplates[0].spec.resources.requests.storage}";
        let template = format!("--output=jsonpath={template}");
        let set = ["get", "statefulset", "orders", "--ignore-not-found", &template];
        let template = fixture.kubectl(&set).await?;
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let reported = ready_reason(&store) == Some("AllMembersReady")
            && condition(&store, "StorageReady") == Some("True");
        let resized = claims.split_whitespace().eq([size; 3]) && template.trim() == size;
        Ok((reported && resized).then_some(()))
    })
    .await
}

pub async fn volumes_grow_in_place_and_shrink_by_moving(fixture: Arc<Fixture>) -> Result<()> {
    fixture.ready_store("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    let before = pod_uids(&fixture).await?;
    let from = Instant::now();
    patch_store(&fixture, r#"{"spec":{"storage":{"size":"2Gi"}}}"#).await?;
    writers.during(wait_for_volumes(&fixture, "2Gi", READY_LIMIT)).await?;
    ensure!(pod_uids(&fixture).await? == before, "pods were replaced");
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    let grown = format!("volumes grown after {:.0} s", from.elapsed().as_secs_f64());
    report_append_gap(&fixture, &grown, &ledger, from);
    // The operator has replaced the StatefulSet. The new one must replace a killed pod of the old one.
    writers.during(fixture.kubernetes.kill_pod(&fixture.namespace, "orders-2")).await?;
    writers
        .during(wait_until("the killed pod is replaced", READY_LIMIT, || async {
            let now = pod_uids(&fixture).await?;
            Ok((now.len() == 3 && now != before).then_some(()))
        }))
        .await?;
    writers.during(wait_for_ready_members(&fixture, 3)).await?;
    // No volume can shrink, so the members move to new ones.
    patch_store(&fixture, r#"{"spec":{"storage":{"size":"1Gi"}}}"#).await?;
    writers.during(wait_for_volumes(&fixture, "1Gi", MOVE_LIMIT)).await?;
    writers.finish().await?;
    verify(&client, &ledger).await?;
    Ok(())
}

/// Deletes the pods of all operators without a grace period. Does not wait for the new ones.
pub async fn kill_operators(fixture: &Fixture) -> Result<()> {
    let all = ["--namespace=reckon-system", "delete", "pods", "--all", "--force"];
    let rest = ["--grace-period=0", "--wait=false"];
    fixture.kubernetes.kubectl(&[&all[..], &rest[..]].concat()).await.map(drop)
}

/// Waits until all members are ready. Kills all operators each time the store's resource changes.
async fn kill_operators_until_ready(fixture: &Fixture, replicas: usize) -> Result<()> {
    let last_change = &Mutex::new((String::new(), 0));
    wait_until("all members are ready", READY_LIMIT, || async move {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
        let ready = pods.iter().filter(|pod| pod_is_ready(pod)).count();
        if ready == replicas && ready_reason(&store) == Some("AllMembersReady") {
            return Ok(Some(()));
        }
        let now = store["metadata"]["resourceVersion"].to_string();
        if last_change.lock().await.0 != now {
            kill_operators(fixture).await?;
            let mut last_change = last_change.lock().await;
            *last_change = (now, last_change.1 + 1);
        }
        Ok(None)
    })
    .await?;
    let killed = last_change.lock().await.1;
    fixture
        .progress
        .print(format_args!("{replicas} voters are ready; operators were killed {killed} times"));
    Ok(())
}

/// Waits until another voter has replaced the lost member.
async fn wait_for_replacement(client: &Client, lost: u64, limit: Duration) -> Result<()> {
    wait_until("another voter has replaced the lost member", limit, || async {
        let Ok(members) = client.members().await else { return Ok(None) };
        let members = members.membership.unwrap_or_default().members;
        let voters = members.iter().filter(|member| member.voter).count();
        let gone = members.iter().all(|member| member.node_id != lost);
        Ok((gone && voters == 3 && members.len() == 3).then_some(()))
    })
    .await
}

/// Finds a pod that does not share its node with another pod of the store. Returns the pod and the node. Returns the
/// pod `preferred` if possible.
async fn find_separate_pod(fixture: &Fixture, preferred: &str) -> Result<(String, String)> {
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    let mut scheduled: Vec<(String, String)> = Vec::new();
    for pod in &pods {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
        scheduled.push((pod.name_any(), node.context("a pod is not scheduled")?));
    }
    let shared = |node: &String| scheduled.iter().filter(|(_, other)| other == node).count() > 1;
    let mut separate: Vec<_> =
        scheduled.iter().filter(|(_, node)| !shared(node)).cloned().collect();
    separate.sort_by_key(|(pod, _)| pod != preferred);
    separate.into_iter().next().context("every pod shares its node with another pod")
}

/// Waits until `pods_wanted` pods are ready and the store reports `AllMembersReady`.
pub async fn wait_for_ready_members(fixture: &Fixture, pods_wanted: usize) -> Result<()> {
    wait_until("all members are ready and reported", READY_LIMIT, || async {
        let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let ready = pods.iter().filter(|pod| pod_is_ready(pod)).count() == pods_wanted;
        Ok((ready && ready_reason(&store) == Some("AllMembersReady")).then_some(()))
    })
    .await
}

pub async fn pod_uids(fixture: &Fixture) -> Result<Vec<String>> {
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    Ok(pods.iter().filter_map(ResourceExt::uid).collect())
}

/// Returns the node of the leader's pod.
async fn leader_node(fixture: &Fixture, client: &Client) -> Result<Option<String>> {
    let members = wait_until("the store answers a request for its members", SOON, || async {
        Ok(client.members().await.ok())
    })
    .await?;
    let leading = leader(&members)?.name.clone();
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    let pod =
        pods.into_iter().find(|pod| pod.name_any() == leading).context("the leader has no pod")?;
    Ok(pod.spec.and_then(|spec| spec.node_name))
}

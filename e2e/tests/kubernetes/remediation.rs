//! Tests failures that the operator repairs only after an approval: a lost quorum and a stale volume. Only the events
//! that the remediation plan names may be lost.
//!
//! A *fenced* member must not take part in Raft.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use reckon_api::{Client, client::Expect, v1::NewEvent};
use reckon_e2e::{
    kubernetes::pod_is_ready,
    wait::wait_until,
    workload::{Ledger, append, is_user_event, read_everything, start_writers, verify},
};
use serde_json::Value;

use crate::{
    failpoints::{check_failpoints_reached, enable_failpoints},
    failures::{leader, wait_for_appends},
    operations::{patch_store, ready_reason},
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

/// The number of acknowledged appends to wait for between two steps.
const APPENDS: u64 = 100;

/// The failpoints on the way to a new epoch.
const POINTS: &[&str] = &[
    "EventStore.Approve",
    "EventStore.Fence",
    "EventStore.Recover",
    "EventStore.CompleteRemediation",
];

pub async fn recovery_loses_only_events_named_in_plan(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    fixture.ready_store_apart("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let members = client.members().await?;
    let leading = leader(&members)?.name.clone();
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    let survivor =
        pods.iter().find(|pod| pod.name_any() != leading).context("the store has no follower")?;
    let node = cluster.node_of(survivor)?;
    let mut lost = Vec::new();
    let mut addresses = Vec::new();
    for pod in pods.iter().filter(|pod| pod.name_any() != survivor.name_any()) {
        lost.push(pod.name_any());
        addresses.push(fixture.kubernetes.pod_endpoint(pod).await?.address().to_owned());
    }

    // The other two members acknowledge events that the survivor does not have.
    let ledger = Arc::new(Ledger::default());
    let majority = fixture.login("orders").await?.client(addresses)?;
    let writers = start_writers(&majority, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    node.disconnect()?;
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    let written = read_everything(&majority).await?.len() as u64;
    wait_until("the status includes all events", SOON, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((store["status"]["progress"]["nextPosition"] == written).then_some(()))
    })
    .await?;
    lose_volumes(&fixture, &lost).await?;
    node.reconnect()?;
    cluster.wait_node(node.name(), true, SOON).await?;

    let plan = wait_for_plan(&fixture).await?;
    let (nonce, summary) = (text_field(&plan, "nonce")?, text_field(&plan, "summary")?);
    fixture.progress.print(format_args!("the plan {nonce}: {summary}"));
    ensure!(plan["type"] == "NewEpoch", "{plan}");
    ensure!(plan["survivor"]["pod"] == survivor.name_any(), "{plan}");
    let kept_events =
        plan["survivor"]["nextPosition"].as_u64().context("the survivor has no position")?;
    ensure!(kept_events < written, "the plan must name lost events: {plan}");
    let named = format!("positions {kept_events} to {} are lost", written - 1);
    ensure!(summary.contains(&named), "`{named}` is not in the summary: {summary}");

    // An approval with a wrong nonce has no effect.
    approve(&fixture, "0123456789abcdef").await?;
    wait_until("the operator has observed the approval", SOON, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let seen = store["status"]["observedGeneration"] == store["metadata"]["generation"];
        Ok(seen.then_some(()))
    })
    .await?;
    // Only the time of the plan may differ: the operator needs the survivor's pod to plan, so it creates the plan again
    // after this pod was replaced.
    let still = wait_for_plan(&fixture).await?;
    let same = |field: &str| still[field] == plan[field];
    ensure!(same("nonce") && same("summary"), "a wrong nonce changed the plan: {still}");

    // Enable the failpoints only now: the test reads the operators' logs, and the log of an operator on a lost node
    // would be lost too.
    enable_failpoints(&fixture, POINTS).await?;
    approve(&fixture, &nonce).await?;
    wait_until("all members are ready", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((ready_reason(&store) == Some("AllMembersReady")).then_some(()))
    })
    .await?;
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    let status = &store["status"];
    ensure!(status["epoch"] == 2 && status["remediation"].is_null(), "{status}");
    ensure!(status["remediated"][0]["nonce"] == nonce.as_str(), "{status}");

    let kept: BTreeSet<String> = ledger
        .snapshot()
        .into_iter()
        .filter(|entry| entry.acknowledged.is_some_and(|answer| answer.position < kept_events))
        .map(|entry| entry.id.to_string())
        .collect();
    for pod in fixture.kubernetes.pods(&fixture.namespace, "orders").await? {
        let address = fixture.kubernetes.pod_endpoint(&pod).await?;
        let client = fixture.login("orders").await?.client([address.address()])?;
        let events = read_everything(&client).await?;
        let read: BTreeSet<String> =
            events.iter().filter(|it| is_user_event(it)).map(|it| it.event_id.clone()).collect();
        ensure!(kept.is_subset(&read), "{}: more events are lost than named", pod.name_any());
        let all: BTreeSet<String> =
            ledger.snapshot().iter().map(|entry| entry.id.to_string()).collect();
        ensure!(read.is_subset(&all), "{}: has events that were never sent", pod.name_any());
        ensure!(
            events.len() as u64 == kept_events,
            "{}: {} events instead of {kept_events}",
            pod.name_any(),
            events.len()
        );
    }
    let (client, _endpoint) = fixture.client("orders").await?;
    append(&client, &Ledger::default(), "after", Expect::NoStream, test_event()).await?;
    check_failpoints_reached(&fixture, POINTS).await
}

pub async fn returning_quorum_withdraws_the_plan(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    let short_grace =
        "  scheduling:\n    antiAffinity: Required\n  remediation:\n    quorumLossGrace: 10s\n";
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, short_grace))?;
    fixture.wait_ready("orders").await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    let mut disconnected = Vec::new();
    for pod in pods.iter().filter(|pod| pod.name_any() != "orders-0") {
        disconnected.push(cluster.node_of(pod)?);
    }
    for node in &disconnected {
        node.disconnect()?;
    }
    // The volumes are not lost. The operator proposes the plan only because the quorum was missing for longer than
    // `quorumLossGrace`.
    let plan = wait_for_plan(&fixture).await?;
    fixture.progress.print(format_args!("the plan: {}", text_field(&plan, "summary")?));
    ensure!(plan["type"] == "NewEpoch" && plan["survivor"]["pod"] == "orders-0", "{plan}");
    for node in &disconnected {
        node.reconnect()?;
    }
    for node in &disconnected {
        cluster.wait_node(node.name(), true, SOON).await?;
    }
    wait_until("all members are ready and the plan is withdrawn", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let withdrawn = store["status"]["remediation"].is_null();
        Ok((withdrawn && ready_reason(&store) == Some("AllMembersReady")).then_some(()))
    })
    .await?;
    let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
    let status = &store["status"];
    ensure!(status["remediated"].is_null() && status["epoch"] != 2, "{status}");
    verify(&client, &ledger).await?;
    Ok(())
}

pub async fn stale_volume_is_fenced_and_healed_after_approval(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    fixture.ready_store_apart("orders", 1).await?;
    let (client, endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "before", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    drop((client, endpoint));
    let (folder, node) = volume_of(&fixture, "orders-0").await?;
    hibernate(&fixture).await?;
    let copy = tempfile::tempdir()?;
    run("cp", &["--archive", &contents_of(&folder), &copy.path().display().to_string()])?;

    patch_store(&fixture, r#"{"spec":{"hibernate":false,"replicas":3}}"#).await?;
    fixture.wait_ready("orders").await?;
    let (client, endpoint) = fixture.client("orders").await?;
    let writers = start_writers(&client, &ledger, "since", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    drop((client, endpoint));

    // Replace the volume of the first member by the older copy, while no operator runs and the other members are
    // unreachable. The first member then acts as the sole voter, as in the copied state, and acknowledges events that
    // the other members never receive.
    scale_operators(&fixture, 0).await?;
    fixture.kubernetes.kubectl(&["cordon", &node]).await?;
    fixture.kubectl(&["delete", "pod", "orders-0"]).await?;
    run("find", &[&folder.display().to_string(), "-mindepth", "1", "-delete"])?;
    run("cp", &["--archive", &contents_of(copy.path()), &folder.display().to_string()])?;
    let mut others = Vec::new();
    for pod in fixture.kubernetes.pods(&fixture.namespace, "orders").await? {
        if pod.name_any() != "orders-0" {
            others.push(cluster.node_of(&pod)?);
        }
    }
    for other in &others {
        other.disconnect()?;
    }
    fixture.kubernetes.kubectl(&["uncordon", &node]).await?;
    let stray = Ledger::default();
    wait_until("the member with the stale volume acknowledges an append", READY_LIMIT, || async {
        let Some(client) = client_of_first(&fixture).await? else { return Ok(None) };
        let appended = append(&client, &stray, "stray", Expect::Any, test_event());
        let appended = tokio::time::timeout(std::time::Duration::from_secs(5), appended).await;
        Ok(matches!(appended, Ok(Ok(_))).then_some(()))
    })
    .await?;
    for other in &others {
        other.reconnect()?;
    }
    wait_until("the member with the stale volume is fenced", READY_LIMIT, || async {
        let Some(client) = client_of_first(&fixture).await? else { return Ok(None) };
        let address = client.options().endpoints[0].clone();
        let status = client.status(&address).await;
        Ok(status.is_ok_and(|status| status.fence.is_some()).then_some(()))
    })
    .await?;
    scale_operators(&fixture, 2).await?;

    // The events that only this member acknowledged are discarded only after an approval.
    let plan = wait_for_plan(&fixture).await?;
    fixture.progress.print(format_args!("the plan: {}", text_field(&plan, "summary")?));
    ensure!(plan["type"] == "SetAside" && plan["givenUp"][0]["pod"] == "orders-0", "{plan}");
    approve(&fixture, &text_field(&plan, "nonce")?).await?;
    wait_until("all three members are ready", READY_LIMIT, || async {
        let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let ready = pods.iter().filter(|pod| pod_is_ready(pod)).count() == 3;
        Ok((ready && ready_reason(&store) == Some("AllMembersReady")).then_some(()))
    })
    .await?;
    for pod in fixture.kubernetes.pods(&fixture.namespace, "orders").await? {
        let address = fixture.kubernetes.pod_endpoint(&pod).await?;
        let client = fixture.login("orders").await?.client([address.address()])?;
        verify(&client, &ledger).await.with_context(|| pod.name_any())?;
    }
    ensure!(
        folder.join("aside").is_dir(),
        "the data of the stale volume must be kept in the folder `aside`"
    );
    Ok(())
}

/// Stops all pods of the store.
pub async fn hibernate(fixture: &Fixture) -> Result<()> {
    patch_store(fixture, r#"{"spec":{"hibernate":true}}"#).await?;
    wait_until("all pods are deleted", SOON, || async {
        Ok(fixture.kubernetes.pods(&fixture.namespace, "orders").await?.is_empty().then_some(()))
    })
    .await
}

/// Creates a client of the first pod, if this pod exists and has an address.
async fn client_of_first(fixture: &Fixture) -> Result<Option<Client>> {
    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    let Some(pod) = pods.iter().find(|pod| pod.name_any() == "orders-0") else { return Ok(None) };
    let Ok(address) = fixture.kubernetes.pod_endpoint(pod).await else { return Ok(None) };
    Ok(Some(fixture.login("orders").await?.client([address.address()])?))
}

/// An event of a type that the writers do not use.
fn test_event() -> NewEvent {
    NewEvent {
        event_type: "Tested".to_owned(),
        data: b"{}".to_vec().into(),
        data_content_type: "application/json".to_owned(),
        ..NewEvent::default()
    }
}

/// Waits until the operator has proposed a remediation plan, and returns it.
pub async fn wait_for_plan(fixture: &Fixture) -> Result<Value> {
    wait_until("the status has a remediation plan", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let shown = store["status"]["remediation"].clone();
        Ok((ready_reason(&store) == Some("ApprovalNeeded") && !shown.is_null()).then_some(shown))
    })
    .await
}

async fn approve(fixture: &Fixture, nonce: &str) -> Result<()> {
    let change = serde_json::json!({ "spec": { "remediation": { "approve": nonce } } });
    patch_store(fixture, &change.to_string()).await
}

fn text_field(object: &Value, field: &str) -> Result<String> {
    object[field].as_str().map(str::to_owned).with_context(|| format!("{field} of {object}"))
}

/// Changes the number of operators. Waits until all have stopped if it is 0.
pub async fn scale_operators(fixture: &Fixture, replicas: u32) -> Result<()> {
    let namespace = "--namespace=reckon-system";
    let replicas_flag = format!("--replicas={replicas}");
    let scale = [namespace, "scale", "deployment", "--all", &replicas_flag];
    fixture.kubernetes.kubectl(&scale).await?;
    if replicas > 0 {
        return Ok(());
    }
    wait_until("all operators have stopped", SOON, || async {
        let pods = [namespace, "get", "pods", "--output=name"];
        Ok(fixture.kubernetes.kubectl(&pods).await?.trim().is_empty().then_some(()))
    })
    .await
}

/// Deletes the volumes of these pods, and waits until the pods have new ones.
pub async fn lose_volumes(fixture: &Fixture, pods: &[String]) -> Result<()> {
    let mut before = Vec::new();
    for pod in pods {
        before.push(claim_uid(fixture, pod).await?.context("the pod has no claim")?);
        fixture.kubectl(&["delete", "pvc", &format!("data-{pod}"), "--wait=false"]).await?;
    }
    // Returns only after the processes of the pods have ended, so that no other member can receive their data later.
    let names: Vec<&str> = pods.iter().map(String::as_str).collect();
    fixture.kubectl(&[&["delete", "pod"], &names[..]].concat()).await?;
    wait_until("the pods have new volumes", READY_LIMIT, || async {
        let mut others = 0;
        for (pod, before) in pods.iter().zip(&before) {
            match claim_uid(fixture, pod).await? {
                Some(now) if now == *before => {}
                Some(_) => others += 1,
                // A StatefulSet creates the claim of a pending pod only when something changes. The pod must stay: its
                // new volume may already have a node, which the other pod could then take.
                None => {
                    let change = format!("changed={}", uuid::Uuid::new_v4());
                    fixture.kubectl(&["annotate", "--overwrite", "pod", pod, &change]).await?;
                }
            }
        }
        Ok((others == pods.len()).then_some(()))
    })
    .await
}

/// Returns the UID of a pod's claim, if the claim exists.
async fn claim_uid(fixture: &Fixture, pod: &str) -> Result<Option<String>> {
    let uid = "--output=jsonpath={.metadata.uid}";
    let claim = format!("data-{pod}");
    let found = fixture.kubectl(&["get", "pvc", &claim, "--ignore-not-found", uid]).await?;
    Ok(Some(found.trim().to_owned()).filter(|uid| !uid.is_empty()))
}

/// Returns the folder of a pod's volume on this machine, and the name of its node.
pub async fn volume_of(fixture: &Fixture, pod: &str) -> Result<(PathBuf, String)> {
    let claim = format!("data-{pod}");
    let name = ["get", "pvc", &claim, "--output=jsonpath={.spec.volumeName}"];
    let name = fixture.kubectl(&name).await?;
    let path = ["get", "pv", name.trim(), "--output=jsonpath={.spec.local.path}"];
    let path = fixture.kubernetes.kubectl(&path).await?;
    let node = fixture.kubectl(&["get", "pod", pod, "--output=jsonpath={.spec.nodeName}"]).await?;
    Ok((PathBuf::from(path.trim()), node.trim().to_owned()))
}

/// The argument with which `cp` copies the contents of a folder.
fn contents_of(folder: &Path) -> String {
    format!("{}/.", folder.display())
}

fn run(program: &str, arguments: &[&str]) -> Result<()> {
    let status = Command::new(program).args(arguments).status()?;
    ensure!(status.success(), "{program} {} failed", arguments.join(" "));
    Ok(())
}

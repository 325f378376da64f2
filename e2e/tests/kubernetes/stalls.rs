//! Tests members that are cut off from their peers, while clients, the kubelet and the operator still reach them.

use std::{sync::Arc, time::Instant};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use reckon_api::{Client, client::Options, v1};
use reckon_e2e::{
    application,
    cluster::Node,
    kubernetes::pod_is_ready,
    wait::wait_until,
    workload::{Ledger, RunningConsumer, is_user_event, read_everything, start_writers, verify},
};

use crate::{
    failures::{leader, report_append_gap, wait_for_appends},
    security::wait_for_security,
    suite::{Fixture, SOON, manifest},
};

const APPENDS: u64 = 50;

pub async fn applications_continue_past_cut_off_members(fixture: Arc<Fixture>) -> Result<()> {
    fixture.local_cluster()?;
    let (kubernetes, namespace) = (&fixture.kubernetes, &fixture.namespace);
    let settings = format!(
        "  scheduling:\n    antiAffinity: Required\n  access:\n    \
         grants: [{{to: {{serviceAccount: {namespace}/default}}, can: ['*'], scopes: ['*']}}]\n"
    );
    kubernetes.apply(namespace, &manifest("orders", 3, &settings))?;
    fixture.wait_ready("orders").await?;
    wait_for_security(&fixture, "Enforced").await?;
    kubernetes.apply(namespace, &application::pod("checkout", "orders", &["watch"]).to_string())?;
    fixture.kubectl(&["wait", "--for=condition=Ready", "pod/checkout", "--timeout=90s"]).await?;
    let sidecar = kubernetes.loopback_endpoint(namespace, "checkout").await?;
    let (service, _endpoint) = fixture.client("orders").await?;
    let clients =
        [("sidecar", Client::new(Options::new([sidecar.address()]))?), ("service", service)];

    let ledger = Arc::new(Ledger::default());
    for role in ["leader", "follower"] {
        cut_off_one(&fixture, role, &clients, &ledger).await?;
    }
    cut_off_all(&fixture).await?;
    let restarts = "--output=jsonpath={.items[*].status.containerStatuses[*].restartCount}";
    let restarts = fixture.kubectl(&["get", "pods", restarts]).await?;
    ensure!(restarts.split_whitespace().all(|count| count == "0"), "restarts: {restarts}");
    Ok(())
}

/// All appends and deliveries must be complete before the member returns.
async fn cut_off_one(
    fixture: &Fixture,
    role: &str,
    clients: &[(&str, Client)],
    ledger: &Arc<Ledger>,
) -> Result<()> {
    let (mut writers, mut consumers) = (Vec::new(), Vec::new());
    for (way, client) in clients {
        let name = format!("{way}-{role}");
        let selector = Some(v1::Selector { kind: Some(v1::selector::Kind::All(true)) });
        let definition =
            v1::SubscriptionDefinition { name: name.clone(), selector, ..Default::default() };
        client
            .create_subscription(v1::CreateSubscriptionRequest {
                definition: Some(definition),
                ..Default::default()
            })
            .await?;
        consumers.push(RunningConsumer::start(client, &name));
        writers.push(start_writers(client, ledger, &name, 1));
    }
    wait_for_appends(ledger, APPENDS).await?;
    let leader = leader(&clients[0].1.members().await?)?.name.clone();
    let pods = members(fixture).await?;
    let pod = pods.iter().find(|pod| (pod.name_any() == leader) == (role == "leader"));
    let pod = pod.context("no pod has the role")?;
    let (node, since) = (cut_off(fixture, pod, &pods)?, Instant::now());

    let cause = format!("{} cannot advance: it has no contact with a", pod.name_any());
    wait_until("the pod is not ready, and a condition names the cause", SOON, || async {
        let status = &fixture.kubernetes.store(&fixture.namespace, "orders").await?["status"];
        let is_named = status["conditions"].to_string().contains(&cause);
        Ok((is_named && status["membersReady"] == "2/3" && status["readyReplicas"] == 2)
            .then_some(()))
    })
    .await?;
    fixture
        .progress
        .print(format_args!("the {role} has left the Service after {:.1?}", since.elapsed()));
    wait_for_appends(ledger, APPENDS).await?;
    report_append_gap(fixture, &format!("the {role} cut off"), ledger, since);
    for running in writers {
        running.finish().await?;
    }
    for ((way, client), consumer) in clients.iter().zip(consumers) {
        verify(client, ledger).await?;
        let events = read_everything(client).await?;
        let expected: Vec<_> = events.iter().filter(|event| is_user_event(event)).collect();
        let delivered = consumer.finish(&expected, SOON).await?;
        ensure!(delivered.missing == 0, "through the {way}: {delivered:?}");
    }
    node.unblock_outgoing()?;
    fixture.wait_ready("orders").await
}

/// A member that has left the Service returns to it for stale reads when the others lose their majority too.
async fn cut_off_all(fixture: &Fixture) -> Result<()> {
    let pods = members(fixture).await?;
    let mut nodes = Vec::new();
    for (pod, ready) in pods.iter().zip([2, 3]) {
        nodes.push(cut_off(fixture, pod, &pods)?);
        wait_until(&format!("{ready} pods are ready"), SOON, || async {
            let found = members(fixture).await?.iter().filter(|pod| pod_is_ready(pod)).count();
            Ok((found == ready).then_some(()))
        })
        .await?;
    }
    nodes.into_iter().try_for_each(Node::unblock_outgoing)?;
    fixture.wait_ready("orders").await
}

async fn members(fixture: &Fixture) -> Result<Vec<Pod>> {
    fixture.kubernetes.pods(&fixture.namespace, "orders").await
}

/// Drops all packets between one pod and the others. Returns the node that drops them.
fn cut_off<'a>(fixture: &'a Fixture, pod: &Pod, pods: &[Pod]) -> Result<&'a Node> {
    let node = fixture.local_cluster()?.node_of(pod)?;
    let addresses: Vec<_> =
        pods.iter().filter_map(|pod| pod.status.as_ref()?.pod_ip.clone()).collect();
    node.network().block_addresses(&addresses)?;
    Ok(node)
}

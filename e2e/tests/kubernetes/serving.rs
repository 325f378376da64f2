//! Tests a store without failures: it becomes ready, and each of its pods serves requests.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use reckon_api::{
    Client,
    client::{Expect, NodeChannel, Options},
    v1::{NewEvent, ReadRequest},
};
use reckon_e2e::{
    images::VERSION, kubernetes::OPERATOR_NAMESPACE, progress::Size, wait::wait_until,
};
use serde_json::json;
use tonic_reflection::pb::v1::{
    ServerReflectionRequest, server_reflection_client::ServerReflectionClient,
    server_reflection_request::MessageRequest, server_reflection_response::MessageResponse,
};

use crate::suite::{Fixture, SOON, Unsupported};

/// The services that gRPC reflection must list.
const SERVICES: [&str; 20] = [
    "grpc.health.v1.Health",
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
    "reckon.v1.Aggregates",
    "reckon.v1.Archives",
    "reckon.v1.Backups",
    "reckon.v1.Causation",
    "reckon.v1.Changes",
    "reckon.v1.Cluster",
    "reckon.v1.Health",
    "reckon.v1.Keys",
    "reckon.v1.Links",
    "reckon.v1.Multiplexer",
    "reckon.v1.Scavenge",
    "reckon.v1.Schemas",
    "reckon.v1.Security",
    "reckon.v1.Snapshots",
    "reckon.v1.Streams",
    "reckon.v1.Subscriptions",
    "reckon.v1.Transfer",
];

pub async fn every_pod_of_a_ready_store_serves_requests(fixture: Arc<Fixture>) -> Result<()> {
    fixture.apply_store("orders", 3)?;
    // Wait right after the store is created, because `kubectl wait` fails if the resource has no status yet.
    fixture
        .kubectl(&["wait", "--for=condition=Ready", "eventstore/orders", "--timeout=180s"])
        .await?;
    fixture.wait_ready("orders").await?;
    let table = fixture.kubectl(&["get", "evs"]).await?;
    fixture.progress.print(format_args!("kubectl get evs\n{table}"));
    ensure!(
        table.contains("3/3") && table.contains("orders-"),
        "the table must show the ready members and the leader: {table}"
    );

    let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
    ensure!(pods.len() == 3, "there are {} pods", pods.len());
    let login = fixture.login("orders").await?;
    let mut clients = Vec::new();
    for pod in &pods {
        let endpoint = fixture.kubernetes.pod_endpoint(pod).await?;
        clients.push((login.client([endpoint.address()])?, endpoint));
    }
    for (number, (client, _)) in clients.iter().enumerate() {
        let event = NewEvent {
            event_type: "Placed".into(),
            data: format!("{{\"through\": {number}}}").into_bytes().into(),
            data_content_type: "application/json".into(),
            ..NewEvent::default()
        };
        let expected = match number {
            0 => Expect::NoStream,
            number => Expect::Version(number as u64 - 1),
        };
        client.append_to("order-1", expected, vec![event]).await?;
    }
    let mut seen = Vec::new();
    for (client, endpoint) in &clients {
        let request = ReadRequest { stream_id: "order-1".into(), ..ReadRequest::default() };
        let events: Vec<_> = client.read(request).await?.try_collect().await?;
        ensure!(events.len() == 3, "{} shows {} events", endpoint.address(), events.len());
        seen.push(events);
        let listed = services(client.channel(endpoint.address())?).await?;
        for service in SERVICES {
            ensure!(listed.iter().any(|it| it == service), "{service} is not in {listed:?}");
        }
        ensure!(
            listed.len() == SERVICES.len(),
            "the node must serve exactly {SERVICES:?}, but serves {listed:?}"
        );
    }
    ensure!(seen.iter().all(|events| *events == seen[0]), "the pods return different events");
    Ok(())
}

/// The same as `docker run IMAGE dev`: the container must accept clients from outside and own its data folder.
pub async fn dev_container_accepts_clients(fixture: Arc<Fixture>) -> Result<()> {
    let container =
        json!({ "name": "store", "image": format!("reckon.dev/node:{VERSION}"), "args": ["dev"] });
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": "dev" },
        "spec": { "containers": [container] },
    });
    fixture.kubernetes.apply(&fixture.namespace, &pod.to_string())?;
    fixture.kubectl(&["wait", "--for=condition=Ready", "pod/dev", "--timeout=60s"]).await?;
    let pods: Api<Pod> = Api::namespaced(fixture.kubernetes.client(), &fixture.namespace);
    let endpoint = fixture.kubernetes.pod_endpoint(&pods.get("dev").await?).await?;
    let client = Client::new(Options::new([endpoint.address()]))?;
    wait_until("the container accepts an append", SOON, || async {
        let event =
            NewEvent { event_type: "Placed".into(), data: "{}".into(), ..NewEvent::default() };
        client.append_to("order-1", Expect::Any, vec![event]).await?;
        Ok(Some(()))
    })
    .await
}

pub async fn idle_nodes_and_operators_use_little_memory(fixture: Arc<Fixture>) -> Result<()> {
    let cluster = fixture
        .kubernetes
        .local()
        .ok_or(Unsupported("the memory of pods can be read only in a local cluster"))?;
    fixture.ready_store("idle", 3).await?;
    let mut pods = fixture.kubernetes.pods(&fixture.namespace, "idle").await?;
    let operators: Api<Pod> = Api::namespaced(fixture.kubernetes.client(), OPERATOR_NAMESPACE);
    pods.extend(operators.list(&ListParams::default()).await?.items);
    for pod in &pods {
        let uid = pod.uid().context("a pod has no UID")?;
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
        let container = statuses
            .and_then(|statuses| statuses.first()?.container_id.as_deref()?.split("//").nth(1))
            .context("a container has no id")?;
        let used = cluster
            .node(node.context("a pod is not scheduled")?)?
            .container_memory(&uid, container)?;
        fixture.progress.print(format_args!("idle memory of {}: {}", pod.name_any(), Size(used)));
        let limit = if pod.name_any().starts_with("idle-") { 50 } else { 40 };
        ensure!(used < limit << 20, "{} uses {}", pod.name_any(), Size(used));
    }
    Ok(())
}

/// Returns the services that a node lists by gRPC reflection.
async fn services(channel: NodeChannel) -> Result<Vec<String>> {
    let mut client = ServerReflectionClient::new(channel);
    let request = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut answers =
        client.server_reflection_info(futures::stream::iter([request])).await?.into_inner();
    let answer = answers.next().await.context("reflection sent no answer")??;
    match answer.message_response {
        Some(MessageResponse::ListServicesResponse(list)) => {
            Ok(list.service.into_iter().map(|service| service.name).collect())
        }
        other => anyhow::bail!("reflection answered {other:?}"),
    }
}

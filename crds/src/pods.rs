//! Labels, names and ports of a store's pods, and the connection to a pod through the API server.
//!
//! The operator creates the pods with these values; the command line finds the pods by them.

use std::collections::BTreeMap;
use std::io;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use tokio::io::{AsyncRead, AsyncWrite};

/// The label with the name of the store that an object belongs to.
pub const LABEL_STORE: &str = "reckon.dev/store";

/// The label with the Raft role of a pod's node: `leader`, `follower`, `learner` or `none`.
pub const LABEL_ROLE: &str = "reckon.dev/role";

/// The label that tells voters (`node`) from read replicas (`read-replica`).
pub const LABEL_COMPONENT: &str = "app.kubernetes.io/component";

/// The container of the pod that runs the node.
pub const NODE_CONTAINER: &str = "node";

/// The port on which nodes serve clients.
pub const PORT_CLIENT: u16 = 7430;

/// The name of the headless Service of a store's nodes.
pub fn peers_service(store: &str) -> String {
    format!("{store}-peers")
}

/// The DNS domain of a store's nodes. The address of a node is `<pod>.<domain>`.
pub fn domain(store: &str, namespace: &str) -> String {
    format!("{}.{namespace}.svc", peers_service(store))
}

/// The name of the `ConfigMap` with the certificates of a store's authority, and of the Secret with its keys.
pub fn authority_name(store: &str) -> String {
    format!("{store}-ca")
}

/// The name of the `ConfigMap`s with the certificates of a store's authority that sidecars mount, in any namespace.
pub fn sidecar_authority_name(store: &str, namespace: &str) -> String {
    format!("reckon-ca.{store}.{namespace}")
}

/// The name of the `ServiceAccount` that has all rights in a store.
pub fn admin_account(store: &str) -> String {
    format!("{store}-admin")
}

/// The audience of tokens for a store.
pub fn audience(namespace: &str, store: &str) -> String {
    format!("reckon://{namespace}/{store}")
}

/// The labels that all pods of a store have, except its read replicas, and no other pod has.
pub fn selector_labels(store: &str) -> BTreeMap<String, String> {
    [
        ("app.kubernetes.io/name", "reckon"),
        ("app.kubernetes.io/instance", store),
        (LABEL_COMPONENT, "node"),
        (LABEL_STORE, store),
    ]
    .into_iter()
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .collect()
}

/// The labels that select the read replicas of a store.
pub fn read_replica_labels(store: &str) -> BTreeMap<String, String> {
    let mut labels = selector_labels(store);
    labels.insert(LABEL_COMPONENT.to_owned(), "read-replica".to_owned());
    labels
}

/// The labels that select the pods of a store together with its read replicas.
pub fn member_labels(store: &str) -> BTreeMap<String, String> {
    let mut labels = selector_labels(store);
    labels.remove(LABEL_COMPONENT);
    labels
}

/// The labels of a store's pods as a selector text, for the scale subresource and for list requests.
pub fn selector_text(store: &str) -> String {
    as_selector_text(&selector_labels(store))
}

/// Labels as a selector text.
pub fn as_selector_text(labels: &BTreeMap<String, String>) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

/// Opens a connection to a port of a pod, through the API server. An idle connection stays open unless the client has
/// an idle timeout.
pub async fn forward(
    pods: &Api<Pod>,
    pod: &str,
    port: u16,
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + Send + use<>> {
    let mut forwarder = pods.portforward(pod, &[port]).await.map_err(io::Error::other)?;
    forwarder.take_stream(port).ok_or_else(|| io::Error::other("the port is not forwarded"))
}

//! The Services and the disruption budget of a store.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    LabelSelector, LabelSelectorRequirement, ObjectMeta,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use reckon_api::proxy::KURRENTDB_PORT;
use reckon_crds::{EventStore, MemberTls, PlainText, pods};

use super::{LABEL_ROLE, Names, PORT_CLIENT, PORT_HTTP, PORT_PEER, metadata, selector_labels};
use crate::store::definitions::awaits_encryption;
use crate::store::plan::Role;

/// No pod has this label, so a Service that selects it has no endpoints.
const LABEL_AWAITS_ENCRYPTION: &str = "reckon.dev/awaits-encryption";

/// The name of a further port of the Services that leads to the client port.
const KURRENTDB: &str = "kurrentdb";

/// The headless Service by which nodes find each other. It also publishes addresses of unready pods, because a node
/// becomes ready only after it has found its peers.
pub fn peers(store: &EventStore) -> Service {
    let mut service = service(
        store,
        Names::peers(&store.name_any()),
        pods::member_labels(&store.name_any()),
        &[("client", PORT_CLIENT), ("peer", PORT_PEER), ("http", PORT_HTTP)],
    );
    let spec = service.spec.get_or_insert_default();
    spec.cluster_ip = Some("None".to_owned());
    spec.publish_not_ready_addresses = Some(true);
    service
}

/// The Service for clients: any ready node, because each node accepts all requests.
pub fn clients(store: &EventStore) -> Service {
    service(store, store.name_any(), selector_for_clients(store), &ports_for_clients(store))
}

/// The Service of the leader, selected by the role label. It only saves clients one hop; nothing depends on it.
pub fn leader(store: &EventStore) -> Service {
    let name = store.name_any();
    let mut labels = selector_for_clients(store);
    labels.insert(LABEL_ROLE.to_owned(), Role::Leader.label().to_owned());
    service(store, Names::leader(&name), labels, &ports_for_clients(store))
}

/// The Service of the ready read replicas.
pub fn read_replicas(store: &EventStore) -> Service {
    let name = store.name_any();
    let mut labels = selector_for_clients(store);
    labels.extend(pods::read_replica_labels(&name));
    service(store, Names::read_replicas(&name), labels, &ports_for_clients(store))
}

fn ports_for_clients(store: &EventStore) -> Vec<(&'static str, i32)> {
    let further = store.spec.serves_kurrentdb().then_some((KURRENTDB, KURRENTDB_PORT.into()));
    [("client", PORT_CLIENT)].into_iter().chain(further).collect()
}

/// Clients must not reach a new store before its encryption rules apply: their events could never be erased.
fn selector_for_clients(store: &EventStore) -> BTreeMap<String, String> {
    let mut labels = selector_labels(&store.name_any());
    if awaits_encryption(store) {
        labels.insert(LABEL_AWAITS_ENCRYPTION.to_owned(), "true".to_owned());
    }
    labels
}

/// The disruption budget: evictions leave at least this many voters. Learners and nodes that have not joined do not
/// count.
pub fn budget(store: &EventStore, available_min: i32) -> PodDisruptionBudget {
    let name = store.name_any();
    let voters = LabelSelectorRequirement {
        key: LABEL_ROLE.to_owned(),
        operator: "In".to_owned(),
        values: Some(vec![Role::Leader.label().to_owned(), Role::Follower.label().to_owned()]),
    };
    PodDisruptionBudget {
        metadata: metadata(store, name.clone()),
        spec: Some(PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(available_min)),
            selector: Some(LabelSelector {
                match_labels: Some(selector_labels(&name)),
                match_expressions: Some(vec![voters]),
            }),
            // With a minimum of 0, the default policy never evicts a pod that is not ready.
            unhealthy_pod_eviction_policy: (available_min == 0).then(|| "AlwaysAllow".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        }),
        ..PodDisruptionBudget::default()
    }
}

/// The protocol that proxies use for a Service. They must pass on connections unchanged that may be plain or use TLS.
fn app_protocol(store: &EventStore, service: &str) -> &'static str {
    let security = store.status.as_ref().and_then(|status| status.security.as_ref());
    match security.filter(|_| service != Names::peers(&store.name_any())) {
        Some(it) if it.plain_text == PlainText::Refused => "https",
        Some(it) if !it.tls && it.members == MemberTls::Accept => "kubernetes.io/h2c",
        _ => "tcp",
    }
}

fn service(
    store: &EventStore,
    name: String,
    selector: BTreeMap<String, String>,
    ports: &[(&str, i32)],
) -> Service {
    let protocol = app_protocol(store, &name);
    let ports = ports
        .iter()
        .map(|(name, port)| ServicePort {
            name: Some((*name).to_owned()),
            port: *port,
            target_port: Some(IntOrString::String(
                if *name == KURRENTDB { "client" } else { name }.to_owned(),
            )),
            protocol: Some("TCP".to_owned()),
            app_protocol: (*name != "http").then(|| protocol.to_owned()),
            ..ServicePort::default()
        })
        .collect();
    let annotations = &store.spec.services.annotations;
    Service {
        metadata: ObjectMeta {
            annotations: Some(annotations.clone()).filter(|map| !map.is_empty()),
            ..metadata(store, name)
        },
        spec: Some(ServiceSpec {
            selector: Some(selector),
            ports: Some(ports),
            ..ServiceSpec::default()
        }),
        ..Service::default()
    }
}

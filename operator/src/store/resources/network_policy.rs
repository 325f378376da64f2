//! The network policy of a store's nodes.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use reckon_crds::EventStore;

use super::{Names, PORT_CLIENT, PORT_HTTP, PORT_PEER, metadata, selector};
use crate::subscription::sink;

/// The ports on which Istio's ambient mode and Linkerd receive the connections of meshed pods, whatever their target
/// port is. Without a mesh, no program listens there.
const TUNNEL_PORTS: [i32; 2] = [15_008, 4_143];

/// The source addresses of the kubelet's probes in Istio's ambient mode.
const AMBIENT_PROBES: [&str; 2] =
    ["169.254.7.127/32", "fd16:9254:7127:1337:ffff:ffff:ffff:ffff/128"];

/// The network policy, if the specification asks for one. It always allows the connections that the store needs:
/// between peers, and from the operator and the sinks to the client port.
pub fn network_policy(store: &EventStore) -> Option<NetworkPolicy> {
    let access = store.spec.network_policy.as_ref()?;
    let name = store.name_any();
    let members = selector(reckon_crds::pods::member_labels(&name));
    let nodes = pods(members.clone());
    let operators = NetworkPolicyPeer {
        // The operator may be installed in any namespace.
        namespace_selector: Some(LabelSelector::default()),
        ..pods(labelled([
            ("app.kubernetes.io/name", "reckon-operator"),
            ("app.kubernetes.io/component", "operator"),
        ]))
    };
    let sinks = pods(labelled(sink::POD_LABELS));
    let clients = match &access.clients {
        None => vec![pods(LabelSelector::default()), operators],
        Some(clients) => clients.iter().cloned().chain([nodes.clone(), operators, sinks]).collect(),
    };
    let mut ingress = vec![
        rule(PORT_PEER, Some(vec![nodes])),
        rule(PORT_CLIENT, Some(clients.clone())),
        rule(PORT_HTTP, access.metrics.clone()),
    ];
    // A tunnel leads to all ports, so it stays closed to pods that may only read metrics.
    ingress.extend(TUNNEL_PORTS.map(|port| rule(port, Some(clients.clone()))));
    if access.metrics.is_some() {
        ingress.push(rule(PORT_HTTP, Some(AMBIENT_PROBES.map(addresses).into())));
    }
    Some(NetworkPolicy {
        metadata: metadata(store, Names::network_policy(&name)),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(members),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(ingress),
            egress: None,
        }),
    })
}

fn rule(port: i32, from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    let port = NetworkPolicyPort {
        port: Some(IntOrString::Int(port)),
        protocol: Some("TCP".to_owned()),
        end_port: None,
    };
    // In a network policy an empty list allows all pods. To allow none, the rule selects a label that no pod has.
    let no_pod = || vec![pods(labelled([("reckon.dev/no-pod", "")]))];
    let from = from.map(|peers| if peers.is_empty() { no_pod() } else { peers });
    NetworkPolicyIngressRule { from, ports: Some(vec![port]) }
}

fn addresses(cidr: &str) -> NetworkPolicyPeer {
    let ip_block = Some(IPBlock { cidr: cidr.to_owned(), except: None });
    NetworkPolicyPeer { ip_block, ..NetworkPolicyPeer::default() }
}

fn pods(selector: LabelSelector) -> NetworkPolicyPeer {
    NetworkPolicyPeer { pod_selector: Some(selector), ..NetworkPolicyPeer::default() }
}

fn labelled<const N: usize>(labels: [(&str, &str); N]) -> LabelSelector {
    let labels = labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
    LabelSelector {
        match_labels: Some(labels.collect::<BTreeMap<_, _>>()),
        ..LabelSelector::default()
    }
}

//! Finds the pods of a store, and connects to them through the API server.

use std::fmt;
use std::io;
use std::net::IpAddr;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, ResourceExt};
use reckon_api::connect::{Stream, Tunnel};
use reckon_crds::pods::{self, PORT_CLIENT};

use super::target::Store;
use crate::failure::Failure;

/// Maps the addresses of nodes to pods, and forwards a port of the pod for each connection.
#[derive(Clone)]
pub struct PodTunnel {
    all: Api<Pod>,
    store: String,
    namespace: String,
}

impl fmt::Debug for PodTunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PodTunnel")
            .field("store", &self.store)
            .field("namespace", &self.namespace)
            .finish_non_exhaustive()
    }
}

impl PodTunnel {
    pub fn new(store: &Store) -> Self {
        Self {
            all: Api::namespaced(store.client.clone(), &store.namespace),
            store: store.name.clone(),
            namespace: store.namespace.clone(),
        }
    }

    /// The addresses of the store's nodes, in the order of the pods' ordinals.
    pub async fn endpoints(&self) -> Result<Vec<String>, Failure> {
        let listed = self.list().await.map_err(Failure::cluster("the pods of the store"))?;
        let mut names: Vec<String> = listed.iter().map(ResourceExt::name_any).collect();
        names.sort_by_key(|name| (ordinal(name), name.clone()));
        if names.is_empty() {
            return Err(no_pods(&self.store, &self.namespace));
        }
        let domain = pods::domain(&self.store, &self.namespace);
        Ok(names.iter().map(|pod| format!("{pod}.{domain}:{PORT_CLIENT}")).collect())
    }

    /// The pods as plain JSON, because the parser of a whole `Pod` is large.
    pub async fn list(&self) -> Result<Vec<DynamicObject>, kube::Error> {
        let client = self.all.clone().into_client();
        let all = Api::namespaced_with(client, &self.namespace, &ApiResource::erase::<Pod>(&()));
        let ours = ListParams::default().labels(&pods::selector_text(&self.store));
        Ok(all.list(&ours).await?.items)
    }

    /// The name of the pod that has this host name or IP address.
    async fn pod(&self, host: &str) -> io::Result<String> {
        if let Some(pod) = parse_pod_host(host, &self.store, &self.namespace) {
            return Ok(pod.to_owned());
        }
        let unknown = || {
            let message = format!("`{host}` is not a pod of the store {}", self.store);
            io::Error::new(io::ErrorKind::NotFound, message)
        };
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let ip: IpAddr = bare.parse().map_err(|_| unknown())?;
        let listed = self.list().await.map_err(io::Error::other)?;
        let found = listed.iter().find(|pod| has_address(pod, ip)).ok_or_else(unknown)?;
        Ok(found.name_any())
    }
}

impl Tunnel for PodTunnel {
    fn open(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let (tunnel, host) = (self.clone(), host.to_owned());
        async move {
            let pod = tunnel.pod(&host).await?;
            let stream = pods::forward(&tunnel.all, &pod, port).await?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        }
        .boxed()
    }
}

/// The error for a store without pods.
pub fn no_pods(store: &str, namespace: &str) -> Failure {
    let message = format!(
        "the EventStore {store} has no pods in the namespace {namespace}: it does not exist, or it \
         is hibernated"
    );
    Failure::Cluster { message, retryable: false }
}

/// The name of the pod in a host name, which is the pod's name alone or in the domain of the store's nodes. Returns
/// `None` for all other hosts, so that the tunnel connects only to this store.
fn parse_pod_host<'a>(host: &'a str, store: &str, namespace: &str) -> Option<&'a str> {
    let (pod, rest) = host.split_once('.').unwrap_or((host, ""));
    let number = pod.strip_prefix(store)?.strip_prefix('-')?;
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    let domain = pods::domain(store, namespace);
    let in_domain = rest.is_empty()
        || rest == pods::peers_service(store)
        || rest.strip_prefix(&*domain).is_some_and(|more| more.is_empty() || more.starts_with('.'));
    (is_number && in_domain).then_some(pod)
}

fn ordinal(pod: &str) -> Option<u32> {
    pod.rsplit_once('-')?.1.parse().ok()
}

fn has_address(pod: &DynamicObject, ip: IpAddr) -> bool {
    let status = &pod.data["status"];
    let all = status["podIPs"].as_array().into_iter().flatten().map(|address| &address["ip"]);
    all.chain([&status["podIP"]]).any(|it| it.as_str().is_some_and(|text| text.parse() == Ok(ip)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hosts_of_this_store_are_accepted() {
        for (host, expected) in [
            ("orders-0.orders-peers.shop.svc", Some("orders-0")),
            ("orders-12.orders-peers.shop.svc.cluster.local", Some("orders-12")),
            ("orders-0.orders-peers", Some("orders-0")),
            ("orders-0", Some("orders-0")),
            ("orders-0.orders-peers.other.svc", None),
            ("orders-0.orders-peers.shop.svcs", None),
            ("orders-0.users-peers.shop.svc", None),
            ("users-0.orders-peers.shop.svc", None),
            ("orders-eu-0.orders-peers.shop.svc", None),
            ("orders-x.orders-peers.shop.svc", None),
            ("orders-.orders-peers.shop.svc", None),
            ("orders", None),
            ("example.com", None),
            ("10.0.0.1", None),
            ("", None),
        ] {
            assert_eq!(parse_pod_host(host, "orders", "shop"), expected, "{host}");
        }
    }
}

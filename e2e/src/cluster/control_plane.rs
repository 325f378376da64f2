//! The control plane: processes of this machine that listen only on the address of the bridge.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    GO_ENVIRONMENT, binaries::Binaries, credentials::Credentials, network::Network, roles,
};
use crate::processes::Processes;

/// The storage class of the volumes that [`super::provisioner`] creates.
pub const STORAGE_CLASS: &str = "local";
/// The name of the provisioner in this storage class.
pub const PROVISIONER: &str = "reckon.dev/local";

/// The DNS domain of Services.
pub const CLUSTER_DOMAIN: &str = "cluster.local";
const API_PORT: u16 = 6443;
const DNS_READY_PORT: u16 = 8181;
const PROXY_HEALTH_PORT: u16 = 10256;

/// The values that every component of a cluster is started with.
#[derive(Clone, Debug)]
pub struct Parts {
    /// The cluster's folder.
    pub folder: PathBuf,
    /// The addresses of the cluster.
    pub network: Network,
    /// The programs of the cluster.
    pub binaries: Binaries,
    /// The credentials for the API server.
    pub credentials: Credentials,
    /// The running processes of the cluster.
    pub processes: Processes,
}

impl Parts {
    fn spawn(&self, name: &str, arguments: &[String]) -> Result<()> {
        let mut command = Command::new(self.binaries.path(name));
        self.processes.spawn(name, command.args(arguments).envs(GO_ENVIRONMENT))
    }

    /// The URL of the API server.
    #[must_use]
    pub fn api_url(&self) -> String {
        format!("https://{}:{API_PORT}", self.network.host())
    }

    /// Starts etcd and the API server.
    pub fn start_api(&self) -> Result<()> {
        let host = self.network.host();
        let client_url = format!("http://{host}:2379");
        let peer_url = format!("http://{host}:2380");
        self.spawn(
            "etcd",
            &[
                format!("--data-dir={}", self.folder.join("etcd").display()),
                // The data of a test cluster need not survive a power failure.
                "--unsafe-no-fsync".into(),
                "--log-level=warn".into(),
                format!("--listen-client-urls={client_url}"),
                format!("--advertise-client-urls={client_url}"),
                format!("--listen-peer-urls={peer_url}"),
                format!("--initial-advertise-peer-urls={peer_url}"),
                format!("--initial-cluster=default={peer_url}"),
            ],
        )?;
        let credentials = &self.credentials;
        self.spawn(
            "kube-apiserver",
            &[
                format!("--etcd-servers={client_url}"),
                format!("--bind-address={host}"),
                format!("--advertise-address={host}"),
                format!("--secure-port={API_PORT}"),
                format!("--cert-dir={}", credentials.server_folder().display()),
                format!("--service-cluster-ip-range={}", self.network.services()),
                "--authorization-mode=Node,RBAC".into(),
                "--enable-admission-plugins=NodeRestriction".into(),
                format!("--token-auth-file={}", credentials.tokens().display()),
                "--allow-privileged".into(),
                format!("--service-account-issuer=https://kubernetes.default.svc.{CLUSTER_DOMAIN}"),
                format!("--service-account-key-file={}", credentials.verifying_key().display()),
                format!(
                    "--service-account-signing-key-file={}",
                    credentials.signing_key().display()
                ),
                // Both cost processor time, and help only large clusters.
                "--enable-priority-and-fairness=false".into(),
                "--feature-gates=APIResponseCompression=false".into(),
                // No DNS server resolves the names of nodes.
                "--kubelet-preferred-address-types=InternalIP".into(),
                // The default is five minutes, which is too long for tests that lose a node.
                "--default-not-ready-toleration-seconds=10".into(),
                "--default-unreachable-toleration-seconds=10".into(),
            ],
        )
    }

    /// Starts the controllers, once the API server is ready.
    pub fn start_controllers(&self) -> Result<()> {
        let (credentials, host) = (&self.credentials, self.network.host());
        self.spawn(
            "kube-controller-manager",
            &[
                format!("--kubeconfig={}", credentials.kubeconfig("controller-manager").display()),
                format!("--bind-address={host}"),
                "--leader-elect=false".into(),
                format!(
                    "--service-account-private-key-file={}",
                    credentials.signing_key().display()
                ),
                format!("--root-ca-file={}", credentials.server_certificate().display()),
                "--use-service-account-credentials".into(),
                // Each controller requests its own token at the start. At the default request rate this takes seconds.
                "--kube-api-qps=300".into(),
                "--kube-api-burst=600".into(),
                format!("--flex-volume-plugin-dir={}", self.folder.join("flex").display()),
                "--node-monitor-period=2s".into(),
                "--node-monitor-grace-period=16s".into(),
            ],
        )?;
        self.spawn(
            "kube-scheduler",
            &[
                format!("--kubeconfig={}", credentials.kubeconfig("scheduler").display()),
                format!("--bind-address={host}"),
                "--leader-elect=false".into(),
            ],
        )?;
        self.processes.spawn("provisioner", &mut roles::provisioner(self)?)
    }

    /// Starts the kube-proxy through which this machine reaches Services. It uses the name of `node`, because
    /// kube-proxy waits until a Node object with its name exists.
    pub fn start_gateway(&self, node: &str) -> Result<()> {
        let config = self.folder.join("gateway-proxy.json");
        write_json(&config, &proxy_configuration(self, node, self.network.gateway()))?;
        self.processes.spawn(
            "gateway",
            Command::new("nsenter")
                .arg(format!("--net=/run/netns/{}", self.network.gateway_namespace()))
                .arg(self.binaries.path("kube-proxy"))
                .arg(format!("--config={}", config.display())),
        )
    }

    /// Starts the DNS server. The [`objects`] must exist, because the server backs off if its first request is refused.
    pub fn start_dns(&self) -> Result<()> {
        let host = self.network.host();
        let corefile = self.folder.join("Corefile");
        let kubeconfig = self.credentials.kubeconfig("dns");
        fs::write(
            &corefile,
            format!(
                ".:53 {{
                bind {host}
                errors
                ready {host}:{DNS_READY_PORT}
                kubernetes {CLUSTER_DOMAIN} in-addr.arpa {{
                    kubeconfig {}
                    pods insecure
                    ttl 1
                }}
                loadbalance
            }}\n",
                kubeconfig.display(),
            ),
        )?;
        self.spawn("coredns", &[format!("-conf={}", corefile.display())])
    }
}

/// The address at which the DNS server reports whether it is ready (`/ready`).
#[must_use]
pub fn dns_health(network: Network) -> SocketAddr {
    SocketAddr::from((network.host(), DNS_READY_PORT))
}

/// The address at which a kube-proxy reports whether it has written its first rules (`/healthz`).
#[must_use]
pub fn proxy_health(address: Ipv4Addr) -> SocketAddr {
    SocketAddr::from((address, PROXY_HEALTH_PORT))
}

/// The configuration of kube-proxy, for a node or the gateway.
#[must_use]
pub fn proxy_configuration(parts: &Parts, node: &str, address: Ipv4Addr) -> Value {
    json!({
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "mode": "nftables",
        "hostnameOverride": node,
        "bindAddress": address,
        "healthzBindAddress": format!("0.0.0.0:{PROXY_HEALTH_PORT}"),
        "clusterCIDR": parts.network.pods(),
        "clientConnection": { "kubeconfig": parts.credentials.kubeconfig("proxy") },
        // Zero: kube-proxy does not change these settings of the machine.
        "conntrack": {
            "maxPerCore": 0, "min": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s",
        },
        "nftables": { "minSyncPeriod": "0s", "syncPeriod": "30s" },
    })
}

/// The objects that every cluster starts with: the DNS Service and the storage class of node-local volumes.
#[must_use]
pub fn objects(network: Network) -> Value {
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": { "name": "system:coredns" },
        "rules": [
            { "apiGroups": [""], "resources": ["services", "pods", "namespaces"], "verbs": ["list", "watch"] },
            { "apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"] },
        ],
    });
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": { "name": "system:coredns" },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "system:coredns" },
        "subjects": [{ "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "system:coredns" }],
    });
    // The Service has no selector, because the DNS server runs outside the cluster. So DNS works after the loss of any
    // node.
    let service = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": { "name": "kube-dns", "namespace": "kube-system" },
        "spec": { "clusterIP": network.dns(), "ports": [
            { "name": "dns", "port": 53, "protocol": "UDP" },
            { "name": "dns-tcp", "port": 53, "protocol": "TCP" },
        ]},
    });
    let slice = json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": "kube-dns-host",
            "namespace": "kube-system",
            "labels": { "kubernetes.io/service-name": "kube-dns" },
        },
        "addressType": "IPv4",
        "ports": [
            { "name": "dns", "port": 53, "protocol": "UDP" },
            { "name": "dns-tcp", "port": 53, "protocol": "TCP" },
        ],
        "endpoints": [{ "addresses": [network.host()], "conditions": { "ready": true } }],
    });
    let class = json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {
            "name": STORAGE_CLASS,
            "annotations": { "storageclass.kubernetes.io/is-default-class": "true" },
        },
        "provisioner": PROVISIONER,
        "volumeBindingMode": "WaitForFirstConsumer",
        "reclaimPolicy": "Delete",
        "allowVolumeExpansion": true,
    });
    json!({ "apiVersion": "v1", "kind": "List", "items": [role, binding, service, slice, class] })
}

/// Writes the configuration of a component as JSON, which is valid YAML.
pub fn write_json(path: &Path, content: &Value) -> Result<()> {
    Ok(fs::write(path, serde_json::to_vec_pretty(content)?)?)
}

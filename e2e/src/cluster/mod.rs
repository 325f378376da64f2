//! A real Kubernetes cluster on one Linux machine, built from source. The control plane runs as ordinary processes.
//! Each node runs in its own namespaces, with its own kubelet, containerd and kube-proxy. The harness records each
//! change of the machine before it is made and undoes all changes afterwards. This module does not depend on Reckon.

mod binaries;
mod cgroups;
mod control_plane;
mod credentials;
pub mod fingerprint;
mod guardian;
mod journal;
mod machine;
mod network;
mod node;
mod node_init;
mod oldest_api;
mod provisioner;
pub mod requirements;
pub mod roles;

use std::{
    env, fmt, fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, bail};
use k8s_openapi::api::core::v1::{Node as KubernetesNode, Pod, ServiceAccount};
use kube::{
    Api, Client, Config, ResourceExt,
    api::ListParams,
    config::{KubeConfigOptions, Kubeconfig},
};

pub use self::{
    binaries::Binaries,
    control_plane::PROVISIONER,
    machine::Machine,
    network::CLUSTERS_MAX,
    node::{Node, PAUSE_IMAGE},
    oldest_api::OldestApi,
};
use self::{
    control_plane::{Parts, dns_health, objects, proxy_health},
    credentials::Credentials,
    journal::Journal,
    network::Network,
};
use crate::{
    command::{run_async, run_with_input},
    oci::Image,
    processes::Processes,
    progress::Progress,
    wait::{answers_ok, wait_until},
};

/// Limit for each step of the start, for a busy machine.
const STEP_LIMIT: Duration = Duration::from_mins(2);

/// The environment of Go programs. Fewer collections of garbage and fewer threads save processor time.
pub const GO_ENVIRONMENT: [(&str, &str); 2] = [("GOGC", "300"), ("GOMAXPROCS", "1")];

/// The number of last log lines of a failed component that an error shows.
const LOG_LINES_SHOWN: usize = 12;

/// A running cluster. It is removed with its [`Machine`].
pub struct Cluster {
    parts: Parts,
    nodes: Vec<Node>,
    client: Client,
    machine: Arc<Machine>,
}

impl Cluster {
    /// Starts a cluster of `count` nodes. `index` must be below [`CLUSTERS_MAX`], and unique on this machine.
    pub async fn up(
        machine: Arc<Machine>,
        index: usize,
        count: usize,
        progress: Progress,
    ) -> Result<Self> {
        let (network, folder) = (Network::at(index), machine.cache.cluster(index));
        let parts = Parts {
            credentials: Credentials::of(&folder),
            processes: Processes::of(&folder),
            binaries: machine.binaries.clone(),
            network,
            folder,
        };
        let nodes: Vec<Node> =
            network.nodes(count)?.into_iter().map(|node| Node::new(node, parts.clone())).collect();
        let journal = machine::journal(&machine.cache);
        let started = start_components(&parts, &nodes, &journal, progress).await;
        let client = started.with_context(|| describe_failure(&parts.processes))?;
        Ok(Self { parts, nodes, client, machine })
    }

    /// Keeps the cluster running after this process has ended.
    pub fn leave_running(self) {
        self.machine.leave_running();
    }

    /// The address of this machine in the network of the nodes. Pods can reach it too.
    #[must_use]
    pub fn machine_address(&self) -> Ipv4Addr {
        self.parts.network.host()
    }

    /// A client with the rights of an administrator.
    #[must_use]
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// The path of the kubeconfig with the rights of an administrator.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.parts.credentials.kubeconfig("admin")
    }

    /// The path of a program that was built with the cluster, such as `kubectl` or `helm`.
    #[must_use]
    pub fn program(&self, name: &str) -> PathBuf {
        self.parts.binaries.path(name)
    }

    /// Starts a program with the rights of an administrator, until the cluster is removed. It runs in the network
    /// namespace of the gateway, so its ports are not open on this machine, and it has its own home folder.
    pub fn start_beside(&self, name: &str, program: &Command) -> Result<()> {
        let home = self.parts.folder.join("beside").join(name);
        fs::create_dir_all(&home)?;
        let path = format!("{}:{}", self.parts.binaries.folder().display(), env::var("PATH")?);
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.parts.network.gateway_namespace()))
            .arg(program.get_program())
            .args(program.get_args())
            .current_dir(&home)
            .env_clear()
            .envs(GO_ENVIRONMENT)
            .envs([("HOME", &home), ("TMPDIR", &home), ("KUBECONFIG", &self.kubeconfig())])
            .env("PATH", path)
            .envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))));
        self.parts.processes.spawn(name, &mut command)
    }

    /// All nodes.
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The node of this name.
    pub fn node(&self, name: &str) -> Result<&Node> {
        self.nodes
            .iter()
            .find(|node| node.name() == name)
            .with_context(|| format!("there is no node {name}"))
    }

    /// The node on which a pod is scheduled.
    pub fn node_of(&self, pod: &Pod) -> Result<&Node> {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        self.node(
            node.with_context(|| format!("pod {} is not scheduled on a node", pod.name_any()))?,
        )
    }

    /// Imports the images of an OCI archive on every node.
    pub async fn load(&self, archive: &Path) -> Result<()> {
        futures::future::try_join_all(self.nodes.iter().map(|node| node.load(archive))).await?;
        Ok(())
    }

    /// Drains a node: makes it unschedulable and evicts its pods, as far as disruption budgets allow within `limit`.
    pub async fn drain(&self, node: &str, limit: Duration) -> Result<()> {
        let limit = format!("--timeout={}s", limit.as_secs());
        self.kubectl(&["drain", node, "--ignore-daemonsets", "--delete-emptydir-data", &limit])
            .await
            .map(drop)
    }

    /// Makes a drained node schedulable again.
    pub async fn uncordon(&self, node: &str) -> Result<()> {
        self.kubectl(&["uncordon", node]).await.map(drop)
    }

    /// Waits until Kubernetes reports the node as ready, or as not ready if `ready` is false.
    pub async fn wait_node(&self, node: &str, ready: bool, limit: Duration) -> Result<()> {
        let nodes: Api<KubernetesNode> = Api::all(self.client());
        let condition = format!("node {node} is {}", if ready { "ready" } else { "not ready" });
        wait_until(&condition, limit, || async {
            Ok((is_ready(&nodes.get(node).await?) == ready).then_some(()))
        })
        .await
    }

    async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let mut command = tokio::process::Command::new(self.program("kubectl"));
        run_async(command.arg("--kubeconfig").arg(self.kubeconfig()).args(arguments)).await
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Cluster")
            .field("folder", &self.parts.folder)
            .finish_non_exhaustive()
    }
}

async fn start_components(
    parts: &Parts,
    nodes: &[Node],
    journal: &Journal,
    progress: Progress,
) -> Result<Client> {
    progress.print(format_args!("starting a cluster of {} nodes", nodes.len()));
    let folder = &parts.folder;
    fs::create_dir_all(node::images(folder))?;
    fs::create_dir_all(folder.join("log"))?;
    let networks: Vec<_> = nodes.iter().map(|node| node.network().clone()).collect();
    network::create(journal, parts.network, &networks)?;
    parts.credentials.make(&parts.api_url(), &networks)?;
    parts.start_api()?;

    Image {
        reference: node::PAUSE_IMAGE.into(),
        files: vec![(parts.binaries.path("pause"), "pause".into())],
        folders: Vec::new(),
        entrypoint: vec!["/pause".into()],
        environment: Vec::new(),
        user: 65535,
    }
    .write(&node::images(folder).join("pause.tar"))?;
    // The nodes start while the API server starts.
    for node in nodes {
        node.configure()?;
        node.start()?;
    }

    let kubeconfig = parts.credentials.kubeconfig("admin");
    let client = wait_until("the API server is ready", STEP_LIMIT, || async {
        if !parts.processes.alive("kube-apiserver") {
            bail!("the API server has ended");
        }
        let client = connect(&kubeconfig, None).await?;
        let ready = client.request_text(http::Request::get("/readyz").body(Vec::new())?).await?;
        Ok((ready == "ok").then_some(client))
    })
    .await?;
    fs::write(node::api_ready(folder), "")?;
    parts.start_controllers()?;
    parts.start_gateway(nodes[0].name())?;
    let mut kubectl = Command::new(parts.binaries.path("kubectl"));
    kubectl.arg("--kubeconfig").arg(&kubeconfig).args(["create", "--filename=-"]);
    run_with_input(&mut kubectl, &objects(parts.network).to_string())?;
    parts.start_dns()?;
    progress.print("API server ready");

    let registered: Api<KubernetesNode> = Api::all(client.clone());
    wait_until("all nodes are ready", STEP_LIMIT, || async {
        let listed = registered.list(&ListParams::default()).await?;
        Ok((listed.items.iter().filter(|node| is_ready(node)).count() == nodes.len()).then_some(()))
    })
    .await?;
    let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), "default");
    wait_until("the default service account exists", STEP_LIMIT, || async {
        Ok(accounts.get_opt("default").await?)
    })
    .await?;
    wait_until("the DNS server is ready", STEP_LIMIT, || async {
        Ok(answers_ok(dns_health(parts.network), "/ready").then_some(()))
    })
    .await?;
    for address in networks.iter().map(|it| it.address).chain([parts.network.gateway()]) {
        wait_until("kube-proxy is ready on every node", STEP_LIMIT, || async move {
            Ok(answers_ok(proxy_health(address), "/healthz").then_some(()))
        })
        .await?;
    }
    progress.print(format_args!("{} nodes ready", nodes.len()));
    Ok(client)
}

/// Creates a client from a kubeconfig, for the named context or else its current context.
pub async fn connect(kubeconfig: &Path, context: Option<&str>) -> Result<Client> {
    let options = KubeConfigOptions { context: context.map(str::to_owned), ..Default::default() };
    let read = Kubeconfig::read_from(kubeconfig)?;
    Ok(Client::try_from(Config::from_custom_kubeconfig(read, &options).await?)?)
}

fn is_ready(node: &KubernetesNode) -> bool {
    let conditions = node.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.is_some_and(|conditions| {
        conditions.iter().any(|it| it.type_ == "Ready" && it.status == "True")
    })
}

/// Describes why a cluster did not start, with the last log lines of all components that have ended.
fn describe_failure(processes: &Processes) -> String {
    let mut text = String::from("the cluster did not start");
    for name in ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "coredns"] {
        let log = fs::read_to_string(processes.log(name)).unwrap_or_default();
        if !log.is_empty() && !processes.alive(name) {
            let lines: Vec<&str> = log.lines().collect();
            let shown = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
            text += "\n";
            text += name;
            text += " has ended:\n";
            text += &shown.join("\n");
        }
    }
    text
}

//! The Kubernetes cluster that Reckon runs in. A *local* cluster is started by the harness, an *existing* one is
//! selected by a context of the kubeconfig. Both have the same functions, except those of [`Kubernetes::local`], such
//! as crashing a node.

use std::{
    env,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    process::Command,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
    config::{KubeConfigOptions, Kubeconfig},
    core::GroupVersionKind,
};
use reckon_e2e_launcher::CONTEXT_VARIABLE;
use serde_json::Value;
use tokio::net::TcpListener;

use crate::{
    cache::Cache,
    cluster::{Cluster, GO_ENVIRONMENT, Machine, requirements},
    command::{run_async, run_with_input},
    images::{Built, VERSION, workspace},
    progress::{Progress, Size},
    wait::wait_until,
};

/// The environment variable that makes tests fail without a Kubernetes cluster, if its value is `require`.
pub const REQUIRE_VARIABLE: &str = "RECKON_E2E";

/// The number of nodes of a local cluster: enough for a store of three members, one on each node.
pub const NODES: usize = 3;

/// The client port of the nodes of a store.
pub const CLIENT_PORT: u16 = 7430;

/// The label that names a pod's store.
pub const STORE_LABEL: &str = "reckon.dev/store";

/// The namespace of the operator.
pub const OPERATOR_NAMESPACE: &str = "reckon-system";

/// Timeout of helm. It includes the time in which an existing cluster pulls the images.
const HELM_TIMEOUT: &str = "--timeout=180s";

/// A Kubernetes cluster with the tools to use it.
#[derive(Debug)]
pub struct Kubernetes {
    access: Access,
    /// The local cluster, if it is one. The last field, so that it is dropped after all others.
    local: Option<Cluster>,
}

struct Access {
    client: Client,
    kubectl: PathBuf,
    helm: PathBuf,
    /// The flags that select the cluster, for kubectl and for helm.
    kubectl_flags: Vec<String>,
    helm_flags: Vec<String>,
    /// The context of an existing cluster.
    context: Option<String>,
}

impl std::fmt::Debug for Access {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Access").field("kubectl", &self.kubectl).finish_non_exhaustive()
    }
}

/// The result of [`Kubernetes::open`].
#[derive(Debug)]
pub enum Found {
    /// A cluster that can be used.
    Kubernetes(Box<Kubernetes>),
    /// No cluster can be used, with the reason in one line.
    Unavailable(String),
}

/// The context in `RECKON_E2E_CONTEXT`, if it is set.
#[must_use]
pub fn context_from_environment() -> Option<String> {
    env::var(CONTEXT_VARIABLE).ok().filter(|context| !context.is_empty())
}

impl Kubernetes {
    /// Connects to the cluster of `context`, or else starts a local cluster.
    pub async fn open(context: Option<&str>, progress: Progress) -> Result<Found> {
        if let Some(context) = context {
            return Ok(Found::Kubernetes(Box::new(Self::connect_existing(context).await?)));
        }
        let cache = Cache::locate()?;
        // Remove the earlier cluster first, because its routes would make the check of the machine fail.
        if Machine::remove_clusters(&cache, progress)? {
            progress.print("removed the cluster of an earlier run");
        }
        if let Some(reason) = requirements::install(&cache, 1, progress)? {
            return Ok(Found::Unavailable(reason));
        }
        let machine = Machine::prepare(&cache, progress).await?;
        Ok(Found::Kubernetes(Box::new(Self::start_local(machine, 0, progress).await?)))
    }

    /// Starts the local cluster with this index.
    pub async fn start_local(
        machine: Arc<Machine>,
        index: usize,
        progress: Progress,
    ) -> Result<Self> {
        let cluster = Cluster::up(machine, index, NODES, progress).await?;
        let kubeconfig = format!("--kubeconfig={}", cluster.kubeconfig().display());
        let access = Access {
            client: cluster.client(),
            kubectl: cluster.program("kubectl"),
            helm: cluster.program("helm"),
            kubectl_flags: vec![kubeconfig.clone()],
            helm_flags: vec![kubeconfig],
            context: None,
        };
        Ok(Self { access, local: Some(cluster) })
    }

    /// Connects to the cluster of a context in the kubeconfig.
    pub async fn connect_existing(context: &str) -> Result<Self> {
        let options = KubeConfigOptions { context: Some(context.to_owned()), ..Default::default() };
        let read = Kubeconfig::read()
            .context("cannot read the kubeconfig: set KUBECONFIG or create ~/.kube/config")?;
        let config = kube::Config::from_custom_kubeconfig(read, &options).await?;
        let access = Access {
            client: Client::try_from(config)?,
            kubectl: "kubectl".into(),
            helm: "helm".into(),
            kubectl_flags: vec![format!("--context={context}")],
            helm_flags: vec![format!("--kube-context={context}")],
            context: Some(context.to_owned()),
        };
        Ok(Self { access, local: None })
    }

    /// The local cluster, if this is one.
    #[must_use]
    pub fn local(&self) -> Option<&Cluster> {
        self.local.as_ref()
    }

    /// The context of an existing cluster.
    #[must_use]
    pub fn context(&self) -> Option<&str> {
        self.access.context.as_deref()
    }

    /// Keeps a local cluster running after this process has ended.
    pub fn leave_running(self) {
        if let Some(cluster) = self.local {
            cluster.leave_running();
        }
    }

    /// A client with the rights of the kubeconfig.
    #[must_use]
    pub fn client(&self) -> Client {
        self.access.client.clone()
    }

    /// The command line with which a user calls `kubectl` for this cluster.
    #[must_use]
    pub fn kubectl_command_line(&self) -> String {
        let flags = self.access.kubectl_flags.join(" ");
        format!("{} {flags}", self.access.kubectl.display())
    }

    /// Runs `kubectl`.
    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        run_async(self.kubectl_command().args(arguments)).await
    }

    /// `kubectl` with the flags for this cluster, for callers that need its standard input.
    #[must_use]
    pub fn kubectl_command(&self) -> tokio::process::Command {
        let mut command = tokio::process::Command::new(&self.access.kubectl);
        command.envs(GO_ENVIRONMENT).args(&self.access.kubectl_flags);
        command
    }

    /// Runs `helm`.
    pub async fn helm(&self, arguments: &[&str]) -> Result<String> {
        let mut command = tokio::process::Command::new(&self.access.helm);
        run_async(command.envs(GO_ENVIRONMENT).args(&self.access.helm_flags).args(arguments)).await
    }

    /// Applies a manifest. An error contains the message of the API server.
    pub fn apply(&self, namespace: &str, manifest: &str) -> Result<String> {
        let mut command = Command::new(&self.access.kubectl);
        command
            .envs(GO_ENVIRONMENT)
            .args(&self.access.kubectl_flags)
            .args(["--namespace", namespace]);
        run_with_input(command.args(["apply", "--filename=-"]), manifest)
    }

    /// Loads images into a local cluster. An existing cluster must pull them itself.
    pub async fn load_images(&self, images: &[Built], progress: Progress) -> Result<()> {
        let Some(cluster) = &self.local else {
            progress.print("no images are built: the existing cluster must be able to pull the images of Reckon");
            return Ok(());
        };
        for image in images {
            cluster.load(&image.archive).await?;
            progress.print(format_args!("image {}: {}", image.reference, Size(image.size_bytes)));
        }
        Ok(())
    }

    /// Installs or upgrades both charts, and waits until the operator is ready. The charts are packaged first, so that
    /// they cannot depend on other files of the repository.
    pub async fn install(&self, progress: Progress) -> Result<()> {
        let charts = workspace().join("charts");
        let folder = tempfile::tempdir()?;
        let destination = format!("--destination={}", folder.path().display());
        for chart in ["reckon-crds", "reckon"] {
            progress.print(format_args!("helm install {chart}"));
            self.helm(&["package", &charts.join(chart).to_string_lossy(), &destination]).await?;
            let package = folder.path().join(format!("{chart}-{VERSION}.tgz"));
            let path = package.display().to_string();
            let namespace = format!("--namespace={OPERATOR_NAMESPACE}");
            self.helm(&[
                "upgrade",
                "--install",
                chart,
                &path,
                &namespace,
                "--create-namespace",
                "--wait",
                HELM_TIMEOUT,
            ])
            .await?;
        }
        Ok(())
    }

    /// Installs the custom resource definitions in these files or folders, and waits until they are served.
    pub async fn install_types(&self, paths: &[PathBuf]) -> Result<()> {
        // Server-side, because the definitions are too large for the annotation of a client-side apply.
        for step in [["apply", "--server-side"], ["wait", "--for=condition=Established"]] {
            let files = paths.iter().map(|path| format!("--filename={}", path.display()));
            run_async(self.kubectl_command().args(step).args(files)).await?;
        }
        Ok(())
    }

    /// Lists the objects of a custom type in all namespaces.
    pub async fn list(&self, api_version: &str, plural: &str) -> Result<Vec<Value>> {
        let request = http::Request::get(format!("/apis/{api_version}/{plural}"));
        let mut list: Value = self.client().request(request.body(Vec::new())?).await?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    /// Reads an `EventStore` from the API server.
    pub async fn store(&self, namespace: &str, name: &str) -> Result<Value> {
        self.read_resource("EventStore", "eventstores", namespace, name).await
    }

    /// Reads a `Subscription` from the API server.
    pub async fn subscription(&self, namespace: &str, name: &str) -> Result<Value> {
        self.read_resource("Subscription", "subscriptions", namespace, name).await
    }

    async fn read_resource(
        &self,
        kind: &str,
        plural: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Value> {
        let kind = GroupVersionKind::gvk("reckon.dev", "v1alpha1", kind);
        let resource = ApiResource::from_gvk_with_plural(&kind, plural);
        let objects: Api<DynamicObject> = Api::namespaced_with(self.client(), namespace, &resource);
        Ok(serde_json::to_value(objects.get(name).await?)?)
    }

    /// Waits until the store is ready with all its members. Ignores conditions of an older specification.
    pub async fn wait_ready(&self, namespace: &str, name: &str, limit: Duration) -> Result<()> {
        wait_until(&format!("store {namespace}/{name} is ready"), limit, || async {
            let store = self.store(namespace, name).await?;
            let wanted = store["spec"]["replicas"].as_u64().unwrap_or_default();
            let all = store["status"]["membersReady"] == format!("{wanted}/{wanted}");
            if is_ready(&store) && all {
                return Ok(Some(()));
            }
            anyhow::bail!("the status of the store is {}", store["status"])
        })
        .await
    }

    /// Waits until the store has the current definition of the subscription. If the subscription has a sink, waits
    /// until the pods of the sink are ready too.
    pub async fn wait_subscribed(
        &self,
        namespace: &str,
        name: &str,
        limit: Duration,
    ) -> Result<()> {
        wait_until(&format!("subscription {namespace}/{name} is ready"), limit, || async {
            let subscription = self.subscription(namespace, name).await?;
            if is_ready(&subscription) {
                return Ok(Some(()));
            }
            anyhow::bail!("the status of the subscription is {}", subscription["status"])
        })
        .await
    }

    /// The pods of a store, sorted by name.
    pub async fn pods(&self, namespace: &str, store: &str) -> Result<Vec<Pod>> {
        let pods: Api<Pod> = Api::namespaced(self.client(), namespace);
        let selected = ListParams::default().labels(&format!("{STORE_LABEL}={store}"));
        let mut pods = pods.list(&selected).await?.items;
        pods.sort_by_key(ResourceExt::name_any);
        Ok(pods)
    }

    /// Kills a pod: deletes it without a grace period, and does not wait until it has ended.
    pub async fn kill_pod(&self, namespace: &str, pod: &str) -> Result<()> {
        self.kubectl(&[
            "--namespace",
            namespace,
            "delete",
            "pod",
            pod,
            "--force",
            "--grace-period=0",
            "--wait=false",
        ])
        .await
        .map(drop)
    }

    /// Returns an address of the store's client Service that this process can reach.
    pub async fn endpoint(&self, namespace: &str, store: &str) -> Result<Endpoint> {
        if self.local.is_none() {
            let selected = ListParams::default().labels(&format!("{STORE_LABEL}={store}"));
            return self.tunnel(namespace, selected).await;
        }
        let services: Api<Service> = Api::namespaced(self.client(), namespace);
        let address =
            wait_until("the client Service has an address", Duration::from_secs(30), || async {
                let service = services.get_opt(store).await?;
                Ok(service.and_then(|service| service.spec?.cluster_ip))
            })
            .await?;
        Endpoint::direct(&address)
    }

    /// Returns an address of a pod that this process can reach.
    pub async fn pod_endpoint(&self, pod: &Pod) -> Result<Endpoint> {
        if self.local.is_some() {
            let address = pod.status.as_ref().and_then(|status| status.pod_ip.as_deref());
            let address = address.context("the pod has no address yet")?;
            return Endpoint::direct(address);
        }
        self.loopback_endpoint(&pod.namespace().unwrap_or_default(), &pod.name_any()).await
    }

    /// The client port on the loopback of a pod, through the API server.
    pub async fn loopback_endpoint(&self, namespace: &str, pod: &str) -> Result<Endpoint> {
        self.tunnel(namespace, ListParams::default().fields(&format!("metadata.name={pod}"))).await
    }

    /// Listens on loopback and forwards each connection through the API server to one of the selected pods that is
    /// ready.
    async fn tunnel(&self, namespace: &str, selected: ListParams) -> Result<Endpoint> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        let address = listener.local_addr()?.to_string();
        let pods: Api<Pod> = Api::namespaced(self.client(), namespace);
        let task = tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                let (pods, selected) = (pods.clone(), selected.clone());
                tokio::spawn(async move {
                    if let Err(error) = forward_connection(connection, &pods, &selected).await {
                        tracing::debug!("a tunnelled connection ended: {error:#}");
                    }
                });
            }
        });
        Ok(Endpoint { address, tunnel: Some(Tunnel(task)) })
    }
}

async fn forward_connection(
    mut connection: tokio::net::TcpStream,
    pods: &Api<Pod>,
    selected: &ListParams,
) -> Result<()> {
    let listed = pods.list(selected).await?;
    let pod = listed.items.iter().find(|pod| pod_is_ready(pod)).context("no pod is ready")?;
    let mut forwarder = pods.portforward(&pod.name_any(), &[CLIENT_PORT]).await?;
    let mut stream =
        forwarder.take_stream(CLIENT_PORT).context("the API server opened no stream to the pod")?;
    tokio::io::copy_bidirectional(&mut connection, &mut stream).await?;
    Ok(())
}

/// An address of a store. If it is tunnelled, dropping it closes the tunnel.
#[derive(Debug)]
pub struct Endpoint {
    address: String,
    tunnel: Option<Tunnel>,
}

#[derive(Debug)]
struct Tunnel(tokio::task::JoinHandle<()>);

impl Drop for Tunnel {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Endpoint {
    /// The client port at an IP address that this process can reach.
    fn direct(ip: &str) -> Result<Self> {
        let ip: IpAddr = ip.parse().with_context(|| format!("`{ip}` is not an IP address"))?;
        Ok(Self { address: SocketAddr::new(ip, CLIENT_PORT).to_string(), tunnel: None })
    }

    /// `host:port`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether connections are forwarded through the API server.
    #[must_use]
    pub fn is_tunnelled(&self) -> bool {
        self.tunnel.is_some()
    }
}

/// Whether an object is ready according to its conditions, and these describe its latest specification.
#[must_use]
pub fn is_ready(object: &Value) -> bool {
    object["status"]["observedGeneration"] == object["metadata"]["generation"]
        && condition(object, "Ready") == Some("True")
}

/// The status of a condition, if it describes the latest specification of the object.
#[must_use]
pub fn condition<'a>(object: &'a Value, type_: &str) -> Option<&'a str> {
    let conditions = object["status"]["conditions"].as_array()?;
    let condition = conditions.iter().find(|condition| condition["type"] == type_)?;
    let current = condition["observedGeneration"] == object["metadata"]["generation"];
    condition["status"].as_str().filter(|_| current)
}

/// The reason of a condition, if it describes the latest specification.
pub fn condition_reason<'a>(store: &'a Value, type_: &str) -> Option<&'a str> {
    let conditions = store["status"]["conditions"].as_array()?;
    let found = conditions.iter().find(|one| one["type"] == type_)?;
    (found["observedGeneration"] == store["metadata"]["generation"])
        .then(|| found["reason"].as_str())
        .flatten()
}

/// Whether a pod is ready and is not being deleted.
#[must_use]
pub fn pod_is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    pod.metadata.deletion_timestamp.is_none()
        && conditions
            .into_iter()
            .flatten()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direct_endpoint_has_ipv6_in_brackets() {
        for (ip, expected) in [("10.96.0.7", "10.96.0.7:7430"), ("fd00::1", "[fd00::1]:7430")] {
            assert_eq!(Endpoint::direct(ip).unwrap().address(), expected);
        }
        assert!(Endpoint::direct("None").is_err());
    }
}

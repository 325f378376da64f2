//! The demonstration in Kubernetes: in a cluster on this machine, or in the cluster of `--context`.

use std::{path::Path, sync::Arc};

use anyhow::{Context, Result, bail};
use reckon_api::{Client, client::Options};
use serde_json::json;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{Arguments, Deployment, READY_LIMIT, loopback, verify_events, write_and_kill};
use crate::{
    application,
    cache::Cache,
    cluster::Machine,
    images::{Programs, workspace},
    kubernetes::{Endpoint, Found, Kubernetes, OPERATOR_NAMESPACE, condition_reason, pod_is_ready},
    login::{Login, login_commands},
    loopback::Loopback,
    master_key,
    progress::Progress,
    report::Report,
    wait::wait_until,
    workload::{Ledger, RunningConsumer, feed_events},
};

/// The namespace of the demonstration in a local cluster. In an existing cluster each run has a namespace of its own,
/// with this prefix.
const NAMESPACE: &str = "demo";

/// The pod with the sidecar.
const APPLICATION: &str = "checkout";

/// The label of all namespaces of demonstrations.
const NAMESPACE_LABEL: &str = "reckon.dev/demo";

/// The manifests that are applied, relative to the root of the repository.
const STORE_EXAMPLE: &str = "charts/reckon/examples/encrypted.yaml";
const SUBSCRIPTION_EXAMPLE: &str = "charts/reckon/examples/consumers.yaml";

/// Runs the demonstration and leaves the cluster running. Without a cluster it runs on loopback.
pub async fn demonstrate(
    arguments: &Arguments,
    cache: &Cache,
    progress: Progress,
) -> Result<Report> {
    Loopback::remove(cache)?;
    progress.print(
        "step 2 of 3: starting Kubernetes with Reckon (the first time it is built, which takes minutes)",
    );
    match Kubernetes::open(arguments.context(), progress).await? {
        Found::Kubernetes(kubernetes) => {
            let outcome = in_cluster(&kubernetes, arguments.kills, progress).await;
            if outcome.is_ok() || arguments.keep {
                kubernetes.leave_running();
            }
            outcome
        }
        Found::Unavailable(reason) => {
            progress.print(format_args!(
                "no Kubernetes cluster ({reason}): starting three processes on loopback instead"
            ));
            loopback::demonstrate(arguments, cache, progress).await
        }
    }
}

/// Removes what earlier demonstrations left running.
pub async fn remove(arguments: &Arguments, cache: &Cache, progress: Progress) -> Result<()> {
    if let Some(context) = arguments.context() {
        return remove_demonstrations(context, progress).await;
    }
    let loopback = Loopback::remove(cache)?;
    let found = Machine::remove_clusters(cache, progress)?;
    progress.print(if found || loopback { "removed" } else { "there is nothing to remove" });
    Ok(())
}

async fn in_cluster(kubernetes: &Kubernetes, kills: u32, progress: Progress) -> Result<Report> {
    let programs = kubernetes.local().map(|_| Programs::beside_this_program()).transpose()?;
    let archives = tempfile::tempdir()?;
    let images = programs.as_ref().map(|it| it.images(archives.path())).transpose()?;
    kubernetes.load_images(&images.unwrap_or_default(), progress).await?;
    kubernetes.install(progress).await?;
    let namespace = match kubernetes.local() {
        Some(_) => NAMESPACE.to_owned(),
        None => format!("{NAMESPACE}-{}", &Uuid::new_v4().simple().to_string()[..8]),
    };
    let namespace = namespace.as_str();
    create_namespace(kubernetes, namespace)?;
    create_master_key(kubernetes, namespace)?;
    let store = apply_example(kubernetes, namespace, STORE_EXAMPLE, "eventstore", progress)?;
    let subscription =
        apply_example(kubernetes, namespace, SUBSCRIPTION_EXAMPLE, "subscription", progress)?;
    progress
        .during(
            "waiting until the store is ready",
            kubernetes.wait_ready(namespace, &store, READY_LIMIT),
        )
        .await?;
    progress.print(format_args!("store {namespace}/{store} is ready"));
    kubernetes.wait_subscribed(namespace, &subscription, READY_LIMIT).await?;
    progress.print(format_args!("subscription {namespace}/{subscription} is ready"));

    let endpoint = kubernetes.endpoint(namespace, &store).await?;
    let login = Login::administrator(kubernetes, namespace, &store).await?;
    let client = login.client([endpoint.address()])?;
    // The Service of an encrypted store gets its endpoints only when the store becomes ready.
    wait_until("the Service reaches the store", READY_LIMIT, || async {
        Ok(Some(client.members().await?))
    })
    .await?;
    progress.print(format_args!("clients use TLS and a token of the account {store}-admin"));
    let sidecar = start_application(kubernetes, namespace, &store, progress).await?;
    let plain = sidecar.as_ref().map(|it| Client::new(Options::new([it.address()]))).transpose()?;
    let application = plain.as_ref().unwrap_or(&client);
    let consuming = RunningConsumer::start(application, &subscription);
    let ledger = Arc::new(Ledger::default());
    let stop = CancellationToken::new();
    let feed = tokio::spawn(feed_events(
        kubernetes.client(),
        client.clone(),
        ledger.clone(),
        stop.clone(),
    ));
    let deployment = Store { kubernetes, namespace, name: &store };
    progress.print("step 3 of 3: killing the leader while clients append and consume events");
    let leaderless = write_and_kill(&deployment, application, &ledger, kills, progress).await?;
    stop.cancel();
    let events_fed = feed.await.context("the feed of Kubernetes Events panicked")??;
    progress.print(format_args!("appended {events_fed} Kubernetes Events"));

    let folder = tempfile::tempdir()?;
    let credentials = login.export(folder.path())?;
    let mut report =
        verify_events(&client, &credentials, &ledger, consuming, leaderless, kills, progress)
            .await?;
    report.next_commands =
        next_commands(kubernetes, namespace, &store, programs.as_ref(), &endpoint);
    Ok(report)
}

/// Starts a pod with a sidecar, and returns the address of its loopback. `None` in an existing cluster, which may be too
/// old to inject one.
async fn start_application(
    kubernetes: &Kubernetes,
    namespace: &str,
    store: &str,
    progress: Progress,
) -> Result<Option<Endpoint>> {
    if kubernetes.local().is_none() {
        return Ok(None);
    }
    let grant = json!({"to": {"serviceAccount": "default"}, "can": ["stream/*", "subscription/*", "cluster/read"], "scopes": ["*"]});
    let patch = json!({"spec": {"access": {"grants": [grant]}}}).to_string();
    kubernetes
        .kubectl(&[
            "--namespace",
            namespace,
            "patch",
            "evs",
            store,
            "--type=merge",
            "--patch",
            &patch,
        ])
        .await?;
    // Otherwise the application is refused, and ends.
    wait_until("all nodes have loaded the grant", READY_LIMIT, || async {
        let store = kubernetes.store(namespace, store).await?;
        Ok((condition_reason(&store, "Secured") == Some("Enforced")).then_some(()))
    })
    .await?;
    kubernetes.apply(
        namespace,
        &application::pod(APPLICATION, store, &["watch", "--timeout=3m"]).to_string(),
    )?;
    kubernetes
        .kubectl(&[
            "--namespace",
            namespace,
            "wait",
            "--for=condition=Ready",
            "pod",
            APPLICATION,
            "--timeout=3m",
        ])
        .await?;
    let endpoint = kubernetes.loopback_endpoint(namespace, APPLICATION).await?;
    let client = Client::new(Options::new([endpoint.address()]))?;
    wait_until("the sidecar reaches the store", READY_LIMIT, || async {
        Ok(Some(client.members().await?))
    })
    .await?;
    progress.print(format_args!(
        "the pod {APPLICATION} got a sidecar: writers and the consumer use plain gRPC to its localhost:7430"
    ));
    Ok(Some(endpoint))
}

/// A store in a cluster.
struct Store<'a> {
    kubernetes: &'a Kubernetes,
    namespace: &'a str,
    name: &'a str,
}

impl Deployment for Store<'_> {
    async fn kill(&self, node: &str) -> Result<()> {
        self.kubernetes.kill_pod(self.namespace, node).await
    }

    async fn restore(&self, _node: &str) -> Result<()> {
        wait_until("the killed pod is replaced", READY_LIMIT, || async {
            let pods = self.kubernetes.pods(self.namespace, self.name).await?;
            let all = pods.len() >= 3 && pods.iter().all(pod_is_ready);
            Ok(all.then_some(()))
        })
        .await?;
        self.kubernetes.wait_ready(self.namespace, self.name, READY_LIMIT).await
    }
}

/// Removes the namespaces of demonstrations from an existing cluster. The operator stays installed, because other users
/// may need it.
async fn remove_demonstrations(context: &str, progress: Progress) -> Result<()> {
    let Found::Kubernetes(kubernetes) = Kubernetes::open(Some(context), progress).await? else {
        bail!("cannot use the cluster of the context {context}");
    };
    let selected = format!("--selector={NAMESPACE_LABEL}=true");
    let removed = kubernetes.kubectl(&["delete", "namespaces", &selected]).await?;
    progress.print(removed.trim());
    progress.print(format_args!(
        "the operator is still installed; to remove it: helm --namespace {OPERATOR_NAMESPACE} uninstall reckon"
    ));
    Ok(())
}

/// Creates the namespace of a demonstration.
fn create_namespace(kubernetes: &Kubernetes, namespace: &str) -> Result<()> {
    let made = json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": { "name": namespace, "labels": { NAMESPACE_LABEL: "true" } },
    });
    kubernetes.apply(namespace, &made.to_string()).map(drop)
}

/// Creates the Secret that [`STORE_EXAMPLE`] names.
fn create_master_key(kubernetes: &Kubernetes, namespace: &str) -> Result<()> {
    let key = master_key::generate()?;
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": "orders-master-keys" },
        "data": { "key-1": key },
    });
    kubernetes.apply(namespace, &secret.to_string()).map(drop)
}

/// Applies an example without changes. Returns the name of the object of this kind in it.
fn apply_example(
    kubernetes: &Kubernetes,
    namespace: &str,
    example: &str,
    kind: &str,
    progress: Progress,
) -> Result<String> {
    let manifest = std::fs::read_to_string(workspace().join(example))
        .with_context(|| format!("cannot read {example}"))?;
    progress.print(format_args!("kubectl apply -f {example}"));
    let applied = kubernetes.apply(namespace, &manifest)?;
    let of_kind = format!("{kind}.reckon.dev/");
    applied
        .lines()
        .find_map(|line| line.strip_prefix(&of_kind)?.split(' ').next())
        .map(str::to_owned)
        .with_context(|| format!("{example} does not contain an object of the kind {kind}"))
}

fn next_commands(
    kubernetes: &Kubernetes,
    namespace: &str,
    store: &str,
    programs: Option<&Programs>,
    endpoint: &Endpoint,
) -> Vec<String> {
    let kubectl = kubernetes.kubectl_command_line();
    let mut lines = Vec::new();
    let (kubectl, reckon) = match kubernetes.local() {
        Some(cluster) => {
            let folder = cluster.program("kubectl");
            let folder = folder.parent().unwrap_or(Path::new("."));
            lines.push(format!("export KUBECONFIG={}", cluster.kubeconfig().display()));
            lines.push(format!("export PATH={}:$PATH   # kubectl, helm", folder.display()));
            let reckon = programs.and_then(|programs| programs.path("reckon").ok());
            let reckon = reckon.map_or("reckon".into(), |path| path.display().to_string());
            ("kubectl".to_owned(), reckon)
        }
        None => (kubectl, "cargo run --package reckon-cli --".into()),
    };
    lines.push(format!("{kubectl} get evs,rsub --all-namespaces"));
    lines.push(format!("{kubectl} --namespace {OPERATOR_NAMESPACE} get pods"));
    lines.extend(login_commands(&kubectl, namespace, store));
    if kubernetes.local().is_some() && !endpoint.is_tunnelled() {
        lines.push(format!("{reckon} --endpoint {} streams", endpoint.address()));
    } else {
        lines
            .push(format!("{kubectl} --namespace {namespace} port-forward service/{store} 7430 &"));
        lines.push(format!("{reckon} streams"));
    }
    lines.push(match kubernetes.context() {
        Some(context) => format!("cargo demo down --context {context}"),
        None => "cargo demo down".into(),
    });
    lines
}

//! Starts the parts of the operator: clients, leader election, the HTTP server and the controllers.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::Api;
use kube::{Client, Config as ClientConfig};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::{Config, ReachBy};
use crate::definitions::watch_definitions;
use crate::http::{self, Pages, Readiness};
use crate::lease::{Candidate, Leadership};
use crate::metrics::Metrics;
use crate::nodes::Nodes;
use crate::requests::{self, REQUEST_TIMEOUT};
use crate::store::context::Context;
use crate::store::controller;
use crate::store::resources::PodDefaults;
use crate::{gateway, subscription, uninstall};

/// The idle timeout of a watch connection. It is longer than the server keeps a watch open.
const WATCH_IDLE_TIMEOUT: Duration = Duration::from_secs(40);

/// Why the operator could not start, or had to exit.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No cluster configuration was found.
    #[error("finding the configuration of the Kubernetes cluster: {0}")]
    Cluster(#[from] Box<dyn std::error::Error + Send + Sync>),
    /// The Kubernetes client could not be created.
    #[error("creating the Kubernetes client: {0}")]
    Client(#[from] kube::Error),
    /// The finalizers could not be removed.
    #[error("removing the finalizers: {0}")]
    Uninstall(#[from] requests::Error),
    /// The HTTP server could not start.
    #[error("serving metrics and probes on {address}: {source}")]
    Listen { address: std::net::SocketAddr, source: std::io::Error },
    /// The gateway could not start.
    #[error(transparent)]
    Gateway(#[from] reckon_gateway::StartError),
}

/// Removes the operator's finalizers, after the operator was uninstalled.
pub fn uninstall(config: &Config) -> BoxFuture<'_, Result<(), Error>> {
    Box::pin(async move {
        let (cluster, _) = cluster().await?;
        let client = client(cluster, REQUEST_TIMEOUT)?;
        Ok(uninstall::remove_finalizers(&client, &config.namespaces).await?)
    })
}

/// Runs the gateway until `stop` completes.
pub async fn gateway(
    config: &Config,
    options: gateway::Options,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let client = client_of_watches(cluster().await?.0)?;
    Ok(gateway::run(&client, &config.namespaces, options, stop).await?)
}

/// Runs the operator until `stop` completes.
pub async fn run(config: Config, stop: impl Future<Output = ()>) -> Result<(), Error> {
    let (cluster, inside) = cluster().await?;
    let own_namespace = cluster.default_namespace.clone();
    let client = client(cluster.clone(), REQUEST_TIMEOUT)?;
    let watching = client_of_watches(cluster.clone())?;
    let by_address = match config.reach {
        ReachBy::Auto => inside,
        ReachBy::Address => true,
        ReachBy::PortForward => false,
    };
    let nodes = if by_address {
        Nodes::by_address()
    } else {
        // A forwarded connection lasts as long as it is in use, so it has no idle timeout.
        Nodes::by_port_forward(Client::try_from(cluster)?)
    };
    let metrics = Arc::new(Metrics::default());
    let readiness = Arc::new(Readiness::default());
    let stopping = CancellationToken::new();

    let address = config.http_listen;
    let listener =
        reckon_api::listen(address).map_err(|source| Error::Listen { address, source })?;
    let pages = Pages { metrics: Arc::clone(&metrics), readiness: Arc::clone(&readiness) };
    let serving = tokio::spawn(http::serve(listener, pages, stopping.clone().cancelled_owned()));

    let lease_namespace = config.lease_namespace.clone().unwrap_or(own_namespace);
    let leases: Api<Lease> = Api::namespaced(client.clone(), &lease_namespace);
    let (candidate, leadership) =
        Candidate::new(leases, config.lease_name.clone(), config.identity());
    // The API server drops status fields that it lacks, among them recorded facts.
    let (has_all_fields, eligible) = watch::channel(false);
    let candidate = candidate.only_while(eligible);
    let electing = tokio::spawn(candidate.run(stopping.clone().cancelled_owned()));

    let mut context = Context::new(
        client.clone(),
        nodes,
        leadership.clone(),
        Arc::clone(&metrics),
        PodDefaults {
            node_image: config.node_image.clone(),
            connect_image: config.connect_image.clone(),
            user: config.pod_user.0,
        },
        config.identity(),
    );
    context.secure_new_stores = config.secure_new_stores;
    let context = Arc::new(context);
    let refresh = Duration::from_secs(config.subscription_refresh_s);
    let of_subscriptions =
        Arc::new(subscription::controller::Context::new(Arc::clone(&context), refresh));
    info!(version = env!("CARGO_PKG_VERSION"), %address, inside, "the operator starts");
    tokio::select! {
        () = stop => info!("the operator stops"),
        () = lead(&config, watching, leadership, (context, of_subscriptions), &readiness, &metrics) => {}
        () = watch_definitions(&client, config.namespaces.first(), &readiness, &has_all_fields) => {}
    }
    stopping.cancel();
    let _ = electing.await;
    serving.abort();
    Ok(())
}

/// Runs the controllers whenever this replica holds the lease.
async fn lead(
    config: &Config,
    watching: Client,
    mut leadership: Leadership,
    (of_stores, of_subscriptions): (Arc<Context>, Arc<subscription::controller::Context>),
    readiness: &Arc<Readiness>,
    metrics: &Metrics,
) {
    loop {
        leadership.gained().await;
        info!("this replica holds the lease and starts to reconcile");
        metrics.set_leading(true);
        readiness.set_leading(true);
        let namespaces: Vec<Option<&str>> = match config.namespaces.as_slice() {
            [] => vec![None],
            some => some.iter().map(|namespace| Some(namespace.as_str())).collect(),
        };
        let controllers = namespaces.into_iter().map(|namespace| {
            let readiness = Arc::clone(readiness);
            let synced = move || readiness.set_synced();
            let of_subscriptions = Arc::clone(&of_subscriptions);
            futures::future::join(
                controller::run(watching.clone(), namespace, Arc::clone(&of_stores), synced),
                subscription::controller::run(watching.clone(), namespace, of_subscriptions),
            )
        });
        tokio::select! {
            _ = futures::future::join_all(controllers) => {}
            () = leadership.lost() => warn!("this replica lost the lease and stands by"),
        }
        of_stores.jobs.stop();
        metrics.set_leading(false);
        readiness.set_leading(false);
    }
}

/// The configuration of the cluster, and whether the operator runs inside of it.
async fn cluster() -> Result<(ClientConfig, bool), Error> {
    let inside = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        && std::env::var_os("KUBECONFIG").is_none();
    // Uses the address from the environment: a static binary does not need a name lookup here.
    let cluster = if inside {
        ClientConfig::incluster_env().map_err(|error| Error::Cluster(Box::new(error)))?
    } else {
        ClientConfig::infer().await.map_err(|error| Error::Cluster(Box::new(error)))?
    };
    Ok((cluster, inside))
}

/// A client whose connections fail after `idle_timeout` without data.
fn client(mut cluster: ClientConfig, idle_timeout: Duration) -> Result<Client, kube::Error> {
    cluster.read_timeout = Some(idle_timeout);
    cluster.write_timeout = Some(REQUEST_TIMEOUT);
    cluster.reset_reader_on_write = true;
    Client::try_from(cluster)
}

fn client_of_watches(cluster: ClientConfig) -> Result<Client, kube::Error> {
    client(cluster, WATCH_IDLE_TIMEOUT)
}

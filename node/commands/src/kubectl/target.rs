//! Finds the store and its cluster.

use std::error::Error;
use std::fs::File;
use std::path::{Path, PathBuf};

use kube::api::ListParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config, ResourceExt};
use reckon_crds::EventStore;

use crate::failure::Failure;

/// The options of `kubectl` for the cluster, and the store.
#[derive(Debug, Default, clap::Args)]
pub struct Target {
    /// The namespace of the store. Default: the namespace of the context.
    #[arg(long, short, global = true, value_name = "NAMESPACE")]
    pub namespace: Option<String>,

    /// The context in the kubeconfig. Default: the current context.
    #[arg(long, global = true, value_name = "CONTEXT")]
    pub context: Option<String>,

    /// The kubeconfig. Default: the files in KUBECONFIG, or ~/.kube/config.
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,

    /// The name of the `EventStore`.
    #[arg(long, global = true, value_name = "STORE")]
    pub store: Option<String>,
}

/// A store, and a client for its cluster.
#[derive(Clone)]
pub struct Store {
    pub client: Client,
    pub namespace: String,
    pub name: String,
}

impl Store {
    /// Finds the store: the one with this name, or the only one in the namespace. Also returns a description for the user.
    pub async fn find(target: &Target, name: Option<String>) -> Result<(Self, String), Failure> {
        let config = load_config(target).await?;
        let namespace =
            target.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        let cluster = config.cluster_url.to_string();
        let client = Client::try_from(config).map_err(Failure::cluster("the cluster"))?;
        let store = Self::find_with_client(client, namespace, name).await?;
        let described = format!("the EventStore {}/{} at {cluster}", store.namespace, store.name);
        Ok((store, described))
    }

    /// As `find`, with an existing client.
    pub async fn find_with_client(
        client: Client,
        namespace: String,
        name: Option<String>,
    ) -> Result<Self, Failure> {
        if let Some(name) = name {
            return Ok(Self { client, namespace, name });
        }
        let stores: Api<EventStore> = Api::namespaced(client.clone(), &namespace);
        // Request only metadata, because the resources may have another version than this program.
        let listed = stores.list_metadata(&ListParams::default()).await;
        let listed = listed.map_err(Failure::cluster("the EventStores of the namespace"))?;
        let mut names: Vec<String> = listed.iter().map(ResourceExt::name_any).collect();
        names.sort_unstable();
        let [name] = names.as_slice() else {
            return Err(Failure::usage(if names.is_empty() {
                format!(
                    "there is no EventStore in the namespace {namespace}; set another one with --namespace"
                )
            } else {
                let names = names.join(", ");
                format!(
                    "there are several EventStores in the namespace {namespace}: {names}; set one with --store"
                )
            }));
        };
        Ok(Self { name: name.clone(), client, namespace })
    }
}

fn read_kubeconfig(file: &Path) -> Result<Kubeconfig, Box<dyn Error + Send + Sync>> {
    let text = reckon_api::text::read(File::open(file)?)?;
    // The library resolves relative paths only in a file that it reads itself, without a limit.
    Ok(if file.is_file() { Kubeconfig::read_from(file)? } else { Kubeconfig::from_yaml(&text)? })
}

async fn load_config(target: &Target) -> Result<Config, Failure> {
    let options = KubeConfigOptions { context: target.context.clone(), ..Default::default() };
    let read = match &target.kubeconfig {
        Some(file) => {
            let read = read_kubeconfig(file).map_err(|error| {
                Failure::usage(format!("--kubeconfig: {} cannot be used: {error}", file.display()))
            })?;
            Config::from_custom_kubeconfig(read, &options).await
        }
        // `--context` names a context of a kubeconfig, so do not use the service account of a pod that this program
        // runs in.
        None if target.context.is_some() => Config::from_kubeconfig(&options).await,
        None => {
            let inferred = Config::infer().await;
            return inferred
                .map_err(|error| Failure::usage(format!("no cluster is configured: {error}")));
        }
    };
    read.map_err(|error| Failure::usage(format!("the kubeconfig cannot be used: {error}")))
}

//! The gateway on Kubernetes. It reads `EventStore`s and no other object, and serves no unreadable one.

use std::pin::pin;

use futures::{StreamExt as _, stream};
use kube::core::DeserializeGuard;
use kube::runtime::{WatchStreamExt as _, reflector, watcher};
use kube::{Api, Client, ResourceExt as _};
use reckon_api::{Reason, v1};
use reckon_crds::{AccessMode, EventStore, EventStoreStatus, MemberStatus, pods};
use reckon_gateway::{Access, Directory, Entry, Gateway, GatewayOptions, StartError, Trust};
use serde_json::json;
use tokio::sync::Notify;
use tonic::Status;
use tracing::warn;

use crate::store::resources::{Names, PORT_CLIENT};

/// The options of the gateway.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[command(flatten)]
    gateway: GatewayOptions,
    /// Also serve stores that accept callers without credentials
    #[arg(long)]
    open_stores: bool,
}

/// Serves the stores of these namespaces, or of all. Listens only when it knows the stores, so a probe of the port shows
/// that it is ready.
pub(crate) async fn run(
    client: &Client,
    namespaces: &[String],
    options: Options,
    stop: impl Future<Output = ()>,
) -> Result<(), StartError> {
    let apis: Vec<Api<DeserializeGuard<EventStore>>> = match namespaces {
        [] => vec![Api::all(client.clone())],
        some => some.iter().map(|namespace| Api::namespaced(client.clone(), namespace)).collect(),
    };
    let reflect = |api| {
        let (cache, writer) = reflector::store();
        (cache, watcher(api, watcher::Config::default()).default_backoff().reflect(writer).boxed())
    };
    let (caches, watches): (Vec<_>, Vec<_>) = apis.into_iter().map(reflect).unzip();
    let (directory, listed) = (Directory::default(), Notify::new());
    let following = async {
        let (mut events, mut unlisted) = (stream::select_all(watches), caches.len());
        while let Some(event) = events.next().await {
            match event {
                Err(error) => {
                    warn!(%error, "watching the event stores failed; the known ones stay in use");
                }
                Ok(watcher::Event::Init | watcher::Event::InitApply(_)) => {}
                Ok(event) => {
                    let stores = caches.iter().flat_map(reflector::Store::state);
                    let entries = stores
                        .filter_map(|it| Some(entry(it.0.as_ref().ok()?, options.open_stores)));
                    directory.replace(entries);
                    unlisted =
                        unlisted.saturating_sub(matches!(event, watcher::Event::InitDone).into());
                    if unlisted == 0 {
                        listed.notify_one();
                    }
                }
            }
        }
    };
    let serving = async {
        let mut stop = pin!(stop);
        tokio::select! {
            () = listed.notified() => Gateway::run(options.gateway.clone(), directory.clone(), stop).await,
            () = &mut stop => Ok(()),
        }
    };
    tokio::select! {
        served = serving => served,
        () = following => Ok(()),
    }
}

fn entry(store: &EventStore, serves_open_stores: bool) -> Entry {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let status = store.status.clone().unwrap_or_default();
    let security = status.security.as_ref();
    let is_open = security.is_none_or(|it| !it.requires_credentials);
    let is_closing = security.is_some_and(|it| it.mode == AccessMode::Required);
    let place = |member: &MemberStatus| v1::StoreMember {
        node_id: member.node_id,
        kubernetes_node: member.kubernetes_node.clone().unwrap_or_default(),
        ..v1::StoreMember::default()
    };
    // The other fields can name callers, Secrets and locations, which `cluster/read` does not show.
    let spec = &store.spec;
    let configuration = json!({"replicas": spec.replicas, "image": spec.image, "storage": spec.storage, "resources": spec.resources});
    let known = v1::Store {
        name: format!("{name}.{namespace}"),
        members: status
            .members
            .iter()
            .chain(status.read_replicas.iter().flat_map(|it| &it.members))
            .map(place)
            .collect(),
        created_us: store.creation_timestamp().map_or(0, |at| at.0.as_microsecond().unsigned_abs()),
        configuration: configuration.to_string(),
        ..v1::Store::default()
    };
    let access = if !is_open || serves_open_stores {
        access(&name, &namespace, &status)
    } else if is_closing || status.cluster_id.is_none() {
        Err(Reason::StoreUnreachable
            .plain(format!("the nodes of {} do not require credentials yet", known.name)))
    } else {
        Err(Reason::StoreNotFound.plain(format!(
            "the gateway does not serve {}, because its spec.access.mode is not Required",
            known.name
        )))
    };
    let is_open = is_open && access.is_ok();
    Entry { known, access, audience: Some(pods::audience(&namespace, &name)), is_open }
}

fn access(name: &str, namespace: &str, status: &EventStoreStatus) -> Result<Access, Status> {
    let trust = match status.security.as_ref().filter(|security| security.tls) {
        Some(security) => security.authorities.clone().map(Trust::Pem),
        None => Some(Trust::PlainText),
    };
    let not_started = || {
        Reason::StoreUnreachable.plain(format!("the store {name}.{namespace} has not started yet"))
    };
    let endpoint = |service: String| format!("{service}.{namespace}.svc:{PORT_CLIENT}");
    Ok(Access {
        endpoints: [Names::leader(name), name.to_owned()].map(endpoint).into(),
        trust: trust.filter(|_| status.cluster_id.is_some()).ok_or_else(not_started)?,
        server_name: Some(pods::domain(name, namespace)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_started_and_secured_stores_are_served() {
        let status = |mode: &str, is_loaded: bool| {
            let security = json!({
                "tls": true, "members": "Required", "plainText": "Refused", "authorities": "pem",
                "mode": mode, "requiresCredentials": is_loaded,
            });
            json!({"clusterID": "c", "security": security})
        };
        let pem = || Ok(Trust::Pem("pem".to_owned()));
        for (status, open_stores, expected) in [
            (status("Required", true), false, pem()),
            (status("Required", false), false, Err(Reason::StoreUnreachable)),
            (status("Optional", false), false, Err(Reason::StoreNotFound)),
            (status("Optional", false), true, pem()),
            (json!({"clusterID": "c"}), false, Err(Reason::StoreNotFound)),
            (json!({"clusterID": "c"}), true, Ok(Trust::PlainText)),
            (json!(null), true, Err(Reason::StoreUnreachable)),
        ] {
            let store = json!({
                "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore",
                "metadata": {"name": "orders", "namespace": "shop"},
                "spec": {"storage": {"size": "1Gi"}}, "status": status,
            });
            let access = entry(&serde_json::from_value(store).unwrap(), open_stores).access;
            let found = access.map(|it| it.trust).map_err(|refusal| Reason::of(&refusal).unwrap());
            assert_eq!(found, expected, "{status}");
        }
    }
}

//! The Kubernetes objects of a store, as pure functions of its specification.
//!
//! This module does not depend on a client and reads no objects. Values that depend on the state of the store are
//! passed in as a [`Shape`](crate::store::plan::Shape).

pub mod claims;
mod configuration;
pub mod credentials;
mod data;
pub(crate) mod monitoring;
pub mod needs;
mod network_policy;
pub(crate) mod pod;
mod quantity;
mod read_replicas;
pub mod revision;
pub(crate) mod scheduling;
mod services;
pub mod settings;
mod stateful_set;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use kube::{Resource, ResourceExt};
use reckon_crds::{EventStore, pods};

use crate::store::plan::{Shape, grown_size};

pub use crate::ownership::LABEL_MANAGED_BY;
pub use crate::requests::FIELD_MANAGER;
pub use claims::ClaimTemplate;
pub use configuration::{Error, digest, node_yaml};
pub use data::ARCHIVE_URL_VARIABLE;
pub use pod::PodDefaults;
pub use quantity::{bytes, quantity, thousandths};
pub use read_replicas::ReplicaObjects;
pub use reckon_crds::pods::{LABEL_ROLE, LABEL_STORE, selector_labels, selector_text};

/// The finalizer of an `EventStore`.
pub const FINALIZER: &str = "reckon.dev/eventstore";

/// The labels and annotations with this prefix belong to the operator.
pub const OWN_PREFIX: &str = "reckon.dev/";

/// The label of a volume claim with the UID of the `EventStore` it was created for.
pub const LABEL_STORE_UID: &str = "reckon.dev/store-uid";

/// The annotation of a pod with the digest of its configuration: another configuration gives a new revision.
pub const ANNOTATION_CONFIGURATION: &str = "reckon.dev/configuration";

/// The annotation of a pod with the value of `spec.restart`.
pub const ANNOTATION_RESTART: &str = "reckon.dev/restart";

/// The annotation of an `EventStore` and its claims with the cluster id. Unlike the status, it survives a restore of
/// Kubernetes objects.
pub const ANNOTATION_CLUSTER_ID: &str = "reckon.dev/cluster-id";

/// Without this annotation, `kubectl logs` and `kubectl exec` use the first container.
const ANNOTATION_DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The name of the volume claim template.
pub const CLAIM_TEMPLATE: &str = "data";

/// The port for clients.
pub const PORT_CLIENT: i32 = pods::PORT_CLIENT as i32;
/// The port for peers.
pub const PORT_PEER: i32 = 7431;
/// The port for metrics and probes.
pub const PORT_HTTP: i32 = 7432;

/// The objects of a store.
#[derive(Debug, Clone, PartialEq)]
pub struct Objects {
    pub service_account: ServiceAccount,
    pub configuration: ConfigMap,
    /// The headless Service by which peers find each other.
    pub peers: Service,
    /// The Service of all ready nodes.
    pub clients: Service,
    /// The Service of the leader.
    pub leader: Service,
    pub budget: PodDisruptionBudget,
    /// Absent if the specification asks for no policy.
    pub network_policy: Option<NetworkPolicy>,
    pub set: StatefulSet,
}

/// The inputs from which the objects of a store are built.
#[derive(Debug, Clone, Copy)]
pub struct Inputs<'a> {
    pub store: &'a EventStore,
    pub shape: Shape,
    /// The operator's settings for all pods.
    pub pods: &'a PodDefaults,
    /// The claim template of the existing `StatefulSet`. Claim templates cannot change, but claims can.
    pub claim_template: Option<&'a ClaimTemplate>,
    /// The target size of each volume.
    pub volume_size: &'a Quantity,
    /// The Secrets in the environment. One that was deleted has its last digest.
    pub secrets: &'a revision::SecretDigests,
    /// The claim in `spec.backup.volume` does not exist, so pods must start without it.
    pub lacks_backup_claim: bool,
    /// The Secret or the claim in `spec.archive` does not exist, so pods must start without archives.
    pub lacks_archive_objects: bool,
    /// The store is plain and cannot get its security files, so pods must start without them.
    pub lacks_security_files: bool,
    /// The configuration file for new voters, while a node fails with the specified one.
    pub fallback_settings: Option<&'a str>,
}

/// Whether an `EventStore` or a claim has belonged to a formed store. Velero's label stands in for the annotation in
/// backups from the time of an older operator.
pub fn had_store(object: &ObjectMeta) -> bool {
    object.annotations.as_ref().is_some_and(|it| it.contains_key(ANNOTATION_CLUSTER_ID))
        || object.labels.as_ref().is_some_and(|it| it.contains_key("velero.io/restore-name"))
}

/// The target size of each volume: the specified size, or the size after automatic growth if that is larger. A lowered
/// size overrides the growth.
pub fn wanted_size(store: &EventStore) -> Quantity {
    let asked = &store.spec.storage.size;
    let storage = store.status.as_ref().and_then(|status| status.storage.as_ref());
    match grown_size(storage, bytes(asked).unwrap_or(0)) {
        Some(grown) => grown.clone(),
        None => asked.clone(),
    }
}

impl Objects {
    /// Builds the objects of a store.
    pub fn build(inputs: Inputs<'_>) -> Result<Self, Error> {
        let store = inputs.store;
        let yaml = node_yaml(store)?;
        let own = selector_labels(&store.name_any());
        let mut set = stateful_set::stateful_set(inputs, &digest(yaml.as_bytes()), &own);
        let template = &mut set.spec.get_or_insert_default().template;
        revision::add(template, inputs, |inputs| {
            let configuration = digest(node_yaml(inputs.store)?.as_bytes());
            Ok(stateful_set::pod_template(inputs, &configuration, &own))
        })?;
        settings::embed(template, &yaml, inputs.fallback_settings);
        let annotations =
            template.metadata.get_or_insert_default().annotations.get_or_insert_default();
        annotations
            .entry(ANNOTATION_DEFAULT_CONTAINER.to_owned())
            .or_insert_with(|| pods::NODE_CONTAINER.to_owned());
        Ok(Self {
            service_account: configuration::service_account(store),
            peers: services::peers(store),
            clients: services::clients(store),
            leader: services::leader(store),
            budget: services::budget(store, inputs.shape.available_min),
            network_policy: network_policy::network_policy(store),
            set,
            configuration: configuration::config_map(store, yaml),
        })
    }
}

/// The names of a store's objects.
#[derive(Debug)]
pub struct Names;

impl Names {
    /// The headless Service of the peers.
    pub fn peers(store: &str) -> String {
        pods::peers_service(store)
    }

    /// The Service of the leader.
    pub fn leader(store: &str) -> String {
        format!("{store}-leader")
    }

    /// The `StatefulSet` and the Service of the read replicas.
    pub fn read_replicas(store: &str) -> String {
        format!("{store}-read")
    }

    /// The network policy of the nodes.
    pub fn network_policy(store: &str) -> String {
        format!("{store}-nodes")
    }

    /// The `ConfigMap` with the configuration of the nodes.
    pub fn configuration(store: &str) -> String {
        format!("{store}-config")
    }

    /// The Secret with the certificates and the grants, which the nodes mount.
    pub fn security(store: &str) -> String {
        format!("{store}-security")
    }

    /// The Secret with the certificate of a client.
    pub fn client_certificate(store: &str, client: &str) -> String {
        format!("{store}-client-{client}")
    }

    /// The Secret with the password of a user.
    pub fn user(store: &str, user: &str) -> String {
        format!("{store}-user-{user}")
    }

    /// The `Certificate` of cert-manager, and its Secret.
    pub fn public_certificate(store: &str) -> String {
        format!("{store}-public")
    }

    /// The prefix of the names of the volume claims, before the ordinal.
    pub fn claim_prefix(store: &str) -> String {
        format!("{CLAIM_TEMPLATE}-{store}-")
    }
}

/// The labels of every object of a store.
pub fn labels(store: &str) -> BTreeMap<String, String> {
    let mut labels = selector_labels(store);
    labels.insert(LABEL_MANAGED_BY.to_owned(), FIELD_MANAGER.to_owned());
    labels
}

fn selector(labels: BTreeMap<String, String>) -> LabelSelector {
    LabelSelector { match_labels: Some(labels), ..LabelSelector::default() }
}

pub(super) fn metadata(store: &EventStore, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: store.namespace(),
        labels: Some(labels(&store.name_any())),
        owner_references: owner(store).map(|owner| vec![owner]),
        ..ObjectMeta::default()
    }
}

fn owner(store: &EventStore) -> Option<OwnerReference> {
    store.controller_owner_ref(&())
}

//! The deployment that delivers a subscription's events to its sink: pods that run `reckon sink` or `reckon-connect`.
//! It is a pure function of the resource.
//!
//! The sink runs beside the store, not in its nodes, for three reasons. Every user who may create a Subscription
//! chooses the address, and the pods with the data must not call arbitrary addresses. Secrets stay out of the store's
//! log. The load stays away from the leader.

mod access;
mod destination;

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, PodSpec, PodTemplateSpec, ServiceAccount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use kube::{Resource, ResourceExt};
use reckon_crds::{EventStore, PodMetadata, SecurityStatus, Subscription, TrustedCertificates};

pub use self::destination::Destination;
use super::definition;
use crate::store::resources::{
    ANNOTATION_CONFIGURATION, FIELD_MANAGER, LABEL_MANAGED_BY, LABEL_STORE, PORT_CLIENT, PORT_HTTP,
    PodDefaults, digest, monitoring, pod, scheduling,
};

/// The label with the subscription of an object. Sink pods must not have the label of the store, which selects the
/// store's own pods.
pub const LABEL_SUBSCRIPTION: &str = "reckon.dev/subscription";

/// The labels of all sink pods.
pub const POD_LABELS: [(&str, &str); 2] =
    [("app.kubernetes.io/name", "reckon"), ("app.kubernetes.io/component", "sink")];

/// The container of the pod that runs the sink.
pub const CONTAINER: &str = "sink";

/// The annotation of a pod with the digest of the secrets with which it started.
const ANNOTATION_SECRETS: &str = "reckon.dev/secrets";

/// The annotation of a pod with the digest of its `ServiceAccount`'s annotations. Clouds inject an identity only when a
/// pod is created.
const ANNOTATION_IDENTITY: &str = "reckon.dev/identity";

/// How long a pod may take to finish its requests when it stops, in seconds.
const TERMINATION_GRACE_S: i64 = 30;

/// The inputs from which a sink's deployment is built.
#[derive(Debug, Clone, Copy)]
pub struct Inputs<'a> {
    pub subscription: &'a Subscription,
    pub destination: Destination<'a>,
    /// The number of pods. It is 0 for an endpoint that is gone.
    pub replicas: u32,
    /// The store, if it exists. The sink uses its pull secrets and certificate authorities by default.
    pub store: Option<&'a EventStore>,
    /// The image for an HTTP sink that specifies none.
    pub node_image: &'a str,
    /// The operator's settings for all pods.
    pub pods: &'a PodDefaults,
    /// A digest of the secrets' values; see [`super::observe`].
    pub secrets_digest: &'a str,
}

/// The name of a sink's deployment and `ServiceAccount`.
pub fn name(subscription: &str) -> String {
    format!("{subscription}-sink")
}

/// Builds the deployment of a sink.
pub fn deployment(inputs: Inputs<'_>) -> Deployment {
    let subscription = inputs.subscription;
    let labels = labels(&subscription.name_any());
    let metadata = metadata(subscription);
    let PodMetadata { labels: mut pod_labels, mut annotations } =
        inputs.destination.pod_metadata().clone();
    // With the label of a store, a pod would count as one of its members.
    pod_labels.retain(|key, _| key != LABEL_STORE);
    pod_labels.extend(metadata.labels.clone().unwrap_or_default());
    let placed = inputs.destination.scheduling().map(|it| scheduling::pod(it, &labels));
    annotations.extend([
        (ANNOTATION_CONFIGURATION.to_owned(), inputs.destination.configuration()),
        (ANNOTATION_SECRETS.to_owned(), inputs.secrets_digest.to_owned()),
    ]);
    let account = service_account(inputs).unwrap_or_default().metadata;
    if let Some(identity) = &account.annotations {
        let encoded = serde_json::to_vec(identity).expect("a map of strings is JSON");
        annotations.insert(ANNOTATION_IDENTITY.to_owned(), digest(&encoded));
    }
    let trusted = trusted_certificates(inputs).map(|trusted| pod::trusted_volume(trusted, false));
    let volumes: Vec<_> = trusted
        .into_iter()
        .chain(secured_store(inputs).map(access::volume))
        .chain(inputs.destination.volume())
        .collect();
    Deployment {
        metadata,
        spec: Some(DeploymentSpec {
            replicas: Some(i32::try_from(inputs.replicas).unwrap_or(i32::MAX)),
            selector: LabelSelector { match_labels: Some(labels), ..LabelSelector::default() },
            template: PodTemplateSpec {
                metadata: Some(ObjectMeta {
                    labels: Some(pod_labels),
                    annotations: Some(annotations),
                    ..ObjectMeta::default()
                }),
                spec: Some(PodSpec {
                    containers: vec![container(inputs)],
                    // The API server fills a removed name from this deprecated alias, so the operator manages both.
                    service_account: account.name.clone(),
                    service_account_name: account.name,
                    automount_service_account_token: Some(false),
                    enable_service_links: Some(false),
                    termination_grace_period_seconds: Some(TERMINATION_GRACE_S),
                    security_context: Some(pod::security(inputs.pods.user)),
                    image_pull_secrets: inputs
                        .store
                        .and_then(|store| pod::pull_secrets(&store.spec.image_pull_secrets)),
                    volumes: Some(volumes).filter(|list| !list.is_empty()),
                    ..placed.unwrap_or_default()
                }),
            },
            ..DeploymentSpec::default()
        }),
        ..Deployment::default()
    }
}

/// Builds the `ServiceAccount` of a sink, with the annotations of its store's account; `None` if there are none and
/// the store accepts no tokens.
///
/// Sinks do not share the store's account: it may have access to backups, and a subscription chooses the sink's image.
pub fn service_account(inputs: Inputs<'_>) -> Option<ServiceAccount> {
    let annotations = &inputs.store?.spec.service_account.annotations;
    (!annotations.is_empty() || secured_store(inputs).is_some()).then(|| ServiceAccount {
        metadata: ObjectMeta {
            annotations: Some(annotations.clone()).filter(|map| !map.is_empty()),
            ..metadata(inputs.subscription)
        },
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    })
}

/// Whether the nodes have yet to load the grant of the sink. They would refuse a pod that starts now.
pub fn awaits_grant(inputs: Inputs<'_>) -> bool {
    let security = inputs.store.and_then(active_security);
    security.is_some_and(|security| !security.sinks.contains(&inputs.subscription.name_any()))
}

/// Whether the subscription controls an object, or the object has the labels of its sink and no owner.
pub fn is_own(object: &ObjectMeta, subscription: &ObjectMeta) -> bool {
    let owners = object.owner_references.as_deref().unwrap_or_default();
    let label = |name: &str| object.labels.as_ref().and_then(|labels| labels.get(name));
    let is_orphan = owners.is_empty()
        && label(LABEL_MANAGED_BY).is_some_and(|manager| manager == FIELD_MANAGER)
        && label(LABEL_SUBSCRIPTION) == subscription.name.as_ref();
    let uid = subscription.uid.as_ref();
    is_orphan
        || owners.iter().any(|owner| owner.controller == Some(true) && Some(&owner.uid) == uid)
}

fn metadata(subscription: &Subscription) -> ObjectMeta {
    let mut labels = labels(&subscription.name_any());
    labels.insert(LABEL_MANAGED_BY.to_owned(), FIELD_MANAGER.to_owned());
    ObjectMeta {
        name: Some(name(&subscription.name_any())),
        namespace: subscription.namespace(),
        labels: Some(labels),
        owner_references: subscription.controller_owner_ref(&()).map(|owner| vec![owner]),
        ..ObjectMeta::default()
    }
}

/// The store, if the sink connects to it with TLS and a token.
fn secured_store(inputs: Inputs<'_>) -> Option<&EventStore> {
    inputs.store.filter(|store| active_security(store).is_some())
}

fn active_security(store: &EventStore) -> Option<&SecurityStatus> {
    store.status.as_ref()?.security.as_ref().filter(|security| security.tls)
}

/// The certificate authorities that the sink specifies, or else those of its store.
fn trusted_certificates(inputs: Inputs<'_>) -> Option<&TrustedCertificates> {
    let of_store = inputs.store.and_then(|store| store.spec.trusted_certificates.as_ref());
    inputs.destination.trusted_certificates().or(of_store)
}

fn labels(subscription: &str) -> BTreeMap<String, String> {
    let own = [("app.kubernetes.io/instance", subscription), (LABEL_SUBSCRIPTION, subscription)];
    let labels = POD_LABELS.into_iter().chain(own);
    labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn container(inputs: Inputs<'_>) -> Container {
    let (subscription, own) = (inputs.subscription, inputs.destination.container(inputs));
    let namespace = subscription.namespace().unwrap_or_default();
    let endpoint = format!("{}.{namespace}.svc:{PORT_CLIENT}", subscription.spec.store_ref.name);
    let mut args = own.args.unwrap_or_default();
    args.splice(
        1..1,
        [
            "--endpoint".to_owned(),
            endpoint,
            "--probe-listen".to_owned(),
            format!("[::]:{PORT_HTTP}"),
        ],
    );
    let mut environment = own.env.unwrap_or_default();
    environment.extend(trusted_certificates(inputs).map(|_| pod::trusted_variable()));
    environment.extend(inputs.store.into_iter().flat_map(monitoring::variables));
    let mut mounts = own.volume_mounts.unwrap_or_default();
    mounts.extend(trusted_certificates(inputs).map(|_| pod::trusted_mount()));
    if let Some(store) = secured_store(inputs) {
        environment.extend(access::variables(store));
        mounts.push(access::mount());
    }
    // The name comes last, after `--`, because a subscription may be called `--help`.
    args.extend(["--".to_owned(), verbatim(&definition::name(subscription))]);
    Container {
        name: CONTAINER.to_owned(),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        args: Some(args),
        env: Some(environment).filter(|list| !list.is_empty()),
        env_from: inputs.store.and_then(monitoring::credentials).map(|secret| vec![secret]),
        ports: Some(vec![ContainerPort {
            name: Some("http".to_owned()),
            container_port: PORT_HTTP,
            protocol: Some("TCP".to_owned()),
            ..ContainerPort::default()
        }]),
        volume_mounts: Some(mounts).filter(|list| !list.is_empty()),
        security_context: Some(pod::container_security()),
        liveness_probe: Some(pod::probe("/healthz", 10, 6)),
        readiness_probe: Some(pod::probe("/healthz", 2, 2)),
        // The operator reads the cause of an exit from the last log lines.
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        ..own
    }
}

/// Escapes a text, so that Kubernetes expands no variables in it.
fn verbatim(text: &str) -> String {
    text.replace('$', "$$")
}

#[cfg(test)]
mod tests;

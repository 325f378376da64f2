//! The `StatefulSet` of a store, and its pod template.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec,
    StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::{
    ConfigMapVolumeSource, Container, ContainerPort, EnvVar, EnvVarSource, ObjectFieldSelector,
    PersistentVolumeClaimVolumeSource, PodSecurityContext, PodSpec, PodTemplateSpec,
    SecretVolumeSource, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use reckon_crds::{BACKUPS_FOLDER, EventStore, RESTORE_FOLDER, RestoreFrom, pods};
use reckon_security::files::DEFAULT_FOLDER;

use super::configuration::NODE_YAML;
use super::data::MASTER_KEYS_VOLUME;
use super::{
    ANNOTATION_CONFIGURATION, ANNOTATION_RESTART, CLAIM_TEMPLATE, Inputs, Names, PORT_CLIENT,
    PORT_HTTP, PORT_PEER, claims, credentials, had_store, labels, metadata, pod, revision,
    scheduling, selector,
};
use crate::store::plan::{FEATURE_LEVEL_OF_CLOSED_NODES, image_lacks_level};

/// How long a node may take to transfer leadership, finish its requests and close its files, in seconds.
const TERMINATION_GRACE_S: i64 = 30;

/// The seconds until a node must answer. Up to release 0.2.4, it opens its data first.
const STARTUP_PROBES_MAX: i32 = 600;

const CONFIGURATION_FOLDER: &str = "/etc/reckon";
const DATA_FOLDER: &str = "/data";
pub(super) const BACKUPS_VOLUME: &str = "backups";
const RESTORE_VOLUME: &str = "restore";
const SECURITY_VOLUME: &str = "security";

type Labels = BTreeMap<String, String>;

/// `own`: the labels that select its pods.
pub fn stateful_set(inputs: Inputs<'_>, configuration_digest: &str, own: &Labels) -> StatefulSet {
    let store = inputs.store;
    let name = store.name_any();
    StatefulSet {
        metadata: metadata(store, name.clone()),
        spec: Some(StatefulSetSpec {
            replicas: Some(inputs.shape.replicas),
            service_name: Some(Names::peers(&name)),
            selector: selector(own.clone()),
            // All pods start together: after a power failure a store needs a majority to become ready.
            pod_management_policy: Some("Parallel".to_owned()),
            // The operator chooses the next pod to replace. The default strategy ignores the state of the other
            // members.
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("OnDelete".to_owned()),
                rolling_update: None,
            }),
            // Kubernetes must not delete volumes, because it does not know which pods are members.
            persistent_volume_claim_retention_policy: Some(
                StatefulSetPersistentVolumeClaimRetentionPolicy {
                    when_deleted: Some("Retain".to_owned()),
                    when_scaled: Some("Retain".to_owned()),
                },
            ),
            template: pod_template(inputs, configuration_digest, own),
            volume_claim_templates: Some(vec![claims::template(inputs)]),
            ..StatefulSetSpec::default()
        }),
        ..StatefulSet::default()
    }
}

pub(super) fn pod_template(
    inputs: Inputs<'_>,
    configuration_digest: &str,
    own: &Labels,
) -> PodTemplateSpec {
    let store = inputs.store;
    let name = store.name_any();
    let asked = &store.spec.pod_metadata;
    let mut pod_labels = asked.labels.clone();
    pod_labels.extend(labels(&name));
    pod_labels.extend(own.clone());
    let mut annotations = asked.annotations.clone();
    annotations.insert(ANNOTATION_CONFIGURATION.to_owned(), configuration_digest.to_owned());
    if let Some(restart) = &store.spec.restart {
        annotations.insert(ANNOTATION_RESTART.to_owned(), restart.clone());
    }
    revision::annotate(&mut annotations, inputs, image(inputs), configuration_digest);
    PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(pod_labels),
            annotations: Some(annotations),
            ..ObjectMeta::default()
        }),
        spec: Some(super::data::complete_pod(
            inputs,
            PodSpec {
                containers: vec![container(inputs)],
                service_account_name: Some(name.clone()),
                automount_service_account_token: Some(false),
                enable_service_links: Some(false),
                termination_grace_period_seconds: Some(TERMINATION_GRACE_S),
                image_pull_secrets: pod::pull_secrets(&store.spec.image_pull_secrets),
                security_context: Some(PodSecurityContext {
                    fs_group: inputs.pods.user,
                    // This avoids a change of every file's owner at each start.
                    fs_group_change_policy: Some("OnRootMismatch".to_owned()),
                    ..pod::security(inputs.pods.user)
                }),
                volumes: Some(volumes(inputs)),
                ..scheduling::pod(&store.spec.scheduling, own)
            },
        )),
    }
}

fn volumes(inputs: Inputs<'_>) -> Vec<Volume> {
    let store = inputs.store;
    let configuration = Volume {
        name: "configuration".to_owned(),
        config_map: Some(ConfigMapVolumeSource {
            name: Names::configuration(&store.name_any()),
            ..ConfigMapVolumeSource::default()
        }),
        ..Volume::default()
    };
    let repository_volumes = repositories(inputs).map(|repository| Volume {
        name: repository.name.to_owned(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: repository.claim.to_owned(),
            read_only: None,
        }),
        ..Volume::default()
    });
    // The authorities are optional: only backups may need them.
    let trusted = store.spec.trusted_certificates.as_ref();
    let trusted = trusted.map(|trusted| pod::trusted_volume(trusted, true));
    // This Secret is required: a node must not start without its rules of access.
    let security = Volume {
        name: SECURITY_VOLUME.to_owned(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(Names::security(&store.name_any())),
            ..SecretVolumeSource::default()
        }),
        ..Volume::default()
    };
    std::iter::once(configuration)
        .chain(repository_volumes)
        .chain(trusted)
        .chain((!inputs.lacks_security_files).then_some(security))
        .collect()
}

/// A volume claim with backups. Every pod mounts it.
struct RepositoryVolume<'a> {
    name: &'static str,
    claim: &'a str,
    folder: &'static str,
    read_only: bool,
}

fn repositories(inputs: Inputs<'_>) -> impl Iterator<Item = RepositoryVolume<'_>> {
    let store = inputs.store;
    let backup = store.spec.backup.as_ref().filter(|_| !inputs.lacks_backup_claim);
    let backup = backup.and_then(|backup| backup.volume.as_deref());
    let restore = pending_restore(store).and_then(|restore| restore.volume.as_deref());
    let backup = backup.map(|claim| RepositoryVolume {
        name: BACKUPS_VOLUME,
        claim,
        folder: BACKUPS_FOLDER,
        read_only: false,
    });
    let restore = restore.map(|claim| RepositoryVolume {
        name: RESTORE_VOLUME,
        claim,
        folder: RESTORE_FOLDER,
        read_only: store.spec.standby.is_none(),
    });
    backup.into_iter().chain(restore)
}

fn volume_mounts(inputs: Inputs<'_>) -> Vec<VolumeMount> {
    let data = VolumeMount {
        name: CLAIM_TEMPLATE.to_owned(),
        mount_path: DATA_FOLDER.to_owned(),
        ..VolumeMount::default()
    };
    let configuration = VolumeMount {
        name: "configuration".to_owned(),
        mount_path: CONFIGURATION_FOLDER.to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    };
    let repository_volumes = repositories(inputs).map(|repository| VolumeMount {
        name: repository.name.to_owned(),
        mount_path: repository.folder.to_owned(),
        read_only: Some(repository.read_only).filter(|read_only| *read_only),
        ..VolumeMount::default()
    });
    let trusted = inputs.store.spec.trusted_certificates.as_ref().map(|_| pod::trusted_mount());
    // No setting names this folder, because versions without TLS refuse unknown settings.
    let security = VolumeMount {
        name: SECURITY_VOLUME.to_owned(),
        mount_path: DEFAULT_FOLDER.to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    };
    [data, configuration]
        .into_iter()
        .chain(repository_volumes)
        .chain(trusted)
        .chain((!inputs.lacks_security_files).then_some(security))
        .collect()
}

/// `spec.restoreFrom` until the store exists. Pods that start later need neither its claim nor its Secret.
pub(super) fn pending_restore(store: &EventStore) -> Option<&RestoreFrom> {
    let has_begun = store.status.as_ref().is_some_and(|status| status.cluster_id.is_some());
    store.spec.restore_from.as_ref().filter(|_| !has_begun && !had_store(&store.metadata))
}

/// Whether a pod cannot start without an object that only its restore requires.
pub(super) fn depends_on_restore(pod: Option<&PodSpec>, from: &RestoreFrom) -> bool {
    let sources = pod::node(pod).into_iter().flat_map(|node| node.env_from.iter().flatten());
    let mut secrets = sources.filter_map(|source| source.secret_ref.as_ref());
    let mut volumes = pod.into_iter().flat_map(|pod| pod.volumes.iter().flatten());
    secrets.any(|it| it.optional == Some(false) && from.credentials.as_ref() == Some(&it.name))
        || volumes.any(|volume| match volume.name.as_str() {
            RESTORE_VOLUME => from.volume.is_some(),
            MASTER_KEYS_VOLUME => {
                volume.secret.as_ref().is_some_and(|it| it.optional == Some(false))
            }
            _ => false,
        })
}

pub(super) fn image(inputs: Inputs<'_>) -> &str {
    inputs.store.spec.image.as_deref().unwrap_or(&inputs.pods.node_image)
}

fn container(inputs: Inputs<'_>) -> Container {
    let store = inputs.store;
    let resources = &store.spec.resources;
    Container {
        name: pods::NODE_CONTAINER.to_owned(),
        image: Some(image(inputs).to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        command: Some(vec!["/reckon-node".to_owned()]),
        args: Some(arguments(CONFIGURATION_FOLDER)),
        env: Some(environment(inputs)),
        env_from: Some(credentials::sources(store, image(inputs))).filter(|list| !list.is_empty()),
        ports: Some(
            [("client", PORT_CLIENT), ("peer", PORT_PEER), ("http", PORT_HTTP)]
                .into_iter()
                .map(|(name, port)| ContainerPort {
                    name: Some(name.to_owned()),
                    container_port: port,
                    protocol: Some("TCP".to_owned()),
                    ..ContainerPort::default()
                })
                .collect(),
        ),
        volume_mounts: Some(volume_mounts(inputs)),
        resources: Some(pod::requirements(resources)),
        security_context: Some(pod::container_security()),
        startup_probe: Some(pod::probe("/livez", 1, STARTUP_PROBES_MAX)),
        liveness_probe: Some(pod::probe("/livez", 5, 6)),
        readiness_probe: Some(pod::probe("/readyz", 2, 2)),
        ..Container::default()
    }
}

/// The arguments of a node whose configuration file is in this folder.
pub(super) fn arguments(folder: &str) -> Vec<String> {
    vec!["run".to_owned(), "--config".to_owned(), format!("{folder}/{NODE_YAML}")]
}

fn environment(inputs: Inputs<'_>) -> Vec<EnvVar> {
    let store = inputs.store;
    let image = image(inputs);
    let name = store.name_any();
    let domain = pods::domain(&name, &store.namespace().unwrap_or_default());
    let value = |name: &str, value: String| EnvVar {
        name: name.to_owned(),
        value: Some(value),
        value_from: None,
    };
    let field = |name: &str, path: &str| EnvVar {
        name: name.to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                field_path: path.to_owned(),
                api_version: Some("v1".to_owned()),
            }),
            ..EnvVarSource::default()
        }),
    };
    let mut variables = vec![
        // This one must come first, because the addresses below refer to it.
        field("POD_NAME", "metadata.name"),
        field("RECKON_NODE_NAME", "metadata.name"),
        field("RECKON_NODE_POD_UID", "metadata.uid"),
        value("RECKON_NODE_STORE_NAME", name),
        value("RECKON_ADVERTISE_PEER", format!("$(POD_NAME).{domain}:{PORT_PEER}")),
        value("RECKON_ADVERTISE_CLIENT", format!("$(POD_NAME).{domain}:{PORT_CLIENT}")),
    ];
    if inputs.lacks_security_files && !image_lacks_level(image, FEATURE_LEVEL_OF_CLOSED_NODES) {
        variables.push(value("RECKON_SECURITY_INSECURE", "true".to_owned()));
    }
    variables.extend(credentials::restore_variable(store, image));
    variables.extend(store.spec.trusted_certificates.as_ref().map(|_| pod::trusted_variable()));
    variables
}

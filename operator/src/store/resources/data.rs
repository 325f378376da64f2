//! The parts of a pod for archives, continuous backups, master keys and cloud identities. A store gets only those that it uses.

use k8s_openapi::api::core::v1::{
    ConfigMapProjection, EnvFromSource, EnvVar, PersistentVolumeClaimVolumeSource, PodSpec,
    ProjectedVolumeSource, SecretEnvSource, SecretVolumeSource, ServiceAccountTokenProjection,
    Volume, VolumeMount, VolumeProjection,
};
use reckon_crds::{ARCHIVES_FOLDER, ArchiveSpec, IDENTITY_FOLDER, IdentityToken};

use super::Inputs;
use super::pod::node_mut;
use super::stateful_set::{image, pending_restore};
use crate::store::plan::{
    FEATURE_LEVEL_OF_DATA, FEATURE_LEVEL_OF_INCREMENTS, FEATURE_LEVEL_OF_KURRENTDB,
    image_lacks_level,
};

/// The setting `archive.url`. It is not in the configuration file: during an upgrade, pods of an older version read the
/// same file, and they refuse unknown settings.
pub const ARCHIVE_URL_VARIABLE: &str = "RECKON_ARCHIVE_URL";

/// The setting `protocols.kurrentdb`, for the same reason.
pub(super) const KURRENTDB_VARIABLE: &str = "RECKON_PROTOCOLS_KURRENTDB";

/// Nodes use this folder if it exists, without a setting.
const MASTER_KEYS_FOLDER: &str = "/var/run/reckon/master-keys";

pub(super) const MASTER_KEYS_VOLUME: &str = "master-keys";
pub(super) const IDENTITY_VOLUME: &str = "identity";

/// Adds the parts to a pod.
pub(super) fn complete_pod(inputs: Inputs<'_>, mut pod: PodSpec) -> PodSpec {
    let spec = &inputs.store.spec;
    if let Some(archive) = &spec.archive
        && !inputs.lacks_archive_objects
        && !image_lacks_level(image(inputs), FEATURE_LEVEL_OF_DATA)
    {
        add_archive(&mut pod, archive);
    }
    if spec.serves_kurrentdb() && !image_lacks_level(image(inputs), FEATURE_LEVEL_OF_KURRENTDB) {
        set_variable(&mut pod, KURRENTDB_VARIABLE, "true".to_owned());
    }
    if let Some(backup) = &spec.backup
        && let Some(continuous) = &backup.continuous
        && !inputs.lacks_backup_claim
        && !image_lacks_level(image(inputs), FEATURE_LEVEL_OF_INCREMENTS)
    {
        let interval_ms = std::time::Duration::from(continuous.interval).as_millis();
        set_variable(&mut pod, "RECKON_BACKUP_CONTINUOUS_URL", backup.url.clone());
        set_variable(&mut pod, "RECKON_BACKUP_CONTINUOUS_INTERVAL_MS", interval_ms.to_string());
    }
    if let Some(encryption) = &spec.encryption {
        // A restore waits for the Secret. A store that exists starts without it, and serves its plain streams.
        let secret = Some(SecretVolumeSource {
            secret_name: Some(encryption.master_key_secret.clone()),
            optional: Some(pending_restore(inputs.store).is_none()),
            ..SecretVolumeSource::default()
        });
        let volume = Volume { name: MASTER_KEYS_VOLUME.to_owned(), secret, ..Volume::default() };
        mount(&mut pod, volume, MASTER_KEYS_FOLDER);
    }
    if let Some(token) = &spec.service_account.token {
        mount(&mut pod, identity_volume(token), IDENTITY_FOLDER);
    }
    pod
}

fn identity_volume(token: &IdentityToken) -> Volume {
    let projection = ServiceAccountTokenProjection {
        audience: Some(token.audience.clone()),
        path: "token".to_owned(),
        expiration_seconds: None,
    };
    let mut sources = vec![VolumeProjection {
        service_account_token: Some(projection),
        ..VolumeProjection::default()
    }];
    // Only backups and archives need these files, so a pod starts without them.
    sources.extend(token.config_map.clone().map(|name| VolumeProjection {
        config_map: Some(ConfigMapProjection { name, optional: Some(true), items: None }),
        ..VolumeProjection::default()
    }));
    let projected =
        ProjectedVolumeSource { sources: Some(sources), ..ProjectedVolumeSource::default() };
    Volume { name: IDENTITY_VOLUME.to_owned(), projected: Some(projected), ..Volume::default() }
}

pub(super) fn set_variable(pod: &mut PodSpec, name: &str, value: String) {
    let variable = EnvVar { name: name.to_owned(), value: Some(value), value_from: None };
    node_mut(pod).env.get_or_insert_default().push(variable);
}

fn add_archive(pod: &mut PodSpec, archive: &ArchiveSpec) {
    set_variable(pod, ARCHIVE_URL_VARIABLE, archive.url.clone());
    let node = node_mut(pod);
    if let Some(name) = &archive.credentials {
        let secret_ref = Some(SecretEnvSource { name: name.clone(), optional: Some(true) });
        // Later sources have precedence, so these credentials never replace those of backups.
        let source = EnvFromSource { secret_ref, ..EnvFromSource::default() };
        node.env_from.get_or_insert_default().insert(0, source);
    }
    if let Some(name) = &archive.volume {
        let claim =
            Some(PersistentVolumeClaimVolumeSource { claim_name: name.clone(), read_only: None });
        // A pod with two volumes of the same claim does not start.
        let shared = pod.volumes.iter().flatten().find(|it| it.persistent_volume_claim == claim);
        let name = shared.map_or("archives", |it| it.name.as_str()).to_owned();
        let volume = Volume { name, persistent_volume_claim: claim, ..Volume::default() };
        mount(pod, volume, ARCHIVES_FOLDER);
    }
}

pub(super) fn mount(pod: &mut PodSpec, volume: Volume, folder: &str) {
    node_mut(pod).volume_mounts.get_or_insert_default().push(VolumeMount {
        name: volume.name.clone(),
        mount_path: folder.to_owned(),
        read_only: volume.secret.is_some().then_some(true),
        ..VolumeMount::default()
    });
    let all = pod.volumes.get_or_insert_default();
    if !all.contains(&volume) {
        all.push(volume);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::stateful_set::depends_on_restore;
    use super::super::tests::{set, store};
    use super::*;

    fn last(list: &Value) -> &Value {
        list.as_array().unwrap().last().unwrap()
    }

    #[test]
    fn only_new_images_get_the_archive_url() {
        for (name, expected) in [("node:0.2.0", false), ("node:0.2.1", true), ("node:dev", true)] {
            let (_, pod) = set(&store(json!({ "image": name, "archive": { "url": "s3://old" } })));
            assert_eq!(pod.to_string().contains(ARCHIVE_URL_VARIABLE), expected, "{name}");
        }
    }

    #[test]
    fn continuous_backup_needs_new_pods() {
        let pod_with = |image: &str, continuous: Value| {
            let backup = json!({ "url": "s3://b", "schedule": "@daily", "continuous": continuous });
            set(&store(json!({ "image": image, "backup": backup }))).0["spec"]["template"].clone()
        };
        let default = pod_with("node:dev", json!({}));
        let variable = json!({ "name": "RECKON_BACKUP_CONTINUOUS_INTERVAL_MS", "value": "5000" });
        assert_eq!(last(&default["spec"]["containers"][0]["env"]), &variable);
        assert_eq!(default, pod_with("node:dev", json!({ "window": "1d" })));
        assert_ne!(default["metadata"], pod_with("node:dev", Value::Null)["metadata"]);
        assert!(!pod_with("node:0.2.3", json!({})).to_string().contains("CONTINUOUS"));
    }

    #[test]
    fn archives_and_backups_share_claim_and_environment() {
        let (_, pod) = set(&store(json!({
            "archive": { "url": "file:///archives/a", "volume": "files", "credentials": "a" },
            "backup": {
                "url": "file:///backups/b", "volume": "files", "credentials": "b", "schedule": "@daily",
            },
        })));
        let node = &pod["containers"][0];
        assert_eq!(pod.to_string().matches("claimName").count(), 1);
        assert_eq!(node["volumeMounts"][4], json!({ "name": "backups", "mountPath": "/archives" }));
        assert_eq!(last(&node["envFrom"])["secretRef"]["name"], "b");
    }

    #[test]
    fn only_a_restore_requires_the_master_keys() {
        for (from, optional) in [(Value::Null, true), (json!({ "url": "s3://old" }), false)] {
            let spec = json!({ "encryption": { "masterKeySecret": "keys" }, "restoreFrom": from });
            let (_, pod) = set(&store(spec));
            let expected = json!({ "secretName": "keys", "optional": optional });
            assert_eq!(pod["volumes"][2]["secret"], expected);
            let (pod, from) = (serde_json::from_value(pod).unwrap(), json!({ "url": "s3://old" }));
            let from = serde_json::from_value(from).unwrap();
            assert_eq!(depends_on_restore(Some(&pod), &from), !optional);
        }
    }

    #[test]
    fn definitions_do_not_replace_pods() {
        let revision = |spec| set(&store(spec)).0["spec"]["template"]["metadata"].clone();
        let keys = revision(json!({ "encryption": { "masterKeySecret": "keys" } }));
        let defined = revision(json!({
            "encryption": { "masterKeySecret": "keys", "streams": [{ "prefix": "a" }] },
            "schemas": [{ "eventType": "A", "versions": [{ "version": 1 }] }],
            "links": [{ "name": "a" }],
        }));
        assert_eq!(keys, defined);
        assert_ne!(revision(json!({})), keys);
        assert_ne!(revision(json!({})), revision(json!({ "archive": { "url": "s3://old" } })));
    }
}

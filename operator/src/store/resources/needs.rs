//! The objects that new pods start without, but need for a part of their work.

use k8s_openapi::api::core::v1::{Pod, Volume};
use kube::ResourceExt;
use reckon_crds::EventStore;

use super::credentials::secret_names;
use super::data::{ARCHIVE_URL_VARIABLE, IDENTITY_VOLUME, MASTER_KEYS_VOLUME};
use super::stateful_set::BACKUPS_VOLUME;
use super::{monitoring, pod, revision};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Secret,
    ConfigMap,
    PersistentVolumeClaim,
}

/// An object that the specification names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Need<'a> {
    pub field: &'static str,
    pub kind: Kind,
    pub name: &'a str,
}

/// The objects without which the replacement of a pod could do less than the pod.
pub fn of_replacement<'a>(store: &'a EventStore, old: &Pod) -> Vec<Need<'a>> {
    let spec = &store.spec;
    let mut needs = Vec::new();
    let mut add = |field, kind, name: Option<&'a String>, is_in_use: bool| {
        needs.extend(name.filter(|_| is_in_use).map(|name| Need { field, kind, name }));
    };
    let has_volume = |name| find_volume(old, name).is_some();
    if let Some(backup) = &spec.backup {
        let secret = backup.credentials.as_ref();
        add("backup.credentials", Kind::Secret, secret, has_or_loses_secret(store, old, secret));
        // The deletion of a mounted claim ends only with its pods.
        let mounted =
            find_volume(old, BACKUPS_VOLUME).and_then(|it| it.persistent_volume_claim.as_ref());
        let has_another = mounted.is_some_and(|it| Some(&it.claim_name) != backup.volume.as_ref());
        add("backup.volume", Kind::PersistentVolumeClaim, backup.volume.as_ref(), has_another);
    }
    if let Some(archive) = &spec.archive {
        let has_archives = pod::variable(old.spec.as_ref(), ARCHIVE_URL_VARIABLE).is_some();
        add("archive.credentials", Kind::Secret, archive.credentials.as_ref(), has_archives);
        add("archive.volume", Kind::PersistentVolumeClaim, archive.volume.as_ref(), has_archives);
    }
    let keys = spec.encryption.as_ref().map(|it| &it.master_key_secret);
    add("encryption.masterKeySecret", Kind::Secret, keys, has_volume(MASTER_KEYS_VOLUME));
    if let Some(trusted) = &spec.trusted_certificates {
        let has_some = has_volume(pod::TRUSTED);
        add("trustedCertificates.secret", Kind::Secret, trusted.secret.as_ref(), has_some);
        add(
            "trustedCertificates.configMap",
            Kind::ConfigMap,
            trusted.config_map.as_ref(),
            has_some,
        );
    }
    let files = spec.service_account.token.as_ref().and_then(|it| it.config_map.as_ref());
    add("serviceAccount.token.configMap", Kind::ConfigMap, files, has_volume(IDENTITY_VOLUME));
    let otlp = monitoring::otlp(store).and_then(|it| it.credentials.as_ref());
    add("monitoring.otlp.credentials", Kind::Secret, otlp, has_or_loses_secret(store, old, otlp));
    needs
}

/// Whether a pod has started with this Secret in its environment, or with one that new pods do not get.
fn has_or_loses_secret(store: &EventStore, old: &Pod, name: Option<&String>) -> bool {
    let had: Vec<String> = if let Some(digests) = revision::read_secrets(old.annotations()) {
        digests.into_keys().collect()
    } else {
        let sources = pod::node(old.spec.as_ref()).and_then(|node| node.env_from.clone());
        sources.into_iter().flatten().filter_map(|it| Some(it.secret_ref?.name)).collect()
    };
    let mut kept = secret_names(store);
    kept.extend(store.spec.restore_from.as_ref().and_then(|from| from.credentials.as_deref()));
    had.iter().any(|secret| Some(secret) == name || !kept.contains(secret.as_str()))
}

fn find_volume<'a>(pod: &'a Pod, name: &str) -> Option<&'a Volume> {
    pod.spec.as_ref()?.volumes.iter().flatten().find(|volume| volume.name == name)
}

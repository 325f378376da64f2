//! The Secrets that become environment variables of the nodes.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar, Secret, SecretEnvSource};
use kube::ResourceExt;
use reckon_crds::{EventStore, RestoreFrom, credentials};
use ring::hmac;
use serde_json::json;

use super::monitoring;
use super::stateful_set::pending_restore;
use crate::store::plan::{FEATURE_LEVEL_OF_RESTORE_VARIABLES, image_has_level, image_lacks_level};

/// A node uses the variables with this prefix only for the location in [`RESTORE_URL`].
const RESTORE_PREFIX: &str = "RESTORE_";
const RESTORE_URL: &str = "RESTORE_URL";

/// The names of all these Secrets.
pub fn secret_names(store: &EventStore) -> BTreeSet<&str> {
    let spec = &store.spec;
    let of_archive = spec.archive.as_ref().and_then(|it| it.credentials.as_deref());
    let of_otlp = monitoring::otlp(store).and_then(|it| it.credentials.as_deref());
    let of_backups = credentials(spec.backup.as_ref(), source_of_restore(store));
    of_backups.into_iter().chain(of_archive).chain(of_otlp).collect()
}

/// The digest is keyed with the UID, which only readers of the Secret know. So no object of a store may show that UID.
pub fn secret_digest(secret: &Secret) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.uid().unwrap_or_default().as_bytes());
    let signed = hmac::sign(&key, json!(secret.data).to_string().as_bytes());
    super::digest(signed.as_ref())
}

/// The Secrets of OTLP, of the restore and of backups. Only that of a pending restore is required.
pub(super) fn sources(store: &EventStore, image: &str) -> Vec<EnvFromSource> {
    let required = pending_restore(store).and_then(|restore| restore.credentials.as_deref());
    let apart = restore_with_own_secret(store, image).and_then(|it| it.credentials.as_deref());
    let secret = |name: &str| EnvFromSource {
        secret_ref: Some(SecretEnvSource {
            name: name.to_owned(),
            optional: Some(required != Some(name)),
        }),
        prefix: (apart == Some(name)).then(|| RESTORE_PREFIX.to_owned()),
        ..EnvFromSource::default()
    };
    let names = credentials(store.spec.backup.as_ref(), source_of_restore(store));
    // Later sources have precedence.
    monitoring::credentials(store).into_iter().chain(names.into_iter().map(secret)).collect()
}

/// The location to which the variables of a restore's own Secret apply.
pub(super) fn restore_variable(store: &EventStore, image: &str) -> Option<EnvVar> {
    let url = restore_with_own_secret(store, image)?.url.replace('$', "$$");
    Some(EnvVar { name: RESTORE_URL.to_owned(), value: Some(url), value_from: None })
}

/// A promoted standby may still have to close its source.
fn source_of_restore(store: &EventStore) -> Option<&RestoreFrom> {
    let of_standby = store.spec.restore_from.as_ref().filter(|_| store.spec.standby.is_some());
    pending_restore(store).or(of_standby)
}

/// The restore, if its location and its Secret both differ from those of the backups.
fn restore_with_own_secret<'a>(store: &'a EventStore, image: &str) -> Option<&'a RestoreFrom> {
    let restore = source_of_restore(store)?;
    let backup = store.spec.backup.as_ref()?;
    let differs = Some(restore.credentials.as_ref()?) != backup.credentials.as_ref()
        && restore.url.trim_end_matches('/') != backup.url.trim_end_matches('/');
    // A sole Secret works with any version, so an image of an unknown version keeps it as it is.
    let is_understood = match backup.credentials {
        Some(_) => !image_lacks_level(image, FEATURE_LEVEL_OF_RESTORE_VARIABLES),
        None => image_has_level(image, FEATURE_LEVEL_OF_RESTORE_VARIABLES),
    };
    (differs && is_understood).then_some(restore)
}

//! How a sink connects to a secured store: with the store's authority, and a token of the sink's own account. Both are
//! passed by environment variables, which versions without TLS ignore.

use k8s_openapi::api::core::v1::{
    ConfigMapProjection, EnvVar, ProjectedVolumeSource, ServiceAccountTokenProjection, Volume,
    VolumeMount, VolumeProjection,
};
use kube::ResourceExt;
use reckon_crds::{EventStore, pods};
use reckon_security::files::AUTHORITIES;

const VOLUME: &str = "store-access";
const FOLDER: &str = "/var/run/reckon/access";
const TOKEN: &str = "token";

/// The shortest lifetime that Kubernetes allows. The token of a deleted pod stays valid until it expires.
const TOKEN_LIFETIME_S: i64 = 600;

pub fn volume(store: &EventStore) -> Volume {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let token = ServiceAccountTokenProjection {
        audience: Some(pods::audience(&namespace, &name)),
        expiration_seconds: Some(TOKEN_LIFETIME_S),
        path: TOKEN.to_owned(),
    };
    let authority =
        ConfigMapProjection { name: pods::authority_name(&name), ..ConfigMapProjection::default() };
    let sources = Some(vec![
        VolumeProjection { service_account_token: Some(token), ..VolumeProjection::default() },
        VolumeProjection { config_map: Some(authority), ..VolumeProjection::default() },
    ]);
    Volume {
        name: VOLUME.to_owned(),
        projected: Some(ProjectedVolumeSource { sources, ..ProjectedVolumeSource::default() }),
        ..Volume::default()
    }
}

pub fn mount() -> VolumeMount {
    VolumeMount {
        name: VOLUME.to_owned(),
        mount_path: FOLDER.to_owned(),
        read_only: Some(true),
        ..VolumeMount::default()
    }
}

/// For the server name in these variables, every node shows the operator's certificate and not the user's. With the
/// cluster id in a variable, the sink does not need the right `cluster/read`.
pub fn variables(store: &EventStore) -> [EnvVar; 4] {
    let cluster_id = store.status.as_ref().and_then(|status| status.cluster_id.as_deref());
    let domain = pods::domain(&store.name_any(), &store.namespace().unwrap_or_default());
    [
        ("RECKON_CA_FILE", format!("{FOLDER}/{AUTHORITIES}")),
        ("RECKON_TOKEN_FILE", format!("{FOLDER}/{TOKEN}")),
        ("RECKON_SERVER_NAME", domain),
        ("RECKON_STORE", super::verbatim(cluster_id.unwrap_or_default())),
    ]
    .map(|(name, value)| EnvVar {
        name: name.to_owned(),
        value: Some(value),
        value_from: None,
    })
}

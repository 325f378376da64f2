//! What pods need to pull images, to sign in to clouds and to trust private servers.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The path at which the pods of a store mount `spec.serviceAccount.token`.
pub const IDENTITY_FOLDER: &str = "/var/run/reckon/identity";

/// A Secret with the credentials of an image registry.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ImagePullSecret {
    /// The name of the Secret, in the namespace of the store.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Metadata for the `ServiceAccount` of a store's pods.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ServiceAccountMetadata {
    /// Annotations of the `ServiceAccount`, such as `eks.amazonaws.com/role-arn` or `iam.gke.io/gcp-service-account`.
    /// With them, backups sign in to a cloud without keys.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,

    /// A token of the `ServiceAccount` for a cloud that has no webhook in this cluster. The nodes mount it as
    /// `/var/run/reckon/identity/token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<IdentityToken>,
}

/// A token with which the nodes sign in to a cloud.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct IdentityToken {
    /// The audience that the cloud expects.
    #[schemars(length(min = 1, max = 1024))]
    pub audience: String,

    /// A `ConfigMap` whose keys become files beside the token, such as Google's credential configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub config_map: Option<String>,
}

impl ServiceAccountMetadata {
    /// Whether there is no metadata.
    pub fn is_empty(&self) -> bool {
        self.annotations.is_empty() && self.token.is_none()
    }
}

/// PEM certificates of authorities that are trusted in addition to the public ones. Set exactly one of `configMap` and
/// `secret`.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("has(self.configMap) != has(self.secret)")
        .message("trustedCertificates must have exactly one of configMap and secret")
)]
pub struct TrustedCertificates {
    /// The name of a `ConfigMap` in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub config_map: Option<String>,

    /// The name of a Secret in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret: Option<String>,

    /// The key of the `ConfigMap` or Secret that holds the certificates.
    #[serde(default = "key_default")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

fn key_default() -> String {
    "ca.crt".to_owned()
}

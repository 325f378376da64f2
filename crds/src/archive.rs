//! The location of a store's archives.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::backup::{URL_IS_LOCATION, VOLUME_MATCHES_URL};

/// The path at which pods mount the claim for archives.
pub const ARCHIVES_FOLDER: &str = "/archives";

/// Where the store writes events before it removes them.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new(URL_IS_LOCATION)
        .message("archive.url must be s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///archives/folder, without credentials or query"),
    validation = Rule::new(VOLUME_MATCHES_URL)
        .message("archive.volume names the claim of a file: URL: it is required with a file: URL and not allowed with others"),
    validation = Rule::new("!has(self.volume) || (self.url.matches('^file:///archives(/|$)') && !self.url.contains('/..'))")
        .message("archive.url must be within file:///archives, where archive.volume is mounted")
)]
pub struct ArchiveSpec {
    /// As in `backup.url`, but with `file:///archives/folder` on the claim in `volume`.
    #[schemars(length(min = 6, max = 1024))]
    pub url: String,

    /// A Secret in the same namespace. Its keys become environment variables of the nodes. If the credentials of
    /// `backup` or `restoreFrom` have the same key, the value from there is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials: Option<String>,

    /// The `PersistentVolumeClaim` for a `file:` URL, in the same namespace. Every pod mounts it at `/archives`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub volume: Option<String>,

    /// If true, `url` and `volume` can be changed, and a later update can remove `archive`. The store then cannot read
    /// archives that were not copied to the new location.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_change: Option<bool>,
}

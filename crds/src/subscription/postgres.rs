//! The table in PostgreSQL that receives a subscription's events.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::SecretKeyRef;
use super::sink::replicas_default;
use crate::{PodMetadata, Resources, Scheduling, TrustedCertificates};

/// A schema in PostgreSQL whose table `events` has each selected event once. The operator runs pods that fill it.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("!has(self.acceptUnconverted) || !self.acceptUnconverted || (has(self.upcast) && self.upcast)")
        .message("postgres.acceptUnconverted needs postgres.upcast")
)]
pub struct Postgres {
    /// The Secret with the URL of the database, such as the key `uri` of the Secret `<cluster>-app` of CloudNativePG.
    /// When it changes, the operator restarts the pods.
    pub url_from: SecretKeyRef,

    /// The schema for the tables; immutable. It is created if it does not exist, and never dropped.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(
        validation = Rule::new("self.matches('^[a-z_][a-z0-9_]*$') && !self.startsWith('pg_')")
            .message("postgres.schema must consist of a-z, 0-9 and _, and begin with neither a digit nor pg_"),
        validation = Rule::new("self == oldSelf")
            .message("postgres.schema is immutable, because the old one would miss erasures: create another Subscription")
    )]
    pub schema: String,

    /// The `ConfigMap` with SQL that runs once, in the transaction that creates the tables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup_from: Option<ConfigMapKeyRef>,

    /// If true, a changed setup fills its tables from the table `events`, and they then replace the old ones. Otherwise a
    /// changed setup only causes a warning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<bool>,

    /// If true, the rows of deleted, truncated and scavenged events stay. Erasures still clear them. The schema then keeps
    /// them for good.
    #[serde(default)]
    #[schemars(schema_with = "crate::schema::strict_flag")]
    pub keep_removed: bool,

    /// If true, the sink continues if selected events were removed before it got them, or if its selector cannot use a
    /// value.
    #[serde(default)]
    pub accept_incomplete: bool,

    /// If true, events are converted to the current schema version of their type.
    #[serde(default)]
    pub upcast: bool,

    /// If true, an event whose upcast fails is inserted in its older version. Otherwise the sink stops before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_unconverted: Option<bool>,

    /// The number of pods. One of them writes at a time. With 0, the table gets neither events nor erasures.
    #[serde(default = "replicas_default")]
    #[schemars(range(min = 0, max = 8), extend("format" = "int32"))]
    pub replicas: u32,

    /// CPU and memory of each pod.
    #[serde(default = "resources_default")]
    pub resources: Resources,

    /// Additional labels and annotations for the pods.
    #[serde(default, skip_serializing_if = "PodMetadata::is_empty")]
    pub pod_metadata: PodMetadata,

    /// On which Kubernetes nodes the pods may run. Absent: on any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduling: Option<Scheduling>,

    /// The container image of the pods. Absent: `connectImage` of the operator's chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,

    /// The only authorities that may sign the certificate of the database. Absent: the public ones, and those that the
    /// store trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_certificates: Option<TrustedCertificates>,
}

fn resources_default() -> Resources {
    Resources::with_requests("10m", "128Mi")
}

/// A key of a `ConfigMap`.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ConfigMapKeyRef {
    /// The name of the `ConfigMap`.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// The key.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

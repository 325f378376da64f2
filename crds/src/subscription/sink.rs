//! The HTTP endpoint that receives a subscription's events.

use std::collections::BTreeMap;

use kube::KubeSchema;
use kube::core::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{PodMetadata, Resources, Scheduling, TrustedCertificates, duration, schema};

/// An HTTP endpoint that receives the events as CloudEvents 1.0. The operator runs pods that send them. Set exactly one
/// of `url` and `service`.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("has(self.url) != has(self.service)")
        .message("sink must have exactly one of url and service"),
    validation = Rule::new("!has(self.url) || self.url.matches('^https?://[^/?#\\\\s]+[^\\\\s]*$')")
        .message("sink.url must be an absolute http:// or https:// URL"),
    validation = Rule::new("!has(self.headers) || !has(self.headersFrom) || self.headersFrom.all(from, !(from.name in self.headers))")
        .message("sink.headersFrom must not name a header that is in sink.headers"),
    validation = Rule::new("!has(self.acceptUnconverted) || !self.acceptUnconverted || (has(self.upcast) && self.upcast)")
        .message("sink.acceptUnconverted needs sink.upcast")
)]
pub struct Sink {
    /// The URL of the endpoint, `http://…` or `https://…`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048))]
    pub url: Option<String>,

    /// A Service in the subscription's namespace that is the endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceRef>,

    /// The format of a request with one event. `Binary`: attributes in headers, the event's data as the body.
    /// `Structured`: one JSON object with attributes and data.
    #[serde(default)]
    pub mode: SinkMode,

    /// If true, events are converted to the current schema version of their type. Needs version 0.2.1 and feature
    /// level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upcast: Option<bool>,

    /// If true, an event whose upcast fails is sent in its older version. Otherwise it is parked. Needs version 0.3.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_unconverted: Option<bool>,

    /// The most events in one request. Above 1, requests always have the CloudEvents JSON batch format.
    #[serde(default = "batch_max_default")]
    #[schemars(range(min = 1, max = 1000), extend("format" = "int32"))]
    pub batch_max: u32,

    /// How long to wait for the answer to a request, at most 10 minutes.
    #[serde(default = "timeout_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::between("1ms", "10m"))
            .message("sink.timeout must be from 1ms to 10m, such as 500ms or 30s")
    )]
    pub timeout: Duration,

    /// The most requests in progress per pod.
    #[serde(default = "concurrency_default")]
    #[schemars(range(min = 1, max = 256), extend("format" = "int32"))]
    pub concurrency: u32,

    /// Headers of every request. They are stored in the store's log, so use `headersFrom` for secrets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 32), inner(length(max = 4096)))]
    pub headers: BTreeMap<String, String>,

    /// Headers of every request whose values are in Secrets of the subscription's namespace. Only the sink's pods
    /// receive the values. When a Secret changes, the operator restarts the pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 32))]
    pub headers_from: Vec<HeaderFrom>,

    /// The number of pods that deliver events. At most `poolSize` of them receive events; the others are on standby.
    /// With 0 nothing is delivered.
    #[serde(default = "replicas_default")]
    #[schemars(range(min = 0, max = 1024), extend("format" = "int32"))]
    pub replicas: u32,

    /// CPU and memory of each pod.
    #[serde(default = "Resources::default_for_sink")]
    pub resources: Resources,

    /// Additional labels and annotations for the pods.
    #[serde(default, skip_serializing_if = "PodMetadata::is_empty")]
    pub pod_metadata: PodMetadata,

    /// On which Kubernetes nodes the pods may run. Absent: on any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduling: Option<Scheduling>,

    /// The container image of the pods. Absent: the image of the store's nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,

    /// Certificates of private authorities that the pods trust in addition to the public ones. Absent: those of the
    /// store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_certificates: Option<TrustedCertificates>,
}

fn batch_max_default() -> u32 {
    1
}

fn timeout_default() -> Duration {
    std::time::Duration::from_secs(10).into()
}

fn concurrency_default() -> u32 {
    8
}

pub(super) fn replicas_default() -> u32 {
    1
}

impl Resources {
    /// The default requests of a sink's pod. They are enough to deliver a few hundred events per second.
    pub fn default_for_sink() -> Self {
        Self::with_requests("10m", "32Mi")
    }

    /// The name of [`Self::default_for_sink`] in version 0.1.
    #[doc(hidden)]
    pub fn of_a_sink() -> Self {
        Self::default_for_sink()
    }
}

/// A Service and a path.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ServiceRef {
    /// The name of the Service.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,

    /// The port of the Service. Absent: 80 for `http`, 443 for `https`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535), extend("format" = "int32"))]
    pub port: Option<u16>,

    /// The path of the URL.
    #[serde(default = "path_default")]
    #[schemars(length(min = 1, max = 1024), regex(pattern = r"^/[^\s#]*$"))]
    pub path: String,

    /// The scheme of the URL: `http`, or `https` if the Service uses TLS.
    #[serde(default)]
    pub scheme: UrlScheme,
}

fn path_default() -> String {
    "/".to_owned()
}

/// The scheme of a URL.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum UrlScheme {
    /// Without encryption.
    #[default]
    Http,
    /// With TLS.
    Https,
}

impl UrlScheme {
    /// The scheme as it is written in a URL.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }
}

/// The format of a request with one event.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SinkMode {
    /// Attributes in headers, the event's data as the body.
    #[default]
    Binary,
    /// One JSON object with attributes and data.
    Structured,
}

/// A header whose value is in a Secret.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct HeaderFrom {
    /// The name of the header.
    #[schemars(length(min = 1, max = 256), regex(pattern = r"^[!#$%&'*+.^_`|~0-9A-Za-z-]+$"))]
    pub name: String,

    /// The Secret and the key that hold the value.
    pub secret_key_ref: SecretKeyRef,
}

/// A key of a Secret.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SecretKeyRef {
    /// The name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// The key.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

//! The log level of a store's nodes, and the export of their spans and logs.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Nodes apply changes without a restart, when Kubernetes has updated their files: usually within two minutes.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MonitoringSpec {
    /// `error`, `warn`, `info`, `debug` or `trace`, and levels of modules, as in `info,reckon_node::raft=debug`. Absent:
    /// the setting `logging.level`. In a release, `trace` shows the same as `debug`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    #[x_kube(
        validation = Rule::new("self.matches('^(error|warn|info|debug|trace)(,[a-z0-9_:]+=(off|error|warn|info|debug|trace))*$')")
            .message("monitoring.logLevel must be error, warn, info, debug or trace, and may be followed by levels of modules such as ,reckon_node::raft=debug")
    )]
    pub log_level: Option<String>,

    /// The OpenTelemetry collector for the spans and logs of the nodes and of the store's sinks. A change restarts the
    /// sinks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub otlp: Option<OtlpSpec>,
}

/// An OpenTelemetry collector.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct OtlpSpec {
    /// Its base URL, such as `http://collector.monitoring:4318`.
    #[schemars(length(max = 1024))]
    #[x_kube(
        validation = Rule::new("self.matches('^https?://[^/@?#$ ]+(/[^?#$ ]*)?$')")
            .message("monitoring.otlp.endpoint must be a URL such as http://collector:4318, without credentials or query")
    )]
    pub endpoint: String,

    /// `http/protobuf`, usually on port 4318, or `grpc`, usually on port 4317.
    #[serde(default)]
    pub protocol: OtlpProtocol,

    /// If false, only spans are sent. Absent: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs: Option<bool>,

    /// A Secret in the same namespace. Its keys, such as `OTEL_EXPORTER_OTLP_HEADERS`, become environment variables of
    /// the nodes and sinks at their start. Another name restarts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub credentials: Option<String>,
}

/// The transport of OTLP.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OtlpProtocol {
    #[default]
    #[serde(rename = "http/protobuf")]
    Http,
    #[serde(rename = "grpc")]
    Grpc,
}

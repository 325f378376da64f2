//! `spec.monitoring` as a file for the nodes, which read it again, and as variables for sinks.

use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar, SecretEnvSource};
use reckon_crds::{EventStore, OtlpProtocol, OtlpSpec};
use serde_json::json;

/// The name and the contents of the file. It is beside the configuration, but not a part of its digest.
pub(super) fn file(store: &EventStore) -> Option<(String, String)> {
    let mut monitoring = store.spec.monitoring.clone()?;
    if let Some(otlp) = &mut monitoring.otlp {
        otlp.credentials = None;
    }
    Some(("monitoring.yaml".to_owned(), json!(monitoring).to_string()))
}

pub(crate) fn otlp(store: &EventStore) -> Option<&OtlpSpec> {
    store.spec.monitoring.as_ref()?.otlp.as_ref()
}

/// The Secret with further variables. Pods also start without it.
pub fn credentials(store: &EventStore) -> Option<EnvFromSource> {
    let name = otlp(store)?.credentials.clone()?;
    let secret_ref = Some(SecretEnvSource { name, optional: Some(true) });
    Some(EnvFromSource { secret_ref, ..EnvFromSource::default() })
}

/// The variables of a sink.
pub fn variables(store: &EventStore) -> Vec<EnvVar> {
    let Some(otlp) = otlp(store) else { return Vec::new() };
    let protocol = match otlp.protocol {
        OtlpProtocol::Http => "http/protobuf",
        OtlpProtocol::Grpc => "grpc",
    };
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", otlp.endpoint.as_str()),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol),
        ("OTEL_LOGS_EXPORTER", if otlp.logs == Some(false) { "none" } else { "otlp" }),
    ];
    let variable = |(name, value): (&str, &str)| EnvVar {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        value_from: None,
    };
    variables.map(variable).into()
}

//! The custom resource definitions of the Prometheus operator, from the module that `cluster/monitoring` pins.

use std::path::PathBuf;

use anyhow::Result;

use crate::go_module;

const MODULE: &str = "github.com/prometheus-operator/prometheus-operator";

/// The types that the charts use, in the notation of Helm.
pub const TYPES: [&str; 3] = [
    "monitoring.coreos.com/v1/PodMonitor",
    "monitoring.coreos.com/v1/PrometheusRule",
    "monitoring.coreos.com/v1/ServiceMonitor",
];

/// Returns the files with the definitions of [`TYPES`]. Downloads the module if it is not cached.
pub async fn definitions() -> Result<Vec<PathBuf>> {
    let source = go_module::download("cluster/monitoring", MODULE).await?;
    let folder = source.join("example/prometheus-operator-crd");
    let files = ["podmonitors", "prometheusrules", "servicemonitors"];
    Ok(files.map(|name| folder.join(format!("monitoring.coreos.com_{name}.yaml"))).to_vec())
}

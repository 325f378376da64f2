//! A Prometheus that scrapes the pods which the monitors of the chart select, and evaluates the chart's alerts.

use std::{fs, process::Stdio};

use anyhow::{Context, Result, ensure};
use k8s_openapi::{api::core::v1::Pod, jiff::Timestamp};
use kube::ResourceExt;
use reckon_e2e::{command::run_async, images::workspace, wait::wait_until};
use reckon_testkit::Ports;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::observer::Finding;
use crate::suite::SOON;

const COMPONENTS: [&str; 2] = ["node", "operator"];

/// Each has a result only if the alerts have their data.
const PROOFS: [&str; 4] = [
    r#"reckon_raft_role{role="leader", namespace!="", store!=""} == 1"#,
    "reckon_operator_leading == 1",
    r#"prometheus_rule_group_rules{rule_group=~".*alerts.yaml.*"} > 0"#,
    r#"ALERTS{alertname="Canary"}"#,
];

/// An alert that always fires. It shows that the soak notices alerts.
const CANARY: &str = "Canary";

pub struct Prometheus {
    _process: Child,
    folder: TempDir,
    ports: Ports,
    targets: Value,
    /// The labels of the alerts that fire now.
    firing: Vec<Value>,
    alerts: Vec<Finding>,
}

impl Prometheus {
    pub async fn start(pods: &[Pod]) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let ports = Ports::reserve();
        let address = format!("127.0.0.1:{}", ports.numbers[0]);
        let configuration = json!({
            "global": { "scrape_interval": "5s", "evaluation_interval": "5s" },
            "rule_files": [workspace().join("charts/reckon/files/alerts.yaml"), "canary.yml"],
            "scrape_configs": [
                { "job_name": "pods", "file_sd_configs": [{ "files": ["targets.json"] }] },
                { "job_name": "prometheus", "static_configs": [{ "targets": [address] }] },
            ],
        });
        fs::write(folder.path().join("prometheus.yml"), configuration.to_string())?;
        let canary = json!({ "name": CANARY, "rules": [{ "alert": CANARY, "expr": "vector(1)" }] });
        fs::write(folder.path().join("canary.yml"), json!({ "groups": [canary] }).to_string())?;
        let mut command = Command::new("prometheus");
        command
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"])
            .args(["--web.listen-address", &address])
            .current_dir(folder.path())
            .stderr(Stdio::null())
            .kill_on_drop(true);
        let mut prometheus = Self {
            _process: command.spawn().context("cannot start prometheus")?,
            folder,
            ports,
            targets: Value::Null,
            firing: Vec::new(),
            alerts: Vec::new(),
        };
        prometheus.set_targets(pods)?;
        wait_until("Prometheus has the metrics and the rules", SOON, || async {
            for proof in PROOFS {
                ensure!(!prometheus.query(proof).await?.is_empty(), "no result for {proof}");
            }
            Ok(Some(()))
        })
        .await?;
        prometheus.read_alerts().await?;
        let canaries = prometheus.alerts.extract_if(.., |alert| alert.text.contains(CANARY));
        ensure!(canaries.count() == 1, "the alert {CANARY} was not noticed");
        Ok(prometheus)
    }

    pub fn set_targets(&mut self, pods: &[Pod]) -> Result<()> {
        let targets: Value = pods.iter().filter_map(target).collect();
        if targets != self.targets {
            // Prometheus must not read half of the file.
            let new = self.folder.path().join("targets.new");
            fs::write(&new, targets.to_string())?;
            fs::rename(new, self.folder.path().join("targets.json"))?;
            self.targets = targets;
        }
        Ok(())
    }

    /// Records the alerts that have begun to fire since the last call.
    pub async fn read_alerts(&mut self) -> Result<()> {
        let firing = self.query(r#"ALERTS{alertstate="firing"}"#).await?;
        for labels in firing.iter().filter(|labels| !self.firing.contains(labels)) {
            self.alerts.push(Finding { at: Timestamp::now(), text: labels.to_string() });
        }
        self.firing = firing;
        Ok(())
    }

    pub fn alerts(&self) -> &[Finding] {
        &self.alerts
    }

    /// The labels of each result.
    async fn query(&self, query: &str) -> Result<Vec<Value>> {
        let server = format!("http://127.0.0.1:{}", self.ports.numbers[0]);
        let mut command = Command::new("promtool");
        let printed =
            run_async(command.args(["query", "instant", "--format=json", &server, query]));
        let results: Vec<Value> = serde_json::from_str(&printed.await?)?;
        Ok(results.into_iter().map(|mut result| result["metric"].take()).collect())
    }
}

fn target(pod: &Pod) -> Option<Value> {
    let component = pod.labels().get("app.kubernetes.io/component")?;
    let containers = pod.spec.as_ref()?.containers.iter();
    let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
    let port = ports.find(|port| port.name.as_deref() == Some("http"))?.container_port;
    let address = format!("{}:{port}", pod.status.as_ref()?.pod_ip.as_ref()?);
    let labels = json!({ "namespace": pod.namespace(), "pod": pod.name_any() });
    COMPONENTS
        .contains(&component.as_str())
        .then(|| json!({ "targets": [address], "labels": labels }))
}

//! The controllers of Flux for sources, kustomizations and Helm releases.

use std::{fs, process::Command};

use anyhow::Result;
use reckon_e2e::{
    kubernetes::{condition, is_ready},
    neighbour::Neighbour,
};
use serde_json::{Value, json};

use super::{Health, Tool, repository::Repository};
use crate::{operations::ready_reason, suite::Fixture};

const NAMESPACE: &str = "flux-system";

const STORAGE: [&str; 3] =
    ["--storage-path=.", "--storage-addr=127.0.0.1:9090", "--storage-adv-addr=127.0.0.1:9090"];

pub struct Flux;

impl Tool for Flux {
    async fn install(fixture: &Fixture, repository: &Repository) -> Result<()> {
        let (cluster, kubernetes) = (fixture.local_cluster()?, &fixture.kubernetes);
        let flux = Neighbour::build("flux", fixture.progress).await?;
        kubernetes.kubectl(&["create", "namespace", NAMESPACE]).await?;
        for (name, flags) in [
            ("source-controller", &STORAGE[..]),
            ("kustomize-controller", &[]),
            ("helm-controller", &[]),
        ] {
            let source = flux.source(&format!("github.com/fluxcd/{name}")).await?;
            kubernetes.install_types(&[source.join("config/crd/bases")]).await?;
            let mut command = Command::new(flux.program(name));
            command.args(["--metrics-addr=0", "--health-addr=0", "--requeue-dependency=2s"]);
            cluster.start_beside(name, command.args(flags).env("RUNTIME_NAMESPACE", NAMESPACE))?;
        }
        let sync = fs::read_to_string(repository.path("production/flux/sync.yaml"))?;
        kubernetes.apply(NAMESPACE, &sync).map(drop)
    }

    async fn notify(fixture: &Fixture, revision: &str) -> Result<()> {
        let request = format!("reconcile.fluxcd.io/requestedAt={revision}");
        let annotate =
            ["annotate", "gitrepository/reckon", "--overwrite", "-n", NAMESPACE, &request];
        fixture.kubernetes.kubectl(&annotate).await.map(drop)
    }

    async fn read_health(fixture: &Fixture, revision: &str) -> Result<Health> {
        let kubernetes = &fixture.kubernetes;
        let mut objects =
            kubernetes.list("kustomize.toolkit.fluxcd.io/v1", "kustomizations").await?;
        objects.extend(kubernetes.list("helm.toolkit.fluxcd.io/v2", "helmreleases").await?);
        Ok(objects.iter().map(|object| health(object, revision)).max().unwrap_or(Health::Healthy))
    }
}

fn health(object: &Value, revision: &str) -> Health {
    let status = &object["status"];
    let shown = json!([object["kind"], object["metadata"]["name"], status["conditions"]]);
    // The revision of a release is the version of its chart.
    let is_current = |field: &str| {
        object["kind"] == "HelmRelease" || status[field] == format!("main@sha1:{revision}")
    };
    let has_failed = condition(object, "Ready") == Some("False")
        && ready_reason(object).is_some_and(|reason| reason.ends_with("Failed"));
    if is_ready(object) && is_current("lastAppliedRevision") {
        Health::Healthy
    } else if has_failed && is_current("lastAttemptedRevision") {
        Health::Failed(shown.to_string())
    } else {
        Health::Progressing(shown.to_string())
    }
}

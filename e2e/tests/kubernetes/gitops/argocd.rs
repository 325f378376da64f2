//! Argo CD without its API server: the application controller, the repository server and Redis.

use std::{fs, process::Command};

use anyhow::{Result, ensure};
use reckon_e2e::{neighbour::Neighbour, wait::wait_until};
use serde_json::{Value, json};

use super::{Health, Tool, health_script, repository::Repository};
use crate::suite::{Fixture, SOON};

const SOURCE: &str = "github.com/argoproj/argo-cd/v3";
const NAMESPACE: &str = "argocd";
const REFRESH: &str = "argocd.argoproj.io/refresh";
const REDIS: &str = "--redis=127.0.0.1:6379";

/// The parent, and the three of the example.
const APPLICATIONS: usize = 4;

/// Makes the waves of the parent wait for its `Application`s.
const APPLICATION_HEALTH: &str = "return { status = obj.status and obj.status.health and obj.status.health.status or 'Progressing' }";

pub struct ArgoCd;

impl Tool for ArgoCd {
    async fn install(fixture: &Fixture, repository: &Repository) -> Result<()> {
        let (cluster, kubernetes) = (fixture.local_cluster()?, &fixture.kubernetes);
        let argocd = Neighbour::build("argocd", fixture.progress).await?;
        let manifests = argocd.source(SOURCE).await?.join("manifests");
        let types = ["crds/application-crd.yaml", "crds/appproject-crd.yaml"];
        kubernetes.install_types(&types.map(|file| manifests.join(file))).await?;
        let script = fs::read_to_string(repository.path("reckon/files/argocd/health.lua"))?;
        let settings = settings(&script);
        health_script::check(&argocd.program("cmd"), &settings).await?;
        kubernetes.apply(NAMESPACE, &objects(&settings).to_string())?;
        let defaults = format!("--patch-file={}/base/config/argocd-cm.yaml", manifests.display());
        kubernetes.kubectl(&["patch", "configmap/argocd-cm", "-n", NAMESPACE, &defaults]).await?;
        // A title would overwrite the environment, by which the cluster finds its processes.
        let redis = ["--save", "", "--bind", "127.0.0.1", "--set-proc-title", "no"];
        cluster.start_beside("redis", Command::new("redis-server").args(redis))?;
        let controller = ["--repo-server=127.0.0.1:8081", "--namespace", NAMESPACE];
        for (name, flags) in
            [("argocd-repo-server", &[][..]), ("argocd-application-controller", &controller)]
        {
            let mut command = Command::new(argocd.program("cmd"));
            command.arg(REDIS).args(flags).envs([
                ("ARGOCD_BINARY_NAME", name),
                ("ARGOCD_FAKE_IN_CLUSTER", "true"),
                ("ARGOCD_GPG_ENABLED", "false"),
                ("ARGOCD_ASK_PASS_SOCK", "ask-pass.sock"),
            ]);
            cluster.start_beside(name, &command)?;
        }
        Ok(())
    }

    async fn notify(fixture: &Fixture, _revision: &str) -> Result<()> {
        // At the end of a refresh, Argo CD would remove the new request with the previous one.
        wait_until("no refresh runs", SOON, || async {
            let is_idle = |one: &Value| one["metadata"]["annotations"][REFRESH].is_null();
            Ok(list_applications(fixture).await?.iter().all(is_idle).then_some(()))
        })
        .await?;
        let refresh = &format!("{REFRESH}=normal");
        let annotate =
            ["annotate", "applications", "--all", "--overwrite", "-n", NAMESPACE, refresh];
        fixture.kubernetes.kubectl(&annotate).await.map(drop)
    }

    async fn read_health(fixture: &Fixture, revision: &str) -> Result<Health> {
        let applications = list_applications(fixture).await?;
        ensure!(applications.len() == APPLICATIONS, "{}", json!(applications));
        let health = applications.iter().map(|application| health(application, revision));
        Ok(health.max().unwrap_or(Health::Healthy))
    }
}

async fn list_applications(fixture: &Fixture) -> Result<Vec<Value>> {
    fixture.kubernetes.list("argoproj.io/v1alpha1", "applications").await
}

fn health(application: &Value, revision: &str) -> Health {
    let status = &application["status"];
    let (sync, operation) = (&status["sync"], &status["operationState"]);
    let resources = status["resources"].as_array().into_iter().flatten();
    let differing: Vec<_> = resources.filter(|one| one["status"] == "OutOfSync").collect();
    let shown = json!([
        application["metadata"]["name"],
        sync["status"],
        status["health"]["status"],
        status["conditions"],
        operation["message"],
        differing
    ]);
    let has_error = status["conditions"].is_array() || operation["retryCount"].is_number();
    let is_synced = sync["status"] == "Synced" && operation["phase"] != "Running";
    // The parent only repeats the health of the others.
    let is_parent = application["metadata"]["name"] == "platform";
    match status["health"]["status"].as_str() {
        _ if sync["revision"] != revision => Health::Progressing(shown.to_string()),
        Some("Healthy") if is_synced => Health::Healthy,
        Some("Degraded") if !is_parent => Health::Failed(shown.to_string()),
        _ if has_error && !is_synced => Health::Failed(shown.to_string()),
        _ => Health::Progressing(shown.to_string()),
    }
}

fn named(name: &str) -> Value {
    json!({ "name": name, "labels": { "app.kubernetes.io/part-of": "argocd" } })
}

/// The health checks that the manual asks for.
fn settings(script: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": named("argocd-cm"),
        "data": {
            "resource.customizations.health.reckon.dev_EventStore": script,
            "resource.customizations.health.reckon.dev_Subscription": script,
            "resource.customizations.health.argoproj.io_Application": APPLICATION_HEALTH,
        },
    })
}

/// The objects of an installation, and the parent `Application`.
fn objects(settings: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "List", "items": [
        { "apiVersion": "v1", "kind": "Namespace", "metadata": named(NAMESPACE) },
        {
            "apiVersion": "v1", "kind": "Secret", "metadata": named("argocd-secret"),
            "stringData": { "server.secretkey": "unused" },
        },
        settings,
        {
            "apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject", "metadata": named("default"),
            "spec": {
                "sourceRepos": ["*"],
                "destinations": [{ "server": "*", "namespace": "*" }],
                "clusterResourceWhitelist": [{ "group": "*", "kind": "*" }],
            },
        },
        {
            "apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "metadata": named("platform"),
            "spec": {
                "project": "default",
                "source": { "repoURL": Repository::url(), "targetRevision": "main", "path": "charts/production/argocd" },
                "destination": { "server": "https://kubernetes.default.svc", "namespace": NAMESPACE },
                "syncPolicy": { "automated": { "prune": true, "selfHeal": true } },
            },
        },
    ]})
}

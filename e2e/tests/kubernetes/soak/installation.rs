//! What an administrator does during the soak: install, upgrade, promote and restore.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use reckon_api::{
    Client,
    client::{Expect, Options},
    v1::NewEvent,
};
use reckon_e2e::{
    images::{Programs, VERSION, workspace},
    kubernetes::{OPERATOR_NAMESPACE, condition, is_ready, pod_is_ready},
    wait::wait_until,
};
use reckon_testkit::{PostgresServer, S3Server};
use serde_json::{Value, json};
use tempfile::TempDir;
use uuid::Uuid;

use super::{
    manifests::{self, APPLICATION, RESTORED, SOURCE, STANDBY, SUBSCRIPTIONS},
    writers::Clients,
};
use crate::{
    backups::start_object_store,
    read_models::{documented_setup, start_database},
    release_files::{REGISTRY, load_images, make_files},
    suite::{Fixture, READY_LIMIT},
};

/// The environment variable with the folder `charts` of the earlier release.
const CHARTS_VARIABLE: &str = "EARLIER_RECKON_CHARTS";

/// The conditions that are true for a store that serves, in addition to `Ready`.
const CONDITIONS: [&str; 3] = ["BackedUp", "Secured", "FeatureLevelRaised"];

/// The stores with their bucket and their database.
pub struct Installation<'a> {
    fixture: &'a Fixture,
    bucket: S3Server,
    database: PostgresServer,
    /// The files of this release.
    release: TempDir,
    /// The image of the nodes of the earlier release.
    earlier_image: String,
}

impl<'a> Installation<'a> {
    /// Installs the earlier release, and returns when everything is ready.
    pub async fn of_earlier_release(fixture: &'a Fixture) -> Result<Self> {
        let earlier = Programs::of_earlier_release()?;
        let charts = env::var_os(CHARTS_VARIABLE).map(PathBuf::from);
        let charts = charts.with_context(|| format!("{CHARTS_VARIABLE} is not set"))?;
        let release = tempfile::tempdir()?;
        load_images(fixture, &make_files(fixture, release.path()).await?).await?;
        let archives = tempfile::tempdir()?;
        let images = earlier.images_for(REGISTRY, archives.path())?;
        fixture.kubernetes.load_images(&images, fixture.progress).await?;

        fixture.label_zones().await?;
        fixture.create_namespace().await?;
        let installation = Self {
            fixture,
            bucket: start_object_store(fixture).await?,
            database: start_database(fixture).await?,
            release,
            earlier_image: format!("{REGISTRY}/node:{}", earlier.version),
        };
        installation.install_charts(|chart| charts.join(chart)).await?;
        installation.create_resources().await?;
        fixture.progress.print(format_args!("release {} is installed", earlier.version));
        Ok(installation)
    }

    pub const fn bucket(&self) -> &S3Server {
        &self.bucket
    }

    pub const fn database(&self) -> &PostgresServer {
        &self.database
    }

    pub async fn restart_database(&mut self) {
        self.database.restart().await;
    }

    /// The clients of the writers for the store that serves.
    pub async fn clients(&self, store: &str) -> Result<Clients> {
        let fixture = self.fixture;
        let pod = format!("{APPLICATION}-0");
        let loopback = fixture.kubernetes.loopback_endpoint(&fixture.namespace, &pod).await?;
        let (direct, service) = fixture.client(store).await?;
        let through_sidecar = Client::new(Options::new([loopback.address()]))?;
        Ok(Clients { direct, through_sidecar, _endpoints: [loopback, service] })
    }

    /// Follows `upgrade.md`: first the types, then the operator, then the standby before its source.
    pub async fn upgrade(&self) -> Result<()> {
        self.patch(SOURCE, &json!({ "image": self.earlier_image })).await?;
        let package = |chart: &str| self.release.path().join(format!("{chart}-{VERSION}.tgz"));
        self.install_charts(package).await?;
        self.wait_for_images(&format!("reckon.dev/store={STANDBY}")).await?;
        self.wait_settled().await?;
        self.patch(SOURCE, &json!({ "image": null })).await?;
        self.wait_for_images(&format!("reckon.dev/store={SOURCE}")).await?;
        self.fixture.kubectl(&["rollout", "restart", "statefulset", APPLICATION]).await?;
        self.wait_for_images("").await?;
        self.wait_settled().await
    }

    /// A planned switch. Returns when the application has a sidecar of the new store.
    pub async fn promote_standby(&self) -> Result<()> {
        self.patch(STANDBY, &json!({ "standby": { "promote": true } })).await?;
        let standby = format!("evs/{STANDBY}");
        self.fixture.kubectl(&["wait", &standby, "--for=condition=Quorum", "--timeout=3m"]).await?;
        self.fixture.progress.print("the standby is promoted");
        self.apply(&manifests::application(STANDBY))?;
        let rollout = ["rollout", "status", "statefulset", APPLICATION, "--timeout=3m"];
        self.fixture.kubectl(&rollout).await.map(drop)
    }

    /// Deletes the replaced store, and gives its subscriptions to the new one.
    pub async fn retire_source(&self) -> Result<()> {
        self.patch(SOURCE, &json!({ "deletionProtection": false })).await?;
        self.fixture.kubectl(&["delete", "rsub", "--all", "--timeout=3m"]).await?;
        self.fixture.kubectl(&["delete", "evs", SOURCE, "--timeout=3m"]).await?;
        self.apply(&manifests::subscriptions(STANDBY)?)?;
        self.wait_until_serving(STANDBY, &[]).await
    }

    /// Restores everything that the promoted store has now.
    pub async fn restore(&self, client: &Client) -> Result<()> {
        // The status names only a position, which removals do not change.
        let marker = NewEvent { event_type: "Drill".into(), ..NewEvent::default() };
        let appended = client.append_to("drill", Expect::NoStream, vec![marker]).await?;
        let cluster_id = wait_until("the backup has all changes", READY_LIMIT, || async {
            let status = self.store(STANDBY).await?["status"].take();
            let position = status["backup"]["continuous"]["position"].as_u64();
            Ok((position > Some(appended.last_position)).then(|| status["clusterID"].clone()))
        })
        .await?;
        self.apply(&manifests::restored(&cluster_id))?;
        self.fixture.wait_ready(RESTORED).await
    }

    /// Waits until the source, its standby, its subscriptions and the operator are ready.
    pub async fn wait_settled(&self) -> Result<()> {
        self.wait_until_serving(SOURCE, &[STANDBY]).await
    }

    async fn wait_until_serving(&self, name: &str, standbys: &[&str]) -> Result<()> {
        let fixture = self.fixture;
        wait_until("everything is ready", READY_LIMIT, || async {
            let store = self.store(name).await?;
            let is_complete = CONDITIONS.iter().all(|it| condition(&store, it) == Some("True"));
            let has_members = store["status"]["membersReady"] == "3/3";
            ensure!(is_ready(&store) && is_complete && has_members, "{name}: {}", store["status"]);
            for name in standbys {
                let standby = self.store(name).await?;
                ensure!(is_ready(&standby), "{name}: {}", standby["status"]);
            }
            for name in SUBSCRIPTIONS {
                let subscription =
                    fixture.kubernetes.subscription(&fixture.namespace, name).await?;
                ensure!(is_ready(&subscription), "{name}: {}", subscription["status"]);
            }
            let mut pods = self.pods(&fixture.namespace, "").await?;
            pods.extend(self.pods(OPERATOR_NAMESPACE, "").await?);
            for pod in pods {
                let store = pod.labels().get("reckon.dev/store");
                // The pods of a standby are never ready.
                let follows = store.is_some_and(|store| standbys.contains(&store.as_str()));
                ensure!(follows || pod_is_ready(&pod), "{} is not ready", pod.name_any());
            }
            Ok(Some(()))
        })
        .await
    }

    async fn install_charts(&self, path: impl Fn(&str) -> PathBuf) -> Result<()> {
        let values = fs::read_to_string(workspace().join("charts/production/values.yaml"))?;
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("values.yaml");
        fs::write(&file, values.replace("registry.example.com/reckon", REGISTRY))?;
        self.install_chart("reckon-crds", &path("reckon-crds"), &[]).await?;
        self.install_chart("reckon", &path("reckon"), &["--values", &file.to_string_lossy()]).await
    }

    async fn install_chart(&self, name: &str, chart: &Path, flags: &[&str]) -> Result<()> {
        let chart = chart.to_string_lossy();
        let upgrade = ["upgrade", "--install", name, &chart, "--wait", "--timeout=3m"];
        let namespace = ["--namespace", OPERATOR_NAMESPACE, "--create-namespace"];
        self.fixture.kubernetes.helm(&[&upgrade[..], &namespace, flags].concat()).await.map(drop)
    }

    async fn create_resources(&self) -> Result<()> {
        let master_key = Uuid::new_v4().simple().to_string().repeat(2);
        self.apply(&manifests::prerequisites(&master_key, documented_setup()?)?)?;
        self.apply(&manifests::source()?)?;
        self.apply(&manifests::subscriptions(SOURCE)?)?;
        self.wait_until_serving(SOURCE, &[]).await?;
        self.apply(&manifests::application(SOURCE))?;
        self.apply(&manifests::standby(&self.store(SOURCE).await?["status"]["clusterID"])?)?;
        self.wait_settled().await
    }

    /// Waits until the selected pods have only images of this release.
    async fn wait_for_images(&self, selector: &str) -> Result<()> {
        wait_until(&format!("the pods `{selector}` are upgraded"), READY_LIMIT * 2, || async {
            let pods = self.pods(&self.fixture.namespace, selector).await?;
            Ok((!pods.iter().any(is_of_earlier_release)).then_some(()))
        })
        .await
    }

    async fn pods(&self, namespace: &str, selector: &str) -> Result<Vec<Pod>> {
        let pods: Api<Pod> = Api::namespaced(self.fixture.kubernetes.client(), namespace);
        Ok(pods.list(&ListParams::default().labels(selector)).await?.items)
    }

    async fn store(&self, name: &str) -> Result<Value> {
        self.fixture.kubernetes.store(&self.fixture.namespace, name).await
    }

    async fn patch(&self, store: &str, spec: &Value) -> Result<()> {
        let patch = format!("--patch={}", json!({ "spec": spec }));
        self.fixture.kubectl(&["patch", "evs", store, "--type=merge", &patch]).await.map(drop)
    }

    fn apply(&self, object: &Value) -> Result<()> {
        self.fixture.kubernetes.apply(&self.fixture.namespace, &object.to_string()).map(drop)
    }
}

/// Whether a pod has an image of Reckon with another version than this one.
pub fn is_of_earlier_release(pod: &Pod) -> bool {
    let Some(spec) = &pod.spec else { return false };
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let mut images = containers.filter_map(|container| container.image.as_ref());
    images.any(|image| image.starts_with(REGISTRY) && !image.ends_with(&format!(":{VERSION}")))
}

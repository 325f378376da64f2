//! Argo CD and Flux each install `charts/production` in an empty cluster, and follow the same commits under a writer.

mod argocd;
mod flux;
mod health_script;
mod repository;

use std::{fs, marker::PhantomData, sync::Arc, time::Duration};

use anyhow::{Result, bail, ensure};
use reckon_e2e::{
    images::{VERSION, next_version},
    kubernetes::{condition, is_ready},
    monitoring,
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};
use reckon_testkit::S3Server;
use serde_json::Value;

use self::repository::{Repository, STORE};
use crate::{
    failures::wait_for_appends,
    maintenance::pod_uids,
    operations::ready_reason,
    suite::{Fixture, READY_LIMIT},
};

/// Limit for a commit. It is shorter than the retries and timeouts of the example, which must not delay a revert.
const COMMIT_LIMIT: Duration = Duration::from_mins(5);

/// The number of acknowledged appends to wait for before each commit.
const APPENDS: u64 = 20;

/// The API server completes `operator` and `requireSnapshot`, inside lists that it replaces as a whole.
const SUBSCRIPTION: &str = "apiVersion: reckon.dev/v1alpha1
kind: Subscription
metadata: {name: europe, namespace: shop}
spec:
  storeRef: {name: orders}
  selector: {eventPayload: {conditions: [{field: region, value: eu}]}}
";
const RETENTION: &str = "retention: {rules: [{pattern: 'carts-*', maxEvents: 10}]}";

/// What a tool shows for a revision, with its details. Later variants are worse.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    /// All objects are healthy, and none differs from the revision.
    Healthy,
    Progressing(String),
    Failed(String),
}

/// A program that applies the contents of a Git repository.
trait Tool {
    /// Starts the tool, and follows the steps of the manual.
    async fn install(fixture: &Fixture, repository: &Repository) -> Result<()>;

    /// Announces a commit, as a webhook of the Git server does.
    async fn notify(fixture: &Fixture, revision: &str) -> Result<()>;

    async fn read_health(fixture: &Fixture, revision: &str) -> Result<Health>;
}

/// A cluster that follows a repository.
struct Pipeline<'a, T> {
    fixture: &'a Fixture,
    repository: Repository,
    ledger: Arc<Ledger>,
    tool: PhantomData<T>,
}

pub async fn argocd_follows_commits_without_loss(fixture: Arc<Fixture>) -> Result<()> {
    Box::pin(run::<argocd::ArgoCd>(&fixture)).await
}

pub async fn flux_follows_commits_without_loss(fixture: Arc<Fixture>) -> Result<()> {
    Box::pin(run::<flux::Flux>(&fixture)).await
}

async fn run<T: Tool>(fixture: &Fixture) -> Result<()> {
    let cluster = fixture.local_cluster()?;
    fixture.label_zones().await?;
    fixture.kubernetes.install_types(&monitoring::definitions().await?).await?;
    let bucket = S3Server::start_at(cluster.machine_address()).await;
    let repository = Repository::create(fixture, &bucket).await?;
    let pipeline = Pipeline::<T> { fixture, repository, ledger: Arc::default(), tool: PhantomData };
    pipeline.install().await?;

    let (client, _endpoint) = fixture.client("orders").await?;
    let mut writers = start_writers(&client, &pipeline.ledger, "orders", 1);
    writers.during(pipeline.change_store()).await?;
    writers.during(pipeline.revert_wrong_commits()).await?;
    writers.during(pipeline.upgrade()).await?;
    writers.during(pipeline.remove_files()).await?;
    writers.finish().await?;
    let verified = verify(&client, &pipeline.ledger).await?;
    fixture.progress.print(format_args!("{verified:?}"));
    Ok(())
}

impl<T: Tool> Pipeline<'_, T> {
    /// Also makes the checks that the manual lists.
    async fn install(&self) -> Result<()> {
        let (fixture, revision) = (self.fixture, self.repository.commit("Install")?);
        T::install(fixture, &self.repository).await?;
        self.wait_healthy(&revision).await?;
        self.check_ready("3/3").await?;
        wait_until("the store is secured and backed up", READY_LIMIT, || async {
            let store = self.store().await?;
            for type_ in ["StorageReady", "Secured", "BackedUp"] {
                ensure!(condition(&store, type_) == Some("True"), "{type_}: {}", store["status"]);
            }
            Ok(Some(()))
        })
        .await?;
        for type_ in ["podmonitors", "prometheusrules"] {
            let found = fixture.kubernetes.list("monitoring.coreos.com/v1", type_).await?;
            ensure!(!found.is_empty(), "there are no {type_}");
        }
        let deleted = fixture.kubectl(&["delete", "evs/orders", "--dry-run=server"]).await;
        ensure!(format!("{deleted:?}").contains("deletionProtection"), "{deleted:?}");
        Ok(())
    }

    async fn change_store(&self) -> Result<()> {
        fs::write(self.repository.path("production/store/europe.yaml"), SUBSCRIPTION)?;
        self.add_to_store(RETENTION)?;
        self.commit("Add a subscription and a retention rule").await?;
        let subscription = self.fixture.kubernetes.subscription("shop", "europe").await?;
        ensure!(is_ready(&subscription), "shown as healthy: {subscription}");

        self.repository.replace(STORE, "replicas: 3", "replicas: 1")?;
        self.commit("Scale down").await?;
        self.check_ready("1/1").await?;
        self.repository.revert()?;
        self.commit("Scale up").await?;
        self.check_ready("3/3").await?;

        let before = pod_uids(self.fixture).await?;
        self.add_to_store("config: {limits: {request_timeout_ms: 8000}}")?;
        self.commit("Change a setting").await?;
        let after = pod_uids(self.fixture).await?;
        ensure!(after.iter().all(|uid| !before.contains(uid)), "a pod has the old setting");
        self.check_ready("3/3").await
    }

    async fn revert_wrong_commits(&self) -> Result<()> {
        self.repository.replace(STORE, "replicas: 3", "replicas: 2")?;
        let shown = self.commit_mistake("Use a value that the API server refuses").await?;
        ensure!(shown.contains("replicas"), "the cause is not shown: {shown}");
        self.check_ready("3/3").await?;
        self.repository.revert()?;
        self.commit("Revert the value").await?;

        let refused = SUBSCRIPTION.replace("europe", "asia") + "  poolSize: 0\n";
        fs::write(self.repository.path("production/store/asia.yaml"), refused)?;
        let shown = self.commit_mistake("Add a resource that the API server refuses").await?;
        ensure!(shown.contains("poolSize"), "the cause is not shown: {shown}");
        self.repository.revert()?;
        self.commit("Revert the resource").await?;

        self.repository.replace(STORE, "request_timeout_ms", "request_timeout")?;
        self.commit_mistake("Misspell a setting").await?;
        let store = self.store().await?;
        ensure!(ready_reason(&store) == Some("RolloutPaused"), "{}", store["status"]);
        self.repository.revert()?;
        self.commit("Revert the setting").await?;
        self.check_ready("3/3").await
    }

    /// The resource of the store does not change, so the tool can be done before the new operator begins the rollout.
    async fn upgrade(&self) -> Result<()> {
        let (fixture, next) = (self.fixture, next_version());
        let (_, programs) = fixture.local_programs()?;
        fixture.load_image(|folder| programs.operator_image(folder, &next)).await?;
        let image = fixture.load_image(|folder| programs.node_image(folder, &next)).await?;
        for chart in ["reckon/Chart.yaml", "reckon-crds/Chart.yaml"] {
            self.repository.replace(chart, VERSION, &next)?;
        }
        let revision = self.push("Upgrade").await?;
        wait_until("all nodes run the new image", COMMIT_LIMIT, || async {
            let pods = fixture.kubernetes.pods("shop", "orders").await?;
            let containers = pods.iter().flat_map(|pod| &pod.spec).flat_map(|pod| &pod.containers);
            let upgraded = containers.filter(|one| one.image.as_ref() == Some(&image)).count();
            Ok((upgraded == 3).then_some(()))
        })
        .await?;
        fixture.wait_ready("orders").await?;
        self.wait_healthy(&revision).await
    }

    async fn remove_files(&self) -> Result<()> {
        let before = pod_uids(self.fixture).await?;
        for file in ["store", "storage-class", "namespace", "europe"] {
            fs::remove_file(self.repository.path(&format!("production/store/{file}.yaml")))?;
        }
        self.commit("Remove the files of the store and of a subscription").await?;
        self.fixture.kubectl(&["wait", "--for=delete", "rsub/europe", "--timeout=60s"]).await?;
        self.fixture.kubectl(&["get", "storageclass/reckon-ssd"]).await?;
        ensure!(pod_uids(self.fixture).await? == before, "pods were replaced");
        self.check_ready("3/3").await
    }

    fn add_to_store(&self, field: &str) -> Result<()> {
        self.repository.replace(STORE, "\nspec:\n", &format!("\nspec:\n  {field}\n"))
    }

    /// Returns as soon as the tool shows the commit as healthy, so that the caller notices if that is too early.
    async fn commit(&self, message: &str) -> Result<()> {
        self.wait_healthy(&self.push(message).await?).await
    }

    /// Returns the failure that the tool shows. It must never show the commit as healthy.
    async fn commit_mistake(&self, message: &str) -> Result<String> {
        let revision = self.push(message).await?;
        let outcome = wait_until("the tool shows a failure", COMMIT_LIMIT, || async {
            match T::read_health(self.fixture, &revision).await? {
                Health::Progressing(shown) => bail!("{shown}"),
                outcome => Ok(Some(outcome)),
            }
        });
        let Health::Failed(shown) = outcome.await? else { bail!("shown as healthy: {message}") };
        self.fixture.progress.print(&shown);
        Ok(shown)
    }

    async fn push(&self, message: &str) -> Result<String> {
        wait_for_appends(&self.ledger, APPENDS).await?;
        self.fixture.progress.print(format_args!("commit: {message}"));
        let revision = self.repository.commit(message)?;
        T::notify(self.fixture, &revision).await?;
        Ok(revision)
    }

    async fn wait_healthy(&self, revision: &str) -> Result<()> {
        wait_until("the tool shows the commit as healthy", COMMIT_LIMIT, || async {
            match T::read_health(self.fixture, revision).await? {
                Health::Healthy => Ok(Some(())),
                Health::Progressing(shown) | Health::Failed(shown) => bail!("{shown}"),
            }
        })
        .await
    }

    async fn check_ready(&self, members: &str) -> Result<()> {
        let store = self.store().await?;
        let status = &store["status"];
        ensure!(is_ready(&store) && status["membersReady"] == members, "not {members}: {status}");
        Ok(())
    }

    async fn store(&self) -> Result<Value> {
        self.fixture.kubernetes.store("shop", "orders").await
    }
}

//! The test suite: manages the clusters of a run, and gives each test its own namespace.

use std::{
    panic::AssertUnwindSafe,
    path::Path,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use futures::FutureExt;
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use kube::{Api, ResourceExt, api::ListParams};
use libtest_mimic::{Completion, Failed};
use reckon_api::Client;
use reckon_e2e::{
    cache::Cache,
    cluster::{Binaries, CLUSTERS_MAX, Cluster, Machine, fingerprint::Fingerprint, requirements},
    images::{Built, Profile, Programs},
    kubernetes::{
        Endpoint, Kubernetes, OPERATOR_NAMESPACE, REQUIRE_VARIABLE, context_from_environment,
    },
    login::Login,
    processors::Processors,
    progress::{Progress, print_line},
    schedule::{Needs, Schedule},
    wait::wait_until,
};
use tempfile::TempDir;
use tokio::runtime::Runtime;

/// Limit for a store to become ready on a busy machine.
pub const READY_LIMIT: Duration = Duration::from_mins(3);

/// Limit for steps that take at most an election and a few updates of resources.
pub const SOON: Duration = Duration::from_mins(1);

/// Limit for a whole test.
pub const TEST_LIMIT: Duration = Duration::from_mins(10);

/// Limit for a whole test before a release. It can include the build of other projects' programs.
pub const RELEASE_TEST_LIMIT: Duration = Duration::from_hours(1);

/// The names of the local clusters in the output.
const CLUSTERS: [&str; CLUSTERS_MAX] = ["cluster 0", "cluster 1", "cluster 2", "cluster 3"];

/// The most clusters in which the suite installs Reckon. A test that breaks nodes or the operator needs one for itself,
/// and such tests take most of the time.
const INSTALLED_MAX: usize = 3;

/// The namespace in an empty cluster: that of `charts/production`.
const EXAMPLE_NAMESPACE: &str = "shop";

type Body = fn(Arc<Fixture>) -> Pin<Box<dyn Future<Output = Result<()>> + Send>>;

/// A test that runs in its own namespace.
#[derive(Clone, Copy)]
pub struct Test {
    pub name: &'static str,
    pub needs: Needs,
    pub body: Body,
    /// Whether it runs only with `--ignored`, as in `.ci/release`.
    pub is_for_release: bool,
    /// The test fails after this time.
    pub limit: Duration,
}

/// The reason why a test cannot run on this cluster.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unsupported(pub &'static str);

/// The environment of a test.
#[derive(Debug)]
pub struct Fixture {
    /// The cluster. Reckon is installed, unless the test needs an empty one.
    pub kubernetes: Arc<Kubernetes>,
    /// The programs of Reckon, if the cluster is a local one.
    pub programs: Option<Programs>,
    /// The namespace of the test.
    pub namespace: String,
    /// Prints progress messages.
    pub progress: Progress,
}

/// The state that all tests of a run share.
pub struct Suite {
    schedule: Schedule,
    processors: Processors,
    state: Mutex<State>,
    progress: Progress,
    runtime: Runtime,
}

enum State {
    /// No test has needed a cluster yet.
    NotStarted,
    Up(Arc<Clusters>),
    /// No cluster can run here, with the reason.
    Unavailable(String),
    /// The preparation failed, with the error.
    Failed(String),
    Ended,
}

/// The clusters of a run. The first test of each starts it.
struct Clusters {
    /// Each cluster, or the error of its start.
    started: [OnceLock<Result<Arc<Kubernetes>, String>>; CLUSTERS.len()],
    place: Place,
}

enum Place {
    /// One existing cluster, with the name of its context.
    Existing(String),
    Local(Box<Local>),
}

/// What all local clusters share.
struct Local {
    machine: Arc<Machine>,
    /// The state of the machine without clusters.
    before: Fingerprint,
    programs: Programs,
    images: Vec<Built>,
    _archives: TempDir,
}

impl Suite {
    /// Schedules these tests, at most `running_max` at a time. Each must be passed to [`Self::run`] in its own thread.
    pub fn new(tests: &[Test], running_max: usize) -> Self {
        // An idle cluster uses about a sixth of a processor, so a small machine is faster with fewer of them.
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let empty = tests.iter().filter(|test| test.needs == Needs::EmptyCluster).count();
        let local = processors.min(INSTALLED_MAX).min(CLUSTERS.len() - empty);
        let clusters = if context_from_environment().is_some() { 1 } else { local };
        let tests = tests.iter().map(|test| (test.name, test.needs)).collect();
        Self {
            schedule: Schedule::new(tests, clusters, running_max),
            processors: Processors::default(),
            state: Mutex::new(State::NotStarted),
            progress: Progress::start(),
            runtime: Runtime::new().expect("the system can start threads"),
        }
    }

    /// Waits for the turn of a test and runs it.
    pub fn run(&self, test: Test) -> Result<Completion, Failed> {
        let turn = self.schedule.wait_for_turn(test.name);
        let clusters = match self.clusters()? {
            Ok(clusters) => clusters,
            Err(completion) => return Ok(completion),
        };
        let _processors = self.processors.reserve();
        let kubernetes = self.start_cluster(&clusters, turn.cluster(), test.needs)?;
        let programs = match &clusters.place {
            Place::Existing(_) => None,
            Place::Local(local) => Some(local.programs.clone()),
        };
        let progress = self.progress.labelled(test.name);
        progress.print(format_args!("starts on {}", CLUSTERS[turn.cluster()]));
        let name = if test.needs == Needs::EmptyCluster { EXAMPLE_NAMESPACE } else { test.name };
        let namespace = name.replace('_', "-");
        let namespace = namespace[..namespace.len().min(40)].trim_end_matches('-').to_owned();
        let fixture = Arc::new(Fixture { kubernetes, programs, namespace, progress });
        let Err(error) = timed(test.name, || self.runtime.block_on(fixture.run(test))) else {
            return Ok(Completion::Completed);
        };
        if let Some(reason) = error.downcast_ref::<Unsupported>() {
            return ignored(&reason.to_string());
        }
        if test.needs != Needs::Namespace {
            // A node may still be disconnected, or the operator stopped.
            turn.retire_cluster();
        }
        Err(failed(error))
    }

    /// Runs the last test. It removes the clusters and checks that the machine is in the same state as before.
    pub fn run_last(&self, name: &str) -> Result<Completion, Failed> {
        self.schedule.wait_for_end();
        let clusters = match self.clusters()? {
            Ok(clusters) => clusters,
            Err(completion) => return Ok(completion),
        };
        self.start_cluster(&clusters, 0, Needs::Namespace)?;
        self.end();
        let Clusters { started, place } =
            Arc::into_inner(clusters).ok_or("a test still uses the clusters")?;
        let Place::Local(local) = place else {
            return ignored("an existing cluster is not removed");
        };
        timed(name, || {
            drop(started);
            drop(Arc::into_inner(local.machine).ok_or("a test still uses a cluster")?);
            let cache = Cache::locate().map_err(failed)?;
            let after = Fingerprint::take(cache.root()).map_err(failed)?;
            let differences = local.before.differences(&after);
            if differences.is_empty() && !Machine::has_clusters(&cache) {
                return Ok(Completion::Completed);
            }
            let differences = differences.join("\n");
            Err(format!("the clusters left changes on the machine:\n{differences}").into())
        })
    }

    /// Removes the clusters, if they are still running.
    pub fn end(&self) {
        // A panic of a test cannot leave an incomplete state, because the state is only replaced as a whole.
        *self.state() = State::Ended;
    }

    /// Returns the clusters, and prepares them for the first test. If none can run, it returns the result of the test.
    fn clusters(&self) -> Result<Result<Arc<Clusters>, Completion>, Failed> {
        let mut state = self.state();
        if let State::NotStarted = *state {
            *state = self.runtime.block_on(prepare(self.progress)).unwrap_or_else(|error| {
                State::Failed(format!("the cluster did not start: {error:#}"))
            });
        }
        match &*state {
            State::Up(clusters) => Ok(Ok(clusters.clone())),
            State::Unavailable(reason) => {
                ignored(&format!("no Kubernetes cluster: {reason}")).map(Err)
            }
            State::Failed(reason) => Err(reason.clone().into()),
            State::NotStarted | State::Ended => Err("the cluster was already removed".into()),
        }
    }

    /// Returns one cluster. Starts it and installs Reckon, unless another test has done so.
    fn start_cluster(
        &self,
        clusters: &Clusters,
        index: usize,
        needs: Needs,
    ) -> Result<Arc<Kubernetes>, Failed> {
        let progress = self.progress.labelled(CLUSTERS[index]);
        let start = async {
            let (kubernetes, images) = match &clusters.place {
                Place::Existing(context) => (Kubernetes::connect_existing(context).await?, &[][..]),
                Place::Local(local) => {
                    let started = Kubernetes::start_local(local.machine.clone(), index, progress);
                    (started.await?, &local.images[..])
                }
            };
            kubernetes.load_images(images, progress).await?;
            if needs != Needs::EmptyCluster {
                kubernetes.install(progress).await?;
            }
            anyhow::Ok(Arc::new(kubernetes))
        };
        let started = clusters.started[index].get_or_init(|| {
            let started = self.runtime.block_on(start);
            started.map_err(|error| format!("{} did not start: {error:#}", CLUSTERS[index]))
        });
        Ok(started.clone()?)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Builds the programs and images, and prepares the machine. An existing cluster needs none of this.
async fn prepare(progress: Progress) -> Result<State> {
    let up = |place| State::Up(Arc::new(Clusters { started: Default::default(), place }));
    if let Some(context) = context_from_environment() {
        return Ok(up(Place::Existing(context)));
    }
    let cache = match Cache::locate() {
        Ok(cache) => cache,
        Err(error) => return Ok(State::Unavailable(format!("{error:#}"))),
    };
    if Machine::remove_clusters(&cache, progress)? {
        progress.print("removed the cluster of a demonstration or an earlier run");
    }
    if let Some(reason) = requirements::install(&cache, CLUSTERS.len(), progress)? {
        return Ok(State::Unavailable(reason));
    }
    // Build both at the same time: without caches each takes minutes and does not use all processors all the time.
    let kubernetes = Binaries::ensure(&cache, progress);
    let (_, programs) = tokio::try_join!(kubernetes, Programs::of_tests(progress))?;
    let archives = tempfile::tempdir()?;
    let images = programs.images(archives.path())?;
    // After the build, because the processes of a concurrent build would count as processes of a cluster.
    let before = Fingerprint::take(cache.root())?;
    let machine = Machine::prepare(&cache, progress).await?;
    Ok(up(Place::Local(Box::new(Local { machine, before, programs, images, _archives: archives }))))
}

/// Runs a test and prints its duration. `.ci/run` reads these lines.
fn timed<T>(name: &str, test: impl FnOnce() -> T) -> T {
    let begun = Instant::now();
    let outcome = test();
    print_line(format_args!("test {name} took {:.1} s", begun.elapsed().as_secs_f64()));
    outcome
}

/// The result of a test that cannot run: ignored, or failed if all tests are required.
fn ignored(reason: &str) -> Result<Completion, Failed> {
    if std::env::var(REQUIRE_VARIABLE).is_ok_and(|it| it == "require") {
        return Err(format!("{REQUIRE_VARIABLE}=require, but the test cannot run: {reason}").into());
    }
    Ok(Completion::ignored_with(reason))
}

fn failed(error: impl Into<anyhow::Error>) -> Failed {
    let error = error.into();
    format!("{error:#}").into()
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> &str {
    panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("the panic has no text message")
}

impl Fixture {
    /// Applies a store with this number of nodes.
    pub fn apply_store(&self, name: &str, replicas: u32) -> Result<()> {
        self.kubernetes.apply(&self.namespace, &manifest(name, replicas, "")).map(drop)
    }

    /// Applies a store and waits until it is ready with all its members.
    pub async fn ready_store(&self, name: &str, replicas: u32) -> Result<()> {
        self.apply_store(name, replicas)?;
        self.wait_ready(name).await
    }

    /// Like [`Self::ready_store`], but requires each member to run on its own Kubernetes node, so that a test can break
    /// one of them. By default a store only prefers this, and a node that has just been repaired may not accept pods
    /// yet.
    pub async fn ready_store_apart(&self, name: &str, replicas: u32) -> Result<()> {
        let apart = "  scheduling:\n    antiAffinity: Required\n";
        self.kubernetes.apply(&self.namespace, &manifest(name, replicas, apart))?;
        self.wait_ready(name).await
    }

    /// Waits until the store is ready with all its members.
    pub async fn wait_ready(&self, name: &str) -> Result<()> {
        self.kubernetes.wait_ready(&self.namespace, name, READY_LIMIT).await
    }

    /// Runs `kubectl` in the test's namespace.
    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let namespace = format!("--namespace={}", self.namespace);
        self.kubernetes.kubectl(&[&[namespace.as_str()], arguments].concat()).await
    }

    /// The current certificate authorities of a store, and a new token of its administrator.
    pub async fn login(&self, store: &str) -> Result<Login> {
        Login::administrator(&self.kubernetes, &self.namespace, store).await
    }

    /// A client with all rights that uses the Service of a store. The client works only until the endpoint is dropped.
    pub async fn client(&self, store: &str) -> Result<(Client, Endpoint)> {
        let endpoint = self.kubernetes.endpoint(&self.namespace, store).await?;
        Ok((self.login(store).await?.client([endpoint.address()])?, endpoint))
    }

    /// The local cluster, whose nodes a test may break. Fails on an existing cluster.
    pub fn local_cluster(&self) -> Result<&Cluster> {
        self.kubernetes.local().ok_or_else(|| {
            Unsupported("tests must not break the nodes of an existing cluster").into()
        })
    }

    /// The local cluster and the programs that were built for it. Fails on an existing cluster.
    pub fn local_programs(&self) -> Result<(&Cluster, &Programs)> {
        let built = self.kubernetes.local().zip(self.programs.as_ref());
        built.ok_or_else(|| Unsupported("no programs are built for an existing cluster").into())
    }

    /// The programs of the profile `tested`, with failpoints and the plugin of kubectl. Fails with release builds.
    pub fn test_programs(&self) -> Result<&Programs> {
        let (_, programs) = self.local_programs()?;
        if programs.profile() == Profile::Released {
            return Err(
                Unsupported("release builds have no failpoints and no plugin of kubectl").into()
            );
        }
        Ok(programs)
    }

    /// Loads the image that `write` writes into a folder on every node. Returns the reference of the image.
    pub async fn load_image(&self, write: impl FnOnce(&Path) -> Result<Built>) -> Result<String> {
        let (cluster, _) = self.local_programs()?;
        let folder = tempfile::tempdir()?;
        let image = write(folder.path())?;
        cluster.load(&image.archive).await?;
        Ok(image.reference)
    }

    /// Puts each node of the cluster into its own zone.
    pub async fn label_zones(&self) -> Result<()> {
        for node in self.local_cluster()?.nodes() {
            let zone = format!("topology.kubernetes.io/zone={}", node.name());
            self.kubectl(&["label", "node", node.name(), &zone]).await?;
        }
        Ok(())
    }

    /// Creates the namespace, runs the test and cleans up.
    async fn run(self: Arc<Self>, test: Test) -> Result<()> {
        let is_shared = test.needs != Needs::EmptyCluster;
        if is_shared {
            self.create_namespace().await?;
        }
        if test.needs == Needs::Nodes && self.kubernetes.local().is_some() {
            self.wait_for_unowned_pods().await?;
        }
        let body = AssertUnwindSafe((test.body)(self.clone())).catch_unwind();
        let limit = test.limit;
        let outcome = match tokio::time::timeout(limit, body).await {
            Err(_) => Err(anyhow!("the test has not finished after {} s", limit.as_secs())),
            Ok(Err(panic)) => Err(anyhow!("panicked: {}", panic_message(panic.as_ref()))),
            Ok(Ok(outcome)) => outcome,
        };
        match &outcome {
            Ok(()) => self.progress.print("passed"),
            Err(error) if error.is::<Unsupported>() => {}
            Err(error) => {
                self.progress.print(format_args!("failed: {error:#}"));
                self.print_diagnostics().await;
            }
        }
        if !is_shared {
            return outcome;
        }
        outcome.and(self.clean_up().await.context("cannot remove the stores of the test"))
    }

    /// Only a test that needs an empty cluster has to call it.
    pub async fn create_namespace(&self) -> Result<()> {
        self.kubernetes.kubectl(&["create", "namespace", &self.namespace]).await?;
        // Until then the API server refuses pods.
        let accounts: Api<ServiceAccount> =
            Api::namespaced(self.kubernetes.client(), &self.namespace);
        wait_until("the default service account exists", SOON, || async {
            Ok(accounts.get_opt("default").await?.map(drop))
        })
        .await
    }

    /// Waits until the pods without a controller, which earlier tests left, are deleted. They make `kubectl drain` fail.
    async fn wait_for_unowned_pods(&self) -> Result<()> {
        let pods: Api<Pod> = Api::all(self.kubernetes.client());
        let others = format!("metadata.namespace!={OPERATOR_NAMESPACE}");
        let others = ListParams::default().fields(&others);
        wait_until("the pods of earlier tests are deleted", READY_LIMIT, || async {
            let listed = pods.list_metadata(&others).await?.items;
            let unowned = listed.iter().filter(|pod| pod.owner_references().is_empty());
            let left: Vec<_> = unowned.map(ResourceExt::name_any).collect();
            ensure!(left.is_empty(), "left: {left:?}");
            Ok(Some(()))
        })
        .await
    }

    /// Deletes the subscriptions, the stores and the namespace of the test. The namespace comes last, because the
    /// deletion of a namespace that still contains pods takes much longer.
    async fn clean_up(&self) -> Result<()> {
        for kind in ["rsub", "evs"] {
            self.kubectl(&["delete", kind, "--all", "--timeout=120s"]).await?;
        }
        self.kubernetes.kubectl(&["delete", "namespace", &self.namespace, "--wait=false"]).await?;
        Ok(())
    }

    /// Prints the state of all resources and the latest logs after a failure.
    async fn print_diagnostics(&self) {
        let progress = self.progress;
        for arguments in [
            &["get", "evs,rsub,statefulsets,deployments,pods,pvc", "--output=wide"][..],
            &["get", "evs,rsub", "--output=jsonpath={range .items[*]}{.status}{\"\\n\"}{end}"],
            &["get", "events", "--sort-by=.lastTimestamp"],
            &["logs", "--selector=reckon.dev/store", "--prefix", "--tail=15", "--ignore-errors"],
            &["logs", "--selector=reckon.dev/subscription", "--prefix", "--tail=15"],
        ] {
            match self.kubectl(arguments).await {
                Ok(text) => progress.print(format_args!("kubectl {}\n{text}", arguments.join(" "))),
                Err(error) => progress.print(format_args!("{error:#}")),
            }
        }
        let operator = [
            "logs",
            "--namespace=reckon-system",
            "--selector=app.kubernetes.io/name",
            "--tail=30",
            "--prefix",
        ];
        if let Ok(text) = self.kubernetes.kubectl(&operator).await {
            progress.print(format_args!("the log of the operator\n{text}"));
        }
    }
}

/// The manifest of a store. `more` contains further lines of its `spec`.
pub fn manifest(name: &str, replicas: u32, more: &str) -> String {
    format!(
        "apiVersion: reckon.dev/v1alpha1
kind: EventStore
metadata:
  name: {name}
spec:
  replicas: {replicas}
  storage:
    size: 1Gi
{more}"
    )
}

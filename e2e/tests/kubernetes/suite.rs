//! The test suite: manages the cluster that all tests of a run share, and gives each test its own namespace.

use std::{
    panic::AssertUnwindSafe,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use futures::FutureExt;
use libtest_mimic::{Completion, Failed, Trial};
use reckon_api::Client;
use reckon_e2e::{
    cache::Cache,
    cluster::{Binaries, Cluster, fingerprint::Fingerprint},
    images::{Profile, Programs},
    kubernetes::{
        Endpoint, Found, Kubernetes, REQUIRE_VARIABLE, context_from_environment,
        install_requirements,
    },
    login::Login,
    progress::Progress,
};
use tokio::runtime::Runtime;

/// Limit for a store to become ready on a busy machine.
pub const READY_LIMIT: Duration = Duration::from_mins(3);

/// Limit for steps that take at most an election and a few updates of resources.
pub const SOON: Duration = Duration::from_mins(1);

/// Limit for a whole test.
const TEST_LIMIT: Duration = Duration::from_mins(10);

type Test = fn(Arc<Fixture>) -> Pin<Box<dyn Future<Output = Result<()>> + Send>>;

/// The reason why a test cannot run on this cluster.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unsupported(pub &'static str);

/// The environment of a test.
#[derive(Debug)]
pub struct Fixture {
    /// The cluster, in which Reckon is installed.
    pub kubernetes: Arc<Kubernetes>,
    /// The programs of Reckon, if the cluster is a local one.
    pub programs: Option<Programs>,
    /// The namespace of the test.
    pub namespace: String,
    /// Prints progress messages.
    pub progress: Progress,
}

/// The state that all tests of a run share.
#[derive(Clone)]
pub struct Suite {
    shared: Arc<Shared>,
}

struct Shared {
    runtime: Runtime,
    progress: Progress,
    state: Mutex<State>,
}

enum State {
    /// No test has needed a cluster yet.
    NotStarted,
    Up {
        kubernetes: Arc<Kubernetes>,
        programs: Option<Programs>,
        before: Option<Fingerprint>,
    },
    /// No cluster can run here, with the reason.
    Unavailable(String),
    /// The start of the cluster failed, with the error.
    Failed(String),
    Ended,
}

impl Suite {
    pub fn start() -> Self {
        let runtime = Runtime::new().expect("the system can start threads");
        let state = Mutex::new(State::NotStarted);
        Self { shared: Arc::new(Shared { runtime, progress: Progress::start(), state }) }
    }

    /// Creates a test that runs in its own namespace.
    pub fn trial(&self, name: &'static str, test: Test) -> Trial {
        let suite = self.clone();
        Trial::ignorable_test(name, move || suite.run(name, test))
    }

    /// Creates the last test. It removes the cluster and checks that the machine is in the same state as before.
    pub fn last_trial(&self, name: &'static str) -> Trial {
        let suite = self.clone();
        Trial::ignorable_test(name, move || suite.run_last())
    }

    /// Removes the cluster, if it is still running.
    pub fn end(&self) {
        // A panic of a test cannot leave an incomplete state, because the state is only replaced as a whole.
        *self.state() = State::Ended;
    }

    fn run(&self, name: &'static str, test: Test) -> Result<Completion, Failed> {
        let (kubernetes, programs) = match self.cluster()? {
            Ok(found) => found,
            Err(completion) => return Ok(completion),
        };
        let progress = self.shared.progress;
        progress.print(format_args!("test {name}"));
        let namespace = name.replace('_', "-");
        let namespace = namespace[..namespace.len().min(40)].trim_end_matches('-').to_owned();
        let outcome = self.shared.runtime.block_on(async {
            let fixture = Arc::new(Fixture { kubernetes, programs, namespace, progress });
            fixture.kubernetes.kubectl(&["create", "namespace", &fixture.namespace]).await?;
            let limited = tokio::time::timeout(
                TEST_LIMIT,
                AssertUnwindSafe(test(fixture.clone())).catch_unwind(),
            );
            let outcome = match limited.await {
                Err(_) => bail!("the test has not finished after {} s", TEST_LIMIT.as_secs()),
                Ok(Err(panic)) => {
                    Err(anyhow::anyhow!("panicked: {}", panic_message(panic.as_ref())))
                }
                Ok(Ok(outcome)) => outcome,
            };
            if outcome.as_ref().is_err_and(|error| error.downcast_ref::<Unsupported>().is_none()) {
                fixture.print_diagnostics().await;
            }
            outcome.and(fixture.clean_up().await.context("cannot remove the stores of the test"))
        });
        match outcome {
            Ok(()) => Ok(Completion::Completed),
            Err(error) => match error.downcast_ref::<Unsupported>() {
                Some(reason) => ignored(&reason.to_string()),
                None => Err(format!("{error:#}").into()),
            },
        }
    }

    fn run_last(&self) -> Result<Completion, Failed> {
        if let Err(completion) = self.cluster()? {
            return Ok(completion);
        }
        let State::Up { kubernetes, before, .. } =
            std::mem::replace(&mut *self.state(), State::Ended)
        else {
            return Err("the cluster is not running".into());
        };
        let Some(before) = before else {
            return ignored("an existing cluster is not removed");
        };
        if Arc::strong_count(&kubernetes) > 1 {
            return Err("a test still uses the cluster".into());
        }
        drop(kubernetes);
        let cache = Cache::locate().map_err(failed)?;
        let differences = before.differences(&Fingerprint::take(cache.root()).map_err(failed)?);
        if differences.is_empty() && !cache.cluster().exists() {
            return Ok(Completion::Completed);
        }
        Err(format!("the cluster left changes on the machine:\n{}", differences.join("\n")).into())
    }

    /// Returns the cluster, and starts it for the first test. Without a cluster it returns the result of the test.
    #[expect(clippy::type_complexity, reason = "only the two callers in this file use this type")]
    fn cluster(&self) -> Result<Result<(Arc<Kubernetes>, Option<Programs>), Completion>, Failed> {
        let mut state = self.state();
        if let State::NotStarted = *state {
            *state =
                self.shared.runtime.block_on(open(self.shared.progress)).unwrap_or_else(|error| {
                    State::Failed(format!("the cluster did not start: {error:#}"))
                });
        }
        match &*state {
            State::Up { kubernetes, programs, .. } => {
                Ok(Ok((kubernetes.clone(), programs.clone())))
            }
            State::Unavailable(reason) => {
                ignored(&format!("no Kubernetes cluster: {reason}")).map(Err)
            }
            State::Failed(reason) => Err(reason.clone().into()),
            State::NotStarted | State::Ended => Err("the cluster was already removed".into()),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn open(progress: Progress) -> Result<State> {
    let profile = Profile::of_tests()?;
    let context = context_from_environment();
    let cache = match Cache::locate() {
        Ok(cache) => cache,
        Err(error) => return Ok(State::Unavailable(format!("{error:#}"))),
    };
    if context.is_none() && Cluster::down(&cache, progress)? {
        progress.print("removed the cluster of a demonstration or an earlier run");
    }
    if let Some(reason) = install_requirements(context.as_deref(), progress)? {
        return Ok(State::Unavailable(reason));
    }
    let before = match context {
        None => Some(Fingerprint::take(cache.root())?),
        Some(_) => None,
    };
    let programs = if context.is_none() {
        // Build both at the same time: without caches each takes minutes and does not use all processors all the time.
        let kubernetes = Binaries::ensure(&cache, progress);
        let (_, programs) = tokio::try_join!(kubernetes, Programs::build(profile, progress))?;
        Some(programs)
    } else {
        None
    };
    match Kubernetes::open(context.as_deref(), progress).await? {
        Found::Unavailable(reason) => Ok(State::Unavailable(reason)),
        Found::Kubernetes(kubernetes) => {
            kubernetes.load_images(programs.as_ref(), progress).await?;
            kubernetes.install(progress).await?;
            Ok(State::Up { kubernetes: Arc::from(kubernetes), programs, before })
        }
    }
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

    /// Loads a node image of `programs`, with `version` as its tag, on every node. Returns the reference of the image.
    pub async fn load_node_image(&self, programs: &Programs, version: &str) -> Result<String> {
        let (cluster, _) = self.local_programs()?;
        let folder = tempfile::tempdir()?;
        let image = programs.node_image(folder.path(), version)?;
        cluster.load(&image.archive).await?;
        Ok(image.reference)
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

//! Builds the programs of a cluster (Kubernetes, containerd, runc, etcd, a DNS server and Helm) from the pinned Go
//! module in `e2e/cluster`, and the oldest supported API server from the one in `e2e/oldest`. The binaries are cached by
//! a digest of their inputs.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::Instant,
};

use anyhow::{Context, Result, bail};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    sync::Mutex,
    time::interval,
};

use crate::{
    cache::Cache,
    command::run_async,
    go_module,
    oci::sha256_hex,
    progress::{Progress, REMINDER_INTERVAL},
};

/// The version of Kubernetes in `cluster/go.mod`. It is linked into the binaries, because charts check the version that
/// the API server reports.
const KUBERNETES_VERSION: &str = "v1.36.3";
const KUBERNETES_MAJOR: &str = "1";
const KUBERNETES_MINOR: &str = "36";
const CONTAINERD_VERSION: &str = "v2.3.7";
const HELM_VERSION: &str = "v3.22.0";

/// The oldest supported version of Kubernetes, as in `oldest/go.mod`.
pub const OLDEST_KUBERNETES_VERSION: &str = "v1.31.14";
const OLDEST_KUBERNETES_MINOR: &str = "31";

/// The only program that is built from `oldest/go.mod`.
const API_SERVER: &str = "k8s.io/kubernetes/cmd/kube-apiserver";

/// Built separately, because it needs C: runc enters namespaces before the Go runtime starts.
const RUNC: &str = "github.com/opencontainers/runc";

/// Without this tag runc cannot apply the seccomp profile that every pod gets by default.
const RUNC_TAGS: &str = "seccomp";

/// The folder of the built binaries.
#[derive(Clone, Debug)]
pub struct Binaries {
    folder: PathBuf,
}

impl Binaries {
    /// Returns the binaries for this source tree, and builds them if they are not cached. A build takes minutes.
    pub async fn ensure(cache: &Cache, progress: Progress) -> Result<Self> {
        let folder = cluster_binaries_folder(cache)?;
        if !folder.exists() {
            let partial = create_partial_folder(&folder)?;
            build_cluster(partial.path(), progress).await?;
            move_to_cache(partial.path(), &folder, progress)?;
        }
        Ok(Self { folder })
    }

    /// Like [`Self::ensure`], but returns only the API server of the oldest supported version of Kubernetes.
    pub async fn ensure_oldest(cache: &Cache, progress: Progress) -> Result<Self> {
        let module = go_module::folder("oldest");
        let flags = version_flags(OLDEST_KUBERNETES_VERSION, OLDEST_KUBERNETES_MINOR);
        let folder = cache.binaries(&digest_inputs(&module, &flags, &["go.sum"])?);
        if !folder.exists() {
            let partial = create_partial_folder(&folder)?;
            progress.print(format_args!(
                "building the API server of Kubernetes {OLDEST_KUBERNETES_VERSION} from source (takes minutes, only once)"
            ));
            build(&module, partial.path(), &flags, &[API_SERVER], progress).await?;
            move_to_cache(partial.path(), &folder, progress)?;
        }
        Ok(Self { folder })
    }

    /// Like [`Self::ensure`], for the tools of another module in `e2e`.
    pub async fn ensure_tools(cache: &Cache, module: &str, progress: Progress) -> Result<Self> {
        // Tests that run at the same time can need the same module.
        static BUILDING: Mutex<()> = Mutex::const_new(());
        let _building = BUILDING.lock().await;
        let module = go_module::folder(module);
        let mut sources = vec!["go.sum", "main.go"];
        sources.retain(|file| module.join(file).exists());
        let folder = cache.binaries(&digest_inputs(&module, "", &sources)?);
        if !folder.exists() {
            let partial = create_partial_folder(&folder)?;
            build(&module, partial.path(), "", &["tool"], progress).await?;
            move_to_cache(partial.path(), &folder, progress)?;
        }
        Ok(Self { folder })
    }

    /// Whether the binaries for this source tree are cached.
    pub fn are_cached(cache: &Cache) -> Result<bool> {
        Ok(cluster_binaries_folder(cache)?.exists())
    }

    /// The folder of the binaries, for example for a `PATH`.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of one binary.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }
}

/// The cache folder for the programs of a cluster.
fn cluster_binaries_folder(cache: &Cache) -> Result<PathBuf> {
    let flags = linker_flags() + RUNC_TAGS;
    let sources = ["go.sum", "cmd/coredns/main.go", "cmd/pause/main.go"];
    Ok(cache.binaries(&digest_inputs(&go_module::folder("cluster"), &flags, &sources)?))
}

/// Creates a temporary folder beside `folder`. The programs are built in it and then published, so that an interrupted
/// build leaves no incomplete result.
fn create_partial_folder(folder: &Path) -> Result<TempDir> {
    let parent = folder.parent().expect("the folder lies in the cache");
    fs::create_dir_all(parent)?;
    Ok(tempfile::Builder::new().prefix(".partial-").tempdir_in(parent)?)
}

fn move_to_cache(partial: &Path, folder: &Path, progress: Progress) -> Result<()> {
    fs::rename(partial, folder)?;
    progress.print(format_args!("built into {}", folder.display()));
    Ok(())
}

/// The linker flags that set the version of Kubernetes which a program reports.
fn version_flags(version: &str, minor: &str) -> String {
    let package = "k8s.io/component-base/version";
    [
        format!("-X {package}.gitVersion={version}"),
        format!("-X {package}.gitMajor={KUBERNETES_MAJOR}"),
        format!("-X {package}.gitMinor={minor}"),
        format!("-X {package}.gitTreeState=archive"),
    ]
    .join(" ")
}

/// The linker flags of the programs of a cluster.
fn linker_flags() -> String {
    let helm = "helm.sh/helm/v3";
    [
        version_flags(KUBERNETES_VERSION, KUBERNETES_MINOR),
        format!("-X github.com/containerd/containerd/v2/version.Version={CONTAINERD_VERSION}"),
        format!("-X {helm}/internal/version.version={HELM_VERSION}"),
        format!("-X {helm}/pkg/chartutil.k8sVersionMajor={KUBERNETES_MAJOR}"),
        format!("-X {helm}/pkg/chartutil.k8sVersionMinor={KUBERNETES_MINOR}"),
    ]
    .join(" ")
}

/// Returns a digest of all inputs that determine the binaries. `sources` are the module's files beside `go.mod`.
fn digest_inputs(module: &Path, flags: &str, sources: &[&str]) -> Result<String> {
    let mut content = flags.to_owned();
    content.push_str(std::env::consts::ARCH);
    for file in ["go.mod"].iter().chain(sources) {
        let path = module.join(file);
        content.push_str(
            &fs::read_to_string(&path)
                .with_context(|| format!("cannot read {}", path.display()))?,
        );
    }
    Ok(sha256_hex(content.as_bytes())[..16].to_owned())
}

/// The flags of all builds. The compiler is faster without debug information, which the linker would drop anyway, and
/// without inlining. The standard library keeps inlining, because the programs spend most of their time in it.
const FLAGS: [&str; 5] = [
    "-v",
    "-trimpath",
    "-buildvcs=false",
    "-gcflags=all=-dwarf=false -l",
    "-gcflags=std=-dwarf=false",
];

async fn build_cluster(output: &Path, progress: Progress) -> Result<()> {
    let module = &go_module::folder("cluster");
    progress.print(format_args!(
        "building Kubernetes {KUBERNETES_VERSION}, containerd, runc, etcd, CoreDNS and Helm from source (takes minutes, only once)"
    ));
    let tools = run_async(go_module::command(module).args(["list", "tool"])).await?;
    let tools: Vec<&str> =
        tools.lines().filter(|tool| *tool != RUNC).chain(["./cmd/..."]).collect();
    build(module, output, &linker_flags(), &tools, progress).await?;
    // Go names a binary after the last element of the package path that is not a version: here `server`.
    fs::rename(output.join("server"), output.join("etcd"))?;

    let mut list = go_module::command(module);
    list.env("CGO_ENABLED", "1").args(["list", "-deps", "-tags", RUNC_TAGS, RUNC]);
    let listed = run_async(&mut list).await?;
    let mut runc = go_module::command(module);
    runc.env("CGO_ENABLED", "1")
        .arg("build")
        .args(FLAGS)
        .args(["-tags", RUNC_TAGS])
        .arg("-ldflags=-s -w")
        .arg(format!("-o={}", output.join("runc").display()))
        .arg(RUNC);
    compile(&mut runc, "runc", listed.lines().count(), progress).await
}

/// Builds packages of Kubernetes and others that need no C into the folder `output`.
async fn build(
    module: &Path,
    output: &Path,
    linker_flags: &str,
    packages: &[&str],
    progress: Progress,
) -> Result<()> {
    let mut list = go_module::command(module);
    list.env("CGO_ENABLED", "0").args(["list", "-deps"]).args(packages);
    let listed = progress.during("downloading the source code", run_async(&mut list)).await?;
    let mut build = go_module::command(module);
    build
        .env("CGO_ENABLED", "0")
        .arg("build")
        .args(FLAGS)
        .arg(format!("-ldflags=-s -w {linker_flags}"))
        .arg(format!("-o={}/", output.display()))
        .args(packages);
    let what = format!("the module `{}`", module.file_name().unwrap_or_default().display());
    compile(&mut build, &what, listed.lines().count(), progress).await
}

/// Runs `go build -v`, which prints one line for each compiled package, and reports the number of lines as progress.
/// `total` is the number of packages, including those that Go has already compiled for another program.
async fn compile(
    command: &mut Command,
    what: &str,
    total: usize,
    progress: Progress,
) -> Result<()> {
    let begun = Instant::now();
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("cannot run go")?;
    let mut lines = BufReader::new(child.stderr.take().expect("standard error is piped")).lines();
    let mut packages = 0_usize;
    let mut recent: Vec<String> = Vec::new();
    let mut reminder = interval(REMINDER_INTERVAL);
    reminder.tick().await;
    loop {
        tokio::select! {
            line = lines.next_line() => match line? {
                Some(line) => {
                    packages += 1;
                    recent.push(line);
                    let excess = recent.len().saturating_sub(20);
                    recent.drain(..excess);
                }
                None => break,
            },
            _ = reminder.tick() => progress.print(format_args!(
                "  still building {what}: {packages} of at most {total} packages in {} s",
                begun.elapsed().as_secs(),
            )),
        }
    }
    if !child.wait().await?.success() {
        bail!("building {what} failed:\n{}", recent.join("\n"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linked_versions_match_the_modules() {
        for (name, version) in
            [("cluster", KUBERNETES_VERSION), ("oldest", OLDEST_KUBERNETES_VERSION)]
        {
            let pinned = fs::read_to_string(go_module::folder(name).join("go.mod")).unwrap();
            let expected = format!("k8s.io/kubernetes {version} ");
            assert!(pinned.contains(&expected), "{name}/go.mod does not pin {version}");
        }
        assert!(KUBERNETES_VERSION.starts_with(&format!("v1.{KUBERNETES_MINOR}.")));
        assert!(OLDEST_KUBERNETES_VERSION.starts_with(&format!("v1.{OLDEST_KUBERNETES_MINOR}.")));
    }
}

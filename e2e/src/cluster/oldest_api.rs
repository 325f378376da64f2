//! The API server of the oldest supported version of Kubernetes, with etcd, on loopback. It shows which objects and
//! requests this version accepts. It has no nodes and no controllers, and needs no root.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail};
use reckon_e2e_launcher::ports::free_ports;

use super::{
    STEP_LIMIT,
    binaries::{Binaries, OLDEST_KUBERNETES_VERSION},
    credentials::Credentials,
    describe_failure,
};
use crate::{
    cache::Cache,
    command::{run, run_with_input},
    processes::Processes,
    progress::Progress,
    wait::wait_until,
};

/// The running API server. Dropping it kills it and deletes its data.
#[derive(Debug)]
pub struct OldestApi {
    folder: PathBuf,
    /// The programs of the test cluster, for etcd, kubectl and helm.
    programs: Binaries,
    credentials: Credentials,
    processes: Processes,
}

impl OldestApi {
    /// Starts the API server without any data. Builds it if it is not cached, which takes minutes. Kills the API server
    /// of an earlier run.
    pub async fn start(cache: &Cache, progress: Progress) -> Result<Self> {
        let programs = Binaries::ensure(cache, progress).await?;
        let server = Binaries::ensure_oldest(cache, progress).await?;
        let folder = cache.oldest_api();
        remove(&folder)?;
        let api = Self {
            credentials: Credentials::of(&folder),
            processes: Processes::of(&folder),
            folder,
            programs,
        };
        api.start_processes(&server)?;
        let ready = wait_until("the API server is ready", STEP_LIMIT, || async {
            if !api.processes.alive("kube-apiserver") {
                bail!("the API server has ended");
            }
            Ok((api.kubectl(&["get", "--raw=/readyz"])?.trim() == "ok").then_some(()))
        })
        .await;
        ready.with_context(|| describe_failure(&api.processes))?;
        progress.print(format_args!("API server {OLDEST_KUBERNETES_VERSION} ready"));
        Ok(api)
    }

    fn start_processes(&self, server: &Binaries) -> Result<()> {
        let ports = free_ports(2)?;
        let (etcd_url, port) = (format!("http://127.0.0.1:{}", ports[0]), ports[1]);
        self.credentials.make(&format!("https://127.0.0.1:{port}"), &[])?;
        self.processes.spawn(
            "etcd",
            Command::new(self.programs.path("etcd")).args([
                format!("--data-dir={}", self.folder.join("etcd").display()),
                "--unsafe-no-fsync".into(),
                "--log-level=warn".into(),
                format!("--listen-client-urls={etcd_url}"),
                format!("--advertise-client-urls={etcd_url}"),
                // It has no peers: any free port.
                "--listen-peer-urls=http://127.0.0.1:0".into(),
            ]),
        )?;
        let credentials = &self.credentials;
        self.processes.spawn(
            "kube-apiserver",
            Command::new(server.path("kube-apiserver")).args([
                format!("--etcd-servers={etcd_url}"),
                "--bind-address=127.0.0.1".into(),
                "--advertise-address=127.0.0.1".into(),
                format!("--secure-port={port}"),
                format!("--cert-dir={}", credentials.server_folder().display()),
                "--authorization-mode=RBAC".into(),
                format!("--token-auth-file={}", credentials.tokens().display()),
                "--service-account-issuer=https://kubernetes.default.svc".into(),
                format!("--service-account-key-file={}", credentials.verifying_key().display()),
                format!(
                    "--service-account-signing-key-file={}",
                    credentials.signing_key().display()
                ),
            ]),
        )
    }

    /// Runs `kubectl` with the rights of an administrator.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.kubectl_with_input(arguments, "")
    }

    /// Applies a manifest server-side. The API server refuses unknown fields.
    pub fn apply(&self, manifest: &str, flags: &[&str]) -> Result<String> {
        let apply = ["apply", "--server-side", "--filename=-"];
        self.kubectl_with_input(&[&apply[..], flags].concat(), manifest)
    }

    fn kubectl_with_input(&self, arguments: &[&str], input: &str) -> Result<String> {
        let mut command = Command::new(self.programs.path("kubectl"));
        command
            .arg(format!("--kubeconfig={}", self.credentials.kubeconfig("admin").display()))
            // The default is a folder in the home folder, with an entry for each port.
            .arg(format!("--cache-dir={}", self.folder.join("kubectl").display()))
            .args(arguments);
        run_with_input(&mut command, input)
    }

    /// Renders a chart for this version of Kubernetes, as the release `name`.
    pub fn render(&self, name: &str, chart: &Path, flags: &[&str]) -> Result<String> {
        let chart = chart.to_string_lossy();
        let version = format!("--kube-version={OLDEST_KUBERNETES_VERSION}");
        let template = ["template", name, &chart, &version];
        run(self.programs.path("helm"), &[&template[..], flags].concat())
    }
}

impl Drop for OldestApi {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.folder) {
            Progress::start().print(format_args!("cannot remove the API server: {error:#}"));
        }
    }
}

fn remove(folder: &Path) -> Result<()> {
    Processes::of(folder).kill_all()?;
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    Ok(())
}

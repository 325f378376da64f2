//! Tests `kubectl reckon`, the plugin of kubectl.

use std::{env, os::unix::fs::symlink, process::Stdio, sync::Arc};

use anyhow::{Context, Result, ensure};
use reckon_e2e::{
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};
use serde_json::Value;
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
};

use crate::{
    failures::{leader, wait_for_appends},
    suite::{Fixture, SOON},
};

/// The number of acknowledged appends to wait for.
const APPENDS: u64 = 50;

pub async fn kubectl_plugin_reaches_store_from_outside_the_cluster(
    fixture: Arc<Fixture>,
) -> Result<()> {
    let plugin = Plugin::install(&fixture)?;
    fixture.ready_store("orders", 3).await?;
    let status = plugin.json(&["status", "--wait", "healthy", "--timeout=60s"]).await?;
    let endpoints = status["endpoints"].as_array().context("no endpoints")?;
    ensure!(
        endpoints.len() == 3 && endpoints.iter().all(|one| one["ready"] == true),
        "status says {status}"
    );

    // Appends must reach the leader through any pod.
    let (mut forwarding, address) = plugin.forward().await?;
    let client = fixture.login("orders").await?.client([address])?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    verify(&client, &ledger).await?;
    forwarding.kill().await?;

    let (direct, _endpoint) = fixture.client("orders").await?;
    let before = leader(&direct.members().await?)?.name.clone();
    plugin.run(&["transfer-leader", "--timeout=30s"]).await?;
    wait_until("another member is the leader", SOON, || async {
        let members = plugin.json(&["members"]).await?;
        let listed = members["members"].as_array().context("no members")?;
        let leader = listed.iter().find(|member| member["role"] == "leader");
        Ok(leader.is_some_and(|member| member["name"] != before.as_str()).then_some(()))
    })
    .await?;

    let logs = plugin.run(&["logs", "--tail=5"]).await?;
    for pod in ["orders-0", "orders-1", "orders-2"] {
        ensure!(logs.contains(pod), "no log of {pod}:\n{logs}");
    }
    let plan = plugin.run(&["plan"]).await?;
    fixture.progress.print(format_args!("kubectl reckon plan\n{}", plan.trim()));
    let refused = plugin.run(&["approve", "0123456789abcdef"]).await;
    ensure!(refused.is_err(), "an approval without a plan was accepted");
    let aside = plugin.run(&["aside", "list"]).await?;
    ensure!(aside.contains("nothing is set aside"), "{aside}");
    Ok(())
}

/// The plugin, installed in a folder that is added to the `PATH` of kubectl.
struct Plugin<'a> {
    fixture: &'a Fixture,
    folder: TempDir,
}

impl<'a> Plugin<'a> {
    fn install(fixture: &'a Fixture) -> Result<Self> {
        let program = fixture.test_programs()?.path("reckon")?;
        let folder = tempfile::tempdir()?;
        symlink(program, folder.path().join("kubectl-reckon"))?;
        Ok(Self { fixture, folder })
    }

    /// The command `kubectl reckon` with these arguments, for the store `orders` in the namespace of the test.
    fn command(&self, arguments: &[&str]) -> Result<Command> {
        let (cluster, _) = self.fixture.local_programs()?;
        let path = env::var_os("PATH").unwrap_or_default();
        let folders = [self.folder.path().to_owned()].into_iter().chain(env::split_paths(&path));
        let mut command = Command::new(cluster.program("kubectl"));
        command
            .env("PATH", env::join_paths(folders)?)
            .env("KUBECONFIG", cluster.kubeconfig())
            .args(["reckon", "orders", "--namespace", &self.fixture.namespace])
            .args(arguments)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        Ok(command)
    }

    async fn run(&self, arguments: &[&str]) -> Result<String> {
        let output = self.command(arguments)?.output().await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{}: {stderr}", arguments.join(" "));
        Ok(String::from_utf8(output.stdout)?)
    }

    async fn json(&self, arguments: &[&str]) -> Result<Value> {
        let text = self.run(&[arguments, &["--output=json"]].concat()).await?;
        serde_json::from_str(&text).with_context(|| text)
    }

    /// Starts port forwarding. Returns the process and the address on which it listens.
    async fn forward(&self) -> Result<(tokio::process::Child, String)> {
        let mut command = self.command(&["port-forward", "--port=0", "--output=json"])?;
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let mut lines =
            BufReader::new(child.stdout.take().context("standard output is piped")?).lines();
        let line = tokio::time::timeout(SOON, lines.next_line()).await??;
        let listener: Value = serde_json::from_str(&line.context("the plugin printed no line")?)?;
        let address =
            listener["address"].as_str().context("the plugin printed no address")?.to_owned();
        Ok((child, address))
    }
}

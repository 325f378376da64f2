//! Runs the commands of the manual and of the chart's notes as a reader does. `reckon_e2e::manual` lists the pages, and
//! the commands that are changed for this cluster or do not run.

use std::{env, fs, os::unix::fs::symlink, path::Path, sync::Arc};

use anyhow::{Context, Result, ensure};
use reckon_e2e::{
    command::run_async,
    images::workspace,
    manual::{INSTALLATION, LOST_QUORUM, OPERATIONS, Page, STORE, notes_script},
};
use tempfile::TempDir;
use tokio::process::Command;

use crate::{
    remediation::{lose_volumes, scale_operators, wait_for_plan},
    suite::Fixture,
};

/// Installs the operator without the resource types. The notes then contain the command that installs the types.
const INSTALL_WITHOUT_TYPES: &str = "\
helm uninstall reckon reckon-crds --namespace reckon-system --wait
kubectl delete crd eventstores.reckon.dev subscriptions.reckon.dev
helm install reckon charts/reckon --namespace reckon-system
";

pub async fn documented_store_commands_succeed(fixture: Arc<Fixture>) -> Result<()> {
    let reader = Reader::new(&fixture).await?;
    fixture.apply_store("orders", 3)?;
    for page in &STORE {
        fixture.wait_ready("orders").await?;
        if page.path == LOST_QUORUM {
            // Otherwise an operator could replace the first of the two members before the second one is lost.
            scale_operators(&fixture, 0).await?;
            lose_volumes(&fixture, &["orders-1".to_owned(), "orders-2".to_owned()]).await?;
            scale_operators(&fixture, 2).await?;
            wait_for_plan(&fixture).await?;
        }
        reader.run_page(page).await?;
    }
    Ok(())
}

pub async fn documented_operations_change_the_store(fixture: Arc<Fixture>) -> Result<()> {
    let reader = Reader::new(&fixture).await?;
    fixture.ready_store("orders", 1).await?;
    reader.run_page(&OPERATIONS).await?;
    let settings = fixture.kubectl(&["get", "configmap/orders-config", "--output=yaml"]).await?;
    ensure!(settings.contains("request_timeout_ms: 8000"), "the setting is missing:\n{settings}");
    let (client, _endpoint) = fixture.client("orders").await?;
    let members = client.members().await?.membership.unwrap_or_default();
    let voters = members.members.iter().filter(|member| member.voter).count();
    ensure!(voters == 3, "the store must have 3 voters: {members:?}");
    Ok(())
}

/// Replaces the installation that all other tests use, so it must be the last one.
pub async fn documented_installation_commands_succeed(fixture: Arc<Fixture>) -> Result<()> {
    let reader = Reader::new(&fixture).await?;
    reader.run(INSTALL_WITHOUT_TYPES).await?;
    let notes = reader.run("helm get notes reckon --namespace reckon-system").await?;
    reader.run(&notes_script(&notes)).await.context("the notes of the chart")?;
    for page in &INSTALLATION {
        reader.run_page(page).await?;
    }
    Ok(())
}

/// A reader with an own home folder, a kubeconfig for the namespace of the test, and the installed command line.
pub struct Reader<'a> {
    fixture: &'a Fixture,
    home: TempDir,
    /// The working folder of the commands.
    folder: &'a Path,
}

impl<'a> Reader<'a> {
    pub async fn new(fixture: &'a Fixture) -> Result<Self> {
        let reader = Self::in_folder(fixture, workspace()).await?;
        let installed = reader.home.path().join(".cargo/bin");
        fs::create_dir_all(&installed)?;
        symlink(fixture.test_programs()?.path("reckon")?, installed.join("reckon"))?;
        Ok(reader)
    }

    /// A reader without the repository and without the command line.
    pub async fn in_folder(fixture: &'a Fixture, folder: &'a Path) -> Result<Self> {
        let home = tempfile::tempdir()?;
        fs::copy(fixture.local_cluster()?.kubeconfig(), home.path().join("kubeconfig"))?;
        let reader = Self { fixture, home, folder };
        reader.run("kubectl config set-context --current --namespace=$NAMESPACE").await?;
        Ok(reader)
    }

    pub async fn run_page(&self, page: &Page) -> Result<String> {
        self.fixture.progress.print(format_args!("running the commands of {}", page.path));
        self.run(&page.script()?).await.context(page.path)
    }

    /// Runs a script until its first error. Returns its output.
    pub async fn run(&self, script: &str) -> Result<String> {
        run_async(&mut self.shell(script)?).await
    }

    fn shell(&self, script: &str) -> Result<Command> {
        let home = self.home.path();
        let file = home.join("commands.sh");
        fs::write(&file, script)?;
        let kubectl = self.fixture.local_cluster()?.program("kubectl");
        let tools = kubectl.parent().context("kubectl is in no folder")?.to_owned();
        let path = env::var_os("PATH").unwrap_or_default();
        let folders = [home.join(".cargo/bin"), home.join(".local/bin"), tools];
        let folders = folders.into_iter().chain(env::split_paths(&path));
        let mut command = Command::new("sh");
        command
            // Print each command, so that an error shows which one failed.
            .args(["-e", "-x"])
            .arg(file)
            .current_dir(self.folder)
            .env("HOME", home)
            .env("KUBECONFIG", home.join("kubeconfig"))
            .env("NAMESPACE", &self.fixture.namespace)
            .env("PATH", env::join_paths(folders)?);
        Ok(command)
    }
}

//! The user's Git repository: a copy of `charts`, adapted to the test cluster.

use std::{fs, path::PathBuf, process::Command};

use anyhow::{Result, ensure};
use reckon_e2e::{
    cluster::PROVISIONER,
    command::{run, run_with_input},
    images::{REGISTRY, workspace},
    neighbour::Neighbour,
};
use reckon_testkit::S3Server;
use serde_json::{Map, json};
use tempfile::TempDir;

use crate::suite::Fixture;

const ADDRESS: &str = "127.0.0.1:9418";

/// The manifest of the store, like all paths here in `charts`.
pub const STORE: &str = "production/store/store.yaml";

/// A repository that the programs beside the cluster can read.
pub struct Repository {
    folder: TempDir,
}

impl Repository {
    /// Creates the repository without a commit, and starts its server.
    pub async fn create(fixture: &Fixture, bucket: &S3Server) -> Result<Self> {
        let repository = Self { folder: tempfile::tempdir()? };
        let folder = repository.folder.path().to_string_lossy();
        run("cp", &["--recursive", &workspace().join("charts").to_string_lossy(), &folder])?;
        repository.git(&["init", "--initial-branch=main"])?;
        repository.adapt(bucket)?;
        let server = Neighbour::build("git-server", fixture.progress).await?.program("git-server");
        fixture
            .local_cluster()?
            .start_beside("git", Command::new(server).args([ADDRESS, &folder]))?;
        Ok(repository)
    }

    pub fn url() -> String {
        format!("http://{ADDRESS}/.git")
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join("charts").join(file)
    }

    /// Replaces a text that the file must contain.
    pub fn replace(&self, file: &str, from: &str, to: &str) -> Result<()> {
        let text = fs::read_to_string(self.path(file))?;
        ensure!(text.contains(from), "{file} lacks `{from}`");
        Ok(fs::write(self.path(file), text.replace(from, to))?)
    }

    /// Commits all changes, and returns the revision.
    pub fn commit(&self, message: &str) -> Result<String> {
        self.git(&["add", "--all"])?;
        self.git(&["commit", "--message", message])?;
        Ok(self.git(&["rev-parse", "HEAD"])?.trim().to_owned())
    }

    /// Undoes the changes of the last commit in the files.
    pub fn revert(&self) -> Result<()> {
        self.git(&["revert", "--no-commit", "HEAD"]).map(drop)
    }

    /// Makes the changes that the manual asks for.
    fn adapt(&self, bucket: &S3Server) -> Result<()> {
        for file in ["production/argocd/applications.yaml", "production/flux/sync.yaml"] {
            self.replace(file, "https://git.example.com/platform.git", &Self::url())?;
        }
        for file in ["production/values.yaml", "production/flux/operator/releases.yaml"] {
            self.replace(file, "registry.example.com/reckon", REGISTRY)?;
        }
        self.replace("production/store/storage-class.yaml", "ebs.csi.aws.com", PROVISIONER)?;
        self.replace(STORE, r#"cpu: "2""#, "cpu: 200m")?;
        let location = format!("{}\n    credentials: bucket", S3Server::url());
        self.replace(STORE, "s3://example-backups/orders", &location)?;
        let keys = bucket.environment().map(|(name, value)| (name.to_owned(), value.into()));
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret",
            "metadata": { "name": "bucket", "namespace": "shop" },
            "stringData": Map::from_iter(keys),
        });
        Ok(fs::write(self.path("production/store/bucket.yaml"), secret.to_string())?)
    }

    fn git(&self, arguments: &[&str]) -> Result<String> {
        let mut git = Command::new("git");
        git.current_dir(self.folder.path()).env("GIT_CONFIG_GLOBAL", "/dev/null");
        git.args(["-c", "user.name=Test", "-c", "user.email=test@example.com"]);
        run_with_input(git.args(arguments), "")
    }
}

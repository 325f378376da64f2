//! The Go modules in `e2e`, which pin the programs of other projects.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::process::Command;

use crate::command::run_async;

/// The folder of a module.
pub fn folder(module: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(module)
}

/// `go` in the folder of a module. It downloads a newer Go if the module needs one.
pub fn command(folder: &Path) -> Command {
    let mut command = Command::new("go");
    command.current_dir(folder);
    command.envs([("GOFLAGS", "-mod=readonly"), ("GOWORK", "off"), ("GOTOOLCHAIN", "auto")]);
    command
}

/// Returns the folder with the source of a module's dependency. Downloads it if it is not cached.
pub async fn download(module: &str, dependency: &str) -> Result<PathBuf> {
    let mut go = command(&folder(module));
    let answer = run_async(go.args(["mod", "download", "-json", dependency])).await?;
    let answer: Value = serde_json::from_str(&answer)?;
    let source = answer["Dir"].as_str();
    Ok(source.context("`go mod download` did not report the folder of the module")?.into())
}

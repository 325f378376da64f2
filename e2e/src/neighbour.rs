//! Programs that users run beside Reckon, such as Argo CD. Each is built from its Go module in `e2e/neighbours`.

use std::path::PathBuf;

use anyhow::Result;

use crate::{cache::Cache, cluster::Binaries, go_module, progress::Progress};

/// The built programs of one module.
#[derive(Debug)]
pub struct Neighbour {
    module: String,
    binaries: Binaries,
}

impl Neighbour {
    /// Builds the programs, unless they are cached.
    pub async fn build(name: &str, progress: Progress) -> Result<Self> {
        let module = format!("neighbours/{name}");
        let binaries = Binaries::ensure_tools(&Cache::locate()?, &module, progress).await?;
        Ok(Self { module, binaries })
    }

    /// The path of one program.
    #[must_use]
    pub fn program(&self, name: &str) -> PathBuf {
        self.binaries.path(name)
    }

    /// The folder with the source of a dependency, for its manifests.
    pub async fn source(&self, dependency: &str) -> Result<PathBuf> {
        go_module::download(&self.module, dependency).await
    }
}

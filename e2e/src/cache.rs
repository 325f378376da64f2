//! The cache folder: built binaries and the files of the running clusters.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use rustix::fs::{FlockOperation, flock};

/// The environment variable that sets another cache folder.
pub const CACHE_VARIABLE: &str = "RECKON_E2E_CACHE";

/// The cache must not lie in these folders: nodes mount their own folders over them and could not read it.
const HIDDEN_IN_NODES: [&str; 3] = ["/run", "/var/lib", "/var/log"];

/// The cache folder. One process at a time can run clusters in it.
#[derive(Clone, Debug)]
pub struct Cache {
    root: PathBuf,
}

impl Cache {
    /// Finds the cache folder: `$RECKON_E2E_CACHE`, or else `reckon/e2e` in `$XDG_CACHE_HOME` or `~/.cache`. Creates it
    /// if it does not exist.
    pub fn locate() -> Result<Self> {
        let root = if let Some(named) = env::var_os(CACHE_VARIABLE).filter(|it| !it.is_empty()) {
            PathBuf::from(named)
        } else if let Some(base) = env::var_os("XDG_CACHE_HOME").filter(|it| !it.is_empty()) {
            Path::new(&base).join("reckon/e2e")
        } else {
            let home = env::home_dir().context("there is no home folder: set RECKON_E2E_CACHE")?;
            home.join(".cache/reckon/e2e")
        };
        fs::create_dir_all(&root).with_context(|| format!("cannot create {}", root.display()))?;
        let root = root.canonicalize()?;
        if let Some(hidden) = HIDDEN_IN_NODES.iter().find(|hidden| root.starts_with(hidden)) {
            bail!(
                "the cache folder {} must not lie in {hidden}: set another one in {CACHE_VARIABLE}",
                root.display()
            );
        }
        Ok(Self { root })
    }

    /// The folder of the binaries that were built from inputs with this digest.
    #[must_use]
    pub fn binaries(&self, digest: &str) -> PathBuf {
        self.root.join("bin").join(digest)
    }

    /// The folder of the running cluster with this index.
    #[must_use]
    pub fn cluster(&self, index: usize) -> PathBuf {
        self.numbered("cluster", index)
    }

    /// The folder with the logs of the last removed cluster with this index.
    #[must_use]
    pub fn last_logs(&self, index: usize) -> PathBuf {
        self.numbered("last-logs", index)
    }

    fn numbered(&self, name: &str, index: usize) -> PathBuf {
        self.root.join(if index == 0 { name.to_owned() } else { format!("{name}-{index}") })
    }

    /// The cache folder itself.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The folder of a store that runs on loopback.
    #[must_use]
    pub fn loopback(&self) -> PathBuf {
        self.root.join("loopback")
    }

    /// The folder of the API server that runs on loopback.
    #[must_use]
    pub fn oldest_api(&self) -> PathBuf {
        self.root.join("oldest-api")
    }

    /// Waits until no other process uses the cluster, and locks it until the returned value is dropped. Calls `waiting`
    /// once if another process holds the lock. If a process dies, the kernel releases its lock.
    pub fn lock(&self, waiting: impl FnOnce()) -> Result<Lock> {
        let file = File::create(self.root.join("lock"))?;
        if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
            waiting();
            flock(&file, FlockOperation::LockExclusive)?;
        }
        Ok(Lock { _file: file })
    }
}

/// An exclusive lock between processes.
#[derive(Debug)]
pub struct Lock {
    _file: File,
}

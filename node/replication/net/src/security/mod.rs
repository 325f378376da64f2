//! The security of a node: its security folder, and TLS on its connections.
//!
//! A node without a security folder uses plain text and accepts all calls.

pub mod acceptor;
mod connection;
mod dial;
mod files;
mod loaded;
mod refusal;
mod reload;
mod socket;
mod trust;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub use connection::{Connection, Peer};
pub use files::{LoadError, find_folder};
pub use loaded::Loaded;
use parking_lot::Mutex;
use reckon_api::v1;
use reckon_base::metrics::{Metrics, SecurityMetrics};
use reckon_base::opaque::Opaque;
use reckon_base::supervise::supervise;
use reckon_base::task;
use reload::Reloader;
use rustls::pki_types::UnixTime;
use tokio::sync::watch;

/// The security files that a node uses. Cheap to clone. The default is a node without a security folder.
#[derive(Debug, Clone)]
pub struct Security(Opaque<Shared>);

#[derive(Debug)]
struct Shared {
    loaded: watch::Sender<Option<Arc<Loaded>>>,
    /// `None`: the node has no security folder. That never changes while it runs.
    metrics: Option<SecurityMetrics>,
    report: Mutex<Report>,
}

/// The state of the files, as the status shows it.
#[derive(Debug, Clone, Default)]
struct Report {
    digest: String,
    error: String,
}

impl Default for Security {
    fn default() -> Self {
        let loaded = watch::Sender::new(None);
        Self(Opaque::new(Shared { loaded, metrics: None, report: Mutex::default() }))
    }
}

impl Security {
    /// Loads the node's security folder, if it has one, and starts the task that loads its changes. `configured` is
    /// empty for the default folder.
    pub fn start(
        configured: &Path,
        node_name: &str,
        reload_interval: Duration,
        metrics: &Metrics,
    ) -> Result<Self, LoadError> {
        let Some(folder) = find_folder(configured) else {
            tracing::info!(
                "the node has no security folder: it uses plain text and accepts all calls"
            );
            return Ok(Self::default());
        };
        let security = Self::open(folder, node_name, metrics)?;
        let reloader = Reloader {
            security: security.clone(),
            folder: folder.to_owned(),
            node_name: node_name.to_owned(),
            interval: reload_interval,
            metrics: metrics.security().clone(),
        };
        task::spawn(supervise("security", metrics.clone(), move || reloader.clone().run()));
        Ok(security)
    }

    /// Loads a security folder once. Blocks while it reads the files.
    pub fn open(folder: &Path, node_name: &str, metrics: &Metrics) -> Result<Self, LoadError> {
        let loaded = Loaded::new(&files::read(folder)?, node_name, None)?;
        // The node starts nevertheless: a new certificate arrives through the folder.
        if let Err(error) = loaded.check_time(UnixTime::now()) {
            tracing::warn!(%error, "TLS connections fail until the node has a valid certificate");
        }
        loaded.record_expiry(metrics.security());
        Ok(Self(Opaque::new(Shared {
            report: Mutex::new(Report { digest: loaded.digest.clone(), error: String::new() }),
            loaded: watch::Sender::new(Some(Arc::new(loaded))),
            metrics: Some(metrics.security().clone()),
        })))
    }

    /// The files in use. `None`: the node has no security folder.
    pub fn current(&self) -> Option<Arc<Loaded>> {
        // Saves a lock in each call to a node without a folder.
        self.0.metrics.as_ref()?;
        self.0.loaded.borrow().clone()
    }

    /// Notifies when other files are loaded.
    pub fn changes(&self) -> watch::Receiver<Option<Arc<Loaded>>> {
        self.0.loaded.subscribe()
    }

    /// Counts an accepted call without credentials.
    pub fn count_anonymous_call(&self) {
        if let Some(metrics) = &self.0.metrics {
            metrics.count_anonymous_call();
        }
    }

    /// The part of the node's status. `None`: the node has no security folder.
    pub fn status(&self) -> Option<v1::SecurityStatus> {
        let metrics = self.0.metrics.as_ref()?;
        let Report { digest, error } = self.0.report.lock().clone();
        Some(v1::SecurityStatus {
            digest,
            error,
            certificate_expiry_us: self.current()?.expiry().saturating_mul(1_000_000),
            plain_connections: metrics.plain_connections().get(),
            anonymous_calls: metrics.anonymous_calls(),
        })
    }
}

//! Loads the security folder again when it changes. It polls, because the kubelet's links mislead inotify.
//!
//! The status shows a new digest only after the node has left its previous transport. So the next change of the files
//! may refuse that transport once all members report the digest.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use reckon_base::limits;
use reckon_base::metrics::SecurityMetrics;
use reckon_security::files::digest;
use rustls::pki_types::UnixTime;
use tokio::time::{sleep, timeout};

use super::files::{Files, LoadError};
use super::{Loaded, Security, files};

/// The task that keeps a [`Security`] up to date.
#[derive(Debug, Clone)]
pub(super) struct Reloader {
    pub security: Security,
    pub folder: PathBuf,
    pub node_name: String,
    /// The time between two reads of the folder.
    pub interval: Duration,
    pub metrics: SecurityMetrics,
}

impl Reloader {
    /// Runs until the process ends. Invalid files are reported, and the last valid ones stay in use.
    pub async fn run(self) {
        while let Some(current) = self.security.current() {
            sleep(self.interval).await;
            match self.load_changes(&current).await {
                Ok(changed) => {
                    self.security.0.report.lock().error.clear();
                    if let Some(next) = changed {
                        self.switch(&current, next).await;
                    }
                }
                Err(error) => self.report(error.to_string()),
            }
        }
    }

    async fn load_changes(&self, current: &Loaded) -> Result<Option<Arc<Loaded>>, LoadError> {
        let files = self.read().await?;
        if digest(&files) == current.digest {
            return Ok(None);
        }
        // The first half of a policy can be valid, and can grant more than the whole.
        sleep(limits::SECURITY_FILES_UNCHANGED_MIN).await;
        if self.read().await? != files {
            return Ok(None);
        }
        let next = Loaded::new(&files, &self.node_name, Some(current))?;
        // A valid certificate is replaced only by a valid one. Without a valid one, grants must still change.
        let now = UnixTime::now();
        if current.check_time(now).is_ok() {
            next.check_time(now)?;
        }
        Ok(Some(Arc::new(next)))
    }

    async fn read(&self) -> Result<Files, LoadError> {
        let folder = self.folder.clone();
        tokio::task::spawn_blocking(move || files::read(&folder))
            .await
            .map_err(|ended| LoadError::Read { path: self.folder.clone(), cause: ended.into() })?
    }

    async fn switch(&self, current: &Loaded, next: Arc<Loaded>) {
        self.security.0.loaded.send_replace(Some(Arc::clone(&next)));
        next.record_expiry(&self.metrics);
        tracing::info!(digest = next.digest, "new security files are in use");
        let retiring = current.transport.retire_for(&next.transport);
        if timeout(limits::TRANSPORT_RETIREMENT_MAX, retiring).await.is_err() {
            tracing::info!("long calls to other members still use the previous security files");
        }
        self.security.0.report.lock().digest.clone_from(&next.digest);
    }

    fn report(&self, error: String) {
        self.metrics.count_failed_reload();
        let mut report = self.security.0.report.lock();
        if report.error != error {
            tracing::warn!(%error, "the security files are invalid; the previous ones stay in use");
            report.error = error;
        }
    }
}

//! A simulated `Backups` service of the nodes, with the backups in memory.

use std::sync::{Arc, Mutex, MutexGuard};

use futures::stream::{self, BoxStream, StreamExt as _};
use reckon_api::Reason;
use reckon_api::testing::partial::backups_server::Backups;
use reckon_api::v1::*;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use super::nodes::Node;

type Steps<M> = BoxStream<'static, Result<M, Status>>;

/// The state that all nodes of a store share.
#[derive(Clone)]
pub struct FakeBackups {
    state: Arc<Mutex<State>>,
    /// A job takes one of these permits before it ends.
    turns: Arc<Semaphore>,
}

#[derive(Default)]
struct State {
    kept: Vec<Backup>,
    /// The reason codes with which the next jobs fail.
    refusals: Vec<Reason>,
    creating: usize,
    /// The ordinals of the nodes that got a request for a backup.
    asked: Vec<usize>,
    pruned: Vec<PruneBackupsRequest>,
    restored: Vec<RestoreRequest>,
    origin: Option<OriginStatus>,
    /// The ordinal of a node that cannot list the backups.
    locked_out: Option<usize>,
}

impl Default for FakeBackups {
    fn default() -> Self {
        Self { state: Arc::default(), turns: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)) }
    }
}

impl FakeBackups {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no test panics with the lock")
    }

    /// From now on jobs run until `finish_jobs` is called.
    pub fn hold_jobs(&self) {
        self.turns.forget_permits(Semaphore::MAX_PERMITS);
    }

    /// Lets this many jobs end.
    pub fn finish_jobs(&self, count: usize) {
        self.turns.add_permits(count);
    }

    /// Makes the next jobs fail, one for each reason code.
    pub fn refuse(&self, reasons: &[Reason]) {
        self.lock().refusals.extend(reasons);
    }

    /// Adds a backup that was created at this time.
    pub fn put(&self, id: &str, created_us: u64) {
        let id = id.to_owned();
        self.lock().kept.push(Backup {
            id,
            created_us,
            position: 7,
            bytes: 70,
            ..Backup::default()
        });
    }

    pub fn lock_out(&self, ordinal: Option<usize>) {
        self.lock().locked_out = ordinal;
    }

    pub fn ids(&self) -> Vec<String> {
        self.lock().kept.iter().map(|backup| backup.id.clone()).collect()
    }

    pub fn backup_ordinals(&self) -> Vec<usize> {
        self.lock().asked.clone()
    }

    pub fn pruned(&self) -> Vec<PruneBackupsRequest> {
        self.lock().pruned.clone()
    }

    pub fn restored(&self) -> Vec<RestoreRequest> {
        self.lock().restored.clone()
    }

    /// Makes the members report a restore with this notice.
    pub fn give_notice(&self, notice: &str) {
        let notices = vec![notice.to_owned()];
        self.lock().origin = Some(OriginStatus { notices, ..OriginStatus::default() });
    }

    pub fn origin(&self) -> Option<OriginStatus> {
        self.lock().origin.clone()
    }

    fn refusal(&self) -> Result<(), Status> {
        let mut state = self.lock();
        if state.refusals.is_empty() {
            return Ok(());
        }
        Err(state.refusals.remove(0).plain("the object store refuses"))
    }

    async fn wait_for_permit(&self) {
        self.turns.acquire().await.expect("the semaphore is never closed").forget();
    }
}

/// Counts a running backup until the caller disconnects.
struct Creating(FakeBackups);

impl Drop for Creating {
    fn drop(&mut self) {
        self.0.lock().creating -= 1;
    }
}

fn progress() -> BackupProgress {
    BackupProgress { phase: "uploading".to_owned(), bytes_total: 4 << 20, bytes_done: 1 << 20 }
}

#[tonic::async_trait]
impl Backups for Node {
    async fn create(
        &self,
        _: Request<CreateBackupRequest>,
    ) -> Result<Response<Steps<CreateBackupResponse>>, Status> {
        use create_backup_response::Message;
        let backups = self.store.backups.clone();
        let number = {
            let mut state = backups.lock();
            state.asked.push(self.ordinal);
            state.creating += 1;
            assert_eq!(state.creating, 1, "two backups at once");
            state.asked.len()
        };
        let creating = Creating(backups.clone());
        let first = CreateBackupResponse { message: Some(Message::Progress(progress())) };
        let now = k8s_openapi::jiff::Timestamp::now();
        let created_us = u64::try_from(now.as_microsecond()).expect("after 1970");
        let last = async move {
            backups.wait_for_permit().await;
            let _creating = creating;
            backups.refusal()?;
            backups.put(&format!("backup-{number}"), created_us);
            let backup = backups.lock().kept.last().cloned();
            let created = CreatedBackup { backup, ..CreatedBackup::default() };
            Ok(CreateBackupResponse { message: Some(Message::Created(created)) })
        };
        Ok(Response::new(stream::iter([Ok(first)]).chain(stream::once(last)).boxed()))
    }

    async fn list(
        &self,
        _: Request<ListBackupsRequest>,
    ) -> Result<Response<ListBackupsResponse>, Status> {
        if self.store.backups.lock().locked_out == Some(self.ordinal) {
            return Err(Reason::BackupFailed.plain("the access key is unknown"));
        }
        let backups = self.store.backups.lock().kept.clone();
        Ok(Response::new(ListBackupsResponse { backups, ..ListBackupsResponse::default() }))
    }

    async fn prune(
        &self,
        request: Request<PruneBackupsRequest>,
    ) -> Result<Response<PruneBackupsResponse>, Status> {
        self.store.backups.lock().pruned.push(request.into_inner());
        Ok(Response::new(PruneBackupsResponse::default()))
    }

    async fn restore(
        &self,
        request: Request<RestoreRequest>,
    ) -> Result<Response<Steps<RestoreResponse>>, Status> {
        use restore_response::Message;
        let request = request.into_inner();
        self.store.backups.lock().restored.push(request.clone());
        let first = RestoreResponse { message: Some(Message::Progress(progress())) };
        let (store, ordinal) = (self.store.clone(), self.ordinal);
        let last = async move {
            store.backups.wait_for_permit().await;
            store.backups.refusal()?;
            store.form(ordinal, &request.cluster_id, request.volume_id);
            let restored = RestoredStore { node_id: 1, ..RestoredStore::default() };
            Ok(RestoreResponse { message: Some(Message::Restored(restored)) })
        };
        Ok(Response::new(stream::iter([Ok(first)]).chain(stream::once(last)).boxed()))
    }
}

//! Sends requests to nodes, and prepares folders for backups and nodes for restores.

use std::path::PathBuf;

use reckon_api::v1::{
    self, create_backup_response, restore_request, restore_response, verify_backup_response,
};
use reckon_testkit::{NodeProcess, Store, eventually, only_folder, sorted_entries};
use tempfile::TempDir;
use tonic::Status;
use uuid::Uuid;

/// Settings for frequent seals, no log below a seal, and reclaims after 1 s.
pub const FREQUENT_SEALS: [&str; 4] = [
    "storage.seal_bytes=65536",
    "log.retain_bytes=0",
    "storage.checkpoint_interval_ms=86400000",
    "storage.reclaim_after_ms=1000",
];

/// A temporary folder for backups.
pub struct BackupFolder {
    folder: TempDir,
}

impl BackupFolder {
    pub fn new() -> Self {
        Self { folder: TempDir::new().expect("a temporary folder") }
    }

    pub fn url(&self) -> String {
        format!("file://{}/kept", self.folder.path().display())
    }

    /// The folder of the only store with backups here.
    pub fn store_folder(&self) -> PathBuf {
        only_folder(&self.folder.path().join("kept"))
    }

    pub fn files(&self) -> Vec<PathBuf> {
        sorted_entries(&self.store_folder().join("files"))
    }

    pub fn manifests(&self) -> Vec<PathBuf> {
        sorted_entries(&self.store_folder().join("manifests"))
    }
}

/// The number of events in one append.
pub const EVENTS_PER_APPEND: u64 = 20;

pub async fn append(node: &NodeProcess, stream: &str) -> v1::AppendResponse {
    let request = append_request(stream, |_| vec![b'x'; 200]);
    send(node, request).await.expect("the append succeeds")
}

pub async fn send(
    node: &NodeProcess,
    request: v1::AppendRequest,
) -> Result<v1::AppendResponse, Status> {
    Ok(node.streams().append(request).await?.into_inner())
}

pub fn append_request(stream: &str, data: impl Fn(u64) -> Vec<u8>) -> v1::AppendRequest {
    let event = |number| v1::NewEvent {
        event_id: Some(Uuid::now_v7().to_string()),
        event_type: format!("Kind{}", number % 3),
        data: data(number).into(),
        data_content_type: "text/plain".to_owned(),
        metadata: format!("{{\"number\":{number}}}").into(),
        tags: vec![format!("tag-{}", number % 4)],
        ..v1::NewEvent::default()
    };
    let events = (0..EVENTS_PER_APPEND).map(event).collect();
    let append = v1::StreamAppend { stream_id: stream.to_owned(), expectation: None, events };
    v1::AppendRequest { appends: vec![append], condition: None, history: None }
}

/// Incompressible bytes. The same number gives the same bytes.
pub fn noise(number: u64) -> Vec<u8> {
    let mut state = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()[0]
    };
    std::iter::repeat_with(next).take(300_000).collect()
}

/// Seals a file that is larger than two parts of a multipart upload.
pub async fn append_large_file(node: &NodeProcess) {
    for batch in 0..4 {
        let request = append_request("large", |number| noise(batch * 100 + number));
        send(node, request).await.expect("an append");
    }
    node.write_checkpoint().await;
}

/// All events in the state of one node, including system events.
pub async fn read_everything(node: &NodeProcess) -> Result<Vec<v1::Event>, Status> {
    let stale = v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) };
    let request = v1::ReadAllRequest {
        include_system: true,
        consistency: Some(stale),
        ..v1::ReadAllRequest::default()
    };
    let mut stream = node.streams().read_all(request).await?.into_inner();
    let mut events = Vec::new();
    while let Some(message) = stream.message().await? {
        if let Some(v1::read_all_response::Message::Events(batch)) = message.message {
            events.extend(batch.events);
        }
    }
    Ok(events)
}

pub async fn back_up(node: &NodeProcess, url: &str) -> Result<v1::CreatedBackup, Status> {
    let request = v1::CreateBackupRequest {
        url: url.to_owned(),
        accept_replaced: true,
        ..Default::default()
    };
    let mut messages = node.backups().create(request).await?.into_inner();
    while let Some(message) = messages.message().await? {
        if let Some(create_backup_response::Message::Created(created)) = message.message {
            return Ok(created);
        }
    }
    panic!("a successful backup ends with its description");
}

pub async fn verify(node: &NodeProcess, url: &str, id: &str) -> Result<v1::Backup, Status> {
    let request = v1::VerifyBackupRequest {
        url: url.to_owned(),
        backup_id: id.to_owned(),
        ..v1::VerifyBackupRequest::default()
    };
    let mut messages = node.backups().verify(request).await?.into_inner();
    while let Some(message) = messages.message().await? {
        if let Some(verify_backup_response::Message::Verified(backup)) = message.message {
            return Ok(backup);
        }
    }
    panic!("a successful verification ends with the backup's description");
}

pub async fn list(node: &NodeProcess, url: &str) -> Result<v1::ListBackupsResponse, Status> {
    let request =
        v1::ListBackupsRequest { url: url.to_owned(), accept_replaced: true, ..Default::default() };
    Ok(node.backups().list(request).await?.into_inner())
}

/// Accepts that a selected point lacks events, but not that the newest one does.
pub async fn restore(
    node: &NodeProcess,
    url: &str,
    cluster_id: &str,
    point: Option<restore_request::Point>,
) -> Result<v1::RestoredStore, Status> {
    let request = v1::RestoreRequest {
        url: url.to_owned(),
        accept_incomplete: point.is_some(),
        point,
        cluster_id: cluster_id.to_owned(),
        volume_id: node.status().await?.volume_id,
        activate: true,
        ..v1::RestoreRequest::default()
    };
    let mut messages = node.backups().restore(request).await?.into_inner();
    while let Some(message) = messages.message().await? {
        if let Some(restore_response::Message::Restored(restored)) = message.message {
            return Ok(restored);
        }
    }
    panic!("a successful restore ends with its description");
}

/// Prepares three empty nodes for a restore. The first waits for the request, and the others join it.
pub fn empty_nodes(settings: &[&str]) -> Store {
    let mut store = Store::prepare(3, 3, settings);
    store.nodes[0].set("formation.mode=operator");
    store
}

/// Starts the first of [`empty_nodes`], and waits until it answers.
pub async fn start_founder(store: &mut Store) {
    store.nodes[0].start();
    wait_for_answer(&store.nodes[0]).await;
}

pub async fn wait_for_answer(node: &NodeProcess) {
    eventually("the node answers", || async { node.status().await.ok() }).await;
}

/// Starts the other two nodes, and waits until all three are voters and ready.
pub async fn add_replicas(store: &mut Store) {
    store.nodes[1].start();
    store.nodes[2].start();
    eventually("the store has three voters", || async {
        let request = v1::MembersRequest {};
        let answer = store.nodes[0].cluster().members(request).await.ok()?.into_inner();
        let members = answer.membership?.members;
        let voters = members.iter().filter(|member| member.voter).count();
        (voters == 3).then_some(())
    })
    .await;
    store.ready().await;
}

/// Asserts that every node has exactly these events, in every field.
pub async fn expect_events_on_all_nodes(store: &Store, expected: &[v1::Event]) {
    for node in &store.nodes {
        let shown = eventually("the node has all events", || async {
            let shown = read_everything(node).await.ok()?;
            (shown.len() >= expected.len()).then_some(shown)
        })
        .await;
        assert_eq!(shown.len(), expected.len(), "{}", node.name);
        for (shown, expected) in shown.iter().zip(expected) {
            assert_eq!(shown, expected, "{}", node.name);
        }
    }
}

pub fn flip_last_bit(path: &std::path::Path) {
    let mut contents = std::fs::read(path).expect("a file");
    *contents.last_mut().expect("a byte") ^= 1;
    std::fs::write(path, contents).expect("damage");
}

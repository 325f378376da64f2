//! Archives on an S3 server, at the same URL as the backups.

use futures::TryStreamExt as _;
use reckon_api::client::Client;
use reckon_api::v1;
use reckon_api::v1::scavenge_client::ScavengeClient;
use reckon_testkit::{S3Server, Store, eventually};
use uuid::Uuid;

use super::support::{EVENTS_PER_APPEND, append, back_up, empty_nodes, restore, start_founder};

const FREQUENT_SWEEPS: &str = "storage.retention_interval_ms=1000";

async fn connect(store: &Store) -> Client {
    store.at_newest_level().await;
    store.connect()
}

/// Starts a store with events in the stream `s`.
async fn start(server: &S3Server) -> (Store, Client) {
    let setting = format!("archive.url={}", S3Server::url());
    let mut store = Store::prepare(1, 1, &[&setting]);
    server.configure(&mut store.nodes[0]);
    store.nodes[0].start();
    let client = connect(&store).await;
    append(&store.nodes[0], "s").await;
    (store, client)
}

fn below(version: u64) -> v1::ScavengeRequest {
    v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::StreamId("s".to_owned())),
        before_version: Some(version),
        require_snapshot: Some(false),
        archive: true,
        ..Default::default()
    }
}

/// Archives the events below a version. Returns the key.
async fn archive(client: &Client, version: u64) -> String {
    let request = below(version);
    client.scavenge(request).try_next().await.expect("a scavenge").expect("a stream").archive_key
}

async fn read(client: &Client) -> Vec<v1::Event> {
    let request = v1::ReadArchiveRequest { stream_id: "s".to_owned(), ..Default::default() };
    client.read_archive(request).try_collect().await.expect("archived events")
}

async fn wait_for_sweep(client: &Client) {
    eventually("the sweep is complete", || async {
        let request = v1::GetStreamRequest { stream_id: "$archives".to_owned(), consistency: None };
        (client.get_stream(request).await.ok()?.events == 0).then_some(())
    })
    .await;
}

/// Kills the node while it reads a new object back.
async fn crash_before_commit(server: &S3Server, store: &mut Store, version: u64) {
    server.delay(http::Method::GET);
    let mut scavenges = ScavengeClient::new(store.nodes[0].channel());
    tokio::select! {
        biased;
        () = server.wait_for_delayed_request() => {}
        answer = scavenges.run(below(version)) => panic!("the object was not read: {answer:?}"),
    }
    store.nodes[0].kill();
    server.release();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_store_only_reads_archives_of_origin() {
    let Some(server) = S3Server::start().await else { return };
    let url = S3Server::url();
    let setting = format!("archive.url={url}");
    let (store, origin) = start(&server).await;
    let uses_archives = async || {
        back_up(&store.nodes[0], &url).await.expect("a backup").backup.expect("one").uses_archives
    };
    assert_eq!(uses_archives().await, Some(false));
    archive(&origin, 2).await;
    store.nodes[0].write_checkpoint().await;
    assert_eq!(uses_archives().await, Some(true));

    let mut restored = empty_nodes(&[&setting]);
    server.configure(&mut restored.nodes[0]);
    start_founder(&mut restored).await;
    restore(&restored.nodes[0], &url, &Uuid::new_v4().to_string(), None).await.expect("a restore");
    let copy = connect(&restored).await;
    assert_ne!(archive(&origin, 4).await, archive(&copy, 4).await);
    let events = read(&copy).await;
    assert_eq!(events.len(), 4);

    let request = v1::DeleteArchivesRequest { stream_id: "s".to_owned(), before_version: 4 };
    copy.delete_archives(request).await.expect("a deletion");
    wait_for_sweep(&copy).await;
    assert_eq!(read(&origin).await, events);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crash_before_commit_loses_no_event() {
    let Some(server) = S3Server::start().await else { return };
    let (mut store, client) = start(&server).await;
    archive(&client, 2).await;
    let committed = server.archive_objects(1);
    crash_before_commit(&server, &mut store, 4).await;
    assert_eq!(server.archive_objects(1).len(), 2);

    store.nodes[0].set(FREQUENT_SWEEPS);
    store.nodes[0].start();
    let client = connect(&store).await;
    wait_for_sweep(&client).await;
    assert_eq!(server.archive_objects(1), committed);
    assert_eq!(read(&client).await.len(), 2);
    archive(&client, EVENTS_PER_APPEND).await;
    assert!(read(&client).await.iter().map(|event| event.version).eq(0..EVENTS_PER_APPEND));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_epoch_keeps_all_earlier_objects() {
    let Some(server) = S3Server::start().await else { return };
    let (mut store, client) = start(&server).await;
    archive(&client, 2).await;
    crash_before_commit(&server, &mut store, 4).await;
    store.nodes[0].start();
    store.ready().await;

    let node = &mut store.nodes[0];
    let (volume_id, nonce) = (node.status().await.unwrap().volume_id, "decision".to_owned());
    let reason = "the store lost its quorum".to_owned();
    let fence = v1::FenceRequest { volume_id, nonce: nonce.clone(), reason, older_copy: false };
    node.cluster().fence(fence).await.unwrap();
    node.wait_for_exit().await;
    node.set(FREQUENT_SWEEPS);
    node.start();
    let v1::StatusResponse { volume_id, last_log_term, last_log_index, .. } =
        eventually("the member is fenced", || async {
            store.nodes[0].status().await.ok().filter(|status| status.fence.is_some())
        })
        .await;
    let recovery = v1::RecoverRequest { volume_id, nonce, last_log_term, last_log_index };
    store.nodes[0].cluster().recover(recovery).await.unwrap();

    let client = connect(&store).await;
    archive(&client, 4).await;
    wait_for_sweep(&client).await;
    assert_eq!([1, 2].map(|epoch| server.archive_objects(epoch).len()), [2, 1]);
    assert!(read(&client).await.iter().map(|event| event.version).eq(0..4));
}

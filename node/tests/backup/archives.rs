//! Archives on an S3 server, at the same URL as the backups.

use futures::TryStreamExt as _;
use reckon_api::client::{Client, Options};
use reckon_api::v1;
use reckon_node::engine::FeatureLevel;
use uuid::Uuid;

use crate::processes::{Store, eventually};
use crate::s3_server::S3Server;
use crate::support::{append, back_up, empty_nodes, restore, start_founder, write_checkpoint};

async fn connect(store: &Store) -> Client {
    store.ready().await;
    let node = &store.nodes[0];
    eventually("the feature level is raised", || async {
        (node.status().await.ok()?.feature_level == FeatureLevel::NEWEST.number()).then_some(())
    })
    .await;
    Client::new(Options::new([format!("127.0.0.1:{}", node.client)])).expect("an address")
}

/// Archives the events below a version. Returns the key.
async fn archive(client: &Client, version: u64) -> String {
    let request = v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::StreamId("s".to_owned())),
        before_version: Some(version),
        require_snapshot: Some(false),
        archive: true,
        ..Default::default()
    };
    client.scavenge(request).try_next().await.expect("a scavenge").expect("a stream").archive_key
}

async fn read(client: &Client) -> Vec<v1::Event> {
    let request = v1::ReadArchiveRequest { stream_id: "s".to_owned(), ..Default::default() };
    client.read_archive(request).try_collect().await.expect("archived events")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_store_only_reads_archives_of_origin() {
    let server = S3Server::start().await;
    let url = S3Server::url();
    let setting = format!("archive.url={url}");
    let mut store = Store::prepare(1, 1, &[&setting]);
    server.configure(&mut store.nodes[0]);
    store.nodes[0].start();
    let origin = connect(&store).await;
    append(&store.nodes[0], "s").await;
    archive(&origin, 2).await;
    write_checkpoint(&store.nodes[0]).await;
    back_up(&store.nodes[0], &url).await.expect("a backup");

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
    eventually("the sweep is complete", || async {
        let request = v1::GetStreamRequest { stream_id: "$archives".to_owned(), consistency: None };
        (copy.get_stream(request).await.ok()?.events == 0).then_some(())
    })
    .await;
    assert_eq!(read(&origin).await, events);
}

//! `reckon import --from`. Unlike Reckon, KurrentDB keeps deleted events in `$all`, so a model of it is the source.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use prost::Message as _;
use reckon_kurrentdb_api::read_options::Source;
use reckon_kurrentdb_api::read_response::Content;
use reckon_kurrentdb_api::streams::streams_server::{Streams, StreamsServer};
use reckon_kurrentdb_api::{self as api, Property};
use reckon_requests::answer::Pages;
use reckon_testkit::{command_line, eventually, reckon, reckon_fails, reckon_notices};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

use super::caller::{ANY, NO_STREAM, events, from};
use super::one_node;

const DELETED: &str = r#"{"$tb":9223372036854775807}"#;
const FIRST_TIME_US: u64 = 1_700_000_000_000_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn database_is_copied_over_several_runs() {
    let (store, caller) = one_node(&["storage.retention_interval_ms=1000"]).await;
    let (node, (database, url)) = (&store.nodes[0], Database::serve().await);
    let import = |flags: &[&str]| {
        reckon(node, &[&["import", "--from", &url, "--ignore-acls"], flags].concat())
    };
    for (stream, revision, kind, data) in [
        ("order-1", 0, "Placed", "{}"),
        ("$ce-order", 0, "$>", "0@order-1"),
        ("$$short", 3, "$metadata", r#"{"$maxCount":1}"#),
        ("short", 5, "Seen", "{}"),
        ("short", 8, "Seen", "{}"),
        ("gone", 0, "Placed", "{}"),
        ("again", 0, "Placed", "{}"),
        ("dead", 0, "Placed", "{}"),
        ("picks", 0, "$>", "0@order-1"),
        ("short", 9, "Seen", "{}"),
    ] {
        database.add(stream, revision, kind, data);
    }
    assert_eq!(import(&[]), "9 imported, 0 already stored\n");

    database.add("short", 10, "Seen", "{}");
    database.add("$$gone", 0, "$metadata", DELETED);
    database.add("$$again", 0, "$metadata", DELETED);
    database.add("again", 1, "Placed", "{}");
    database.add("$$again", 1, "$metadata", r#"{"$tb":1,"$acl":{"$r":"ops"}}"#);
    database.add("dead", i64::MAX.cast_unsigned(), "$streamDeleted", "");
    assert!(reckon_fails(node, &["import", "--from", &url]).contains("--ignore-acls"));
    let accepting = ["import", "--from", &url, "--ignore-acls"];
    let notices = reckon_notices(node, &accepting);
    assert!(notices.contains("deleted 3 streams"), "{notices}");

    let reused = database.add("copy", 0, "Placed", "{}");
    {
        let mut log = database.0.lock();
        log[reused].id = log[0].id.clone();
    }
    assert!(reckon_fails(node, &accepting).contains("--replace-reused-ids"));
    let finished = import(&["--finish", "--replace-reused-ids"]);
    assert!(
        finished.starts_with("1 imported")
            && finished.ends_with("3 streams deleted or truncated\n"),
        "{finished}"
    );
    assert!(import(&["--finish"]).starts_with("0 imported"));
    for (stream, expected) in [
        ("short", "10@short"),
        ("gone", "not-found"),
        ("again", "1@again"),
        ("dead", "stream-deleted"),
    ] {
        assert_eq!(caller.read(from(stream, 0)).await, expected);
    }
    let (copy, original) =
        (caller.recorded("order-1").await.remove(0), database.0.lock()[0].clone());
    assert_eq!(
        api::RecordedEvent { commit_position: 100, prepare_position: 100, ..copy },
        original
    );
    assert_eq!(caller.append("gone", NO_STREAM, events(1)).await, "ok:1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_follows_only_its_own_source() {
    let [(source, writer), (target, reader), (other, _)] =
        [one_node(&[]).await, one_node(&[]).await, one_node(&[]).await];
    let url = |store: &reckon_testkit::Store| {
        format!("kurrentdb://127.0.0.1:1,{}?tls=false", store.nodes[0].endpoint())
    };
    writer.append("a", ANY, events(5_000)).await;
    let mut command = tokio::process::Command::new(command_line());
    command.env_remove("RECKON_CONTEXT");
    command.args([
        "import",
        "--follow",
        "--from",
        &url(&source),
        "-e",
        &target.nodes[0].endpoint(),
    ]);
    let _following =
        command.kill_on_drop(true).stderr(std::process::Stdio::null()).spawn().unwrap();
    for stream in ["b", "c"] {
        writer.append(stream, ANY, events(1)).await;
        eventually("the event is copied", || async { reader.recorded(stream).await.pop() }).await;
    }
    assert_eq!(reader.recorded("$all").await, writer.recorded("$all").await);
    let refusal = reckon_fails(&target.nodes[0], &["import", "--from", &url(&other)]);
    assert!(refusal.contains("`c` is in the store, but not in this database"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_streams_keep_their_revisions_and_tombstones() {
    let [(source, writer), (target, copy)] = [one_node(&[]).await, one_node(&[]).await];
    let url = format!("kurrentdb://{}?tls=false", source.nodes[0].endpoint());
    for stream in ["dead-copied", "empty-copied"] {
        writer.append(stream, ANY, events(1)).await;
    }
    reckon(&target.nodes[0], &["import", "--from", &url]);
    for (stream, count) in [("empty-copied", 2), ("empty", 3)] {
        writer.append(stream, ANY, events(count)).await;
        writer.set_metadata(stream, r#"{"$tb":3}"#).await;
        reckon(&source.nodes[0], &["stream", "truncate", stream, "--before", "3"]);
    }
    for stream in ["dead", "gone"] {
        writer.append(stream, ANY, events(1)).await;
    }
    writer.delete("gone").await;
    writer.tombstone("dead").await;
    writer.tombstone("dead-copied").await;

    let notices = reckon_notices(&target.nodes[0], &["import", "--from", &url, "--finish"]);
    assert!(notices.contains("no revision of 1 deleted stream, such as `gone`"), "{notices}");
    for stream in ["dead", "dead-copied"] {
        assert_eq!(copy.read(from(stream, 0)).await, "stream-deleted");
    }
    for stream in ["empty", "empty-copied"] {
        assert_eq!(copy.append(stream, ANY, events(1)).await, "ok:3");
        assert_eq!(copy.read(from(stream, 0)).await, format!("3@{stream}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unstorable_events_are_passed_on_request() {
    let (store, caller) = one_node(&[]).await;
    let (node, (database, url)) = (&store.nodes[0], Database::serve().await);
    let schema = "schema create Strict --version 1 --rule has(event.data.a) --enforcement reject";
    reckon(node, &schema.split(' ').collect::<Vec<_>>());
    let long = "n".repeat(2_000);
    for (stream, revision, kind) in [
        ("a", 0, "Fine"),
        ("a", 1, "Large"),
        ("a", 2, "Future"),
        ("tab\t", 0, "Fine"),
        (&long, 0, "Fine"),
        ("b", 0, "Huge"),
        ("a", 3, "Fine"),
        ("a", 5, "Reused\n"),
        ("a", 6, "Strict"),
    ] {
        database.add(stream, revision, kind, "{}");
    }
    {
        let mut stored = database.0.lock();
        stored[1].metadata = vec![b'1'; 1 << 20].into();
        stored[2].properties[2] = Property::new(api::CREATED, "90000000000000000");
        stored[5].data = vec![b'1'; 16 << 20].into();
        stored[7].id = stored[0].id.clone();
    }
    let import = ["import", "--from", &url, "--skip-unstorable", "--replace-reused-ids"];
    assert!(reckon_fails(node, &import[..3]).contains("--skip-unstorable"));
    assert_eq!(
        reckon(node, &import),
        "2 imported, 0 already stored, 6 not copied, 1 with a new id\n"
    );

    // This run meets the last two events again.
    database.add("a", 7, "Fine", "{}");
    let notices = reckon_notices(node, &["import", "--from", &url, "--finish"]);
    assert!(
        notices.contains("content of 4 events") && !notices.contains("not copied"),
        "{notices}"
    );
    let listed =
        reckon(node, &["read-all", "--type", "SkippedAtImport", "--include-system", "-o", "json"]);
    assert!(listed.contains("Large") && listed.contains("SCHEMA_VIOLATION"), "{listed}");
    let copies = caller.recorded("a").await;
    assert_eq!(copies[1].id, database.0.lock()[1].id);
    assert_eq!(caller.append("a", ANY, events(1)).await, "ok:8");
    assert_eq!(caller.append("b", ANY, events(1)).await, "ok:1");
}

/// The log of a database. It answers only forward reads.
#[derive(Clone, Default)]
struct Database(Arc<Mutex<Vec<api::RecordedEvent>>>);

impl Database {
    async fn serve() -> (Self, String) {
        let (database, listener) =
            (Self::default(), tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
        let url = format!("esdb://{}?tls=false", listener.local_addr().unwrap());
        let server =
            tonic::transport::Server::builder().add_service(StreamsServer::new(database.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        (database, url)
    }

    /// Returns the index of the event. Its clock goes back at every third one.
    fn add(&self, stream: &str, revision: u64, kind: &'static str, data: &'static str) -> usize {
        let mut log = self.0.lock();
        let (position, ticks) =
            (100 * (log.len() as u64 + 1), 10 * (FIRST_TIME_US + (log.len() as u64 ^ 2)));
        log.push(api::RecordedEvent {
            id: Some(api::Id::halves(Uuid::new_v4())),
            stream: Some(api::StreamName::of(stream)),
            revision,
            prepare_position: position,
            commit_position: position,
            properties: vec![
                Property::new(api::TYPE, kind),
                Property::new(api::CONTENT_TYPE, api::JSON),
                Property::new(api::CREATED, ticks.to_string()),
            ],
            metadata: "{}".into(),
            data: data.into(),
        });
        log.len() - 1
    }

    /// The events of a stream that its metadata does not hide. `None`: it is unknown or deleted.
    fn shown(&self, name: &[u8]) -> Result<Option<Vec<api::RecordedEvent>>, Status> {
        let log = self.0.lock();
        let of = |name: &[u8]| {
            log.iter()
                .filter(|it| it.stream.as_ref().unwrap().name == name)
                .cloned()
                .collect::<Vec<_>>()
        };
        let mut events = of(name);
        let Some(last) = events.last().map(|event| event.revision) else { return Ok(None) };
        if last == i64::MAX.cast_unsigned() {
            let mut status = Status::failed_precondition("deleted");
            status.metadata_mut().insert("exception", "stream-deleted".parse().unwrap());
            return Err(status);
        }
        let metadata =
            of(&[b"$$", name].concat()).pop().map(|it| serde_json::from_slice(&it.data).unwrap());
        let metadata: BTreeMap<String, serde_json::Value> = metadata.unwrap_or_default();
        let number = |key: &str| metadata.get(key).and_then(serde_json::Value::as_u64);
        let first = number("$tb").or_else(|| Some(last + 1 - number("$maxCount")?)).unwrap_or(0);
        events.retain(|event| event.revision >= first);
        Ok((!events.is_empty()).then_some(events))
    }
}

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Streams for Database {
    type ReadStream = Pages<api::ReadResponse>;
    type BatchAppendStream = Pages<api::BatchResponse>;

    async fn read(&self, request: Request<api::ReadRequest>) -> Answer<Self::ReadStream> {
        let events = match request.into_inner().options.unwrap().source.unwrap() {
            Source::All(all) => {
                let first = if let Some(api::in_all::From::Position(it)) = all.from {
                    it.commit
                } else {
                    0
                };
                Some(
                    self.0
                        .lock()
                        .iter()
                        .filter(|it| it.commit_position >= first)
                        .take(4)
                        .cloned()
                        .collect(),
                )
            }
            Source::Stream(api::InStream { stream, from }) => {
                let Some(api::in_stream::From::Revision(first)) = from else { panic!("{from:?}") };
                self.shown(&stream.unwrap().name)?
                    .map(|all| all.into_iter().filter(|it| it.revision >= first).collect())
            }
        };
        let content = |event| {
            Content::Event(
                api::ReadEvent { event: Some(event), ..Default::default() }.encode_to_vec().into(),
            )
        };
        let not_found = || vec![Content::StreamNotFound(api::OfStream::default())];
        let contents =
            events.map_or_else(not_found, |all: Vec<_>| all.into_iter().map(content).collect());
        Ok(Response::new(
            stream::iter(contents).map(|it| Ok(api::ReadResponse { content: Some(it) })).boxed(),
        ))
    }

    async fn append(
        &self,
        _: Request<Streaming<api::AppendRequest>>,
    ) -> Answer<api::AppendResponse> {
        panic!("an import only reads")
    }

    async fn batch_append(
        &self,
        _: Request<Streaming<api::BatchRequest>>,
    ) -> Answer<Self::BatchAppendStream> {
        panic!("an import only reads")
    }

    async fn delete(&self, _: Request<api::DeleteRequest>) -> Answer<api::DeleteResponse> {
        panic!("an import only reads")
    }

    async fn tombstone(&self, _: Request<api::DeleteRequest>) -> Answer<api::DeleteResponse> {
        panic!("an import only reads")
    }
}

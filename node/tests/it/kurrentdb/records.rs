//! `AppendRecords`: its order, its checks and its retries.

use futures::future::join_all;
use prost::Message as _;
use reckon_kurrentdb_api::sessions::streams_service_client::StreamsServiceClient;
use reckon_kurrentdb_api::{self as api, sessions};
use reckon_testkit::three_nodes;
use uuid::Uuid;

use super::caller::{ANY, Caller, events, from};
use super::{ENABLED, one_node};

/// One record for each word.
pub fn records(streams: &str, checks: &[(&str, i64)]) -> sessions::RecordsRequest {
    let records = streams.split_whitespace().map(|stream| sessions::Record {
        id: Some(Uuid::new_v4().to_string()),
        schema: Some(sessions::Schema { format: 1, name: "Placed".to_owned(), id: None }),
        data: "{}".into(),
        stream: stream.to_owned(),
        ..Default::default()
    });
    let checks = checks.iter().map(|&(stream, expected)| sessions::Check {
        of_stream: Some(sessions::StreamCheck { stream: stream.to_owned(), expected }),
    });
    sessions::RecordsRequest { records: records.collect(), checks: checks.collect() }
}

/// Returns `revision@stream` for each stream, `index:state` for each violation, or the code.
pub async fn append_records(caller: &Caller, request: sessions::RecordsRequest) -> String {
    let words: Vec<_> = match StreamsServiceClient::new(caller.channel.clone())
        .append_records(caller.request(request))
        .await
    {
        Ok(answer) => answer
            .get_ref()
            .streams
            .iter()
            .map(|it| format!("{}@{}", it.revision, it.stream))
            .collect(),
        Err(status) if status.code() == tonic::Code::FailedPrecondition => {
            assert!(
                String::from_utf8_lossy(status.details()).contains("APPEND_CONSISTENCY_VIOLATION"),
                "{status:?}"
            );
            let detail = api::RichStatus::decode(status.details()).unwrap().detail.unwrap();
            let violations = sessions::Violations::decode(&*detail.value).unwrap().violations;
            violations
                .into_iter()
                .map(|it| format!("{}:{}", it.check_index, it.conflict.unwrap().actual))
                .collect()
        }
        Err(status) => return format!("{:?}", status.code()),
    };
    words.join(" ")
}

#[tokio::test]
async fn checks_know_every_state_of_a_stream() {
    let (_store, caller) = one_node(&[]).await;
    let streams = ["missing", "described", "live", "deleted", "closed"];
    caller.set_metadata("described", "{}").await;
    join_all(streams[2..].iter().map(|stream| caller.append(stream, ANY, events(3)))).await;
    caller.delete("deleted").await;
    caller.tombstone("closed").await;
    for (expected, violations) in [
        (2, "0:-1 1:-1 4:-6"),
        (1, "0:-1 1:-1 2:2 3:2 4:-6"),
        (-1, "2:2"),
        (-4, "0:-1 3:-5 4:-6"),
        (-5, "0:-1 1:-1 2:2 4:-6"),
        (-6, "0:-1 1:-1 2:2 3:2"),
        (-2, "InvalidArgument"),
    ] {
        let request = records("a", &streams.map(|stream| (stream, expected)));
        assert_eq!(append_records(&caller, request).await, violations, "{expected}");
    }
    assert_eq!(append_records(&caller, records("a closed", &[])).await, "1:-6");
    let checks: Vec<_> = streams.into_iter().zip([-1, -4, 2, -5, -6]).collect();
    let request = records("a deleted described", &checks);
    for _retry in 0..2 {
        assert_eq!(append_records(&caller, request.clone()).await, "0@a 3@deleted 0@described");
    }
}

#[tokio::test]
async fn order_and_checks_hold_on_every_member() {
    let (store, _) = three_nodes(&[ENABLED]).await;
    let callers: Vec<_> = store.nodes.iter().map(Caller::of).collect();
    let request = records("b a a b", &[("a", -1)]);
    for caller in &callers {
        assert_eq!(append_records(caller, request.clone()).await, "1@b 1@a");
        assert_eq!(caller.read(from("$all", 1)).await, "0@b 0@a 1@a 1@b");
    }
    // Each append depends on the streams of the others.
    let names = ["x", "y", "z"];
    let racing = callers
        .iter()
        .zip(names)
        .map(|(caller, own)| append_records(caller, records(own, &names.map(|it| (it, -1)))));
    let answers = join_all(racing).await;
    assert_eq!(answers.iter().filter(|it| it.contains('@')).count(), 1, "{answers:?}");
}

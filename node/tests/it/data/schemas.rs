//! The registry of schemas, and the validation of appends.

use futures::TryStreamExt as _;
use reckon_api::client::{Client, Expect};
use reckon_api::v1::append_batch_response::Outcome;
use reckon_api::{Reason, v1};
use reckon_testkit::{one_node, reckon, reckon_fails, three_nodes};
use uuid::Uuid;

use super::append;
use super::links::wait_for_metric;
use crate::client_calls::event;

const TOTAL: &str = r#"{"properties":{"total":{"type":"integer"}},"required":["total"]}"#;
const VALID: &str = r#"{"total":12}"#;

fn registration(version: u32, json_schema: &str, rules: &[&str]) -> v1::RegisterSchemaRequest {
    let definition = v1::SchemaDefinition {
        json_schema: json_schema.to_owned(),
        rules: rules.iter().copied().map(str::to_owned).collect(),
        ..Default::default()
    };
    v1::RegisterSchemaRequest {
        event_type: "Placed".to_owned(),
        version,
        definition: Some(definition),
        enforcement: v1::Enforcement::Reject.into(),
    }
}

fn placed(version: u32, data: &str) -> v1::NewEvent {
    v1::NewEvent { schema_version: Some(version), ..event("Placed", data) }
}

/// Appends an event. Returns the path of its violation.
async fn violation(client: &Client, event: v1::NewEvent) -> Option<String> {
    let error = client.append_to("orders-1", Expect::Any, vec![event]).await.err()?;
    assert_eq!(error.reason(), Some(Reason::SchemaViolation), "{error}");
    Some(error.value("path").unwrap_or_default().to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn registration_is_idempotent_and_versions_only_rise() {
    let (_store, client) = one_node(&[]).await;
    let first = client.register_schema(registration(2, TOTAL, &[])).await.unwrap();
    client.register_schema(registration(3, "", &[])).await.unwrap();
    let again = client.register_schema(registration(2, &format!(" {TOTAL}\n"), &[])).await.unwrap();
    assert_eq!((first.created, again.created, &again.schema), (true, false, &first.schema));
    assert_eq!(client.schema("Placed", Some(2)).await.ok(), first.schema);
    for (request, reason) in [
        (registration(2, "{}", &[]), Reason::SchemaExists),
        (registration(1, "", &[]), Reason::InvalidSchemaVersion),
        (registration(4, "{", &[]), Reason::InvalidArgument),
        (registration(4, "", &["1 +"]), Reason::InvalidExpression),
        (registration(4, "", &["true"; 17]), Reason::LimitExceeded),
    ] {
        assert_eq!(client.register_schema(request).await.unwrap_err().reason(), Some(reason));
    }
    assert_eq!(client.schemas().await.unwrap()[0].versions, [2, 3]);
    let current = v1::GetSchemaVersionRequest { event_type: "Placed".to_owned() };
    assert_eq!(client.schema_version(current).await.unwrap().version, 3);
    for versions in [2, 0] {
        let request = v1::UnregisterSchemaRequest { event_type: "Placed".to_owned() };
        assert_eq!(client.unregister_schema(request).await.unwrap().versions, versions);
    }
    let missing = client.schema("Placed", None).await.unwrap_err();
    assert_eq!(missing.reason(), Some(Reason::SchemaNotFound));
    assert_eq!(violation(&client, placed(2, "{}")).await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_is_validated_by_its_own_version() {
    let (_store, client) = one_node(&[]).await;
    client.register_schema(registration(1, TOTAL, &[])).await.unwrap();
    client.register_schema(registration(2, "", &["event.data.cents > 0"])).await.unwrap();
    let text = v1::NewEvent { data_content_type: "text/plain".to_owned(), ..placed(1, VALID) };
    for (event, path) in [
        (placed(1, VALID), None),
        (placed(1, "{}"), Some("/total")),
        (placed(2, r#"{"cents":1}"#), None),
        (placed(2, r#"{"cents":0}"#), Some("")),
        (placed(2, VALID), Some("")),
        (placed(3, VALID), Some("")),
        (text, Some("")),
    ] {
        assert_eq!(violation(&client, event.clone()).await.as_deref(), path, "{event:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warn_stores_and_counts_invalid_events() {
    let (store, client) = one_node(&[]).await;
    client.register_schema(registration(1, TOTAL, &[])).await.unwrap();
    assert!(violation(&client, placed(1, "{}")).await.is_some());
    for enforcement in [v1::Enforcement::None, v1::Enforcement::Warn] {
        client.set_enforcement("Placed", enforcement).await.unwrap();
        let events =
            vec![placed(1, "{}"), placed(1, VALID), placed(2, VALID), event("Other", "{}")];
        append(&client, "orders-1", events).await;
    }
    let node = &store.nodes[0];
    let violations = |name: &str| format!("reckon_schema_violations_total{{enforcement={name:?}");
    wait_for_metric(node, "reckon_schema_validations_total", |count| count == 4).await;
    wait_for_metric(node, &violations("warn"), |count| count == 2).await;
    wait_for_metric(node, &violations("reject"), |count| count == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_rejects_violations_but_recognises_retries() {
    let (mut store, client) = three_nodes(&[]).await;
    let old = v1::NewEvent { event_id: Some(Uuid::from_u128(1).to_string()), ..placed(1, "{}") };
    let first = append(&client, "orders-1", vec![old.clone()]).await;
    let leader = store.at_newest_level().await;
    let follower = store.nodes[(leader + 1) % 3].connect();
    follower.register_schema(registration(1, TOTAL, &[])).await.unwrap();
    store.nodes[leader].kill();
    assert_eq!(violation(&client, placed(1, "{}")).await.as_deref(), Some("/total"));
    assert_eq!(append(&client, "orders-1", vec![old]).await, first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn violations_in_a_batch_keep_others_ordered() {
    let (store, client) = one_node(&[]).await;
    client.register_schema(registration(1, TOTAL, &[])).await.unwrap();
    let requests = (0..60_u32).map(|number| {
        let events = vec![placed(1, if number % 7 == 1 { "{}" } else { VALID })];
        let stream =
            v1::StreamAppend { stream_id: "orders-1".to_owned(), events, expectation: None };
        let append = Some(v1::AppendRequest { appends: vec![stream], ..Default::default() });
        // Another timeout begins another chunk.
        v1::AppendBatchRequest { append, timeout_ms: 30_000 + number / 3, ..Default::default() }
    });
    let requests = futures::stream::iter(requests.collect::<Vec<_>>());
    let answers = store.nodes[0].streams().append_batch(requests).await.unwrap().into_inner();
    let answers: Vec<v1::AppendBatchResponse> = answers.try_collect().await.unwrap();
    let mut positions = Vec::new();
    for (number, answer) in answers.into_iter().enumerate() {
        match answer.outcome.unwrap() {
            Outcome::Appended(appended) => positions.push(appended.first_position),
            Outcome::Failed(failure) => assert_eq!(number % 7, 1, "{failure:?}"),
        }
    }
    assert!(positions.len() == 51 && positions.is_sorted(), "{positions:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn valid_appends_succeed_while_schemas_change() {
    let (store, client) = one_node(&[]).await;
    let changes = async {
        for version in 1..=20 {
            client.register_schema(registration(version, TOTAL, &[])).await.unwrap();
        }
    };
    // Without the client's retries.
    let mut streams = store.nodes[0].streams();
    let appends = async {
        for number in 1..=40 {
            let id = Uuid::from_u128(number).to_string();
            streams.append(reckon_testkit::append("orders-1", &id, VALID)).await.unwrap();
        }
    };
    tokio::join!(changes, appends);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_line_reads_utf16_and_reports_failures() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let register = ["schema", "register", "Placed", "--version", "1", "--json-schema", path];
    assert!(reckon_fails(node, &register).contains("is empty"));
    let text = format!("\u{feff}{TOTAL}\r\n");
    std::fs::write(path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    reckon(node, &register);
    assert!(reckon(node, &["schema", "get", "Placed"]).contains(TOTAL));
    let invalid = reckon_fails(node, &["schema", "validate", "Placed", "--data", "{}"]);
    assert!(invalid.contains("/total"), "{invalid}");
    let step = "1={'data': {'sum': event.data.total}}";
    reckon(node, &["schema", "register", "Placed", "--version", "2", "--upcast", step]);
    let failed = reckon_fails(node, &["schema", "upcast", "Placed", "--data", "{}"]);
    assert!(failed.contains("the step from version 1"), "{failed}");
}

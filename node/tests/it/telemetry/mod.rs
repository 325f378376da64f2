//! Trace contexts, the export by OTLP, the log level, and the queries of the chart.

pub mod collector;
mod prometheus;

use std::process::Stdio;
use std::sync::Arc;

use collector::Collector;
use reckon_api::trace::TraceParent;
use reckon_api::{Reason, v1};
use reckon_testkit::multiplexed_call::{MultiplexedCall, append_item};
use reckon_testkit::{
    NodeProcess, Store, append, command_line, eventually, one_node, read_all, reckon, reckon_fails,
};
use uuid::Uuid;

const SAMPLED: TraceParent = TraceParent { trace_id: [1; 16], span_id: [2; 8], flags: 1 };
const UNSAMPLED: TraceParent = TraceParent { trace_id: [3; 16], span_id: [4; 8], flags: 0 };

fn new_append(stream: &str) -> v1::AppendRequest {
    append(stream, &Uuid::now_v7().to_string(), "{}")
}

async fn append_in(context: TraceParent, node: &NodeProcess) {
    let client = node.connect();
    TraceParent::scope(Some(context), client.append(new_append("orders"))).await.unwrap();
}

async fn contexts(node: &NodeProcess) -> Vec<Option<TraceParent>> {
    read_all(node).await.unwrap().iter().map(|event| event.traceparent.parse().ok()).collect()
}

fn log(node: &NodeProcess) -> String {
    std::fs::read_to_string(node.data.with_extension("log")).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_context_survives_retries_encryption_and_seals() {
    let keys = tempfile::TempDir::new().unwrap();
    std::fs::write(keys.path().join("key-1"), [7; 32]).unwrap();
    let setting = format!("encryption.master_keys_dir={}", keys.path().display());
    let (mut store, client) = one_node(&[&setting]).await;
    reckon(&store.nodes[0], &["key", "encrypt", "--prefix", "user-"]);
    for request in [new_append("orders"), new_append("user-1")] {
        let first = TraceParent::scope(Some(UNSAMPLED), client.append(request.clone())).await;
        let retry = TraceParent::scope(Some(SAMPLED), client.append(request)).await;
        assert_eq!(first.unwrap(), retry.unwrap());
    }
    let appender = client.appender();
    TraceParent::scope(Some(SAMPLED), appender.append(new_append("orders"))).await.unwrap();
    appender.append(new_append("orders")).await.unwrap();
    let expected = [Some(UNSAMPLED), Some(UNSAMPLED), Some(SAMPLED), None];
    assert_eq!(contexts(&store.nodes[0]).await, expected);

    store.nodes[0].write_checkpoint().await;
    store.nodes[0].kill();
    store.nodes[0].start();
    store.ready().await;
    client.erase_stream("user-1").await.unwrap();
    assert_eq!(contexts(&store.nodes[0]).await, expected);

    let (append, traceparent) = (Some(new_append("orders")), "00-zz".to_owned());
    let invalid = v1::AppendBatchRequest { append, traceparent, ..Default::default() };
    let answers = store.nodes[0].streams().append_batch(tokio_stream::once(invalid)).await;
    let answer = format!("{:?}", answers.unwrap().into_inner().message().await.unwrap());
    assert!(
        answer.contains("traceparent") && answer.contains(Reason::InvalidArgument.as_str()),
        "{answer}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_below_the_level_keeps_no_context() {
    let store = Store::start_with(1, &["updates.hold_feature_level=true"]);
    store.ready().await;
    append_in(SAMPLED, &store.nodes[0]).await;
    assert_eq!(contexts(&store.nodes[0]).await, [None]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_trace_leads_from_append_to_sink() {
    let collector = Arc::new(Collector::default());
    let url = collector.serve_http().await;
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", url.as_str()),
        ("OTEL_BSP_SCHEDULE_DELAY", "50"),
        collector::CREDENTIALS[0],
        collector::CREDENTIALS[1],
    ];
    let mut store = Store::prepare(2, 1, &[]);
    for node in &mut store.nodes {
        for (name, value) in variables {
            node.set_variable(name, value);
        }
        node.start();
    }
    store.at_newest_level().await;
    let (leader, learner) = (&store.nodes[0], &store.nodes[1]);
    reckon(
        leader,
        &["subscription", "create", "mirror", "--all", "--sink-url", &format!("{url}/sink")],
    );
    let mut sink = tokio::process::Command::new(command_line());
    sink.env_remove("RECKON_CONTEXT");
    sink.args(["sink", "mirror", "--endpoint", &leader.endpoint()]).envs(variables);
    let _sink = sink.stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    append_in(UNSAMPLED, learner).await;
    append_in(SAMPLED, learner).await;

    let deliveries = eventually("the sink gets both events", || async {
        Some(collector.deliveries.lock().clone()).filter(|all| all.len() == 2)
    })
    .await;
    let header =
        |index: usize, name| TraceParent::of_header(deliveries[index][name].as_bytes()).unwrap();
    assert_eq!([header(0, "traceparent"), header(0, "ce-traceparent")], [UNSAMPLED; 2]);
    assert_eq!(Some(header(1, "ce-traceparent")), contexts(leader).await[1]);
    let path = collector.path(header(1, "traceparent").span_id, SAMPLED.span_id).await;
    let appends = ["reckon.v1.Streams/Append", "reckon.append", "reckon.append"];
    assert_eq!(path, [&appends[..], &["reckon.deliver"]].concat());

    let mut headers = tonic::Request::new(());
    let of_call = TraceParent { flags: 1, ..UNSAMPLED };
    headers.metadata_mut().insert("traceparent", of_call.to_string().parse().unwrap());
    let mut call = MultiplexedCall::open(learner.channel(), headers).await.unwrap();
    assert!(call.confirmation.traced);
    let item = append_item(&new_append("orders"));
    call.exchange(v1::MultiplexedItem { traceparent: SAMPLED.to_string(), ..item }).await.unwrap();
    let stored = contexts(leader).await[2].unwrap();
    assert_eq!(collector.path(stored.span_id, SAMPLED.span_id).await, appends);
    assert!(collector.spans.lock().iter().all(|span| span.trace_id == SAMPLED.trace_id));
    eventually("the logs arrive", || async {
        let logs = collector.logs.lock();
        ["the node has started", "reckon-node", "reckon-sink"]
            .iter()
            .all(|it| logs.contains(it))
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_changes_collector_and_level_while_running() {
    // It accepts connections, and never answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut store = Store::prepare(1, 1, &[]);
    let file = store.nodes[0].data.with_extension("yaml");
    let node = &mut store.nodes[0];
    node.set(&format!("monitoring.file={}", file.display()));
    node.set_variable(
        "OTEL_EXPORTER_OTLP_ENDPOINT",
        &format!("http://{}", silent.local_addr().unwrap()),
    );
    node.set_variable("OTEL_BSP_SCHEDULE_DELAY", "50");
    for (name, value) in collector::CREDENTIALS {
        node.set_variable(name, value);
    }
    node.set_variable("OTEL_BSP_MAX_QUEUE_SIZE", "4");
    node.start();
    store.at_newest_level().await;
    let node = &store.nodes[0];
    for _ in 0..20 {
        append_in(SAMPLED, node).await;
    }
    let wait_for_line = async |text: &str| {
        eventually(text, || async { log(node).contains(text).then_some(()) }).await;
    };

    std::fs::write(&file, "logLevel: loud").unwrap();
    wait_for_line("`loud` is not a valid log level").await;
    let collector = Arc::new(Collector::default());
    let otlp =
        format!("{{endpoint: '{}', protocol: grpc, logs: false}}", collector.serve_grpc().await);
    std::fs::write(&file, format!("logLevel: info,reckon_node::raft=debug\notlp: {otlp}")).unwrap();
    wait_for_line("reckon_node::raft=debug").await;
    append_in(SAMPLED, node).await;
    let stored = contexts(node).await[20].unwrap();
    assert_eq!(collector.path(stored.span_id, SAMPLED.span_id).await.len(), 2);

    assert!(reckon_fails(node, &["log-level", "loud"]).contains("not a valid log level"));
    assert!(reckon(node, &["log-level", "info,h2=debug"]).contains("at the level info,h2=debug"));
    node.status().await.unwrap();
    wait_for_line("DEBUG").await;
    assert!(reckon(node, &["log-level", "--reset"]).contains("reckon_node::raft=debug"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exported_logs_have_no_secrets() {
    let collector = Arc::new(Collector::default());
    let mut store = Store::prepare(1, 1, &[]);
    let file = store.nodes[0].data.with_extension("yaml");
    let node = &mut store.nodes[0];
    node.set(&format!("monitoring.file={}", file.display()));
    node.set_variable("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.serve_http().await);
    node.set_variable("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf");
    node.set_variable("OTEL_BLRP_SCHEDULE_DELAY", "50");
    node.start();
    store.ready().await;
    std::fs::write(&file, "logLevel: https://ann:letmein@a.test").unwrap();
    let logs = eventually("the refusal of the level arrives", || async {
        Some(collector.logs.lock().clone()).filter(|logs| logs.contains("@a.test"))
    })
    .await;
    assert!(logs.contains("https://ann:<hidden>@a.test") && !logs.contains("letmein"), "{logs}");
}

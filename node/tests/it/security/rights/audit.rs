//! The lines of the audit log, and the absence of secrets in all output of a node.

use std::process::Command;

use prost::Message as _;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::{Reason, v1};
use reckon_security::files;
use reckon_testkit::multiplexed_call::MultiplexedCall;
use reckon_testkit::{DEADLINE, eventually};
use serde_json::{Value, json};

use super::methods::call;
use super::{CHECKOUT, CHECKOUT_POLICY, append, definition, refusal, start};
use crate::security::store::{SecureStore, Signer, account_claims, with_token};

const PLANTED: &str = "planted-secret";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn receiving_node_audits_deletions_and_refusals() {
    let store = start(3, CHECKOUT_POLICY).await;
    let leader = store.ready().await;
    let follower = (leader + 1) % 3;
    let token = store.token(CHECKOUT);
    let mut streams = StreamsClient::new(store.channel(follower));
    let delete = |name: &str| {
        with_token(v1::DeleteRequest { stream_id: name.to_owned(), expectation: None }, &token)
    };
    streams.append(with_token(append("orders-1"), &token)).await.unwrap();
    streams.delete(delete("orders-1")).await.unwrap();
    streams.delete(delete("salaries")).await.unwrap_err();

    let lines = lines_of_streams(&store, follower).await;
    let found: Vec<Value> = lines
        .iter()
        .map(|line| {
            json!([line["stage"], line["objectRef"]["name"], line["responseStatus"]["code"]])
        })
        .collect();
    let expected = [
        json!(["RequestReceived", "stream/orders-1", null]),
        json!(["ResponseComplete", "stream/orders-1", 200]),
        json!(["ResponseComplete", "stream/salaries", 403]),
    ];
    assert_eq!(found, expected);
    assert_eq!(lines[0]["auditID"], lines[1]["auditID"]);
    for line in &lines {
        assert_eq!(line["verb"], "stream/delete");
        assert_eq!(line["sourceIPs"], json!(["127.0.0.1"]));
        assert!(line["user"]["username"].as_str().unwrap().contains("checkout"), "{line}");
        assert!(line["user"]["extra"]["tokenID"][0].is_string(), "{line}");
    }
    assert_eq!(lines_of_streams(&store, leader).await, Vec::<Value>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn items_are_checked_and_audited_like_calls() {
    let mut store = start(1, CHECKOUT_POLICY).await;
    let headers = with_token((), &store.token(CHECKOUT));
    let mut call = MultiplexedCall::open(store.channel(0), headers).await.unwrap();
    let read = |name: &str| v1::ReadRequest { stream_id: name.to_owned(), ..Default::default() };
    let denied = Some(Reason::InsufficientPermissions);
    assert_eq!(refusal(call.append(&append("salaries")).await), denied);
    assert_eq!(refusal(call.read(&read("salaries")).await), denied);
    assert!(call.append(&append("orders-1")).await.unwrap().is_some());
    assert!(call.read(&read("orders-1")).await.unwrap().is_some());
    let audited = eventually("both refusals are audited", || async {
        let log = store.log(0);
        let lines = log.lines().filter(|line| line.contains("stream/salaries"));
        Some(lines.map(str::to_owned).collect::<Vec<_>>()).filter(|lines| lines.len() == 2)
    })
    .await;
    assert!(
        audited[0].contains("Streams/Append") && audited[1].contains("Streams/Read"),
        "{audited:?}"
    );

    store.set_policy(&CHECKOUT_POLICY.replace("orders-*", "salaries")).await;
    let changed = async { while call.append(&append("salaries")).await.is_err() {} };
    tokio::time::timeout(DEADLINE, changed).await.unwrap();
    assert_eq!(refusal(call.read(&read("orders-1")).await), denied);
    store.set_policy("").await;
    assert_eq!(Reason::of(&call.wait_for_end().await), denied);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn planted_secrets_appear_in_no_output() {
    let policy = json!({"grants": [{"to": {"serviceAccount": CHECKOUT}, "can": ["*"]}]});
    let store = start(1, &policy.to_string()).await;
    let tokens = [
        store.token(CHECKOUT),
        store.token("shop/without-grants"),
        Signer::generate().sign(&account_claims(CHECKOUT)),
        PLANTED.to_owned(),
    ];
    let (channel, mut output) = (store.channel(0), Vec::new());
    for token in &tokens {
        for (method, message) in requests_with_secrets(&store, &tokens[2]) {
            if let Err(status) = call(&channel, method, message, Some(token)).await {
                output.push(format!(
                    "{} {}",
                    status.message(),
                    String::from_utf8_lossy(status.details())
                ));
            }
        }
    }
    lines_of_streams(&store, 0).await;
    assert!(store.log(0).contains("sink_host"));
    output.extend([store.log(0), store.metrics(0).await, dump_config(&store)]);
    output.push(format!("{:?}", store.status(0).await.unwrap()));

    let pem = std::str::from_utf8(&store.files[files::NODE]).unwrap();
    let key = pem.lines().skip_while(|line| !line.contains("PRIVATE KEY")).nth(2).unwrap();
    let signatures = tokens.iter().map(|token| token.rsplit('.').next().unwrap());
    for secret in signatures.chain([key]) {
        for text in &output {
            assert!(!text.contains(secret), "{secret} is in: {text}");
        }
    }
}

/// The node connects to none of these URLs: it only stores a sink, and refuses a backup URL with options.
fn requests_with_secrets(store: &SecureStore, token: &str) -> Vec<(&'static str, Vec<u8>)> {
    use v1::selector::Kind;
    let fields = v1::event_pattern::Kind::Fields(json!({"actor_id": PLANTED}).to_string());
    let expression = format!("event.data.name == '{PLANTED}'");
    let selecting = [
        Kind::EventPattern(v1::EventPattern { kind: Some(fields) }),
        Kind::EventPayload(v1::EventPayload { expression, ..Default::default() }),
        Kind::Tags(v1::Tags { tags: vec![PLANTED.to_owned()], ..Default::default() }),
    ]
    .map(|kind| {
        let selector = Some(v1::Selector { kind: Some(kind) });
        let definition = Some(v1::SubscriptionDefinition { selector, ..definition("other", "") });
        (
            "Subscriptions/Update",
            v1::UpdateSubscriptionRequest { definition, expected_revision: 0 }.encode_to_vec(),
        )
    });
    let sink = Some(v1::Sink {
        url: format!("http://127.0.0.1:{}/{PLANTED}", store.node(0).http),
        headers: [("x-key".to_owned(), PLANTED.to_owned())].into(),
        ..Default::default()
    });
    let definition = Some(v1::SubscriptionDefinition { sink, ..definition("billing", "orders-1") });
    let url =
        format!("file://{}?key={PLANTED}", store.node(0).data.with_extension("backups").display());
    [
        (
            "Subscriptions/Create",
            v1::CreateSubscriptionRequest { definition, ..Default::default() }.encode_to_vec(),
        ),
        (
            "Backups/Prune",
            v1::PruneBackupsRequest { url, keep_last: 1, ..Default::default() }.encode_to_vec(),
        ),
        (
            "Security/Verify",
            v1::VerifyTokenRequest { token: token.to_owned().into() }.encode_to_vec(),
        ),
    ]
    .into_iter()
    .chain(selecting)
    .collect()
}

fn dump_config(store: &SecureStore) -> String {
    let setting = format!("security.dir={}", store.folder(0).display());
    let mut node = Command::new(env!("CARGO_BIN_EXE_reckon-node"));
    let dump = node.args(["run", "--dump-config", "--set", &setting]).output().unwrap();
    assert!(dump.status.success(), "{dump:?}");
    String::from_utf8(dump.stdout).unwrap()
}

/// Returns a node's lines about the service `Streams`. Lines are in order, so they precede that of one more refusal.
async fn lines_of_streams(store: &SecureStore, index: usize) -> Vec<Value> {
    call(&store.channel(index), "Cluster/Holdings", Vec::new(), None).await.unwrap_err();
    let log = eventually("the refusal is in the audit log", || async {
        let log = store.log(index);
        log.contains("/reckon.v1.Cluster/Holdings").then_some(log)
    })
    .await;
    let lines = log.lines().filter(|line| line.contains("/reckon.v1.Streams/"));
    let parsed = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
    parsed.filter(|line| line["log"] == "audit").collect()
}

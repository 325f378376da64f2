//! Tests of the plugin's arguments and of its requests to an API server in memory.

mod secured;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use http::{Method, Request, Response, StatusCode};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::client::Body;
use reckon_api::connect::Tunnel as _;
use reckon_crds::{Holding, Remediation, RemediationKind};
use serde_json::{Value, json};

use super::*;
use crate::manual::{commands, words};

const STORES: &str = "/apis/reckon.dev/v1alpha1/namespaces/shop/eventstores";
const PODS: &str = "/api/v1/namespaces/shop/pods";

/// An API server with fixed answers that records its requests.
#[derive(Clone, Default)]
struct ApiServer {
    answers: BTreeMap<String, Value>,
    asked: Arc<Mutex<Vec<String>>>,
    /// Whether to drop the approval from patches, as a definition without that field does.
    prunes: bool,
}

impl ApiServer {
    fn with(mut self, path: &str, answer: Value) -> Self {
        self.answers.insert(path.to_owned(), answer);
        self
    }

    fn store(&self, name: &str) -> Store {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move {
                let (parts, body) = request.into_parts();
                let body = body.collect_bytes().await.expect("a body in memory");
                let change = serde_json::from_slice(&body).unwrap_or(Value::Null);
                let uri = parts.uri.to_string();
                let asked = format!("{} {uri} {change}", parts.method);
                server.asked.lock().unwrap().push(asked);
                let (status, answer) = match server.answers.get(parts.uri.path()).cloned() {
                    Some(mut answer) => {
                        if parts.method == Method::PATCH && !server.prunes {
                            answer["spec"] = change["spec"].clone();
                        }
                        (StatusCode::OK, answer)
                    }
                    None => (StatusCode::NOT_FOUND, not_found()),
                };
                let mut response = Response::new(Body::from(answer.to_string().into_bytes()));
                *response.status_mut() = status;
                Ok::<_, Infallible>(response)
            }
        });
        let client = kube::Client::new(service, "shop");
        Store { client, namespace: "shop".to_owned(), name: name.to_owned() }
    }

    fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }

    fn changes(&self) -> Vec<String> {
        self.asked().into_iter().filter(|asked| !asked.starts_with("GET ")).collect()
    }
}

fn not_found() -> Value {
    json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 404, "reason": "NotFound",
            "message": "it is not found" })
}

fn event_store(name: &str) -> Value {
    json!({ "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore",
            "metadata": { "name": name, "namespace": "shop" }, "spec": {} })
}

fn with_plan(nonce: &str) -> Value {
    let holding = |node_id, pod: &str, next_position| Holding {
        node_id,
        pod: pod.to_owned(),
        next_position: Some(next_position),
        ..Holding::default()
    };
    let plan = Remediation {
        nonce: nonce.to_owned(),
        kind: RemediationKind::NewEpoch,
        summary: "Continue with orders-1; 12 events are lost.".to_owned(),
        survivor: Some(holding(2, "orders-1", 4_711)),
        given_up: vec![holding(1, "orders-0", 4_723)],
        proposed_at: Time("2026-03-01T12:00:00Z".parse().unwrap()),
        approved_at: None,
    };
    let mut store = event_store("orders");
    store["status"] = json!({ "remediation": plan });
    store
}

fn pods(addresses: &[(&str, &str)]) -> Value {
    let items: Vec<_> = addresses
        .iter()
        .map(|(name, ip)| {
            json!({ "metadata": { "name": name }, "status": { "podIP": ip, "podIPs": [{ "ip": ip }] } })
        })
        .collect();
    json!({ "kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": items })
}

fn parse(line: &str) -> Result<Plugin, clap::Error> {
    Plugin::try_parse_from(line.strip_prefix("kubectl ").unwrap_or(line).split_whitespace())
}

fn text(ran: impl FnOnce(&mut Output) -> Result<(), Failure>) -> String {
    let (mut output, written) = Output::to_memory(Format::Text);
    ran(&mut output).unwrap();
    written.text()
}

#[test]
fn command_definition_is_valid() {
    Plugin::command().debug_assert();
}

#[test]
fn store_is_an_argument_or_a_flag() {
    for (line, store, namespace, context) in [
        ("kubectl reckon status", None, None, None),
        ("kubectl reckon orders status", Some("orders"), None, None),
        ("kubectl reckon status --store orders -n shop", Some("orders"), Some("shop"), None),
        ("kubectl reckon -n shop orders members", Some("orders"), Some("shop"), None),
        (
            "kubectl reckon --context test orders transfer-leader --to 2 --namespace=shop",
            Some("orders"),
            Some("shop"),
            Some("test"),
        ),
        ("kubectl reckon orders read orders-1", Some("orders"), None, None),
        ("kubectl reckon read-all --follow", None, None, None),
        ("kubectl reckon orders approve 5f1c9a", Some("orders"), None, None),
        ("kubectl reckon orders logs -f --tail 20 --since 1h", Some("orders"), None, None),
        ("kubectl reckon port-forward --port 0", None, None, None),
        ("kubectl reckon orders subscription list", Some("orders"), None, None),
        ("kubectl reckon --store status status", Some("status"), None, None),
    ] {
        let plugin = parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        let named = plugin.name.or(plugin.target.store);
        assert_eq!(named.as_deref(), store, "{line}");
        assert_eq!(plugin.target.namespace.as_deref(), namespace, "{line}");
        assert_eq!(plugin.target.context.as_deref(), context, "{line}");
    }
}

#[test]
fn invalid_command_lines_are_refused() {
    for line in [
        "kubectl reckon",
        "kubectl reckon orders",
        "kubectl reckon orders users status",
        "kubectl reckon orders --store users status",
        "kubectl reckon orders approve",
        "kubectl reckon logs --tail -1",
        "kubectl reckon logs --since never",
        "kubectl reckon logs --follow --previous",
        "kubectl reckon status --endpoint a:1",
        "kubectl reckon transfer-leader --to 0",
    ] {
        assert!(parse(line).is_err(), "{line}");
    }
}

#[test]
fn plugin_commands_have_valid_examples() {
    let command = Plugin::command();
    for name in ["", "plan", "approve", "logs", "port-forward"] {
        let mut command = if name.is_empty() {
            command.clone()
        } else {
            command.find_subcommand(name).unwrap().clone()
        };
        let help = command.render_long_help().to_string();
        let (_, examples) = help.split_once("Examples:\n").expect(name);
        let examples: Vec<_> =
            examples.lines().map(str::trim).filter(|line| line.starts_with("kubectl ")).collect();
        assert!(!examples.is_empty(), "{name}");
        for line in examples {
            let line = line.split(" | ").next().unwrap();
            parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }
}

#[test]
fn manual_commands_are_valid() {
    let shown = commands("kubectl reckon ");
    for line in &shown {
        let words = words(line);
        Plugin::try_parse_from(&words[1..]).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    assert!(shown.len() > 5, "{shown:?}");
}

#[tokio::test]
async fn store_name_is_required_unless_unique() {
    let list = |names: &[&str]| {
        let items: Vec<_> = names.iter().map(|name| event_store(name)).collect();
        json!({ "kind": "EventStoreList", "apiVersion": "reckon.dev/v1alpha1", "metadata": {}, "items": items })
    };
    for (names, expected) in [
        (vec![], "no EventStore in the namespace shop"),
        (vec!["users", "orders"], "orders, users"),
    ] {
        let store = ApiServer::default().with(STORES, list(&names)).store("");
        let found = Store::find_with_client(store.client, "shop".to_owned(), None).await;
        let error = found.err().expect("no store is selected").to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn endpoints_are_labelled_pods_in_ordinal_order() {
    let listed = pods(&[("orders-10", "10.0.0.10"), ("orders-2", "10.0.0.2")]);
    let server = ApiServer::default().with(PODS, listed);
    let tunnel = PodTunnel::new(&server.store("orders"));
    assert_eq!(
        tunnel.endpoints().await.unwrap(),
        ["orders-2.orders-peers.shop.svc:7430", "orders-10.orders-peers.shop.svc:7430"]
    );
    let asked = server.asked().join("\n");
    assert!(
        asked.contains("labelSelector=") && asked.contains("reckon.dev%2Fstore%3Dorders"),
        "{asked}"
    );

    let none = ApiServer::default().with(PODS, pods(&[]));
    let error = PodTunnel::new(&none.store("orders")).endpoints().await.unwrap_err().to_string();
    assert!(error.contains("orders") && error.contains("no pods"), "{error}");
}

#[tokio::test]
async fn node_addresses_are_mapped_to_pods() {
    let listed = pods(&[("orders-0", "10.0.0.7"), ("orders-1", "fd00::1")]);
    for (host, port, expected) in [
        ("orders-1.orders-peers.shop.svc", 7430, Some("orders-1/portforward?&ports=7430")),
        ("orders-2.orders-peers.shop.svc", 7432, Some("orders-2/portforward?&ports=7432")),
        ("10.0.0.7", 7430, Some("orders-0/portforward?&ports=7430")),
        ("[fd00::1]", 7430, Some("orders-1/portforward?&ports=7430")),
        ("10.0.0.8", 7430, None),
        ("orders-0.users-peers.shop.svc", 7430, None),
        ("example.com", 443, None),
    ] {
        let server = ApiServer::default().with(PODS, listed.clone());
        let tunnel = PodTunnel::new(&server.store("orders"));
        // The server in memory does not upgrade connections, so only the request is checked.
        let error = tunnel.open(host, port).await.err().expect("no upgrade").to_string();
        let asked = server.asked();
        let forwarded: Vec<_> =
            asked.iter().filter(|asked| asked.contains("portforward")).collect();
        if let Some(expected) = expected {
            assert_eq!(forwarded.len(), 1, "{host}: {asked:?}");
            assert!(forwarded[0].contains(expected), "{host}: {asked:?}");
        } else {
            assert!(forwarded.is_empty(), "{host}: {asked:?}");
            let why = "not a pod of the store orders";
            assert!(error.contains(host) && error.contains(why), "{error}");
        }
    }
}

#[tokio::test]
async fn client_connects_only_through_the_tunnel() {
    let server = ApiServer::default().with(PODS, pods(&[("orders-0", "10.0.0.7")]));
    let tunnel = PodTunnel::new(&server.store("orders"));
    let endpoints = tunnel.endpoints().await.unwrap();
    let client = connect_through(
        &endpoints,
        &tunnel,
        reckon_api::client::Credentials::default(),
        Duration::from_secs(10),
    )
    .unwrap();
    client.status("orders-3.orders-peers.shop.svc:7430").await.unwrap_err();
    let asked = server.asked().join("\n");
    assert!(asked.contains("/pods/orders-3/portforward"), "{asked}");
}

#[tokio::test]
async fn plan_is_shown_with_all_fields() {
    let path = format!("{STORES}/orders");
    let store = ApiServer::default().with(&path, with_plan("5f1c9a")).store("orders");
    let (mut output, written) = Output::to_memory(Format::Text);
    Plan {}.run(&store, &mut output).await.unwrap();
    assert_eq!(
        written.text(),
        "plan for the EventStore orders: NewEpoch\n  \
         Continue with orders-1; 12 events are lost.\n  \
         givenUp:\n    - nextPosition=4723 nodeID=1 pod=orders-0\n  \
         proposedAt: 2026-03-01T12:00:00Z\n  \
         survivor:\n    nextPosition: 4711\n    nodeID: 2\n    pod: orders-1\n\
         approve it with: kubectl reckon --namespace shop orders approve 5f1c9a\n"
    );
    let (mut output, written) = Output::to_memory(Format::Json);
    Plan {}.run(&store, &mut output).await.unwrap();
    let object: Value = serde_json::from_str(&written.text()).unwrap();
    assert_eq!(object["remediation"]["nonce"], "5f1c9a");

    let calm = ApiServer::default().with(&path, event_store("orders")).store("orders");
    let (mut output, written) = Output::to_memory(Format::Text);
    Plan {}.run(&calm, &mut output).await.unwrap();
    assert!(written.text().contains("no plan"), "{}", written.text());
}

#[tokio::test]
async fn only_the_current_plan_can_be_approved() {
    let path = format!("{STORES}/orders");
    let approve = |nonce: &str| Approve::of(nonce);
    let server = ApiServer::default().with(&path, with_plan("5f1c9a"));
    let (mut output, _) = Output::to_memory(Format::Text);
    approve("5f1c9a").run(&server.store("orders"), &mut output).await.unwrap();
    let change = json!({ "spec": { "remediation": { "approve": "5f1c9a" } } }).to_string();
    let changes = server.changes();
    assert_eq!(changes.len(), 1, "{changes:?}");
    assert!(changes[0].starts_with("PATCH ") && changes[0].ends_with(&change), "{changes:?}");

    for (answer, nonce, expected) in [
        (with_plan("5f1c9a"), "5f1c9", "has the nonce 5f1c9a, not 5f1c9"),
        (with_plan("5f1c9a"), "", "has the nonce 5f1c9a"),
        (with_plan(""), "", "no plan"),
        (event_store("orders"), "5f1c9a", "no plan"),
    ] {
        let server = ApiServer::default().with(&path, answer);
        let refused = approve(nonce).run(&server.store("orders"), &mut output).await;
        let error = refused.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert!(server.changes().is_empty(), "nothing must be changed: {:?}", server.changes());
    }

    let old = ApiServer { prunes: true, ..ApiServer::default().with(&path, with_plan("5f1c9a")) };
    let refused = approve("5f1c9a").run(&old.store("orders"), &mut output).await;
    assert!(refused.unwrap_err().to_string().contains("older"));
    let gone = approve("5f1c9a").run(&ApiServer::default().store("orders"), &mut output).await;
    assert!(gone.unwrap_err().to_string().contains("the EventStore: it is not found"));
}

#[tokio::test]
async fn log_lines_of_all_pods_are_prefixed() {
    let log = |pod: &str| format!("{PODS}/{pod}/log");
    let server = ApiServer::default()
        .with(PODS, pods(&[("orders-1", "10.0.0.2"), ("orders-0", "10.0.0.1"), ("orders-2", "")]))
        .with(&log("orders-0"), json!("up"))
        .with(&log("orders-1"), json!("down"));
    let logs = parse("kubectl reckon orders logs --tail 5").unwrap();
    let PluginCommand::Logs(logs) = logs.command else { panic!("not logs") };
    let (mut output, written) = Output::to_memory(Format::Text);
    logs.run(&server.store("orders"), &mut output).await.unwrap();
    assert_eq!(
        written.text(),
        "orders-2  its log: it is not found\n\
         orders-0  \"up\"\norders-1  \"down\"\n"
    );
    let asked = server.asked().join("\n");
    assert!(asked.contains("container=node") && asked.contains("tailLines=5"), "{asked}");
}

#[test]
fn completions_are_for_the_plugin() {
    let script = text(|output| completions(clap_complete::Shell::Bash, output));
    assert!(script.contains("kubectl-reckon") || script.contains("kubectl__reckon"), "{script}");
    assert!(script.contains("port-forward"));
}

//! Calls every method of the protocol, and compares what it needs with its option `right`.

use std::fmt::Write as _;
use std::path::Path;

use http::uri::PathAndQuery;
use prost::Message as _;
use prost_reflect::DescriptorPool;
use reckon_api::{Reason, v1};
use reckon_security::right::Action;
use reckon_testkit::RawCodec;
use serde_json::json;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use super::{CHECKOUT, append, open_consumer, refusal, start};
use crate::security::store::{MEMBER_NAME, SecureStore, Signer, account_claims, with_token};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_method_needs_exactly_its_right() {
    let store = start(3, &policy()).await;
    let leader = store.ready().await;
    for index in [leader, (leader + 1) % 3] {
        check_credentials(&store, index).await;
        check_rights(&store, index).await;
    }
}

#[test]
fn reference_of_rights_is_current() {
    const HEADER: &str = "| method | right |\n|---|---|\n";
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/rights.md");
    let found = std::fs::read_to_string(&path).unwrap();
    let mut text = format!("{}{HEADER}", found.split_once(HEADER).unwrap().0);
    for Method { name, right } in methods() {
        writeln!(text, "| `{name}` | `{right}` |").unwrap();
    }
    reckon_testkit::generated::check("docs/rights.md", &text);
}

async fn check_credentials(store: &SecureStore, index: usize) {
    let (plain, tls) = (store.node(index).channel(), store.channel(index));
    let mut stranger = Signer::generate();
    stranger.key_id.clone_from(&store.signer.key_id);
    let (valid, forged) = (store.token("shop/all"), stranger.sign(&account_claims("shop/all")));
    for Method { name, .. } in methods() {
        for (channel, token, reason) in [
            (&plain, Some(valid.as_str()), Reason::TlsRequired),
            (&tls, None, Reason::CredentialsRequired),
            (&tls, Some("no-token"), Reason::ParseError),
            (&tls, Some(forged.as_str()), Reason::InvalidSignature),
        ] {
            let answer = call(channel, &name, message(&name, &valid), token).await;
            assert_eq!(refusal(answer), Some(reason), "{name}");
        }
    }
}

async fn check_rights(store: &SecureStore, index: usize) {
    let (tls, member) = (store.channel(index), store.channel_as(index, MEMBER_NAME));
    let (all, narrow) = (store.token("shop/all"), store.token(CHECKOUT));
    for Method { name, right } in methods() {
        let (channel, enough, mut too_little) = match right.as_str() {
            "caller" => (&tls, Some(narrow.clone()), Vec::new()),
            "member" => (&member, None, vec![all.clone()]),
            action if name == "Cluster/ReadFenced" => {
                let halves = [action, "cluster/admin"].map(|it| store.token(&account("only", it)));
                (&tls, Some(all.clone()), halves.to_vec())
            }
            action => (
                &tls,
                Some(store.token(&account("only", action))),
                vec![store.token(&account("without", action))],
            ),
        };
        // These two check the stream after the call has begun; `resources` tests that.
        if right != "caller" && name != "Streams/AppendBatch" && name != "Streams/GetEvent" {
            too_little.push(narrow.clone());
        }
        for token in &too_little {
            let answer = call(&tls, &name, message(&name, &all), Some(token)).await;
            assert_eq!(refusal(answer), Some(Reason::InsufficientPermissions), "{name}");
        }
        if let Err(status) = call(channel, &name, message(&name, &all), enough.as_deref()).await {
            let refused = [Code::Unauthenticated, Code::PermissionDenied, Code::Unimplemented];
            assert!(!refused.contains(&status.code()), "{name}: {status}");
        }
    }
}

/// For each action, one account has only that action and one has all others.
fn policy() -> String {
    let mut grants = vec![
        json!({"to": {"serviceAccount": "shop/all"}, "can": ["*"]}),
        json!({"to": {"serviceAccount": CHECKOUT}, "can": ["*"], "on": ["stream/other", "subscription/other"]}),
    ];
    // These calls also need a right on the stream of the link; `commands` tests that.
    let to = json!({"serviceAccount": account("only", "link/write")});
    grants.push(json!({"to": to, "can": ["stream/append"], "on": ["stream/$link:*"]}));
    let actions = Action::ALL.map(Action::as_str);
    for action in actions {
        let others: Vec<&str> = actions.into_iter().filter(|other| *other != action).collect();
        grants.push(json!({"to": {"serviceAccount": account("only", action)}, "can": [action]}));
        grants.push(json!({"to": {"serviceAccount": account("without", action)}, "can": others}));
    }
    json!({"grants": grants}).to_string()
}

fn account(namespace: &str, action: &str) -> String {
    format!("{namespace}/{}", action.replace('/', "-"))
}

struct Method {
    /// Such as `Streams/Append`.
    name: String,
    right: String,
}

/// The methods of the client port, sorted by name.
fn methods() -> Vec<Method> {
    let pool = DescriptorPool::decode(v1::FILE_DESCRIPTOR_SET).unwrap();
    let option = pool.get_extension_by_name("reckon.v1.right").unwrap();
    let mut found = Vec::new();
    for service in pool.services().filter(|service| service.name() != "Registry") {
        for method in service.methods() {
            let name = format!("{}/{}", service.name(), method.name());
            let right = method.options().get_extension(&option).as_str().unwrap().to_owned();
            assert!(!right.is_empty(), "{name} has no option `right`");
            if service.name() == "Peer" {
                assert_eq!(right, "member", "{name}");
            } else {
                found.push(Method { name, right });
            }
        }
    }
    found.sort_by_key(|method| method.name.clone());
    found
}

/// A request that needs only the right of its method. Most are empty: the service refuses them, so they change nothing.
fn message(method: &str, token: &str) -> Vec<u8> {
    let token = bytes::Bytes::from(token.to_owned());
    match method {
        "Streams/Append" => append("orders-1").encode_to_vec(),
        "Streams/Watch" => {
            let features = vec![v1::Feature::Streams.into()];
            v1::WatchRequest { features, ..Default::default() }.encode_to_vec()
        }
        "Health/WatchHealth" => v1::WatchHealthRequest { client: true }.encode_to_vec(),
        "Subscriptions/Consume" => open_consumer("billing").encode_to_vec(),
        "Cluster/TransferLeader" => v1::TransferLeaderRequest { to_node_id: 99 }.encode_to_vec(),
        "Security/Verify" => v1::VerifyTokenRequest { token }.encode_to_vec(),
        "Security/Authorize" => {
            let (action, resource) = ("cluster/read".to_owned(), "store".to_owned());
            v1::AuthorizeRequest { token, action, resource }.encode_to_vec()
        }
        _ => Vec::new(),
    }
}

/// Sends one encoded request to a method of any kind, and waits until its answer begins.
pub async fn call(
    channel: &Channel,
    method: &str,
    message: Vec<u8>,
    token: Option<&str>,
) -> Result<(), Status> {
    send(channel, method, futures::stream::iter([message]), token).await
}

/// Like [`call`], for a request whose message may follow later than its headers.
pub async fn send(
    channel: &Channel,
    method: &str,
    messages: impl futures::Stream<Item = Vec<u8>> + Send + 'static,
    token: Option<&str>,
) -> Result<(), Status> {
    let request = match token {
        Some(token) => with_token(messages, token),
        None => Request::new(messages),
    };
    let path: PathAndQuery = format!("/reckon.v1.{method}").parse().unwrap();
    let mut client = tonic::client::Grpc::new(channel.clone());
    client.ready().await.unwrap();
    client.streaming(request, path, RawCodec).await.map(drop)
}

//! Tests `reckon sidecar` and `reckon gateway` in front of secured stores.

use std::path::Path;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use reckon_api::client::{Credentials, Followed, Options, Token};
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::{Client, Reason, v1};
use reckon_security::files;
use reckon_security::limits::LEEWAY_SECONDS;
use reckon_testkit::multiplexed_call::MultiplexedCall;
use reckon_testkit::{Ports, append, command_line, eventually};
use serde_json::json;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tonic::transport::Endpoint;
use uuid::Uuid;

use super::store::{
    STORE, SecureStore, account_claims, connect, days, member_pem, now, with_token,
};
use crate::client_calls::event;

const ACCOUNT: &str = "shop/checkout";
const POLICY: &str = "grants: [{to: {serviceAccount: shop/checkout}, can: ['*']}]";

/// A proxy, which runs in a folder with its files.
struct Proxy {
    address: String,
    port: u16,
    unused_port: u16,
    _process: Child,
    _ports: Ports,
}

impl Proxy {
    /// `{port}` in the arguments is a free port.
    fn start(folder: &Path, arguments: &str) -> Self {
        let ports = Ports::reserve();
        let arguments = arguments.replace("{port}", &ports.numbers[0].to_string());
        let mut command = Command::new(command_line());
        command.env_remove("RECKON_CONTEXT");
        command.args(arguments.split(' ')).current_dir(folder).env("RECKON_LOG_LEVEL", "error");
        let process = command.kill_on_drop(true).spawn().unwrap();
        let [port, unused_port, _] = ports.numbers;
        Self {
            address: format!("127.0.0.1:{port}"),
            port,
            unused_port,
            _process: process,
            _ports: ports,
        }
    }

    fn sidecar(folder: &Path, store: &SecureStore, endpoints: &[usize]) -> Self {
        replace(folder, "ca.crt", &store.files[files::AUTHORITIES]);
        let endpoints: Vec<_> =
            endpoints.iter().map(|index| store.node(*index).endpoint()).collect();
        let endpoints = endpoints.join(",");
        Self::start(
            folder,
            &format!("sidecar --port {{port}} -e {endpoints} --ca-file ca.crt --token-file token"),
        )
    }

    fn client(&self, credentials: Credentials) -> Client {
        Client::with_credentials(Options::new([&self.address]), credentials).unwrap()
    }
}

fn replace(folder: &Path, name: &str, content: impl AsRef<[u8]>) {
    std::fs::write(folder.join("next"), content).unwrap();
    std::fs::rename(folder.join("next"), folder.join(name)).unwrap();
}

async fn append_one(client: &Client) -> String {
    let id = Uuid::now_v7().to_string();
    client.append(append("orders", &id, "{}")).await.expect("an append");
    id
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sidecar_follows_the_leader_and_renewed_tokens() {
    let (folder, mut store) = (TempDir::new().unwrap(), SecureStore::start(3, POLICY).await);
    let mut claims = account_claims(ACCOUNT);
    (claims["iat"], claims["exp"]) = (json!(now() - 600), json!(now() - LEEWAY_SECONDS + 5));
    replace(folder.path(), "token", store.signer.sign(&claims));
    let sidecar = Proxy::sidecar(folder.path(), &store, &[0, 1, 2]);
    let client = sidecar.client(Credentials::default());
    let mut appended = vec![append_one(&client).await];
    let channel =
        Endpoint::from_shared(format!("http://{}", sidecar.address)).unwrap().connect_lazy();
    let mut unretried = v1::streams_client::StreamsClient::new(channel.clone());
    let mut watching = unretried.watch(v1::WatchRequest::default()).await.unwrap().into_inner();
    let mut following = client.follow(v1::FollowRequest::default());
    let follower = tokio::spawn(async move {
        let mut followed = Vec::new();
        while followed.len() < 3 {
            if let Followed::Events(events) = following.next().await.unwrap().unwrap() {
                followed.extend(events.into_iter().map(|event| event.event_id));
            }
        }
        followed
    });

    replace(folder.path(), "token", store.token(ACCOUNT));
    let ended = (&mut watching).try_collect::<Vec<_>>().await.unwrap_err();
    assert_eq!(Reason::of(&ended), Some(Reason::OutcomeUnknown), "{ended}");
    appended.push(append_one(&client).await);
    let leader = store.ready().await;
    store.processes.nodes[leader].kill();
    appended.push(append_one(&client).await);
    assert_eq!(follower.await.unwrap(), appended);
    store.processes.nodes[leader].start();
    for _ in 0..2 {
        eventually("the calls reach the leader", || async {
            let status =
                ClusterClient::new(channel.clone()).status(v1::StatusRequest {}).await.ok()?;
            (status.get_ref().role() == v1::Role::Leader).then_some(())
        })
        .await;
        store.ready().await;
        eventually("the leadership is transferred", || async {
            client.transfer_leader(0).await.ok()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sidecar_hides_the_leader_and_names_its_failure() {
    let (folder, mut store) = (TempDir::new().unwrap(), SecureStore::start(3, POLICY).await);
    let follower = (store.ready().await + 1) % 3;
    replace(folder.path(), "token", store.token(ACCOUNT));
    let sidecar = Proxy::sidecar(folder.path(), &store, &[follower]);
    append_one(&sidecar.client(Credentials::default())).await;
    let channel =
        Endpoint::from_shared(format!("http://{}", sidecar.address)).unwrap().connect_lazy();
    let mut call = MultiplexedCall::open(channel.clone(), tonic::Request::new(())).await.unwrap();
    let appended = call.append(&append("orders", &Uuid::now_v7().to_string(), "{}")).await;
    assert_eq!((appended.unwrap().is_some(), call.leader.as_str()), (true, ""));
    let mut streams = v1::streams_client::StreamsClient::new(channel);
    let request = v1::AppendBatchRequest {
        append: Some(append("orders", &Uuid::now_v7().to_string(), "{}")),
        ..Default::default()
    };
    let mut answers =
        streams.append_batch(futures::stream::iter([request])).await.unwrap().into_inner();
    assert_eq!(answers.message().await.unwrap().unwrap().leader, "");

    let mut watching = streams.watch(v1::WatchRequest::default()).await.unwrap().into_inner();
    store.processes.nodes[follower].kill();
    let broken = (&mut watching).try_collect::<Vec<_>>().await.unwrap_err();
    assert_eq!(Reason::of(&broken), Some(Reason::OutcomeUnknown), "{broken}");
    let unsent = streams.watch(v1::WatchRequest::default()).await.unwrap_err();
    assert_eq!(Reason::of(&unsent), Some(Reason::StoreUnreachable), "{unsent}");
    assert!(unsent.message().contains(&store.node(follower).endpoint()), "{unsent}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_separates_stores_and_clients() {
    const CARTS: &str = "reckon://shop/carts";
    let folder = TempDir::new().unwrap();
    let of_carts = format!("{POLICY}\nstore: {CARTS}");
    let (orders, carts) =
        tokio::join!(SecureStore::start(1, POLICY), SecureStore::start(1, &of_carts));
    let listed = [("orders", &orders, STORE), ("carts", &carts, CARTS)].map(|(name, store, audience)| {
        replace(folder.path(), name, &store.files[files::AUTHORITIES]);
        json!({"name": name, "endpoints": [store.node(0).endpoint()], "caFile": name, "audience": audience})
    });
    replace(folder.path(), "stores.json", json!({ "stores": listed }).to_string());
    replace(folder.path(), "gateway.pem", member_pem(&orders.authority, days(-1, 1)));
    let gateway = Proxy::start(
        folder.path(),
        "gateway --stores stores.json --serve-certificate gateway.pem --listen 127.0.0.1:{port}",
    );
    let anonymous = Credentials::default().with_tls(orders.tls());
    let holder = anonymous.clone().with_token(Token::fixed(&orders.token(ACCOUNT)).unwrap());
    let of = |credentials: &Credentials, store: &str| {
        gateway.client(credentials.clone().with_gateway_store(store.parse().unwrap()))
    };

    let client = of(&holder, "orders");
    for _ in 0..12 {
        crate::data::append(&client, "long", vec![event("Large", &"1".repeat(900_000))]).await;
    }
    let _unread = of(&holder, "orders").read_all(v1::ReadAllRequest::default()).await.unwrap();
    let read = client.read_all(v1::ReadAllRequest::default()).await.unwrap();
    assert_eq!(read.try_collect::<Vec<_>>().await.unwrap().len(), 12);

    let list = client.list_stores(v1::ListStoresRequest::default()).await.unwrap();
    assert_eq!(
        list.stores.iter().map(|it| (it.name.as_str(), it.members.len())).collect::<Vec<_>>(),
        [("orders", 1)]
    );
    assert!(!carts.log(0).contains("INVALID_SIGNATURE"), "the token was shown to another store");
    let list =
        gateway.client(anonymous.clone()).list_stores(v1::ListStoresRequest::default()).await;
    assert_eq!(list.unwrap(), v1::ListStoresResponse::default());
    for (refused, reason) in [
        (of(&holder, "carts"), Reason::InvalidSignature),
        (of(&anonymous, "orders"), Reason::CredentialsRequired),
        (of(&holder, &carts.node(0).endpoint()), Reason::StoreNotFound),
        (gateway.client(holder.clone()), Reason::StoreNotFound),
    ] {
        assert_eq!(refused.members().await.unwrap_err().reason(), Some(reason));
    }

    let mut lists = client.watch_stores(v1::WatchStoresRequest::default());
    assert_eq!(lists.try_next().await.unwrap().unwrap().stores.len(), 1);
    let channel = connect(gateway.port, &orders.tls());
    let mut request = with_token(v1::WatchRequest::default(), &orders.token(ACCOUNT));
    request.metadata_mut().insert("reckon-store", "orders".parse().unwrap());
    let watching =
        v1::streams_client::StreamsClient::new(channel).watch(request).await.unwrap().into_inner();
    let moved =
        json!({"name": "orders", "endpoints": [format!("127.0.0.1:{}", gateway.unused_port)]});
    replace(folder.path(), "stores.json", json!({ "stores": [moved] }).to_string());
    let ended = watching.try_collect::<Vec<_>>().await.unwrap_err();
    assert_eq!(Reason::of(&ended), Some(Reason::OutcomeUnknown), "{ended}");
    let changed = tokio::time::timeout(Duration::from_secs(40), lists.try_next())
        .await
        .unwrap()
        .unwrap()
        .unwrap();
    assert!(
        changed.stores.is_empty() && changed.problems[0].starts_with("orders: "),
        "{changed:?}"
    );
}

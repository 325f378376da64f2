//! Tests certificates, their replacement, and the phases from plain text to TLS.

use futures::future::try_join_all;
use reckon_api::connect::tls::Tls;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::peer_client::PeerClient;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::{Reason, v1};
use reckon_security::authority::Validity;
use reckon_security::files::{
    ACCESS, AUTHORITIES, CLIENT_AUTHORITIES, NODE, OPERATOR_NAME, PUBLIC, digest,
};
use reckon_testkit::{NodeProcess, append, envelope, eventually};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use uuid::Uuid;

use super::store::{
    MEMBER_NAME, SecureStore, connect, days, issue, member_pem, new_authority, now, with_token,
};

const GRANTS: &str = "grants: [{to: {serviceAccount: shop/writer}, can: [stream/append]}]";
/// With this policy, only TLS can refuse a call.
const OPEN: &str = "mode: Disabled";

/// Appends through every node, and ends at the first error.
struct Writer {
    rounds: watch::Receiver<u64>,
    _task: AbortOnDropHandle<()>,
}

impl Writer {
    async fn start(store: &SecureStore) -> Self {
        let token = store.token("shop/writer");
        let channels: Vec<Channel> =
            (0..store.processes.nodes.len()).map(|index| store.channel(index)).collect();
        eventually("all nodes accept appends", || async {
            append_to_all(&channels, &token).await.ok()
        })
        .await;
        let (done, rounds) = watch::channel(0_u64);
        let task = tokio::spawn(async move {
            loop {
                append_to_all(&channels, &token).await.unwrap();
                done.send_modify(|count| *count += 1);
            }
        });
        Self { rounds, _task: AbortOnDropHandle::new(task) }
    }

    /// Waits for appends that begin after this call.
    async fn check(&mut self) {
        let goal = *self.rounds.borrow() + 2;
        self.rounds.wait_for(|count| *count >= goal).await.expect("no append fails");
    }

    /// Publishes the files, and checks appends in each state in which only some nodes have them.
    async fn roll_out(&mut self, store: &SecureStore) {
        for index in 0..store.processes.nodes.len() {
            store.publish_to(index).await;
            self.check().await;
        }
    }
}

async fn append_to_all(channels: &[Channel], token: &str) -> Result<(), tonic::Status> {
    let mut calls = Vec::new();
    for channel in channels {
        let request = with_token(append("orders-1", &Uuid::new_v4().to_string(), "{}"), token);
        let mut streams = StreamsClient::new(channel.clone());
        calls.push(async move { streams.append(request).await });
    }
    try_join_all(calls).await?;
    Ok(())
}

/// Starts three nodes whose leader stays the same on a busy machine.
async fn start_three(policy: &str) -> SecureStore {
    let settings = [
        "raft.election_timeout_ms_min=3000",
        "raft.election_timeout_ms_max=4000",
        "raft.heartbeat_ms=500",
    ];
    let mut store = SecureStore::prepare(3, policy, &settings);
    store.processes.nodes.iter_mut().for_each(NodeProcess::start);
    store.ready().await;
    store
}

async fn serves_client(channel: Channel) -> bool {
    ClusterClient::new(channel).status(v1::StatusRequest {}).await.is_ok()
}

async fn serves_peer(mut client: PeerClient<Channel>) -> bool {
    client.status(v1::StatusRequest {}).await.is_ok()
}

async fn wait_for_refusal(channel: &Channel) {
    eventually("the connection is closed", || async {
        (!serves_client(channel.clone()).await).then_some(())
    })
    .await;
}

fn presenting(store: &SecureStore, pem: &str) -> Tls {
    store.tls().with_certificate(pem.as_bytes()).unwrap()
}

#[tokio::test]
async fn no_append_fails_between_plain_and_tls() {
    let phase = |members: &str, plain: &str, mode: &str| {
        format!("tls: {{members: {members}, plainText: {plain}}}\nmode: {mode}\n{GRANTS}")
    };
    let mut store = start_three(&phase("Accept", "Allowed", "Optional")).await;
    let mut writer = Writer::start(&store).await;
    let plain_peer = store.node(0).peers();
    for members in ["Dial", "Accept", "Dial"] {
        store.put_policy(&phase(members, "Allowed", "Optional"));
        writer.roll_out(&store).await;
        assert!(serves_peer(plain_peer.clone()).await);
    }
    for index in 0..3 {
        eventually("only the test's connection is plain", || async {
            let security = store.node(index).status().await.ok()?.security?;
            (security.plain_connections == 1).then_some(())
        })
        .await;
    }

    store.put_policy(&phase("Required", "Refused", "Required"));
    writer.roll_out(&store).await;
    eventually("the plain peer is disconnected", || async {
        (!serves_peer(plain_peer.clone()).await).then_some(())
    })
    .await;
    let refusal = store.node(0).status().await.unwrap_err();
    assert_eq!(Reason::of(&refusal), Some(Reason::TlsRequired));
}

#[tokio::test]
async fn no_append_fails_during_authority_rollover() {
    let mut store = start_three(GRANTS).await;
    let mut writer = Writer::start(&store).await;
    let next = new_authority();
    store.put(AUTHORITIES, [store.authority.certificate_pem(), next.certificate_pem()].concat());
    writer.roll_out(&store).await;

    let outdated = store.admin(0);
    store.authority = next.clone();
    store.put(NODE, member_pem(&next, days(-1, 2)));
    writer.roll_out(&store).await;
    assert!(serves_client(outdated.clone()).await);

    store.put(AUTHORITIES, next.certificate_pem());
    writer.roll_out(&store).await;
    wait_for_refusal(&outdated).await;
}

#[tokio::test]
async fn unfinished_handshakes_block_no_other_caller() {
    let store = SecureStore::start(1, GRANTS).await;
    let mut writer = Writer::start(&store).await;
    let (node, mut unfinished) = (store.node(0), Vec::new());
    // One after the other, their timeouts would exceed the deadline of the test.
    for port in [node.client, node.peer].repeat(12) {
        for bytes in ["", "\x16\x03\x01", "\x16 is not TLS", "neither TLS nor HTTP/2"] {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            stream.write_all(bytes.as_bytes()).await.unwrap();
            unfinished.push(stream);
        }
    }
    assert!(serves_client(store.admin(0)).await);
    assert!(serves_peer(PeerClient::new(connect(node.peer, &store.tls_as(MEMBER_NAME)))).await);
    writer.check().await;
    let counter = "reckon_tls_handshake_failures_total{port=\"peer\"";
    eventually("failed handshakes are counted", || async {
        let metrics = store.metrics(0).await;
        metrics.lines().any(|line| line.starts_with(counter) && !line.ends_with(" 0")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn ports_accept_only_their_certificates() {
    let mut store = SecureStore::start(1, OPEN).await;
    let (for_clients, unknown) = (new_authority(), new_authority());
    store.put(CLIENT_AUTHORITIES, for_clients.certificate_pem());
    store.publish().await;
    let (node, own) = (store.node(0), &store.authority);
    // The results on the client port and on the peer port.
    for (case, pem, expected) in [
        ("wrong name", issue(own, "other.test", days(-1, 1)), (true, false)),
        ("member", issue(own, MEMBER_NAME, days(-1, 1)), (true, true)),
        ("operator", issue(own, OPERATOR_NAME, days(-1, 1)), (true, false)),
        ("expired", issue(own, MEMBER_NAME, days(-2, -1)), (false, false)),
        ("future", issue(own, MEMBER_NAME, days(1, 2)), (false, false)),
        ("authority for clients", issue(&for_clients, MEMBER_NAME, days(-1, 1)), (true, false)),
        ("unknown authority", issue(&unknown, MEMBER_NAME, days(-1, 1)), (false, false)),
    ] {
        let tls = presenting(&store, &pem);
        let as_client = serves_client(connect(node.client, &tls)).await;
        let as_peer = serves_peer(PeerClient::new(connect(node.peer, &tls))).await;
        assert_eq!((as_client, as_peer), expected, "{case}");
    }
    assert!(!serves_peer(PeerClient::new(connect(node.peer, &store.tls()))).await);
    assert!(!serves_peer(node.peers()).await);
}

#[tokio::test]
async fn refused_certificate_is_named_and_audited() {
    let store = SecureStore::start(1, OPEN).await;
    for (authority, validity, reason) in [
        (&store.authority, days(-2, -1), Reason::Expired),
        (&store.authority, days(1, 2), Reason::NotYetValid),
        (&new_authority(), days(-1, 1), Reason::InvalidSignature),
    ] {
        let tls = presenting(&store, &issue(authority, "client.test", validity));
        let mut cluster = ClusterClient::new(connect(store.node(0).client, &tls));
        let refusal = cluster.status(v1::StatusRequest {}).await.unwrap_err();
        assert_eq!(Reason::of(&refusal), Some(reason), "{refusal}");
        assert!(refusal.message().contains("certificate \"client.test\""), "{refusal}");
        let is_audited = |line: &str| line.contains("auditID") && line.contains(reason.as_str());
        eventually("the refusal is audited", || async {
            store.log(0).lines().any(is_audited).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn sender_needs_the_certificate_of_its_host() {
    let mut store = start_three(OPEN).await;
    let leader = store.ready().await;
    let receiver = store.status(leader).await.unwrap();
    let known = store.status((leader + 1) % 3).await.unwrap().node_id;
    // Both names are in `memberNames`. The membership has the host 127.0.0.1 for all nodes.
    let [mut right, mut wrong] = ["127.0.0.1", MEMBER_NAME]
        .map(|name| PeerClient::new(connect(store.node(leader).peer, &store.tls_as(name))));
    let from = |sender| v1::GetCheckpointRequest { envelope: Some(envelope(sender, &receiver)) };
    right.get_checkpoint(from(known)).await.unwrap();
    wrong.get_checkpoint(from(99)).await.expect("an unknown sender needs only a member name");

    let first = v1::ReplicateRequest { envelope: from(known).envelope, ..Default::default() };
    let mut answers = wrong.replicate(futures::stream::iter([first])).await.unwrap().into_inner();
    let streamed = answers.message().await.unwrap_err();
    let unary = wrong.get_checkpoint(from(known)).await.unwrap_err();
    for refusal in [streamed, unary] {
        assert_eq!(Reason::of(&refusal), Some(Reason::UnknownMember), "{refusal}");
        assert!(refusal.message().contains("not valid for the host of 127.0.0.1"), "{refusal}");
    }

    store.put_policy(&format!("{OPEN}\ntls: {{memberNames: [{MEMBER_NAME}]}}"));
    store.publish_to(leader).await;
    wrong.get_checkpoint(from(known)).await.expect("an unlisted host needs only a member name");
}

#[tokio::test]
async fn client_connection_ends_with_its_certificate() {
    let store = SecureStore::start(1, OPEN).await;
    let channel = eventually("a call precedes the expiry", || async {
        let validity = Validity { not_after: now() + 2, ..days(-1, 0) };
        let tls = presenting(&store, &issue(&store.authority, "brief.test", validity));
        let channel = connect(store.node(0).client, &tls);
        serves_client(channel.clone()).await.then_some(channel)
    })
    .await;
    wait_for_refusal(&channel).await;
}

#[tokio::test]
async fn invalid_files_keep_the_last_valid_ones() {
    let mut store = SecureStore::start(1, "").await;
    let (valid, own) = (store.files.clone(), store.authority.clone());
    let pem = member_pem(&own, days(-1, 1));
    for (file, content, expected) in [
        (ACCESS, "mode: [".to_owned(), "access.yaml: "),
        (AUTHORITIES, String::new(), "ca.crt: the text contains no certificate"),
        (NODE, [own.key_pem(), pem.as_str()].concat(), "does not belong"),
        (NODE, member_pem(&new_authority(), days(-1, 1)), "UnknownIssuer"),
        (NODE, issue(&own, "other.test", days(-1, 1)), "other.test"),
        (NODE, member_pem(&own, days(-2, -1)), "expired"),
        (NODE, member_pem(&own, days(1, 2)), "not valid yet"),
        ("node-0.pem", pem[..150].to_owned(), "node-0.pem: the text is not valid PEM"),
        (PUBLIC, own.certificate_pem().to_owned(), "public.pem: "),
    ] {
        store.put(file, content);
        store.write(0);
        store.files.clone_from(&valid);
        let reported = eventually(expected, || async {
            store.status(0).await.unwrap().security.filter(|it| it.error.contains(expected))
        })
        .await;
        assert_eq!(reported.digest, digest(&valid));
    }
    store.publish().await;
    assert!(!store.log(0).contains(pem.lines().nth(1).unwrap()), "the log contains a key");
}

#[tokio::test]
async fn node_without_its_policy_does_not_start() {
    let mut store = SecureStore::prepare(1, "", &[]);
    store.files.remove(ACCESS);
    store.write(0);
    store.processes.nodes[0].start();
    assert!(!store.processes.nodes[0].wait_for_exit().await);
    assert!(store.log(0).contains("has no file access.yaml"));
}

#[tokio::test]
async fn expired_node_recovers_without_a_restart() {
    let mut store = SecureStore::prepare(1, "", &[]);
    store.put(NODE, member_pem(&store.authority, days(-2, -1)));
    store.write(0);
    store.processes.nodes[0].start();
    eventually("the node runs", || async { store.log(0).contains("has started").then_some(()) })
        .await;
    assert!(!serves_client(store.admin(0)).await);

    let validity = days(-1, 1);
    store.put(NODE, member_pem(&store.authority, validity));
    store.publish().await;
    store.ready().await;
    let security = store.status(0).await.unwrap().security.unwrap();
    assert_eq!(security.certificate_expiry_us, validity.not_after * 1_000_000);
}

#[tokio::test]
async fn server_name_selects_the_certificate() {
    let mut store = SecureStore::start(1, OPEN).await;
    let company = new_authority();
    store.put(PUBLIC, issue(&company, "orders.company.test", days(-1, 1)));
    store.publish().await;
    for (name, authority) in [
        ("orders.company.test", &company),
        (MEMBER_NAME, &store.authority),
        ("127.0.0.1", &store.authority),
        ("localhost", &store.authority),
    ] {
        let tls = Tls::new(authority.certificate_pem().as_bytes()).unwrap();
        let channel = connect(store.node(0).client, &tls.with_server_name(name).unwrap());
        assert!(serves_client(channel).await, "{name}");
    }
}

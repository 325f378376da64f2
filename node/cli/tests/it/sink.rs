//! Tests `reckon sink` with a broker in memory and a small HTTP server.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use reckon_api::testing::{Broker, Outcome};
use reckon_api::v1;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::sync::Barrier;

/// A request that the server received.
#[derive(Debug, Clone)]
struct Seen {
    headers: HeaderMap,
    body: Bytes,
}

impl Seen {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

/// The server's next answers: status, `Retry-After` and body. Without one, the server answers 204.
type Answers = VecDeque<(u16, Option<&'static str>, &'static str)>;

/// An HTTP server that receives events.
#[derive(Debug, Clone, Default)]
struct Server {
    seen: Arc<Mutex<Vec<Seen>>>,
    answers: Arc<Mutex<Answers>>,
    /// The keys in requests that are in progress.
    under_way: Arc<Mutex<BTreeSet<String>>>,
    /// Keys that were in two requests at the same time.
    at_once: Arc<Mutex<Vec<String>>>,
    /// Requests that contain this text are always refused.
    poison: Option<&'static str>,
}

impl Server {
    async fn start(&self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().fallback(take).with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        address
    }

    fn answer(&self, status: u16, retry_after: Option<&'static str>, text: &'static str) {
        self.answers.lock().unwrap().push_back((status, retry_after, text));
    }

    fn seen(&self) -> Vec<Seen> {
        self.seen.lock().unwrap().clone()
    }
}

async fn take(State(server): State<Server>, headers: HeaderMap, body: Bytes) -> Response {
    let seen = Seen { headers, body };
    let keys: Vec<String> = if seen.header("content-type").contains("batch") {
        let events = seen.json();
        let events = events.as_array().unwrap().iter();
        events.map(|event| event["partitionkey"].as_str().unwrap().to_owned()).collect()
    } else {
        vec![seen.header("ce-partitionkey").to_owned()]
    };
    for key in keys.iter().filter(|key| !key.is_empty()) {
        if !server.under_way.lock().unwrap().insert(key.clone()) {
            server.at_once.lock().unwrap().push(key.clone());
        }
    }
    // Let another request arrive in the meantime.
    tokio::task::yield_now().await;
    for key in keys {
        server.under_way.lock().unwrap().remove(&key);
    }
    let poisoned =
        server.poison.is_some_and(|poison| String::from_utf8_lossy(&seen.body).contains(poison));
    server.seen.lock().unwrap().push(seen);
    if poisoned {
        return (StatusCode::UNPROCESSABLE_ENTITY, "poison").into_response();
    }
    let scripted = server.answers.lock().unwrap().pop_front();
    let (status, retry_after, text) = scripted.unwrap_or((204, None, ""));
    let headers: Vec<_> = retry_after.map(|after| ("retry-after", after)).into_iter().collect();
    let status = StatusCode::from_u16(status).unwrap();
    let mut answer = (status, text).into_response();
    for (name, value) in headers {
        answer.headers_mut().insert(name, value.parse().unwrap());
    }
    answer
}

async fn broker(sink: v1::Sink) -> Broker {
    let sink = Some(sink);
    Broker::start(v1::SubscriptionDefinition { sink, ..Default::default() }).await
}

fn offer(broker: &Broker, stream: &str, data: &str) {
    let event = v1::Event {
        event_id: uuid::Uuid::now_v7().to_string(),
        stream_id: stream.to_owned(),
        event_type: "Placed".to_owned(),
        data: data.as_bytes().to_vec().into(),
        data_content_type: "application/json".to_owned(),
        epoch_us: 1_700_000_000_000_000,
        ..v1::Event::default()
    };
    broker.offer(stream, event);
}

fn sink_to(address: SocketAddr) -> v1::Sink {
    v1::Sink { url: format!("http://{address}/events?a=b"), ..v1::Sink::default() }
}

/// Starts the program. It is killed at the end of the test.
fn start(broker: &Broker, arguments: &[&str]) -> Child {
    prepare(broker, arguments).spawn().unwrap()
}

fn prepare(broker: &Broker, arguments: &[&str]) -> Command {
    let mut command = Command::from(crate::program::reckon());
    let endpoint = broker.address.to_string();
    command
        .args(["-e", &endpoint, "sink", "billing", "--store", "shop"])
        .args(arguments)
        .env("TOKEN", "secret-of-this-test")
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

/// Sends SIGTERM, as Kubernetes does, and returns the log.
async fn end(child: Child) -> String {
    let id = child.id().unwrap().to_string();
    let status = Command::new("kill").args(["-TERM", &id]).status().await.unwrap();
    assert!(status.success());
    let output = child.wait_with_output().await.unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(0), "{log}");
    log
}

fn outcomes(broker: &Broker) -> Vec<(u64, Outcome)> {
    broker.settled().into_iter().map(|settled| (settled.position, settled.outcome)).collect()
}

#[tokio::test]
async fn binary_mode_sends_attributes_in_headers() {
    let server = Server::default();
    let mut sink = sink_to(server.start().await);
    sink.headers = [("x-tenant".to_owned(), "one".to_owned())].into();
    let broker = broker(sink).await;
    offer(&broker, "orders-1", "{\"total\":7}");
    let headers = ["--header", "x-more=two", "--header-env", "authorization=TOKEN"];
    let mut command = prepare(&broker, &headers);
    // This log would fill a pipe, and block the program.
    let file = tempfile::NamedTempFile::new().unwrap();
    let child =
        command.args(["--log-level", "trace"]).stderr(file.reopen().unwrap()).spawn().unwrap();
    broker.until_done(1).await;
    end(child).await;
    let log = std::fs::read_to_string(file.path()).unwrap();
    assert!(log.contains("TRACE"), "{log}");
    let seen = &server.seen()[0];
    for (name, value) in [
        ("ce-specversion", "1.0"),
        ("ce-source", "reckon/shop/orders-1"),
        ("ce-type", "Placed"),
        ("ce-subject", "orders-1"),
        ("ce-time", "2023-11-14T22:13:20Z"),
        ("ce-reckonposition", "0"),
        ("ce-reckonattempt", "1"),
        ("ce-partitionkey", "orders-1"),
        ("content-type", "application/json"),
        ("x-tenant", "one"),
        ("x-more", "two"),
        ("authorization", "secret-of-this-test"),
    ] {
        assert_eq!(seen.header(name), value, "{name}");
    }
    assert_eq!(seen.body, "{\"total\":7}");
    assert_eq!(outcomes(&broker), [(0, Outcome::Ack)]);
    assert!(!log.contains("secret-of-this-test"), "{log}");
    assert_eq!(broker.calls().1, 1, "the client must end the call properly");
}

#[tokio::test]
async fn structured_mode_sends_one_json_object() {
    let server = Server::default();
    let sink = v1::Sink { mode: v1::SinkMode::Structured.into(), ..sink_to(server.start().await) };
    let broker = broker(sink).await;
    offer(&broker, "orders-1", "{\"total\":7}");
    let child = start(&broker, &[]);
    broker.until_done(1).await;
    end(child).await;
    let seen = &server.seen()[0];
    assert_eq!(seen.header("content-type"), "application/cloudevents+json");
    assert_eq!(seen.json()["data"]["total"], 7);
    assert_eq!(seen.json()["subject"], "orders-1");
}

#[tokio::test]
async fn only_the_refused_event_is_parked() {
    let poison = Some("poison");
    let server = Server { poison, ..Server::default() };
    let sink = v1::Sink { batch_max: 10, concurrency: 1, ..sink_to(server.start().await) };
    let broker = broker(sink).await;
    for number in 0..40 {
        let data = if number == 13 { "\"poison\"" } else { "{}" };
        offer(&broker, &format!("orders-{}", number % 20), data);
    }
    let child = start(&broker, &[]);
    broker.until_done(40).await;
    end(child).await;
    assert!(server.at_once.lock().unwrap().is_empty());
    let parked: Vec<_> =
        outcomes(&broker).into_iter().filter(|(_, outcome)| *outcome != Outcome::Ack).collect();
    let reason = "422 Unprocessable Entity: poison".to_owned();
    assert_eq!(parked, [(13, Outcome::Park(reason))]);
    let sizes: Vec<_> =
        server.seen().iter().map(|seen| seen.json().as_array().unwrap().len()).collect();
    assert!(sizes.iter().all(|size| *size <= 10), "{sizes:?}");
    assert!(sizes.iter().any(|size| *size > 1), "{sizes:?}");
    assert_eq!(server.seen()[0].header("content-type"), "application/cloudevents-batch+json");
}

#[tokio::test]
async fn failed_batch_uses_no_retries_of_others() {
    let server = Server::default();
    let sink = v1::Sink { batch_max: 10, concurrency: 1, ..sink_to(server.start().await) };
    let broker = broker(sink).await;
    for number in 0..10 {
        offer(&broker, &format!("orders-{number}"), "{}");
    }
    for _ in 0..2 {
        server.answer(500, None, "");
    }
    let child = start(&broker, &[]);
    broker.until_done(10).await;
    end(child).await;
    let retries = outcomes(&broker).iter().filter(|(_, outcome)| *outcome != Outcome::Ack).count();
    assert!(retries <= 2, "{:?}", outcomes(&broker));
}

#[tokio::test]
async fn retry_waits_for_retry_after() {
    let server = Server::default();
    server.answer(503, Some("7"), "");
    server.answer(429, None, "slowly");
    let broker = broker(sink_to(server.start().await)).await;
    offer(&broker, "orders-1", "{}");
    let child = start(&broker, &[]);
    broker.until_done(1).await;
    end(child).await;
    let expected = [
        (
            0,
            Outcome::Unavailable(
                "503 Service Unavailable".to_owned(),
                Some(7000),
                v1::Outage::Certain,
            ),
        ),
        (
            0,
            Outcome::Unavailable(
                "429 Too Many Requests: slowly".to_owned(),
                None,
                v1::Outage::Certain,
            ),
        ),
        (0, Outcome::Ack),
    ];
    assert_eq!(outcomes(&broker), expected);
    let attempts: Vec<_> =
        server.seen().iter().map(|seen| seen.header("ce-reckonattempt").to_owned()).collect();
    assert_eq!(attempts, ["1", "2", "3"]);
}

#[tokio::test]
async fn refused_event_is_parked_with_the_answer() {
    let server = Server::default();
    server.answer(400, None, "no such product");
    let broker = broker(sink_to(server.start().await)).await;
    offer(&broker, "orders-1", "{}");
    let child = start(&broker, &[]);
    broker.until_done(1).await;
    let log = end(child).await;
    let reason = "400 Bad Request: no such product".to_owned();
    assert_eq!(outcomes(&broker), [(0, Outcome::Park(reason))]);
    assert!(log.contains("no such product"), "{log}");
}

#[tokio::test]
async fn gone_sink_ends_the_program() {
    let server = Server::default();
    server.answer(410, None, "moved to bills");
    let broker = broker(sink_to(server.start().await)).await;
    for _ in 0..3 {
        offer(&broker, "orders-1", "{}");
    }
    let ended = start(&broker, &["--drain-timeout", "1ms"]).wait_with_output().await.unwrap();
    assert_eq!(ended.status.code(), Some(1));
    let stderr = String::from_utf8(ended.stderr).unwrap();
    assert!(stderr.contains("410 Gone: moved to bills"), "{stderr}");
    assert_eq!(outcomes(&broker), []);
    assert_eq!(server.seen().len(), 1);
}

#[tokio::test]
async fn events_stay_in_order_after_failures() {
    let server = Server::default();
    for _ in 0..20 {
        for status in [204, 500, 204, 503] {
            server.answer(status, None, "");
        }
    }
    let broker = broker(sink_to(server.start().await)).await;
    for number in 0..60 {
        offer(&broker, &format!("orders-{}", number % 3), "{}");
    }
    let child = start(&broker, &[]);
    broker.until_done(60).await;
    end(child).await;
    assert!(server.at_once.lock().unwrap().is_empty());
    let mut acknowledged = BTreeMap::<u64, Vec<u64>>::new();
    for (position, outcome) in outcomes(&broker) {
        if outcome == Outcome::Ack {
            acknowledged.entry(position % 3).or_default().push(position);
        }
    }
    for (key, positions) in acknowledged {
        assert!(positions.is_sorted() && positions.len() == 20, "{key}: {positions:?}");
    }
}

#[tokio::test]
async fn unreachable_sink_is_an_outage() {
    // Bound, but not listening: connections are refused, and no other test gets the port.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let unused_address = reserved.local_addr().unwrap();
    let broker = broker(sink_to(unused_address)).await;
    offer(&broker, "orders-1", "{}");
    let child = start(&broker, &[]);
    broker.until_delivered(3).await;
    end(child).await;
    assert!(matches!(outcomes(&broker)[0], (0, Outcome::Unavailable(.., v1::Outage::Certain))));
}

/// Starts a server that answers one request per connection, and closes the connection when the second one arrives, as
/// proxies close idle connections. It answers the first requests when `together` of them have arrived, so that the client
/// has as many connections. Returns its address and the number of connections that it closed.
async fn start_closing_server(together: usize) -> (SocketAddr, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let closed = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&closed);
    let all_arrived = Arc::new(Barrier::new(together));
    tokio::spawn(async move {
        let mut connections = 0;
        while let Ok((mut connection, _)) = listener.accept().await {
            let count = Arc::clone(&count);
            let all_arrived = (connections < together).then(|| Arc::clone(&all_arrived));
            connections += 1;
            tokio::spawn(async move {
                if receive_empty_object(&mut connection).await {
                    if let Some(all_arrived) = all_arrived {
                        all_arrived.wait().await;
                    }
                    connection.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
                    let again = receive_empty_object(&mut connection).await;
                    count.fetch_add(usize::from(again), Ordering::SeqCst);
                }
            });
        }
    });
    (address, closed)
}

/// Receives a request with the body `{}`. Returns false if the connection ends before.
async fn receive_empty_object(connection: &mut TcpStream) -> bool {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n{}") {
        if connection.read_buf(&mut request).await.unwrap_or(0) == 0 {
            return false;
        }
    }
    true
}

#[tokio::test]
async fn closed_idle_connection_counts_no_failure() {
    let (address, closed) = start_closing_server(1).await;
    let broker = broker(sink_to(address)).await;
    let child = start(&broker, &[]);
    let mut offered = 0;
    // The sink may need a new connection for the second event, if the first one is not idle yet.
    while closed.load(Ordering::SeqCst) == 0 {
        assert!(offered < 1_000, "the sink must use connections again");
        offer(&broker, "orders-1", "{}");
        offered += 1;
        broker.until_done(offered).await;
    }
    end(child).await;
    // With `max_retries` 0 a single retry would park the event.
    let expected: Vec<_> = (0..offered as u64).map(|position| (position, Outcome::Ack)).collect();
    assert_eq!(outcomes(&broker), expected);
}

#[tokio::test]
async fn several_closed_connections_count_no_failure() {
    let (address, closed) = start_closing_server(2).await;
    let broker = broker(sink_to(address)).await;
    offer(&broker, "orders-1", "{}");
    offer(&broker, "orders-2", "{}");
    let child = start(&broker, &[]);
    let mut offered = 2;
    broker.until_done(offered).await;
    // The sink has two idle connections now. Each of these events finds one of them closed.
    while closed.load(Ordering::SeqCst) < 2 {
        assert!(offered < 1_000, "the sink must use connections again");
        offer(&broker, "orders-1", "{}");
        offered += 1;
        broker.until_done(offered).await;
    }
    end(child).await;
    assert!(outcomes(&broker).iter().all(|(_, outcome)| *outcome == Outcome::Ack));
}

#[tokio::test]
async fn a_subscription_without_a_sink_is_refused() {
    let broker = Broker::start(v1::SubscriptionDefinition::default()).await;
    let output = start(&broker, &[]).wait_with_output().await.unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8(output.stderr).unwrap().contains("--sink-url"));
}

#[tokio::test]
async fn probe_port_serves_health_and_metrics() {
    let server = Server::default();
    server.answer(500, None, "");
    let broker = broker(sink_to(server.start().await)).await;
    offer(&broker, "orders-1", "{}");
    // Below the ephemeral ports, which other tests take.
    let mut addresses = (9_200..10_000).map(|port| format!("127.0.0.1:{port}"));
    let free = addresses.find(|it| std::net::TcpListener::bind(it).is_ok()).unwrap();
    let child = start(&broker, &["--probe-listen", &free]);
    broker.until_done(1).await;
    assert!(got(&free, "/healthz").await.ends_with("ok\n"));
    let metrics = got(&free, "/metrics").await;
    assert!(metrics.contains("content-type: text/plain; version=0.0.4\r\n"), "{metrics}");
    assert!(metrics.contains("reckon_sink_delivered_total 1"), "{metrics}");
    assert!(metrics.contains("reckon_sink_failed_total{class=\"Server\"} 1"), "{metrics}");
    end(child).await;
}

/// Sends a GET request without an HTTP client, which two requests do not need.
async fn got(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: probe\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    answer
}

/// Answers one request with the body `{}` over TLS. The certificate is for 127.0.0.1, is signed by
/// `certificates/issuer`, and is valid until 2120.
fn answer_over_tls(socket: std::net::TcpStream) -> io::Result<()> {
    let certificate =
        CertificateDer::from_pem_slice(include_bytes!("../certificates/server.crt")).unwrap();
    let key = PrivateKeyDer::from_pem_slice(include_bytes!("../certificates/server.key")).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(reckon_api::connect::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    let connection = rustls::ServerConnection::new(Arc::new(config)).unwrap();
    socket.set_nonblocking(false)?;
    let mut stream = rustls::StreamOwned::new(connection, socket);
    let mut request: Vec<u8> = Vec::new();
    while !request.ends_with(b"\r\n\r\n{}") {
        let mut byte = [0];
        io::Read::read_exact(&mut stream, &mut byte)?;
        request.extend(byte);
    }
    io::Write::write_all(&mut stream, b"HTTP/1.1 204 No Content\r\n\r\n")?;
    io::Write::flush(&mut stream)
}

#[tokio::test]
async fn https_sink_trusts_only_the_configured_authority() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/certificates");
    for (authority, is_trusted) in [("issuer", true), ("other", false)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}/", listener.local_addr().unwrap());
        let broker = broker(v1::Sink { url, ..v1::Sink::default() }).await;
        offer(&broker, "orders-1", "{}");
        // The operator sets two folders: the public authorities, then the private ones.
        let mut child = prepare(&broker, &[])
            .env_remove("SSL_CERT_FILE")
            .env("SSL_CERT_DIR", format!("{folder}/other:{folder}/{authority}"))
            .spawn()
            .unwrap();
        let socket = tokio::select! {
            accepted = listener.accept() => accepted.unwrap().0.into_std().unwrap(),
            status = child.wait() => panic!("the program ended: {status:?}"),
        };
        let answered = tokio::task::spawn_blocking(move || answer_over_tls(socket)).await.unwrap();
        assert_eq!(answered.is_ok(), is_trusted, "{authority}: {answered:?}");
        if is_trusted {
            broker.until_done(1).await;
            assert_eq!(outcomes(&broker), [(0, Outcome::Ack)]);
        }
    }
}

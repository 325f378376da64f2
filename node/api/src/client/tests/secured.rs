//! Tests of a client with TLS and tokens.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use reckon_security::authority::{Authority, Usage, Validity};
use reckon_security::certificate::read_certified_key;
use rustls::ServerConfig;
use rustls::sign::SingleCertAndKey;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::client::{Credentials, Followed, Token};
use crate::connect::tls::Tls;
use crate::connect::{Stream, Tunnel};

const VALID: Validity = Validity { not_before: 1_000, not_after: 9_000_000_000 };
const LOOPBACK: &str = "127.0.0.1";

fn new_authority() -> Authority {
    Authority::generate("test", VALID).unwrap()
}

fn trust(authority: &Authority) -> Credentials {
    Credentials::default().with_tls(Tls::new(authority.certificate_pem().as_bytes()).unwrap())
}

/// Accepts TLS with a certificate for `name`, and forwards the connections to `server`.
async fn secure(server: &Scripted, authority: &Authority, name: &str) -> SocketAddr {
    let issued = authority.issue(name, &[name.to_owned()], Usage::Member, VALID).unwrap();
    let resolver = SingleCertAndKey::from(read_certified_key(issued.pem()).unwrap());
    let provider = crate::connect::tls::provider();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(resolver));
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, behind) = (listener.local_addr().unwrap(), server.address);
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            let accepting = acceptor.accept(connection);
            tokio::spawn(async move {
                let Ok(mut secured) = accepting.await else { return };
                let mut plain = TcpStream::connect(behind).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut secured, &mut plain).await;
            });
        }
    });
    address
}

fn patient(endpoint: &str) -> Options {
    let long = Duration::from_secs(20);
    Options {
        connect_timeout: long,
        keepalive_interval: long,
        follow_health: false,
        ..options([endpoint])
    }
}

async fn with_token(server: &Scripted, token: Token) -> Client {
    let authority = new_authority();
    let address = secure(server, &authority, LOOPBACK).await.to_string();
    Client::with_credentials(patient(&address), trust(&authority).with_token(token)).unwrap()
}

/// The tokens `t0`, `t1` and so on.
fn numbered() -> Token {
    let next = AtomicU32::new(0);
    Token::renewing(Duration::MAX, move || {
        let token = format!("t{}", next.fetch_add(1, Ordering::Relaxed));
        std::future::ready(Ok::<_, String>(token))
    })
}

/// Makes one attempt, and returns the error of its connection. The server refuses the call itself.
async fn connection_error(client: &Client, endpoint: &str) -> Option<String> {
    match client.status(endpoint).await {
        Err(Error::Refused { .. }) => None,
        other => Some(other.unwrap_err().to_string()),
    }
}

#[derive(Debug)]
struct Hosts(HashMap<&'static str, SocketAddr>);

impl Tunnel for Hosts {
    fn open(&self, host: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let address = self.0[host];
        async move { Ok(Box::new(TcpStream::connect(address).await?) as Box<dyn Stream>) }.boxed()
    }
}

#[tokio::test]
async fn failed_handshake_names_cause_and_sends_nothing() {
    let (server, authority) = (one([]).await, new_authority());
    for (address, expected) in [
        (secure(&server, &new_authority(), LOOPBACK).await, "does not trust the CA"),
        (secure(&server, &authority, "other.example").await, "not valid for name"),
        (server.address, "check that the server uses TLS"),
    ] {
        let address = address.to_string();
        let credentials = trust(&authority).with_token(numbered());
        let client = Client::with_credentials(patient(&address), credentials).unwrap();
        let error = connection_error(&client, &address).await.unwrap();
        assert!(error.contains(expected), "{error}");
    }
    assert!(server.tokens().is_empty());
}

#[test]
fn token_implies_tls() {
    assert!(Credentials::default().with_token(numbered()).uses_tls());
}

#[tokio::test]
async fn other_node_has_own_or_configured_name() {
    let (server, trusted, foreign) = (one([]).await, new_authority(), new_authority());
    for (authority, name, accepted) in [
        (&trusted, "leader", true),
        (&trusted, "orders", true),
        (&trusted, "users", false),
        (&foreign, "leader", false),
    ] {
        let hosts = Hosts(HashMap::from([("leader", secure(&server, authority, name).await)]));
        let client = Client::through_with_credentials(
            patient("orders:7430"),
            Arc::new(hosts),
            trust(&trusted),
        );
        let error = connection_error(&client.unwrap(), "leader:7430").await;
        assert_eq!(error.is_none(), accepted, "{name}: {error:?}");
    }
}

#[tokio::test]
async fn new_connection_reads_authorities_again() {
    let (server, authority) = (one([]).await, new_authority());
    let address = secure(&server, &authority, "orders").await.to_string();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, new_authority().certificate_pem()).unwrap();
    let tls = Tls::from_file(&file).unwrap().with_server_name("orders").unwrap();
    let credentials = Credentials::default().with_tls(tls);
    let client = Client::with_credentials(patient(&address), credentials).unwrap();
    assert!(connection_error(&client, &address).await.is_some());
    std::fs::write(&file, authority.certificate_pem()).unwrap();
    assert_eq!(connection_error(&client, &address).await, None);
}

#[tokio::test]
async fn expired_token_file_is_read_again() {
    let server = one([]).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "old\n").unwrap();
    let client = with_token(&server, Token::file(file.path()).unwrap()).await;
    fill(&client, &["a"], 1).await;
    std::fs::write(&file, "new\n").unwrap();
    server.script([refuse(Reason::Expired)]);
    fill(&client, &["a"], 1).await;
    assert_eq!(server.tokens(), ["Bearer old", "Bearer new"]);
}

#[tokio::test]
async fn token_that_stays_expired_fails_the_call() {
    for (token, attempts) in [(Token::fixed("t").unwrap(), 1), (numbered(), 2)] {
        let server = one(vec![refuse(Reason::Expired); 3]).await;
        let client = with_token(&server, token).await;
        let error = client.append_to("a", Expect::Any, events(1)).await.unwrap_err();
        assert_eq!((error.reason(), server.calls().len()), (Some(Reason::Expired), attempts));
    }
}

#[tokio::test]
async fn streams_continue_with_a_new_token() {
    let server = one([refuse(Reason::Expired)]).await;
    let client = with_token(&server, numbered()).await;
    client.appender().append_to("a", Expect::NoStream, events(3)).await.unwrap();

    server.script([Act::ExpireAfter(1)]);
    let reading = client.read_all(v1::ReadAllRequest::default()).await.unwrap();
    let read: Vec<u64> = reading.map_ok(|event| event.position).try_collect().await.unwrap();
    assert_eq!(read, [0, 1, 2]);

    server.script([Act::ExpireAfter(1)]);
    let mut following = client.follow(v1::FollowRequest::default());
    let mut seen = Vec::new();
    while let Followed::Events(batch) = following.next().await.unwrap().unwrap() {
        seen.extend(batch.iter().map(|event| event.position));
    }
    assert_eq!(seen, read);
    assert_eq!(server.tokens(), ["Bearer t0", "Bearer t1", "Bearer t2", "Bearer t3"]);
}

#[tokio::test]
async fn follower_waits_for_a_late_token() {
    for (token, is_renewed) in [(numbered(), true), (Token::fixed("t").unwrap(), false)] {
        let server = one([Act::ExpireAfter(0)]).await;
        server.script(vec![refuse(Reason::Expired); 4]);
        let mut following = with_token(&server, token).await.follow(v1::FollowRequest::default());
        assert_eq!(following.next().await.unwrap().is_ok(), is_renewed);
    }
}

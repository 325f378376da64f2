//! Tokens of an OIDC provider that the test runs on loopback.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use reckon_api::Reason;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::{probe, wait_for_outcome};
use crate::security::store::{SecureStore, Signer, days, issue, new_authority, now};

type Documents = Arc<Mutex<HashMap<String, String>>>;

/// An HTTPS server with one issuer for each realm. It ends with the runtime of its test.
struct Provider {
    url: String,
    authority_pem: String,
    documents: Documents,
}

impl Provider {
    async fn start() -> Self {
        let authority = new_authority();
        let pem = issue(&authority, "127.0.0.1", days(-1, 1));
        let chain = vec![CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()];
        let config = ServerConfig::builder_with_provider(reckon_api::connect::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, PrivateKeyDer::from_pem_slice(pem.as_bytes()).unwrap())
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let documents = Documents::default();
        let served = Arc::clone(&documents);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(answer(acceptor.clone(), socket, Arc::clone(&served)));
            }
        });
        Self { url, authority_pem: authority.certificate_pem().to_owned(), documents }
    }

    fn issuer(&self, realm: &str) -> String {
        format!("{}/{realm}", self.url)
    }

    fn publish_keys(&self, realm: &str, jwks: String) {
        let issuer = self.issuer(realm);
        self.publish_discovery(realm, &issuer, &format!("{issuer}/keys"));
        self.documents.lock().insert(format!("/{realm}/keys"), jwks);
    }

    fn publish_discovery(&self, realm: &str, issuer: &str, jwks_uri: &str) {
        let document = json!({"issuer": issuer, "jwks_uri": jwks_uri}).to_string();
        self.documents
            .lock()
            .insert(format!("/{realm}/.well-known/openid-configuration"), document);
    }

    /// Trusts the realms, and grants all rights to their group `admins`.
    fn policy(&self, realms: &[&str]) -> Value {
        let (mut oidc, mut grants) = (Vec::new(), Vec::new());
        for realm in realms {
            let issuer = self.issuer(realm);
            oidc.push(json!({"issuer": issuer, "audience": "reckon", "trustedCertificates": self.authority_pem}));
            grants
                .push(json!({"to": {"oidc": {"issuer": issuer, "group": "admins"}}, "can": ["*"]}));
        }
        json!({"oidc": oidc, "grants": grants})
    }

    fn claims(&self, realm: &str) -> Value {
        let groups: Vec<_> =
            (1..200).map(|n| format!("{n:0100}")).chain(["admins".into()]).collect();
        json!({"iss": self.issuer(realm), "sub": "ada", "aud": "reckon", "groups": groups, "exp": now() + 600})
    }
}

async fn answer(
    acceptor: TlsAcceptor,
    socket: TcpStream,
    documents: Documents,
) -> std::io::Result<()> {
    let mut stream = acceptor.accept(socket).await?;
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(char::from(stream.read_u8().await?));
    }
    assert!(head.contains("user-agent: reckon/"), "{head}");
    let body = documents.lock().get(head.split(' ').nth(1).unwrap()).cloned().unwrap_or_default();
    let text = format!(
        "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(text.as_bytes()).await?;
    stream.shutdown().await
}

/// Starts a store that reaches the provider directly, also if the environment names a proxy.
async fn start_store(policy: &Value) -> SecureStore {
    let mut store = SecureStore::prepare(1, &policy.to_string(), &[]);
    store.processes.nodes[0].set_variable("HTTPS_PROXY", "http://127.0.0.1:1");
    store.processes.nodes[0].start();
    store.ready().await;
    store
}

#[tokio::test]
async fn keys_are_discovered_rotated_and_kept() {
    let (provider, first, second) =
        (Provider::start().await, Signer::generate(), Signer::generate());
    provider.publish_keys("shop", first.jwks());
    let mut store = start_store(&provider.policy(&["shop"])).await;
    wait_for_outcome(&store, 0, &first.sign(&provider.claims("shop")), Ok(())).await;
    for (claim, value, reason) in [
        ("groups", json!(["guests"]), Reason::InsufficientPermissions),
        ("aud", json!("other"), Reason::InvalidDelegation),
        ("iss", json!(provider.issuer("other")), Reason::InvalidSignature),
    ] {
        let mut changed = provider.claims("shop");
        changed[claim] = value;
        assert_eq!(probe(&store, 0, &first.sign(&changed)).await, Err(reason), "{claim}");
    }

    provider.publish_keys("shop", second.jwks());
    let token = second.sign(&provider.claims("shop"));
    wait_for_outcome(&store, 0, &token, Ok(())).await;

    // A new policy empties the cache of tokens while the provider has failed.
    provider.documents.lock().clear();
    store.set_policy(&provider.policy(&["shop", "other"]).to_string()).await;
    assert_eq!(probe(&store, 0, &token).await, Ok(()));
}

#[tokio::test]
async fn invalid_provider_gives_no_keys() {
    let (provider, signer) = (Provider::start().await, Signer::generate());
    let cases = [
        ("untrusted", "invalid peer certificate"),
        ("large", "exceeds the limit"),
        ("renamed", "names another issuer"),
        ("plain", "scheme is not allowed"),
    ];
    let keys = format!("{}/keys", provider.issuer("untrusted"));
    let padding = " ".repeat(reckon_node::limits::OIDC_ANSWER_BYTES_MAX);
    provider.publish_keys("untrusted", signer.jwks());
    provider.publish_keys("large", format!("{}{padding}", signer.jwks()));
    provider.publish_discovery("renamed", &provider.issuer("other"), &keys);
    provider.publish_discovery(
        "plain",
        &provider.issuer("plain"),
        &keys.replace("https:", "http:"),
    );
    let mut policy = provider.policy(&cases.map(|(realm, _)| realm));
    policy["oidc"][0]["trustedCertificates"] = json!(new_authority().certificate_pem());
    let store = start_store(&policy).await;
    for (realm, cause) in cases {
        let token = signer.sign(&provider.claims(realm));
        assert_eq!(probe(&store, 0, &token).await, Err(Reason::NotReady), "{realm}");
        reckon_testkit::eventually(cause, || async { store.log(0).contains(cause).then_some(()) })
            .await;
    }
}

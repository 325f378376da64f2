//! A store of real processes with a security folder, an authority and a signer of tokens.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reckon_api::connect::tls::Tls;
use reckon_api::connect::{Connector, Resolver};
use reckon_api::v1;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_security::authority::{Authority, Usage, Validity};
use reckon_security::files;
use reckon_testkit::{DEADLINE, NodeProcess, Store, eventually};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use uuid::Uuid;

/// The name of the store in its policy: the audience of tokens.
pub const STORE: &str = "reckon://shop/orders";
/// The issuer of the tokens of service accounts.
pub const ISSUER: &str = "https://kubernetes.test";
/// The name of all members, beside their address.
pub const MEMBER_NAME: &str = "member.test";

/// A secured store. Methods name nodes by their index.
pub struct SecureStore {
    pub processes: Store,
    /// Issues the certificates of members and clients.
    pub authority: Authority,
    /// Signs the tokens of service accounts.
    pub signer: Signer,
    /// The content of the security folders after the next [`Self::publish`].
    pub files: BTreeMap<String, Vec<u8>>,
}

impl SecureStore {
    /// Starts a store and waits until it is ready. See [`Self::set_policy`] for `policy`.
    pub async fn start(size: usize, policy: &str) -> Self {
        let mut store = Self::prepare(size, policy, &[]);
        store.processes.nodes.iter_mut().for_each(NodeProcess::start);
        store.ready().await;
        store
    }

    /// Writes the security folders, but starts no node. `settings` have the form `path=value`.
    pub fn prepare(size: usize, policy: &str, settings: &[&str]) -> Self {
        let mut store = Self {
            processes: Store::prepare(size, size, settings),
            authority: new_authority(),
            signer: Signer::generate(),
            files: BTreeMap::new(),
        };
        store.put(files::AUTHORITIES, store.authority.certificate_pem().to_owned());
        store.put(files::NODE, member_pem(&store.authority, days(-1, 1)));
        store.put_policy(policy);
        for index in 0..size {
            store.write(index);
            let setting = format!("security.dir={}", store.folder(index).display());
            store.processes.nodes[index].set(&setting);
            store.processes.nodes[index].set("security.reload_interval_ms=100");
        }
        store
    }

    /// Waits until all nodes are ready and have one leader. Returns the leader's index.
    pub async fn ready(&self) -> usize {
        let all: Vec<usize> = (0..self.processes.nodes.len()).collect();
        self.ready_among(&all).await
    }

    /// Like [`Self::ready`], for a store of which only these nodes run.
    pub async fn ready_among(&self, indexes: &[usize]) -> usize {
        eventually("the store is ready", || async {
            let mut statuses = Vec::new();
            for &index in indexes {
                statuses.push(self.status(index).await.ok()?);
            }
            let leader = statuses[0].leader_id;
            let agreed =
                statuses.iter().all(|it| it.ready && it.activated && it.leader_id == leader);
            let position = statuses.iter().position(|it| it.node_id == leader)?;
            agreed.then_some(indexes[position])
        })
        .await
    }

    /// Replaces the policy and waits until all nodes use it. `policy` is YAML or JSON, and may be empty. `store`,
    /// `tls.memberNames` and `serviceAccounts` are added if they are missing.
    pub async fn set_policy(&mut self, policy: &str) {
        self.put_policy(policy);
        self.publish().await;
    }

    /// Replaces the policy in [`Self::files`].
    pub fn put_policy(&mut self, policy: &str) {
        let mut policy: Value =
            if policy.is_empty() { json!({}) } else { serde_saphyr::from_str(policy).unwrap() };
        let fill = |field: &mut Value, value: Value| {
            if field.is_null() {
                *field = value;
            }
        };
        fill(&mut policy["store"], json!(STORE));
        fill(&mut policy["tls"]["memberNames"], json!([MEMBER_NAME, "127.0.0.1"]));
        fill(&mut policy["serviceAccounts"], json!({"issuer": ISSUER, "jwks": self.signer.jwks()}));
        self.put(files::ACCESS, policy.to_string());
    }

    /// Replaces one of [`Self::files`].
    pub fn put(&mut self, name: &str, content: impl Into<Vec<u8>>) {
        self.files.insert(name.to_owned(), content.into());
    }

    /// Writes the files for one node after the other, and waits until it reports their digest.
    pub async fn publish(&self) {
        for index in 0..self.processes.nodes.len() {
            self.publish_to(index).await;
        }
    }

    /// Writes the files for one node, and waits until it reports their digest.
    pub async fn publish_to(&self, index: usize) {
        self.write(index);
        let digest = files::digest(&self.files);
        eventually("the node reports the new digest", || async {
            let security = self.status(index).await.ok()?.security?;
            (security.digest == digest && security.error.is_empty()).then_some(())
        })
        .await;
    }

    /// Replaces the files of one node in one step, as the kubelet does.
    pub fn write(&self, index: usize) {
        let (folder, version) = (self.folder(index), format!("..{}", Uuid::new_v4()));
        std::fs::create_dir_all(folder.join(&version)).unwrap();
        for (name, content) in &self.files {
            std::fs::write(folder.join(&version).join(name), content).unwrap();
        }
        std::os::unix::fs::symlink(version, folder.join("..new")).unwrap();
        std::fs::rename(folder.join("..new"), folder.join("..data")).unwrap();
    }

    pub fn node(&self, index: usize) -> &NodeProcess {
        &self.processes.nodes[index]
    }

    pub fn folder(&self, index: usize) -> PathBuf {
        self.node(index).data.with_extension("security")
    }

    /// Trusts the store's authorities, and has no client certificate.
    pub fn tls(&self) -> Tls {
        Tls::new(&self.files[files::AUTHORITIES]).unwrap()
    }

    /// Like [`Self::tls`], with a client certificate for this name.
    pub fn tls_as(&self, name: &str) -> Tls {
        let pem = issue(&self.authority, name, days(-1, 1));
        self.tls().with_certificate(pem.as_bytes()).unwrap()
    }

    /// A TLS channel to the client port, without a client certificate.
    pub fn channel(&self, index: usize) -> Channel {
        connect(self.node(index).client, &self.tls())
    }

    /// A TLS channel to the client port, with a client certificate for this name.
    pub fn channel_as(&self, index: usize, name: &str) -> Channel {
        connect(self.node(index).client, &self.tls_as(name))
    }

    /// A channel with the operator's certificate, which has all rights.
    pub fn admin(&self, index: usize) -> Channel {
        self.channel_as(index, files::OPERATOR_NAME)
    }

    pub async fn status(&self, index: usize) -> Result<v1::StatusResponse, Status> {
        Ok(ClusterClient::new(self.admin(index)).status(v1::StatusRequest {}).await?.into_inner())
    }

    /// A token of the service account `namespace/name` that is valid for ten minutes.
    pub fn token(&self, account: &str) -> String {
        self.signer.sign(&account_claims(account))
    }

    /// The standard output and standard error of a node.
    pub fn log(&self, index: usize) -> String {
        let bytes = std::fs::read(self.node(index).data.with_extension("log")).unwrap();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// The HTTP answer with the metrics of a node.
    pub async fn metrics(&self, index: usize) -> String {
        self.node(index).metrics().await
    }
}

/// Signs tokens with an Ed25519 key.
pub struct Signer {
    key: Ed25519KeyPair,
    pub key_id: String,
}

impl Signer {
    pub fn generate() -> Self {
        let key = Ed25519KeyPair::from_seed_unchecked(&rand::random::<[u8; 32]>()).unwrap();
        Self { key, key_id: Uuid::new_v4().to_string() }
    }

    /// The key set with the public key.
    pub fn jwks(&self) -> String {
        let public = URL_SAFE_NO_PAD.encode(self.key.public_key());
        json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": self.key_id, "x": public}]})
            .to_string()
    }

    pub fn sign(&self, claims: &Value) -> String {
        let header = json!({"alg": "EdDSA", "kid": self.key_id});
        let text = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(self.key.sign(text.as_bytes())))
    }
}

/// The claims of a token of the service account `namespace/name` that is valid for ten minutes.
pub fn account_claims(account: &str) -> Value {
    let subject = format!("system:serviceaccount:{}", account.replace('/', ":"));
    let (now, id) = (now(), Uuid::new_v4());
    json!({"iss": ISSUER, "sub": subject, "aud": [STORE], "iat": now, "exp": now + 600, "jti": id})
}

/// A request with a bearer token.
pub fn with_token<T>(message: T, token: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    request
}

/// A TLS channel to a port of a node.
pub fn connect(port: u16, tls: &Tls) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{port}")).unwrap();
    tls.channel(&endpoint, Connector::new(Resolver::system(), DEADLINE))
}

pub fn new_authority() -> Authority {
    Authority::generate("orders", days(-10, 10)).unwrap()
}

/// A key and a certificate with one name, for both ends of a connection.
pub fn issue(authority: &Authority, name: &str, validity: Validity) -> String {
    authority.issue("test", &[name.to_owned()], Usage::Member, validity).unwrap().pem()
}

/// The key and the certificate of a member.
pub fn member_pem(authority: &Authority, validity: Validity) -> String {
    let names = [MEMBER_NAME, "127.0.0.1", "localhost"].map(str::to_owned);
    authority.issue("member", &names, Usage::Member, validity).unwrap().pem()
}

/// A validity in days from now.
pub fn days(first: i64, last: i64) -> Validity {
    let at = |day: i64| now().saturating_add_signed(day * 86_400);
    Validity { not_before: at(first), not_after: at(last) }
}

/// Seconds since 1970 UTC.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

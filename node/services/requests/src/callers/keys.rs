//! The public keys of an issuer: from the policy, or fetched by OIDC discovery.
//!
//! Only the policy and the issuer name addresses, never a token. Requests use HTTPS and follow no redirects.

use std::sync::Arc;

use reckon_api::Reason;
use reckon_base::metrics::Metrics;
use reckon_base::{limits, task};
use reckon_security::jwt::{KeySet, KeySetError};
use reckon_security::policy::Oidc;
use serde::Deserialize;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use super::Refusal;

pub(super) enum Keys {
    Fixed(Arc<KeySet>),
    Fetched { shared: Arc<Shared>, _task: AbortOnDropHandle<()> },
}

/// The state that calls share with the task that fetches.
pub(super) struct Shared {
    /// The last keys that were fetched. Each attempt notifies, also a failed one.
    keys: watch::Sender<Option<Arc<KeySet>>>,
    wanted: Notify,
}

#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("{}", with_causes(.0))]
    Request(#[from] reqwest::Error),
    #[error("the answer has the status {0}")]
    Status(reqwest::StatusCode),
    #[error("the answer exceeds the limit of {0} bytes")]
    TooLarge(usize),
    #[error("the discovery document is invalid: {0}")]
    Discovery(#[from] serde_json::Error),
    #[error("the discovery document names another issuer: {0:.200}")]
    OtherIssuer(String),
    #[error(transparent)]
    Keys(#[from] KeySetError),
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl Keys {
    /// The text is from a checked policy. An invalid text would give no keys.
    pub fn parse(jwks: &str) -> Self {
        Self::Fixed(Arc::new(KeySet::parse(jwks).unwrap_or_default()))
    }

    /// If the policy has no keys for the provider, its first token starts the fetch.
    pub fn of_provider(provider: &Oidc, metrics: &Metrics) -> Self {
        if let Some(jwks) = &provider.jwks {
            return Self::parse(jwks);
        }
        let shared = Arc::new(Shared { keys: watch::Sender::new(None), wanted: Notify::new() });
        let task =
            task::spawn(keep_current(provider.clone(), Arc::clone(&shared), metrics.clone()));
        Self::Fetched { shared, _task: AbortOnDropHandle::new(task) }
    }

    /// Returns the keys. For an unknown key id it waits for the next fetch, because the issuer may have a new key.
    pub async fn get(&self, key_id: Option<&str>) -> Result<Arc<KeySet>, Refusal> {
        let shared = match self {
            Self::Fixed(keys) => return Ok(Arc::clone(keys)),
            Self::Fetched { shared, .. } => shared,
        };
        let mut fetched = shared.keys.subscribe();
        let is_known =
            fetched.borrow_and_update().as_ref().is_some_and(|keys| keys.has_key(key_id));
        if !is_known {
            if shared.keys.receiver_count() > limits::TOKEN_CHECKS_WAITING_MAX {
                return Err(Refusal::too_many_checks());
            }
            shared.wanted.notify_one();
            let longest = limits::OIDC_FETCH_PAUSE + 2 * limits::OIDC_FETCH_TIMEOUT;
            let _ = tokio::time::timeout(longest, fetched.changed()).await;
        }
        let keys = fetched.borrow().clone();
        keys.ok_or_else(|| {
            let message =
                "the node cannot fetch the keys of the token's issuer; its log has the cause";
            Refusal::new(Reason::NotReady, message)
        })
    }

    /// The second from which a token must be checked again, because its issuer may have withdrawn the key.
    pub fn trusted_until(&self, now: u64) -> u64 {
        match self {
            Self::Fixed(_) => u64::MAX,
            Self::Fetched { .. } => now + limits::OIDC_KEYS_INTERVAL.as_secs(),
        }
    }
}

/// Keeps the last keys while the issuer is unreachable.
async fn keep_current(provider: Oidc, shared: Arc<Shared>, metrics: Metrics) {
    shared.wanted.notified().await;
    loop {
        match fetch(&provider).await {
            Ok(keys) => {
                shared.keys.send_replace(Some(Arc::new(keys)));
            }
            Err(error) => {
                tracing::warn!(target: "reckon_node::security::callers::keys", issuer = %provider.issuer, %error, "the keys of an OIDC issuer cannot be fetched");
                metrics.security().count_failed_key_fetch();
                shared.keys.send_modify(|_unchanged| {});
            }
        }
        tokio::time::sleep(limits::OIDC_FETCH_PAUSE).await;
        let _ = tokio::time::timeout(limits::OIDC_KEYS_INTERVAL, shared.wanted.notified()).await;
    }
}

async fn fetch(provider: &Oidc) -> Result<KeySet, FetchError> {
    let client = https_client(provider)?;
    let url = format!("{}/.well-known/openid-configuration", provider.issuer.trim_end_matches('/'));
    let discovery: Discovery = serde_json::from_str(&download(&client, &url).await?)?;
    if discovery.issuer != provider.issuer {
        return Err(FetchError::OtherIssuer(discovery.issuer));
    }
    let jwks = download(&client, &discovery.jwks_uri).await?;
    Ok(KeySet::parse(&jwks)?)
}

fn https_client(provider: &Oidc) -> reqwest::Result<reqwest::Client> {
    reckon_api::connect::tls::install_provider();
    let mut builder = reqwest::Client::builder()
        .https_only(true)
        .user_agent(concat!("reckon/", env!("CARGO_PKG_VERSION")))
        .redirect(reqwest::redirect::Policy::none())
        .timeout(limits::OIDC_FETCH_TIMEOUT);
    let issuer = reqwest::Url::parse(&provider.issuer);
    if issuer.is_ok_and(|url| url.host_str().is_some_and(reckon_api::connect::is_loopback)) {
        builder = builder.no_proxy();
    }
    if let Some(pem) = &provider.trusted_certificates {
        builder = builder.tls_certs_only(reqwest::Certificate::from_pem_bundle(pem.as_bytes())?);
    }
    builder.build()
}

async fn download(client: &reqwest::Client, url: &str) -> Result<String, FetchError> {
    let mut response = client.get(url).send().await?;
    if !response.status().is_success() {
        return Err(FetchError::Status(response.status()));
    }
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > limits::OIDC_ANSWER_BYTES_MAX {
            return Err(FetchError::TooLarge(limits::OIDC_ANSWER_BYTES_MAX));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// The error of a request names only its URL. Its causes name the failure of DNS or TLS.
fn with_causes(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |it| it.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

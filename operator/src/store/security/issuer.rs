//! The issuer and the public keys of the tokens of service accounts. The operator copies them from the API server into
//! the files of each store, so nodes check tokens without the API server.

use std::time::Duration;

use kube::Client;
use reckon_security::policy::ServiceAccounts;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::warn;

use crate::requests::{Error, bounded};

/// How often the keys are read. Nodes refuse tokens of a new key for up to this time.
const REFRESH: Duration = Duration::from_mins(1);

/// The delay after a failed attempt.
const RETRY: Duration = Duration::from_secs(15);

/// The last answer of the API server, shared by all stores.
#[derive(Debug, Default)]
pub struct IssuerCache {
    /// The answer, and when it is read again.
    last: Mutex<(Option<ServiceAccounts>, Option<Instant>)>,
}

impl IssuerCache {
    /// The issuer and its keys; `None` if the API server has never given them.
    pub(super) async fn read(&self, client: &Client) -> Option<ServiceAccounts> {
        let mut last = self.last.lock().await;
        if last.1.is_none_or(|next| next <= Instant::now()) {
            let found = fetch(client).await.unwrap_or_else(|error| {
                warn!(%error, "the keys of service account tokens cannot be read");
                None
            });
            let delay = if found.is_some() { REFRESH } else { RETRY };
            let known = last.0.take();
            *last = (found.or(known), Some(Instant::now() + delay));
        }
        last.0.clone()
    }
}

/// Both documents come from the API server. The operator does not follow the URL in the first one.
async fn fetch(client: &Client) -> Result<Option<ServiceAccounts>, Error> {
    let discovery = Box::pin(get(client, "/.well-known/openid-configuration")).await?;
    let Some(issuer) = discovery["issuer"].as_str() else { return Ok(None) };
    let keys = Box::pin(get(client, "/openid/v1/jwks")).await?;
    let accounts = ServiceAccounts { issuer: issuer.to_owned(), jwks: keys.to_string() };
    Ok(accounts.check().is_ok().then_some(accounts))
}

async fn get(client: &Client, path: &str) -> Result<Value, Error> {
    let request = http::Request::get(path).body(Vec::new()).expect("the path is a valid URI");
    bounded(client.request(request)).await
}

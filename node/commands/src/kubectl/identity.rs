//! Gets the CA certificates of a secured store, and a token for it, from the API server.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use kube::api::{Api, PostParams};
use reckon_api::client::{Credentials, Token};
use reckon_api::connect::tls::Tls;
use reckon_crds::pods;
use reckon_security::files::AUTHORITIES;
use serde_json::Value;

use super::remediation::stores;
use super::target::Store;
use crate::arguments::credentials::CredentialArgs;
use crate::failure::Failure;

/// The shortest lifetime that the API server accepts.
const TOKEN_LIFETIME_SECONDS: i64 = 600;
const TOKEN_RENEWAL_INTERVAL: Duration = Duration::from_mins(5);

#[derive(Debug, Default, clap::Args)]
pub struct Identity {
    /// The service account, in the store's namespace, to request a token for. Default: STORE-admin.
    #[arg(long, global = true, value_name = "NAME")]
    pub service_account: Option<String>,

    #[command(flatten)]
    pub given: CredentialArgs,
}

impl Identity {
    /// Returns the credentials for a store. If the API server refuses the CA certificates or the token, they are left
    /// out, provided that neither the store nor an option requires them.
    pub async fn credentials(&self, store: &Store) -> Result<Credentials, Failure> {
        let security = read_security(store).await?;
        let has_account = self.service_account.is_some();
        let needs_tls = has_account || self.given.needs_tls();
        if !needs_tls && security["tls"].as_bool() != Some(true) {
            return Ok(self.given.load(None)?);
        }
        let needs_token = has_account || security["mode"] == "Required";
        let allows_plain = !needs_tls && !needs_token && security["plainText"] == "Allowed";
        let trusted = if self.given.has_authorities() {
            None
        } else {
            match read_authorities(store).await {
                Err(failure) if allows_plain && is_refusal(&failure) => {
                    return Ok(self.given.load(None)?);
                }
                read => Some(read?),
            }
        };
        let credentials = self.given.load(trusted)?;
        if !has_account && (self.given.has_identity() || security["mode"] == "Disabled") {
            return Ok(credentials);
        }
        let account =
            self.service_account.clone().unwrap_or_else(|| pods::admin_account(&store.name));
        match request_token(store, &account).await {
            Ok(first) => Ok(credentials.with_token(renewing(store.clone(), account, first))),
            Err(failure) if !needs_token && is_refusal(&failure) => Ok(credentials),
            Err(failure) => Err(failure),
        }
    }
}

/// Says how a client connects to a secured store through a forwarded port.
pub fn instructions(store: &Store) -> String {
    let Store { name, namespace, .. } = store;
    format!(
        "the store uses TLS; prepare a shell for `reckon` with:\n  \
         kubectl -n {namespace} get configmap {} -o 'jsonpath={{.data.ca\\.crt}}' > ca.crt\n  \
         export RECKON_CA_FILE=ca.crt\n  \
         export RECKON_TOKEN=$(kubectl -n {namespace} create token {} --audience {})\n\
         if the store has your own certificate, use its CA, and set its name with --server-name",
        pods::authority_name(name),
        pods::admin_account(name),
        pods::audience(namespace, name),
    )
}

fn is_refusal(failure: &Failure) -> bool {
    matches!(failure, Failure::Cluster { retryable: false, .. })
}

/// Returns `status.security`. Null if the store has none, or if the user may not read the store.
async fn read_security(store: &Store) -> Result<Value, Failure> {
    match stores(store).get(&store.name).await.map_err(Failure::cluster("the EventStore")) {
        Ok(resource) => Ok(resource.data["status"]["security"].clone()),
        Err(failure) if is_refusal(&failure) => Ok(Value::Null),
        Err(failure) => Err(failure),
    }
}

async fn read_authorities(store: &Store) -> Result<Tls, Failure> {
    let maps: Api<ConfigMap> = Api::namespaced(store.client.clone(), &store.namespace);
    let name = pods::authority_name(&store.name);
    let map =
        maps.get(&name).await.map_err(Failure::cluster("the CA certificates of the store"))?;
    let pem = map.data.unwrap_or_default().remove(AUTHORITIES).unwrap_or_default();
    Tls::new(pem.as_bytes()).map_err(|error| Failure::Cluster {
        message: format!("{AUTHORITIES} in the ConfigMap {name}: {error}"),
        retryable: false,
    })
}

async fn request_token(store: &Store, account: &str) -> Result<String, Failure> {
    let accounts: Api<ServiceAccount> = Api::namespaced(store.client.clone(), &store.namespace);
    let spec = TokenRequestSpec {
        audiences: Some(vec![pods::audience(&store.namespace, &store.name)]),
        expiration_seconds: Some(TOKEN_LIFETIME_SECONDS),
        ..TokenRequestSpec::default()
    };
    let request = TokenRequest { spec: Some(spec), ..TokenRequest::default() };
    let answer = accounts.create_token_request(account, &PostParams::default(), &request).await;
    let answer = answer.map_err(Failure::cluster("a token for the store"))?;
    Ok(answer.status.and_then(|status| status.token).unwrap_or_default())
}

fn renewing(store: Store, account: String, first: String) -> Token {
    let first = Mutex::new(Some(first));
    Token::renewing(TOKEN_RENEWAL_INTERVAL, move || {
        let unused = first.lock().unwrap_or_else(PoisonError::into_inner).take();
        let (store, account) = (store.clone(), account.clone());
        async move {
            match unused {
                Some(token) => Ok(token),
                None => request_token(&store, &account).await,
            }
        }
    })
}

//! The credentials with which tests and demonstrations connect to a store in Kubernetes.

use std::{fmt, fs, path::Path};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use reckon_api::{
    Client,
    client::{Credentials, Options, Token},
    connect::tls::Tls,
};

use crate::kubernetes::Kubernetes;

/// The lifetime of a token: longer than any test.
const TOKEN_DURATION: &str = "--duration=3h";

/// The certificate authorities of a store, and a token with all rights. A store that is deleted and created again has
/// other authorities.
pub struct Login {
    authorities: String,
    /// A name in the certificate of every node. The harness connects to IP addresses, which are not in it.
    server_name: String,
    token: String,
}

impl Login {
    /// Reads the authorities of a store that has been ready, and requests a token of the account `<store>-admin`.
    pub async fn administrator(
        kubernetes: &Kubernetes,
        namespace: &str,
        store: &str,
    ) -> Result<Self> {
        let request = token_arguments(namespace, store);
        let request: Vec<&str> = request.split(' ').collect();
        Ok(Self {
            authorities: read_authorities(kubernetes, namespace, store).await?,
            server_name: format!("{store}.{namespace}.svc"),
            token: kubernetes.kubectl(&request).await?,
        })
    }

    /// Creates a client of these endpoints.
    pub fn client<S: Into<String>>(
        &self,
        endpoints: impl IntoIterator<Item = S>,
    ) -> Result<Client> {
        self.client_trusting(Tls::new(self.authorities.as_bytes())?, endpoints)
    }

    /// Like [`Self::client`], with other authorities.
    pub fn client_trusting<S: Into<String>>(
        &self,
        tls: Tls,
        endpoints: impl IntoIterator<Item = S>,
    ) -> Result<Client> {
        let credentials = Credentials::default()
            .with_tls(tls.with_server_name(&self.server_name)?)
            .with_token(Token::fixed(&self.token)?);
        Ok(Client::with_credentials(Options::new(endpoints), credentials)?)
    }

    /// Writes the authorities into `folder`. Returns the environment variables for the command line.
    pub fn export(&self, folder: &Path) -> Result<Vec<(&'static str, String)>> {
        let file = folder.join("ca.crt");
        fs::write(&file, &self.authorities)?;
        Ok(vec![
            ("RECKON_CA_FILE", file.display().to_string()),
            ("RECKON_SERVER_NAME", self.server_name.clone()),
            ("RECKON_TOKEN", self.token.clone()),
        ])
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Login")
            .field("server_name", &self.server_name)
            .finish_non_exhaustive()
    }
}

/// Reads the certificates that the operator publishes for the clients of a store, as PEM.
pub async fn read_authorities(
    kubernetes: &Kubernetes,
    namespace: &str,
    store: &str,
) -> Result<String> {
    let maps: Api<ConfigMap> = Api::namespaced(kubernetes.client(), namespace);
    let name = format!("{store}-ca");
    let mut files = maps.get(&name).await?.data.unwrap_or_default();
    files.remove("ca.crt").with_context(|| format!("the ConfigMap {name} has no key ca.crt"))
}

/// The shell commands with which a user sets the variables of [`Login::export`].
#[must_use]
pub fn login_commands(kubectl: &str, namespace: &str, store: &str) -> [String; 3] {
    let read = format!("{kubectl} --namespace {namespace} get configmap {store}-ca");
    [
        format!("export RECKON_CA_FILE=$(mktemp) RECKON_SERVER_NAME={store}.{namespace}.svc"),
        format!(r"{read} -o jsonpath='{{.data.ca\.crt}}' > $RECKON_CA_FILE"),
        format!("export RECKON_TOKEN=$({kubectl} {})", token_arguments(namespace, store)),
    ]
}

/// The arguments with which kubectl prints a token of the administrator.
fn token_arguments(namespace: &str, store: &str) -> String {
    let audience = format!("--audience=reckon://{namespace}/{store}");
    format!("--namespace {namespace} create token {store}-admin {audience} {TOKEN_DURATION}")
}

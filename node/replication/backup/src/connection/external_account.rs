//! Google credentials of the type `external_account` (<https://google.aip.dev/auth/4117>), which `object_store` does not
//! read. The token of another identity provider is exchanged for one of Google. Only tokens in files are supported.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use object_store::client::{HttpClient, HttpConnector as _, HttpRequest};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{ClientOptions, CredentialProvider};
use reckon_api::text;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Duration, Instant};
use url::{Url, form_urlencoded};

use super::timeouts::TimedConnector;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
/// The default lifetime of the token of a service account.
const LIFETIME_SECONDS: u64 = 3_600;

type Cause = Box<dyn Error + Send + Sync>;

#[derive(Debug)]
pub(super) struct ExternalAccount {
    file: AccountFile,
    client: HttpClient,
    /// The last token, and when to replace it.
    token: Mutex<Option<(Arc<GcpCredential>, Instant)>>,
}

#[derive(Debug, Deserialize)]
struct AccountFile {
    audience: String,
    subject_token_type: String,
    token_url: String,
    service_account_impersonation_url: Option<String>,
    credential_source: TokenFile,
}

#[derive(Debug, Deserialize)]
struct TokenFile {
    file: PathBuf,
    #[serde(default)]
    format: Value,
}

impl ExternalAccount {
    /// `None`: the builder has credentials of another type, or none.
    pub fn find(
        builder: &GoogleCloudStorageBuilder,
        options: &ClientOptions,
    ) -> object_store::Result<Option<Self>> {
        use GoogleConfigKey::{
            ApplicationCredentials, BearerToken, ServiceAccount, ServiceAccountKey,
        };
        let preferred = [ServiceAccount, ServiceAccountKey, BearerToken];
        if preferred.iter().any(|key| builder.get_config_value(key).is_some()) {
            return Ok(None);
        }
        // The builder reports a file that cannot be read.
        let file = (builder.get_config_value(&ApplicationCredentials))
            .and_then(|path| serde_json::from_slice::<Value>(&text::read_file(path).ok()?).ok());
        let Some(file) = file.filter(|file| file["type"] == "external_account") else {
            return Ok(None);
        };
        if file["credential_source"]["file"].is_null() {
            return Err(failed("`credential_source` must name a `file` with the token".into()));
        }
        let file = serde_json::from_value(file).map_err(|error| failed(error.into()))?;
        Ok(Some(Self { file, client: TimedConnector.connect(options)?, token: Mutex::default() }))
    }

    /// Returns a token of Google, and its lifetime in seconds.
    async fn exchange_token(&self) -> Result<(String, u64), Cause> {
        let subject_token = self.file.credential_source.read().await?;
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange")
            .append_pair("requested_token_type", "urn:ietf:params:oauth:token-type:access_token")
            .append_pair("audience", &self.file.audience)
            .append_pair("scope", SCOPE)
            .append_pair("subject_token_type", &self.file.subject_token_type)
            .append_pair("subject_token", &subject_token)
            .finish();
        let request = http::Request::post(Url::parse(&self.file.token_url)?.as_str())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let answer = self.send(request.body(form.into())?).await?;
        let token = token_in(&answer, "access_token")?;
        let Some(url) = &self.file.service_account_impersonation_url else {
            return Ok((token, answer["expires_in"].as_u64().unwrap_or_default()));
        };
        let request = http::Request::post(Url::parse(url)?.as_str())
            .header(CONTENT_TYPE, "application/json")
            .header(AUTHORIZATION, format!("Bearer {token}"));
        let answer = self.send(request.body(json!({"scope": [SCOPE]}).to_string().into())?).await?;
        Ok((token_in(&answer, "accessToken")?, LIFETIME_SECONDS))
    }

    async fn send(&self, request: HttpRequest) -> Result<Value, Cause> {
        let url = request.uri().clone();
        let (head, body) = self.client.execute(request).await?.into_parts();
        let answer: Value = serde_json::from_slice(&body.bytes().await?).unwrap_or_default();
        if head.status.is_success() {
            return Ok(answer);
        }
        let why = answer["error_description"].as_str().or(answer["error"]["message"].as_str());
        Err(format!("{url} answered {}: {}", head.status, why.unwrap_or_default()).into())
    }
}

#[async_trait]
impl CredentialProvider for ExternalAccount {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        let mut last = self.token.lock().await;
        if let Some((token, _)) = last.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Ok(Arc::clone(token));
        }
        let (bearer, seconds) = self.exchange_token().await.map_err(failed)?;
        let until = Instant::now() + Duration::from_secs(seconds.min(LIFETIME_SECONDS) / 2);
        Ok(Arc::clone(&last.insert((Arc::new(GcpCredential { bearer }), until)).0))
    }
}

impl TokenFile {
    async fn read(&self) -> Result<String, Cause> {
        let file = self.file.clone();
        let reading = move || std::fs::File::open(file).and_then(text::read);
        let contents = tokio::task::spawn_blocking(reading).await?;
        let contents = contents.map_err(|error| format!("{}: {error}", self.file.display()))?;
        match self.format["subject_token_field_name"].as_str() {
            Some(field) if self.format["type"] == "json" => {
                token_in(&serde_json::from_str(&contents)?, field)
            }
            _ => Ok(text::trimmed(&contents).to_owned()),
        }
    }
}

fn token_in(object: &Value, field: &str) -> Result<String, Cause> {
    Ok(object[field]
        .as_str()
        .ok_or_else(|| format!("the field `{field}` has no token"))?
        .to_owned())
}

fn failed(source: Cause) -> object_store::Error {
    object_store::Error::Generic { store: "Google external account", source }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::post;
    use http::{HeaderMap, StatusCode};

    use super::*;
    use crate::connection::configure_google;

    async fn exchange(form: String) -> (StatusCode, &'static str) {
        if form.contains("&audience=pool&") && form.ends_with("&subject_token=own") {
            return (StatusCode::OK, r#"{"access_token": "federated", "expires_in": 3600}"#);
        }
        (StatusCode::BAD_REQUEST, r#"{"error_description": "unknown subject"}"#)
    }

    async fn impersonate(headers: HeaderMap) -> &'static str {
        assert_eq!(headers[AUTHORIZATION], "Bearer federated");
        r#"{"accessToken": "impersonated"}"#
    }

    #[tokio::test]
    async fn external_account_exchanges_token_from_file() {
        reckon_api::connect::tls::install_provider();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().route("/", post(exchange)).route("/as", post(impersonate));
        tokio::spawn(async move { axum::serve(listener, router).await });
        let folder = tempfile::tempdir().unwrap();
        let [account, file] = ["account", "token"].map(|name| folder.path().join(name));
        let variables = [
            ("GOOGLE_APPLICATION_CREDENTIALS".into(), account.clone().into()),
            ("GOOGLE_ALLOW_HTTP".into(), "true".into()),
        ];
        let format = json!({"type": "json", "subject_token_field_name": "id"});
        for (token, source, impersonation, expected) in [
            ("own\n", json!({"file": file}), None, "federated"),
            (r#"{"id": "own"}"#, json!({"file": file, "format": format}), None, "federated"),
            ("own", json!({"file": file}), Some(format!("{server}/as")), "impersonated"),
            ("other", json!({"file": file}), None, "unknown subject"),
            ("own", json!({"executable": {}}), None, "must name a `file`"),
        ] {
            let contents = json!({
                "type": "external_account", "audience": "pool", "subject_token_type": "jwt", "token_url": server,
                "service_account_impersonation_url": impersonation, "credential_source": source,
            });
            std::fs::write(&account, contents.to_string()).unwrap();
            std::fs::write(&file, token).unwrap();
            let signing_in = async {
                let store = configure_google(&"gs://b".parse().unwrap(), &variables)?.build()?;
                store.credentials().get_credential().await?;
                // The second request uses the same token.
                std::fs::remove_file(&file).unwrap();
                store.credentials().get_credential().await
            };
            let found =
                signing_in.await.map_or_else(|error| error.to_string(), |it| it.bearer.clone());
            assert!(found.contains(expected), "{found}");
        }
    }
}

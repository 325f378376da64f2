//! Decrypts master keys with AWS KMS. The credentials are found like those for backups in S3.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsAuthorizer};
use object_store::client::{HttpConnector as _, HttpRequestBody};
use object_store::{ClientConfigKey, ClientOptions};
use reckon_api::text;
use reckon_backup::{LoopbackConnector, aws_endpoint};
use reckon_base::limits;
use serde_json::{Value, json};
use url::Url;

/// The environment variables whose names start with `AWS_`. They contain credentials.
#[derive(Default)]
pub(super) struct Kms(BTreeMap<String, String>);

/// Why a master key was not decrypted.
#[derive(Debug, thiserror::Error)]
pub(super) enum KmsError {
    #[error("AWS KMS needs a valid value in the variable {0}")]
    Variable(&'static str),
    /// Without its cause: a failed request for credentials has a token in its URL.
    #[error("no credentials for AWS KMS were found")]
    Credentials,
    #[error("AWS KMS cannot be reached: {0}")]
    Unreachable(String),
    #[error("AWS KMS returned no key: status {status}, error {kind:?}, message {message:?}")]
    Refused { status: u16, kind: String, message: String },
}

const ENDPOINT: &str = "AWS_ENDPOINT_URL_KMS";

impl Kms {
    pub fn from_environment() -> Self {
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            let name = name.into_string().ok().filter(|name| name.starts_with("AWS_"))?;
            Some((name, text::trimmed(value.to_str()?).to_owned()))
        });
        Self(variables.collect())
    }

    pub async fn decrypt(&self, ciphertext: &[u8]) -> Result<Vec<u8>, KmsError> {
        let answer = tokio::time::timeout(limits::KMS_TIMEOUT, self.call(ciphertext)).await;
        answer.map_err(not_reached)?
    }

    async fn call(&self, ciphertext: &[u8]) -> Result<Vec<u8>, KmsError> {
        let region = self.0.get("AWS_REGION").or_else(|| self.0.get("AWS_DEFAULT_REGION"));
        let region = region.ok_or(KmsError::Variable("AWS_REGION"))?;
        let url_of = |service: &str| aws_endpoint(service, region);
        let endpoint = self.0.get(ENDPOINT).cloned().unwrap_or_else(|| url_of("kms"));
        let endpoint = Url::parse(&endpoint).ok().filter(Url::has_host);
        let body = json!({"CiphertextBlob": STANDARD.encode(ciphertext)}).to_string();
        let mut request =
            http::Request::post(endpoint.ok_or(KmsError::Variable(ENDPOINT))?.as_str())
                .header("content-type", "application/x-amz-json-1.1")
                .header("x-amz-target", "TrentService.Decrypt")
                .body(HttpRequestBody::from(body))
                .map_err(|_invalid| KmsError::Variable(ENDPOINT))?;

        reckon_api::connect::tls::install_provider();
        // The crate's own resolver uses the system's, which a static binary does not have.
        let mut options =
            ClientOptions::new().with_config(ClientConfigKey::RandomizeAddresses, "false");
        // The crate finds credentials only for a bucket. No request is sent to this one.
        let mut builder = AmazonS3Builder::new().with_bucket_name("unused");
        builder = builder.with_config(AmazonS3ConfigKey::StsEndpoint, url_of("sts"));
        for (name, value) in &self.0 {
            match name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>() {
                Ok(AmazonS3ConfigKey::Client(key)) => options = options.with_config(key, value),
                Ok(AmazonS3ConfigKey::S3Express) | Err(_) => {}
                Ok(key) => builder = builder.with_config(key, value),
            }
        }
        let client = LoopbackConnector.connect(&options).map_err(not_reached)?;
        let bucket = builder
            .with_http_connector(LoopbackConnector)
            .with_client_options(options)
            .build()
            .map_err(not_reached)?;
        let credential = bucket.credentials().get_credential().await;
        let credential = credential.map_err(|_cause| KmsError::Credentials)?;
        AwsAuthorizer::new(&credential, "kms", region)
            .try_authorize(&mut request, None)
            .map_err(not_reached)?;

        let response = client.execute(request).await.map_err(not_reached)?;
        let status = response.status().as_u16();
        let body = response.into_body().bytes().await.map_err(not_reached)?;
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let key = answer["Plaintext"].as_str().and_then(|key| STANDARD.decode(key).ok());
        let kind = answer["__type"].as_str().unwrap_or_default().to_owned();
        let message = answer["message"].as_str().or(answer["Message"].as_str());
        key.ok_or(KmsError::Refused { status, kind, message: message.unwrap_or_default().into() })
    }
}

fn not_reached(error: impl std::fmt::Display) -> KmsError {
    KmsError::Unreachable(error.to_string())
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::post;
    use http::{HeaderMap, StatusCode};

    use super::*;

    fn answer(headers: &HeaderMap, body: &str) -> (StatusCode, String) {
        assert_eq!(headers["x-amz-target"], "TrentService.Decrypt");
        let signature = headers["authorization"].to_str().unwrap();
        assert!(signature.starts_with("AWS4-HMAC-SHA256 Credential=tester/"), "{signature}");
        assert!(signature.contains("/eu-west-1/kms/aws4_request"), "{signature}");
        if body.contains(&STANDARD.encode("known")) {
            return (StatusCode::OK, json!({"Plaintext": STANDARD.encode([7_u8; 32])}).to_string());
        }
        let refusal = json!({"__type": "DisabledException", "message": "key is disabled"});
        (StatusCode::BAD_REQUEST, refusal.to_string())
    }

    #[tokio::test]
    async fn signed_request_returns_key_or_refusal() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let handler = |headers: HeaderMap, body: String| async move { answer(&headers, &body) };
        let router = Router::new().route("/", post(handler));
        tokio::spawn(async move { axum::serve(listener, router).await });
        let variables = [
            (ENDPOINT, endpoint.as_str()),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ACCESS_KEY_ID", "tester"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
        ];
        let kms = Kms(variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        assert_eq!(kms.call(b"known").await.unwrap(), [7_u8; 32]);
        let refused = kms.call(b"other").await.unwrap_err().to_string();
        assert!(refused.contains("DisabledException") && refused.contains("key is disabled"));
    }
}

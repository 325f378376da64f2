//! The connections to a collector. They resolve names without libc, and run on a runtime of their own: the library blocks
//! its thread on them, and a busy runtime of the program would delay or deadlock that.

use std::error::Error;
use std::sync::OnceLock;

use bytes::Bytes;
use http::{Request, Response};
use opentelemetry_http::{HttpClient, HttpError};
use reckon_api::connect::Connector;
use reckon_api::connect::tls::Tls;
use tokio::runtime::{Builder, Runtime};
use tonic::transport::{Channel, Endpoint};

use crate::destination::Destination;

fn runtime() -> Result<&'static Runtime, Box<dyn Error>> {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    if let Some(runtime) = RUNTIME.get() {
        return Ok(runtime);
    }
    let mut builder = Builder::new_multi_thread();
    let built = builder.worker_threads(1).thread_name("telemetry").enable_all().build()?;
    Ok(RUNTIME.get_or_init(|| built))
}

/// A client for `http/protobuf`.
#[derive(Debug)]
pub struct Http {
    client: reqwest::Client,
    runtime: &'static Runtime,
}

#[tonic::async_trait]
impl HttpClient for Http {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let client = self.client.clone();
        self.runtime.spawn(async move { client.send_bytes(request).await }).await?
    }
}

impl Destination {
    fn has_tls(&self) -> bool {
        self.url.scheme_str() == Some("https")
    }

    pub fn http_client(&self) -> Result<Http, Box<dyn Error>> {
        reckon_api::connect::tls::install_provider();
        let mut builder =
            reqwest::Client::builder().timeout(self.timeout).default_headers(self.headers.clone());
        if self.url.host().is_some_and(reckon_api::connect::is_loopback) {
            builder = builder.no_proxy();
        }
        if !self.has_tls() {
            // The system may have no certificates.
            builder = builder.tls_certs_only([]);
        } else if let Some(file) = &self.authorities {
            let pem =
                reckon_api::text::read_file(file).map_err(|error| format!("{file}: {error}"))?;
            builder = builder.tls_certs_only(reqwest::Certificate::from_pem_bundle(&pem)?);
        }
        Ok(Http { client: builder.build()?, runtime: runtime()? })
    }

    pub fn channel(&self) -> Result<Channel, Box<dyn Error>> {
        let _within = runtime()?.enter();
        let port = self.url.port_u16().unwrap_or(if self.has_tls() { 443 } else { 80 });
        let address = format!("http://{}:{port}", self.url.host().unwrap_or_default());
        let endpoint = Endpoint::from_shared(address)?.timeout(self.timeout);
        if !self.has_tls() {
            return Ok(reckon_api::connect::direct(&endpoint, Connector::default()));
        }
        let tls = self.authorities.as_ref().map_or_else(|| Ok(Tls::system()), Tls::from_file)?;
        Ok(tls.channel(&endpoint.origin(self.url.clone()), Connector::default()))
    }
}

//! Sends requests for loopback addresses directly. The HTTP client would send them to the proxy in `http_proxy`.

use std::sync::OnceLock;

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use reckon_api::connect::is_loopback;

/// Like [`ReqwestConnector`], without a proxy for loopback.
#[derive(Debug)]
pub struct LoopbackConnector;

impl HttpConnector for LoopbackConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let usual = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(Clients { usual, direct: OnceLock::new(), options: options.clone() }))
    }
}

#[derive(Debug)]
struct Clients {
    usual: HttpClient,
    direct: OnceLock<HttpClient>,
    options: ClientOptions,
}

impl Clients {
    fn direct(&self) -> object_store::Result<&HttpClient> {
        if let Some(client) = self.direct.get() {
            return Ok(client);
        }
        // Only an explicit proxy replaces those of the environment. This one applies to no host.
        let options = self.options.clone().with_proxy_url("http://localhost");
        let options = options.with_proxy_excludes("localhost,127.0.0.0/8,::1");
        let client = ReqwestConnector::default().connect(&options)?;
        Ok(self.direct.get_or_init(|| client))
    }
}

#[async_trait]
impl HttpService for Clients {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if !request.uri().host().is_some_and(is_loopback) {
            return self.usual.execute(request).await;
        }
        let direct =
            self.direct().map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?;
        direct.execute(request).await
    }
}

//! The proxy for many stores. It accepts TLS, and has no credentials of its own.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use http::{Request, Response};
use parking_lot::Mutex;
use reckon_api::Reason;
use reckon_api::connect::tls::TlsError;
use reckon_api::proxy::STORE_HEADER;
use reckon_api::v1::registry_server::RegistryServer;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tower::ServiceExt as _;

use crate::answer::TokenOwner;
use crate::certificate;
use crate::directory::{Directory, Listed};
use crate::link::Link;
use crate::registry::Registry;
use crate::server::{Proxy, serve};

/// The options of a gateway, with and without Kubernetes.
#[derive(Debug, Clone, clap::Args)]
pub struct GatewayOptions {
    /// The address on which to accept clients.
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "[::]:7430")]
    listen: SocketAddr,
    /// The certificate of the gateway with its chain, as PEM. The file may be replaced at any time.
    #[arg(long, value_name = "FILE")]
    serve_certificate: PathBuf,
    /// The private key of that certificate, as PEM. Default: the key in the certificate's file.
    #[arg(long, value_name = "FILE")]
    serve_key: Option<PathBuf>,
    /// A call to the host STORE.DOMAIN goes to that store. Can be repeated.
    #[arg(long = "domain", value_name = "DOMAIN", value_parser = host_suffix)]
    domains: Vec<String>,
}

/// Why a gateway cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Certificate(#[from] TlsError),
    #[error("the gateway cannot listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
}

/// Passes each call to the store that it names.
#[derive(Debug)]
pub struct Gateway {
    directory: Directory,
    /// Each with a leading dot.
    suffixes: Vec<String>,
    /// The registry, and the health of the gateway.
    own_services: Routes,
}

impl Gateway {
    /// Serves the stores of a directory until `stop` completes.
    pub async fn run(
        options: GatewayOptions,
        directory: Directory,
        stop: impl Future<Output = ()>,
    ) -> Result<(), StartError> {
        let GatewayOptions { listen: address, serve_certificate, serve_key, domains } = options;
        let key = serve_key.unwrap_or_else(|| serve_certificate.clone());
        let tls = certificate::acceptor(serve_certificate, key)?;
        let listener =
            reckon_api::listen(address).map_err(|source| StartError::Listen { address, source })?;
        let (_reporter, health) = tonic_health::server::health_reporter();
        let registry = RegistryServer::new(Registry::new(directory.clone()));
        let own_services = Routes::new(registry).add_service(health).prepare();
        let gateway = Self { directory, suffixes: domains, own_services };
        tracing::info!(%address, "the gateway has started");
        serve(gateway, &[listener], Some(tls), stop).await;
        Ok(())
    }

    /// The store that the header names, or else the host. `None`: the call names no store.
    fn select<B>(&self, request: &Request<B>) -> Option<Result<Arc<Listed>, Status>> {
        if let Some(name) = request.headers().get(STORE_HEADER) {
            return Some(self.directory.find(&String::from_utf8_lossy(name.as_bytes())));
        }
        let host = request.uri().host()?.trim_end_matches('.').to_ascii_lowercase();
        // With the domains `example.com` and `events.example.com`, the longer one applies.
        let names = self.suffixes.iter().filter_map(|suffix| host.strip_suffix(suffix));
        Some(self.directory.find(names.min_by_key(|name| name.len())?))
    }
}

impl Proxy for Gateway {
    type Links = Mutex<HashMap<String, Arc<Link>>>;

    async fn answer(&self, links: &Self::Links, request: Request<Body>) -> Response<Body> {
        let (path, selected) = (request.uri().path(), self.select(&request));
        if path.starts_with("/reckon.v1.Registry/")
            || (selected.is_none() && path.starts_with("/grpc.health.v1."))
        {
            let Ok(response) = self.own_services.clone().oneshot(request).await;
            return response;
        }
        match selected.unwrap_or_else(|| Err(no_store())).and_then(|store| own_link(links, &store))
        {
            Ok(link) => link.pass(request, TokenOwner::Caller).await,
            Err(refusal) => refusal.into_http(),
        }
    }
}

fn host_suffix(domain: &str) -> Result<String, &'static str> {
    let domain = domain.trim_matches(['*', '.']).to_ascii_lowercase();
    let is_name = !domain.is_empty()
        && domain.bytes().all(|it| it.is_ascii_alphanumeric() || b"-.".contains(&it));
    is_name
        .then(|| format!(".{domain}"))
        .ok_or("expected a DNS name without scheme and port, such as events.example.com")
}

/// The link of one client to a store. It is replaced when the access to the store has changed.
fn own_link(
    links: &Mutex<HashMap<String, Arc<Link>>>,
    store: &Listed,
) -> Result<Arc<Link>, Status> {
    let target = store.link.as_ref().map_err(Status::clone)?.target();
    let mut links = links.lock();
    if let Some(link) = links.get(target.name()).filter(|link| Arc::ptr_eq(link.target(), target)) {
        return Ok(Arc::clone(link));
    }
    let link = Link::new(Arc::clone(target));
    links.insert(target.name().to_owned(), Arc::clone(&link));
    Ok(link)
}

fn no_store() -> Status {
    Reason::StoreNotFound.plain(format!(
        "this is a gateway, and the call names no store: send the header `{STORE_HEADER}`, or use --gateway-store"
    ))
}

#[cfg(test)]
mod tests {
    use reckon_api::v1;

    use super::*;
    use crate::directory::Entry;

    #[test]
    fn header_or_host_selects_only_listed_stores() {
        let directory = Directory::default();
        directory.replace(["orders.shop", "carts.shop"].map(|name| Entry {
            known: v1::Store { name: name.to_owned(), ..v1::Store::default() },
            access: Err(no_store()),
            audience: None,
            is_open: false,
        }));
        let suffixes = [".example.com", ".events.example.com"].map(str::to_owned).into();
        let gateway = Gateway { directory, suffixes, own_services: Routes::default() };
        for (host, header, expected) in [
            ("Orders.shop.events.example.com.:443", None, Some("orders.shop")),
            ("orders.shop.example.com", Some("carts.shop"), Some("carts.shop")),
            ("orders.shop.example.com", Some("10.0.0.1:7430"), Some("refused")),
            ("other.example.com", None, Some("refused")),
            ("orders.shop.svc", None, None),
        ] {
            let mut request = Request::get(format!("https://{host}/a")).body(()).unwrap();
            request.headers_mut().extend(header.map(|it| {
                (STORE_HEADER.parse::<http::HeaderName>().unwrap(), it.parse().unwrap())
            }));
            let selected = gateway.select(&request);
            let name = selected
                .as_ref()
                .map(|it| it.as_ref().map_or("refused", |it| &it.entry.known.name));
            assert_eq!(name, expected, "{host}");
        }
    }
}

//! The proxy for one store. It accepts plain text on loopback, and adds TLS and a token.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, OnceLock};

use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Response};
use reckon_api::Reason;
use reckon_api::client::Credentials;
use reckon_api::proxy::STORE_HEADER;
use tokio::net::TcpListener;
use tonic::Status;
use tonic::body::Body;

use crate::BINARY_TOKEN_HEADER;
use crate::answer::TokenOwner;
use crate::link::Link;
use crate::server::{Proxy, serve};
use crate::target::{Target, unreachable};

const BASIC: &[u8] = b"basic ";

/// The store of a sidecar.
#[derive(Debug, Clone)]
pub struct Upstream {
    pub target: Arc<Target>,
    /// The token for calls that have none, and the name of the store if the target is a gateway.
    pub credentials: Credentials,
}

/// A sidecar that listens, but does not serve yet.
#[derive(Debug)]
pub struct Sidecar {
    listeners: Vec<TcpListener>,
}

impl Sidecar {
    /// Listens on loopback only, because each caller gets the rights of the token.
    pub fn listen(port: u16) -> io::Result<Self> {
        let mut listeners = vec![reckon_api::listen((Ipv4Addr::LOCALHOST, port).into())?];
        match reckon_api::listen((Ipv6Addr::LOCALHOST, port).into()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            // The system may lack IPv6.
            other => listeners.extend(other.ok()),
        }
        Ok(Self { listeners })
    }

    /// Also listens on another port of loopback.
    pub fn add_port(&mut self, port: u16) -> io::Result<()> {
        self.listeners.extend(Self::listen(port)?.listeners);
        Ok(())
    }

    /// Serves until `stop` completes. Until `open` succeeds, each call tries it, and is refused with its error.
    pub async fn run<O>(self, store: &str, open: O, stop: impl Future<Output = ()>)
    where
        O: Fn() -> Result<Upstream, String> + Send + Sync + 'static,
    {
        let forwarder = Forwarder { store: store.to_owned(), open, upstream: OnceLock::new() };
        serve(forwarder, &self.listeners, None, stop).await;
    }
}

struct Forwarder<O> {
    store: String,
    open: O,
    upstream: OnceLock<Upstream>,
}

impl<O: Fn() -> Result<Upstream, String>> Forwarder<O> {
    async fn authenticate(
        &self,
        request: &mut Request<Body>,
    ) -> Result<(&Upstream, TokenOwner), Status> {
        let upstream = if let Some(upstream) = self.upstream.get() {
            upstream
        } else {
            let opened = (self.open)().map_err(|cause| unreachable(&self.store, &cause))?;
            self.upstream.get_or_init(|| opened)
        };
        let headers = request.headers_mut();
        if let Some(name) = upstream.credentials.gateway_store()
            && headers.insert(STORE_HEADER, name.clone()).is_some_and(|named| named != name)
        {
            let message = format!(
                "the header `{STORE_HEADER}` names another store than that of this sidecar"
            );
            return Err(Reason::StoreNotFound.plain(message));
        }
        // Some clients of KurrentDB send a password also without TLS, where a node would ignore it.
        let is_basic = |value: &HeaderValue| {
            value.as_bytes().get(..BASIC.len()).is_some_and(|it| it.eq_ignore_ascii_case(BASIC))
        };
        if headers.get(AUTHORIZATION).is_some_and(is_basic) {
            headers.remove(AUTHORIZATION);
        }
        let has_token =
            headers.contains_key(AUTHORIZATION) || headers.contains_key(BINARY_TOKEN_HEADER);
        let token = upstream.credentials.token().filter(|_| !has_token);
        let owner = if has_token { TokenOwner::Caller } else { TokenOwner::Sidecar };
        let Some(token) = token else { return Ok((upstream, owner)) };
        let header =
            token.header().await.map_err(|error| unreachable(&self.store, &error.to_string()))?;
        request.headers_mut().insert(AUTHORIZATION, header);
        Ok((upstream, owner))
    }
}

impl<O: Fn() -> Result<Upstream, String> + Send + Sync + 'static> Proxy for Forwarder<O> {
    type Links = OnceLock<Arc<Link>>;

    async fn answer(&self, link: &Self::Links, mut request: Request<Body>) -> Response<Body> {
        match self.authenticate(&mut request).await {
            Ok((upstream, owner)) => {
                link.get_or_init(|| Link::new(Arc::clone(&upstream.target)))
                    .pass(request, owner)
                    .await
            }
            Err(refusal) => refusal.into_http(),
        }
    }
}

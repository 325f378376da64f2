//! Opens the connections from a node with a security folder to other members.
//!
//! A channel keeps the transport with which it was created. When new files need another transport, the old one is
//! retired: its users create new channels, and its connections close after their last call.

use std::io;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use reckon_api::connect::{self, Connector, Stream, Tunnel};
use reckon_base::environment::{Dial, Tcp, connector};
use reckon_base::limits;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::Service as _;

use super::Security;
use super::socket::{Socket, buffer};
use super::trust::{Trust, provider};

/// How a node connects to members. The default is plain text. Clones are the same transport.
#[derive(Debug, Clone, Default)]
pub(super) struct Transport {
    tls: Option<(Arc<Trust>, Arc<ClientConfig>)>,
    retired: CancellationToken,
    /// Counts the channels and the open connections.
    users: TaskTracker,
}

impl Transport {
    pub fn with_tls(trust: &Arc<Trust>, key: &Arc<CertifiedKey>) -> Self {
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("ring supports TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::<Trust>::clone(trust))
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(key))));
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::disabled();
        Self { tls: Some((Arc::clone(trust), Arc::new(config))), ..Self::default() }
    }

    /// Retires this transport unless `next` is the same, and waits until its last connection is closed.
    pub async fn retire_for(&self, next: &Self) {
        if !TaskTracker::ptr_eq(&self.users, &next.users) {
            self.retired.cancel();
            self.users.close();
            self.users.wait().await;
        }
    }
}

impl Dial for Security {
    fn dial(&self, endpoint: Endpoint) -> Channel {
        let Some(loaded) = self.current() else { return Tcp.dial(endpoint) };
        let Transport { tls, users, .. } = &loaded.transport;
        let opener = Opener { connector: connector(), tls: tls.clone(), usage: users.token() };
        connect::through(&endpoint, Arc::new(opener), limits::PEER_TLS_CONNECT_TIMEOUT)
    }

    fn reach(&self, address: &str) -> BoxFuture<'static, io::Result<()>> {
        Tcp.reach(address)
    }

    fn retirement(&self) -> Option<CancellationToken> {
        Some(self.current()?.transport.retired.clone())
    }
}

/// Opens the connections of one channel.
#[derive(Debug, Clone)]
struct Opener {
    connector: Connector,
    tls: Option<(Arc<Trust>, Arc<ClientConfig>)>,
    usage: TaskTrackerToken,
}

impl Opener {
    async fn connect(mut self, host: String, port: u16) -> io::Result<Box<dyn Stream>> {
        let uri = format!("http://{host}:{port}").parse::<Uri>().map_err(io::Error::other)?;
        let plain = self.connector.call(uri).await.map_err(io::Error::other)?.into_inner();
        let stream: Box<dyn Stream> = if let Some((trust, config)) = self.tls {
            let name = trust.server_name(&host);
            let secured = TlsConnector::from(config).connect(name, buffer(plain)).await?;
            Box::new(secured)
        } else {
            Box::new(plain)
        };
        let counted: Box<dyn Stream> =
            Box::new(limits::PEER_KEEP_ALIVE.client(Socket::new(stream, self.usage, None)));
        Ok(counted)
    }
}

impl Tunnel for Opener {
    fn open(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        self.clone().connect(host.to_owned(), port).boxed()
    }
}

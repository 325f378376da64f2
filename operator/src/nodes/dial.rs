//! Opens connections to nodes. With TLS the operator expects the name of the pod, and shows a certificate that exists
//! only in its memory.

use std::io;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::{Api, Client};
use reckon_api::connect::tls::Tls;
use reckon_crds::pods;
use reckon_security::authority::{Authority, Usage};
use reckon_security::files::OPERATOR_NAME;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::Address;
use crate::validity::certificate_validity;

/// What the operator needs for TLS with the nodes of one store.
#[derive(Debug)]
pub struct Credentials {
    /// Signs the operator's certificate.
    pub signer: Authority,
    /// The authorities of the nodes, as PEM.
    pub trusted: String,
    /// The DNS domain of the store's pods.
    pub domain: String,
    /// The store may have nodes without TLS, so a failed handshake is followed by a plain connection.
    pub allows_plain: bool,
}

/// How connections to nodes are made.
#[derive(Clone)]
pub(super) enum Reach {
    Address { port: u16 },
    PortForward { client: Client, port: u16 },
}

/// A connection of any kind.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// A connection to a node.
pub(super) type Connection = Box<dyn Stream>;

impl Credentials {
    fn create_tls(&self) -> io::Result<Tls> {
        let validity = certificate_validity(Timestamp::now().as_second().unsigned_abs());
        let names = [OPERATOR_NAME.to_owned()];
        let issued = self.signer.issue("reckon-operator", &names, Usage::Client, validity);
        let pem = issued.map_err(io::Error::other)?.pem();
        Tls::new(self.trusted.as_bytes())
            .and_then(|tls| tls.with_certificate(pem.as_bytes()))
            .map_err(io::Error::other)
    }
}

impl Reach {
    /// Connects to a node; with TLS if its address has credentials.
    pub(super) async fn connect(self, address: Address) -> io::Result<Connection> {
        let stream = Box::pin(self.open(&address)).await?;
        let Some(credentials) = &address.credentials else { return Ok(stream) };
        let tls = credentials.create_tls()?;
        let host = format!("{}.{}", address.pod, credentials.domain);
        let error = match Box::pin(tls.handshake(&host, stream)).await {
            Ok(secured) => return Ok(Box::new(secured)),
            Err(error) => error,
        };
        if credentials.allows_plain { Box::pin(self.open(&address)).await } else { Err(error) }
    }

    async fn open(&self, address: &Address) -> io::Result<Connection> {
        let stream: Connection = match self {
            Self::Address { port } => {
                let stream = TcpStream::connect((address.ip, *port)).await?;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
            Self::PortForward { client, port } => {
                let all: Api<Pod> = Api::namespaced(client.clone(), &address.namespace);
                let stream = pods::forward(&all, &address.pod, *port).await?;
                Box::new(stream)
            }
        };
        Ok(stream)
    }
}

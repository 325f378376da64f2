//! The client's side of TLS, for applications, the command line, members and the operator.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{fmt, io};

use futures::TryFutureExt as _;
use http::Uri;
use http::uri::Scheme;
use hyper_util::rt::TokioIo;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tower::Service as _;

use super::verifier::EitherName;
use super::{Connector, Stream, Tunnel, open_tunnel};

#[expect(deprecated, reason = "ring has no post-quantum algorithms: see node/docs/decisions.md")]
static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));

static SYSTEM_AUTHORITIES: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// The algorithms of all TLS connections of Reckon.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::clone(&PROVIDER)
}

/// Makes [`provider`] the default of the process, unless it has one. Clients of HTTP need a default.
pub fn install_provider() {
    let _ = CryptoProvider::clone(&PROVIDER).install_default();
}

/// The authorities that a client trusts, and its own certificate. Cheap to clone.
#[derive(Clone)]
pub struct Tls {
    authorities: Authorities,
    certificate: Option<Arc<Certificate>>,
    server_name: Option<Arc<ServerName<'static>>>,
    /// A certificate for the host of the connection is accepted, as well as one for `server_name`.
    accepts_host: bool,
}

/// Why the settings of TLS cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// Certificates or a key cannot be read, or are invalid.
    #[error("{what} cannot be used: {problem}")]
    Unusable {
        /// The file, or the purpose of the data.
        what: String,
        /// Describes the problem. It never quotes the data.
        problem: String,
    },
    /// A certificate cannot be valid for this name.
    #[error("the server name `{name}` is not a DNS name or an IP address")]
    InvalidName {
        /// The invalid text.
        name: String,
    },
}

#[derive(Clone)]
enum Authorities {
    System,
    Fixed(Arc<RootCertStore>),
    File(Arc<Path>),
}

enum Certificate {
    Fixed(Arc<CertifiedKey>),
    Files { chain: PathBuf, key: PathBuf },
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

impl Tls {
    /// Trusts only these authorities: one or more certificates as PEM.
    pub fn new(authorities_pem: &[u8]) -> Result<Self, TlsError> {
        let roots = parse_authorities(authorities_pem, "the CA certificates")?;
        Ok(Self::trusting(Authorities::Fixed(roots)))
    }

    /// Trusts only the authorities in a PEM file. The file is read now, and again for each new connection.
    pub fn from_file(authorities: impl AsRef<Path>) -> Result<Self, TlsError> {
        let authorities = Authorities::File(Arc::from(authorities.as_ref()));
        authorities.load()?;
        Ok(Self::trusting(authorities))
    }

    /// Trusts the authorities of the operating system. They are read once, for the first connection.
    pub fn system() -> Self {
        Self::trusting(Authorities::System)
    }

    /// Presents a client certificate. The PEM text contains the private key and the chain.
    pub fn with_certificate(mut self, pem: &[u8]) -> Result<Self, TlsError> {
        let what = "the client certificate";
        let certified = certify(parse_certificates(pem, what)?, pem, what)?;
        self.certificate = Some(Arc::new(Certificate::Fixed(certified)));
        Ok(self)
    }

    /// Presents a client certificate from two PEM files, which may be the same file. They are read now, and again for
    /// each new connection.
    pub fn with_certificate_files(
        mut self,
        chain: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Result<Self, TlsError> {
        let certificate = Certificate::Files { chain: chain.into(), key: key.into() };
        certificate.load()?;
        self.certificate = Some(Arc::new(certificate));
        Ok(self)
    }

    /// Expects this name in the certificate of every server, instead of the host of the connection.
    pub fn with_server_name(mut self, name: &str) -> Result<Self, TlsError> {
        self.server_name = Some(Arc::new(parse_name(name)?));
        Ok(self)
    }

    /// Starts TLS on a connection to `host`. Has no timeout.
    pub async fn handshake<S>(&self, host: &str, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = match &self.server_name {
            Some(name) => ServerName::clone(name),
            None => parse_name(host).map_err(io::Error::other)?,
        };
        let connector = TlsConnector::from(self.config(host).map_err(io::Error::other)?);
        // The state of a handshake is large, and would enlarge the futures of all callers.
        let connecting = Box::pin(connector.connect(name, stream));
        connecting.await.map_err(|error| explain(&error))
    }

    /// Creates a channel that connects when it is first used, and after a connection is lost. The URI of the endpoint
    /// begins with `http://`. The timeout of the connector applies to connecting, and again to the handshake.
    pub fn channel(&self, endpoint: &Endpoint, mut connector: Connector) -> Channel {
        let timeout = connector.connect_timeout;
        self.channel_over(endpoint, timeout, move |uri| {
            connector.call(uri).map_ok(TokioIo::into_inner).map_err(io::Error::other)
        })
    }

    /// Like [`Tls::channel`], with connections through a tunnel.
    pub fn through(
        &self,
        endpoint: &Endpoint,
        tunnel: Arc<dyn Tunnel>,
        timeout: Duration,
    ) -> Channel {
        self.channel_over(endpoint, timeout, move |uri| open_tunnel(tunnel.as_ref(), uri, timeout))
    }

    /// The settings for a node that is not a configured endpoint. A node chooses its certificate by the requested name.
    /// So the client requests the configured host, and accepts a certificate for that host or for the node's own.
    pub(crate) fn for_other_nodes(&self, configured_host: &str) -> Self {
        if self.server_name.is_some() {
            return self.clone();
        }
        let server_name = parse_name(configured_host).ok().map(Arc::new);
        Self { server_name, accepts_host: true, ..self.clone() }
    }

    fn trusting(authorities: Authorities) -> Self {
        Self { authorities, certificate: None, server_name: None, accepts_host: false }
    }

    fn channel_over<O, F, S>(&self, endpoint: &Endpoint, timeout: Duration, mut open: O) -> Channel
    where
        O: FnMut(Uri) -> F + Send + 'static,
        F: Future<Output = io::Result<S>> + Send + 'static,
        S: Stream + 'static,
    {
        let tls = self.clone();
        super::lazy_channel(&Self::with_https_origin(endpoint), move |uri: Uri| {
            let (tls, opening) = (tls.clone(), open(uri.clone()));
            async move {
                let secured = tls.handshake_within(&uri, opening.await?, timeout).await;
                secured.map(super::Coalesced::new)
            }
        })
    }

    pub(crate) fn with_https_origin(endpoint: &Endpoint) -> Endpoint {
        let mut parts = endpoint.uri().clone().into_parts();
        parts.scheme = Some(Scheme::HTTPS);
        endpoint.clone().origin(Uri::from_parts(parts).unwrap_or_else(|_| endpoint.uri().clone()))
    }

    pub(crate) async fn handshake_within(
        &self,
        uri: &Uri,
        stream: impl Stream + 'static,
        timeout: Duration,
    ) -> io::Result<Box<dyn Stream>> {
        let securing = self.handshake(uri.host().unwrap_or_default(), stream);
        let late = |_| {
            let message = format!("the TLS handshake took longer than {} ms", timeout.as_millis());
            io::Error::new(io::ErrorKind::TimedOut, message)
        };
        Ok(Box::new(tokio::time::timeout(timeout, securing).await.map_err(late)??))
    }

    fn config(&self, host: &str) -> Result<Arc<ClientConfig>, TlsError> {
        let roots = self.authorities.load()?;
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider())
            .build()
            .map_err(|error| unusable("the CA certificates", &error))?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions of TLS");
        let builder = if self.accepts_host {
            let either = EitherName { verifier, other_name: parse_name(host)? };
            builder.dangerous().with_custom_certificate_verifier(Arc::new(either))
        } else {
            builder.with_webpki_verifier(verifier)
        };
        let mut config = match &self.certificate {
            Some(certificate) => {
                let resolver = SingleCertAndKey::from(certificate.load()?);
                builder.with_client_cert_resolver(Arc::new(resolver))
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        // A resumed session would skip the check of certificates.
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }
}

impl Authorities {
    fn load(&self) -> Result<Arc<RootCertStore>, TlsError> {
        match self {
            Self::System if SYSTEM_AUTHORITIES.is_empty() => {
                Err(unusable("the CA certificates of the system", &"none are installed"))
            }
            Self::System => Ok(Arc::clone(&SYSTEM_AUTHORITIES)),
            Self::Fixed(roots) => Ok(Arc::clone(roots)),
            Self::File(path) => parse_authorities(&read(path)?, &path.to_string_lossy()),
        }
    }
}

impl Certificate {
    fn load(&self) -> Result<Arc<CertifiedKey>, TlsError> {
        match self {
            Self::Fixed(certified) => Ok(Arc::clone(certified)),
            Self::Files { chain, key } => read_certificate(chain, key),
        }
    }
}

/// Reads a certificate with its chain and its private key from two PEM files, which may be the same file.
pub fn read_certificate(chain: &Path, key: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
    let chain = parse_certificates(&read(chain)?, &chain.to_string_lossy())?;
    certify(chain, &read(key)?, &key.to_string_lossy())
}

fn unusable(what: &str, problem: &dyn fmt::Display) -> TlsError {
    TlsError::Unusable { what: what.to_owned(), problem: problem.to_string() }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    let saved =
        crate::text::read_file(path).map_err(|error| unusable(&path.to_string_lossy(), &error))?;
    Ok(crate::text::unmarked(&saved))
}

fn parse_name(name: &str) -> Result<ServerName<'static>, TlsError> {
    let bare = name.trim_start_matches('[').trim_end_matches([']', '.']);
    ServerName::try_from(bare.to_owned())
        .map_err(|_| TlsError::InvalidName { name: name.to_owned() })
}

fn parse_certificates(pem: &[u8], what: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    // Errors of the parser are left out, because they can quote a private key.
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let found = parsed.ok().filter(|certificates| !certificates.is_empty());
    found.ok_or_else(|| unusable(what, &"expected at least one certificate as valid PEM"))
}

fn parse_authorities(pem: &[u8], what: &str) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in parse_certificates(pem, what)? {
        roots.add(certificate).map_err(|error| unusable(what, &error))?;
    }
    Ok(Arc::new(roots))
}

fn certify(
    chain: Vec<CertificateDer<'static>>,
    key_pem: &[u8],
    what: &str,
) -> Result<Arc<CertifiedKey>, TlsError> {
    let key = PrivateKeyDer::from_pem_slice(key_pem)
        .map_err(|_| unusable(what, &"expected an unencrypted private key as valid PEM"))?;
    match CertifiedKey::from_der(chain, key, &PROVIDER) {
        Ok(certified) => Ok(Arc::new(certified)),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(unusable(what, &"the private key does not match the certificate"))
        }
        Err(error) => Err(unusable(what, &error)),
    }
}

/// Adds the likely cause to the error of a handshake.
fn explain(error: &io::Error) -> io::Error {
    let cause = match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) => "; the client does not trust the CA of the server's certificate",
        Some(rustls::Error::InvalidMessage(_)) | None => "; check that the server uses TLS",
        Some(_) => "",
    };
    io::Error::new(error.kind(), format!("the TLS handshake failed: {error}{cause}"))
}

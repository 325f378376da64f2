//! The certificate of a gateway. Its files may be replaced at any time.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use reckon_api::connect::tls::{TlsError, read_certificate};
use rustls::ServerConfig;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio_rustls::TlsAcceptor;

use crate::limits::RELOAD_INTERVAL;

/// Reads the files now, and again for later connections.
pub fn acceptor(chain: PathBuf, key: PathBuf) -> Result<TlsAcceptor, TlsError> {
    let loaded = Mutex::new((read_certificate(&chain, &key)?, Instant::now()));
    let mut config = ServerConfig::builder_with_provider(reckon_api::connect::tls::provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions of TLS")
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(Certificate { chain, key, loaded }));
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

#[derive(Debug)]
struct Certificate {
    chain: PathBuf,
    key: PathBuf,
    /// With the time at which the files were last read.
    loaded: Mutex<(Arc<CertifiedKey>, Instant)>,
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let (current, read_at) = &mut *self.loaded.lock();
        if read_at.elapsed() >= RELOAD_INTERVAL {
            *read_at = Instant::now();
            match read_certificate(&self.chain, &self.key) {
                Ok(renewed) => *current = renewed,
                Err(error) => tracing::warn!(%error, "the previous certificate stays in use"),
            }
        }
        Some(Arc::clone(current))
    }
}

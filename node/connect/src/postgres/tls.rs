//! TLS to the database, with the modes of libpq.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use reckon_api::connect::tls::read_certificate;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::url::read_text;
use crate::problem::{Cause, Problem};

#[derive(Debug, Default)]
pub struct TlsSettings {
    pub verification: Verification,
    /// `None`: those of the system.
    pub authorities: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

/// What is checked of the server's certificate. Each includes the previous one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verification {
    #[default]
    None,
    Chain,
    Name,
}

#[derive(Debug)]
struct Verifier {
    verification: Verification,
    trusted: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TlsSettings {
    /// Reads the files, so each connection has the current certificates.
    pub fn connector(&self) -> Result<MakeRustlsConnect, Problem> {
        let trusted = match &self.authorities {
            _ if self.verification == Verification::None => Vec::new(),
            Some(file) => read_authorities(file)?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let provider = reckon_api::connect::tls::provider();
        let algorithms = provider.signature_verification_algorithms;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier {
                verification: self.verification,
                trusted,
                algorithms,
            }));
        let mut config = match &self.certificate {
            None => builder.with_no_client_auth(),
            Some(chain) => {
                let own = read_certificate(chain, self.key.as_ref().unwrap_or(chain));
                let own = own.map_err(|error| Cause::InvalidSetting.with(error))?;
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
            }
        };
        // `sslnegotiation=direct` requires it.
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(MakeRustlsConnect::new(config))
    }
}

fn read_authorities(file: &Path) -> Result<Vec<CertificateDer<'static>>, Problem> {
    let pem = reckon_api::text::unmarked(read_text(file)?.as_bytes());
    let found = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>().ok();
    let invalid = || {
        Cause::InvalidSetting.with(format!("{} must contain certificates as PEM", file.display()))
    };
    found.filter(|it| !it.is_empty()).ok_or_else(invalid)
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // rustls refuses a self-signed certificate that is also a CA, which `openssl req -x509` creates.
        if self.verification >= Verification::Chain && !self.trusted.contains(own) {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(self.trusted.iter().cloned());
            let parsed = ParsedCertificate::try_from(own)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.verification == Verification::Name {
            verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, own, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, own, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

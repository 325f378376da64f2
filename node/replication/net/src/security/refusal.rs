//! Refuses client certificates after the handshake, so that each call gets the reason and is audited.
//!
//! In TLS 1.3 the client's handshake ends before the server has checked its certificate. Most clients then report an
//! alert as a closed connection.

use std::sync::Arc;

use reckon_api::Reason;
use reckon_security::certificate;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::Peer;

/// Checks only that a caller has the key of its certificate. `Trust::identify` must check the chain afterwards.
#[derive(Debug)]
pub(super) struct KeyOnly(pub Arc<dyn ClientCertVerifier>);

/// The peer for a chain that `Trust::identify` has refused.
pub(super) fn refused_peer(chain: &[CertificateDer<'_>], error: &Error) -> Peer {
    use CertificateError::{
        BadSignature, Expired, ExpiredContext, NotValidYet, NotValidYetContext, UnknownIssuer,
    };
    let (reason, cause) = match error {
        Error::InvalidCertificate(why @ (Expired | ExpiredContext { .. })) => {
            (Reason::Expired, format!("it has expired ({why})"))
        }
        Error::InvalidCertificate(why @ (NotValidYet | NotValidYetContext { .. })) => {
            (Reason::NotYetValid, format!("it is not valid yet ({why})"))
        }
        Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            (Reason::InvalidSignature, "the store does not trust its CA".to_owned())
        }
        other => (Reason::InvalidSignature, other.to_string()),
    };
    let described = chain.first().and_then(|leaf| certificate::describe_der(leaf).ok());
    let names = format!("{:.200}", described.map_or_default(|it| it.names).join(","));
    Peer::Refused(reason, format!("the client certificate {names:?} is refused: {cause}"))
}

impl ClientCertVerifier for KeyOnly {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

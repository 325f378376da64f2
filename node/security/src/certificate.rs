//! Reads and checks certificates and keys. No error contains a part of the input, which may be a key.

use std::net::IpAddr;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

use crate::authority::Validity;

/// The facts of one certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub validity: Validity,
    /// The alternative names, in their order: DNS names, IP addresses and URIs.
    pub names: Vec<String>,
}

/// Why a certificate or key cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    #[error("the text is not valid PEM")]
    Pem,
    #[error("the text contains no certificate in PEM form")]
    NoCertificate,
    #[error("a certificate is not valid X.509 version 3")]
    Invalid,
    #[error("the text contains no unencrypted private key in PEM form")]
    NoKey,
    #[error("the private key must be RSA of 2048 to 4096 bits, ECDSA P-256 or P-384, or Ed25519")]
    UnsupportedKey,
    #[error("the private key does not belong to the first certificate")]
    KeyMismatch,
}

/// Describes the first certificate of a PEM text, which may also contain a key.
pub fn describe(pem: impl AsRef<[u8]>) -> Result<Description, CertificateError> {
    describe_der(&read_all(pem)?[0])
}

/// Describes a certificate in DER form.
pub fn describe_der(der: &[u8]) -> Result<Description, CertificateError> {
    let certificate = parse(der)?;
    let seconds = |time: ASN1Time| u64::try_from(time.timestamp()).unwrap_or(0);
    let validity = Validity {
        not_before: seconds(certificate.validity().not_before),
        not_after: seconds(certificate.validity().not_after),
    };
    let extension =
        certificate.subject_alternative_name().map_err(|_| CertificateError::Invalid)?;
    let names = extension.iter().flat_map(|extension| &extension.value.general_names);
    let names = names.filter_map(format_name).collect();
    Ok(Description { validity, names })
}

/// Whether one of the authorities has signed the first certificate of `pem`. Ignores times. False for invalid input.
pub fn is_issued_by(pem: impl AsRef<[u8]>, authorities_pem: impl AsRef<[u8]>) -> bool {
    let (Ok(chain), Ok(authorities)) = (read_all(pem), read_all(authorities_pem)) else {
        return false;
    };
    let Ok(leaf) = parse(&chain[0]) else { return false };
    authorities.iter().filter_map(|der| parse(der).ok()).any(|authority| {
        leaf.issuer().as_raw() == authority.subject().as_raw()
            && leaf.verify_signature(Some(authority.public_key())).is_ok()
    })
}

/// Checks that a PEM text contains a private key and a chain whose first certificate belongs to it.
pub fn check_key(pem: impl AsRef<[u8]>) -> Result<(), CertificateError> {
    read_certified_key(pem).map(drop)
}

/// Reads a private key and its chain from one PEM text, and checks that they match.
pub fn read_certified_key(pem: impl AsRef<[u8]>) -> Result<CertifiedKey, CertificateError> {
    let pem = unmarked(pem.as_ref());
    let chain = read_all(&pem)?;
    let key = PrivateKeyDer::from_pem_slice(&pem).map_err(|_| CertificateError::NoKey)?;
    #[expect(
        deprecated,
        reason = "ring has no post-quantum algorithms: see node/docs/decisions.md"
    )]
    let provider = rustls::crypto::ring::default_provider();
    CertifiedKey::from_der(chain, key, &provider).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => CertificateError::KeyMismatch,
        rustls::Error::InvalidCertificate(_) => CertificateError::Invalid,
        _ => CertificateError::UnsupportedKey,
    })
}

/// Removes byte order marks. The parser would skip the section after a mark.
fn unmarked(pem: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(pem).replace('\u{feff}', "").into_bytes()
}

/// Reads all certificates of a PEM text. The result is never empty.
pub fn read_all(pem: impl AsRef<[u8]>) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let certificates = CertificateDer::pem_slice_iter(&unmarked(pem.as_ref()))
        .collect::<Result<Vec<_>, _>>()
        .map_err(|_| CertificateError::Pem)?;
    if certificates.is_empty() {
        return Err(CertificateError::NoCertificate);
    }
    for der in &certificates {
        parse(der)?;
    }
    Ok(certificates)
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    let parsed = x509_parser::parse_x509_certificate(der);
    parsed.map(|(_rest, certificate)| certificate).map_err(|_| CertificateError::Invalid)
}

/// Only a URI has a colon. So a name of one kind cannot pass for a name of the other, past an authority's constraints.
fn format_name(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(text) => (!text.contains(':')).then(|| text.to_owned()),
        GeneralName::URI(text) => text.contains(':').then(|| text.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}

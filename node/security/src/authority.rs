//! A certificate authority that issues the certificates of one store.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SanType,
};
use ring::digest::{SHA256, digest};
use rustls::pki_types::DnsName;
use time::OffsetDateTime;

use crate::certificate::{self, CertificateError};
use crate::files::hexadecimal;

/// The time in which a certificate is valid, in seconds since 1970 UTC. Includes both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    pub not_before: u64,
    pub not_after: u64,
}

/// The purpose of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    /// For both ends of a connection.
    Member,
    /// For the calling end only.
    Client,
}

/// A certificate authority with its private key.
#[derive(Clone)]
pub struct Authority {
    issuer: Arc<Issuer<'static, KeyPair>>,
    own: Issued,
    validity: Validity,
}

/// A private key and its certificate.
#[derive(Clone, PartialEq, Eq)]
pub struct Issued {
    pub key_pem: String,
    pub certificate_pem: String,
}

/// Why an authority or a certificate could not be created.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("the private key of an authority must be in PKCS #8 form")]
    KeyForm,
    #[error("`{0}` is not a DNS name, an IP address or a URI")]
    Name(String),
    #[error("the time {0} of a certificate must be before the year 10000")]
    Time(u64),
    #[error("the certificate cannot be created: {0}")]
    Signing(#[from] rcgen::Error),
}

impl Authority {
    /// Creates an authority with a new key.
    pub fn generate(name: &str, validity: Validity) -> Result<Self, AuthorityError> {
        Self::with_key(&generate_key()?, name, validity)
    }

    fn with_key(key: &KeyPair, name: &str, validity: Validity) -> Result<Self, AuthorityError> {
        let mut params = parameters(name, validity)?;
        // Some clients find an authority by its subject alone, so two authorities of one store must differ in it.
        let id = hexadecimal(&digest(&SHA256, key.public_key_raw()).as_ref()[..8]);
        params.distinguished_name.push(DnType::OrganizationalUnitName, id);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Self::from_pem(&params.self_signed(key)?.pem(), &key.serialize_pem())
    }

    /// Reads an authority, and checks that the key belongs to the certificate.
    pub fn from_pem(certificate_pem: &str, key_pem: &str) -> Result<Self, AuthorityError> {
        certificate::check_key(format!("{key_pem}\n{certificate_pem}"))?;
        let key = KeyPair::from_pem(key_pem).map_err(|_| AuthorityError::KeyForm)?;
        let chain = certificate::read_all(certificate_pem)?;
        Ok(Self {
            issuer: Arc::new(Issuer::from_ca_cert_der(&chain[0], key)?),
            own: Issued {
                key_pem: key_pem.to_owned(),
                certificate_pem: certificate_pem.to_owned(),
            },
            validity: certificate::describe_der(&chain[0])?.validity,
        })
    }

    pub fn certificate_pem(&self) -> &str {
        &self.own.certificate_pem
    }

    pub fn key_pem(&self) -> &str {
        &self.own.key_pem
    }

    pub fn validity(&self) -> Validity {
        self.validity
    }

    /// Issues a certificate with a new key. `names` are DNS names, IP addresses or URIs. A long common name is cut.
    pub fn issue(
        &self,
        common_name: &str,
        names: &[String],
        usage: Usage,
        validity: Validity,
    ) -> Result<Issued, AuthorityError> {
        let mut params = parameters(common_name, validity)?;
        for name in names {
            let parsed = parse_name(name).ok_or_else(|| AuthorityError::Name(name.clone()))?;
            params.subject_alt_names.push(parsed);
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if usage == Usage::Member {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let key = generate_key()?;
        let certificate_pem = params.signed_by(&key, &*self.issuer)?.pem();
        Ok(Issued { key_pem: key.serialize_pem(), certificate_pem })
    }
}

impl Issued {
    /// The key, then the certificate.
    pub fn pem(&self) -> String {
        format!("{}{}", self.key_pem, self.certificate_pem)
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority").field("validity", &self.validity).finish_non_exhaustive()
    }
}

impl fmt::Debug for Issued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issued").finish_non_exhaustive()
    }
}

/// The length of a common name that RFC 5280 permits, in characters.
const COMMON_NAME_LENGTH: usize = 64;

/// The default of `rcgen` is P-384, which makes each handshake several times as expensive.
fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

fn parameters(common_name: &str, validity: Validity) -> Result<CertificateParams, AuthorityError> {
    let common_name: String = common_name.chars().take(COMMON_NAME_LENGTH).collect();
    let mut params = CertificateParams::default();
    params.not_before = date(validity.not_before)?;
    params.not_after = date(validity.not_after)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    Ok(params)
}

fn date(seconds: u64) -> Result<OffsetDateTime, AuthorityError> {
    OffsetDateTime::from_unix_timestamp(i64::try_from(seconds).unwrap_or(i64::MAX))
        .map_err(|_| AuthorityError::Time(seconds))
}

fn parse_name(name: &str) -> Option<SanType> {
    if let Ok(address) = name.parse::<IpAddr>() {
        return Some(SanType::IpAddress(address));
    }
    if name.contains("://") {
        return name.try_into().ok().map(SanType::URI);
    }
    DnsName::try_from(name.strip_prefix("*.").unwrap_or(name)).ok()?;
    name.try_into().ok().map(SanType::DnsName)
}

#[cfg(test)]
mod tests {
    use x509_parser::certificate::X509Certificate;
    use x509_parser::extensions::ParsedExtension;
    use x509_parser::parse_x509_certificate;

    use super::*;
    use crate::certificate::{Description, check_key, describe, is_issued_by};

    const VALIDITY: Validity = Validity { not_before: 1_700_000_000, not_after: 2_700_000_000 };

    fn authority() -> Authority {
        Authority::generate("orders", VALIDITY).unwrap()
    }

    fn issue(authority: &Authority, name: &str) -> Result<Issued, AuthorityError> {
        authority.issue("member", &[name.to_owned()], Usage::Member, VALIDITY)
    }

    #[test]
    fn certificate_keeps_names_and_validity() {
        for name in ["orders.shop.svc", "*.shop.test", "127.0.0.1", "::1", "spiffe://shop/cart"] {
            let pem = issue(&authority(), name).unwrap().pem();
            let expected = Description { validity: VALIDITY, names: vec![name.to_owned()] };
            assert_eq!(describe(&pem), Ok(expected));
            assert_eq!(check_key(&pem), Ok(()));
        }
    }

    /// The identifier of a certificate's own key, and that of its issuer's key.
    fn key_ids(certificate: &X509Certificate<'_>) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
        let (mut own, mut issuer) = (None, None);
        for extension in certificate.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => own = Some(id.0.to_vec()),
                ParsedExtension::AuthorityKeyIdentifier(named) => {
                    issuer = named.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                _ => {}
            }
        }
        (own, issuer)
    }

    /// Other TLS libraries check these rules of RFC 5280, most of which rustls ignores.
    #[test]
    fn extensions_satisfy_strict_clients() {
        let authority = authority();
        let member = authority.issue("orders", &["orders".to_owned()], Usage::Member, VALIDITY);
        let pem = member.unwrap().certificate_pem + authority.certificate_pem();
        let chain = certificate::read_all(pem).unwrap();
        let (_, leaf) = parse_x509_certificate(&chain[0]).unwrap();
        let (_, root) = parse_x509_certificate(&chain[1]).unwrap();
        for (parsed, is_authority) in [(&leaf, false), (&root, true)] {
            let constraints = parsed.basic_constraints().unwrap().unwrap();
            assert_eq!((constraints.critical, constraints.value.ca), (true, is_authority));
            let usage = parsed.key_usage().unwrap().unwrap().value;
            assert_eq!(usage.key_cert_sign(), is_authority);
            assert_eq!(usage.digital_signature(), !is_authority);
            assert!(key_ids(parsed).0.is_some());
            let serial = parsed.raw_serial();
            assert!(serial.len() <= 20 && serial[0] < 0x80, "{serial:?}");
        }
        assert_eq!(key_ids(&leaf).1, key_ids(&root).0);
        assert_eq!(leaf.issuer().as_raw(), root.subject().as_raw());
        assert_ne!(leaf.subject().as_raw(), root.subject().as_raw());
        let purposes = leaf.extended_key_usage().unwrap().unwrap().value;
        assert!(purposes.server_auth && purposes.client_auth);
    }

    #[test]
    fn new_keys_are_p256_also_under_p384_authority() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
        let earlier = Authority::with_key(&key, "orders", VALIDITY).unwrap();
        let issued = issue(&earlier, "orders").unwrap();
        assert!(is_issued_by(issued.pem(), earlier.certificate_pem()));
        for pem in [&issued.key_pem, authority().key_pem()] {
            assert_eq!(KeyPair::from_pem(pem).unwrap().algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
        }
    }

    #[test]
    fn invalid_names_are_refused() {
        for name in ["", "two words", "orders:7430", "a.*.b"] {
            assert!(matches!(issue(&authority(), name), Err(AuthorityError::Name(_))), "{name}");
        }
    }

    #[test]
    fn authorities_of_one_name_are_distinct() {
        let (old, new) = (authority(), authority());
        let pem = issue(&new, "orders").unwrap().pem();
        assert!(!is_issued_by(&pem, old.certificate_pem()));
        assert!(is_issued_by(&pem, [old.certificate_pem(), new.certificate_pem()].concat()));
        let mixed = Authority::from_pem(old.certificate_pem(), new.key_pem());
        assert!(matches!(mixed, Err(AuthorityError::Certificate(CertificateError::KeyMismatch))));
    }

    #[test]
    fn incomplete_pem_is_refused() {
        let issued = issue(&authority(), "orders").unwrap();
        assert_eq!(check_key(&issued.key_pem), Err(CertificateError::NoCertificate));
        assert_eq!(check_key(&issued.certificate_pem), Err(CertificateError::NoKey));
        assert_eq!(check_key(&issued.key_pem[..100]), Err(CertificateError::Pem));
    }

    #[test]
    fn debug_output_contains_no_key() {
        let authority = authority();
        let text = format!("{authority:?} {:?}", issue(&authority, "orders"));
        assert!(!text.contains("KEY"), "{text}");
    }
}

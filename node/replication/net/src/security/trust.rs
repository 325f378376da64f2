//! Decides whether a certificate belongs to a member, to the operator or to a client.

use std::sync::Arc;

pub(super) use reckon_api::connect::tls::provider;
use reckon_security::certificate;
use reckon_security::files::{ACCESS, AUTHORITIES, CLIENT_AUTHORITIES, OPERATOR_NAME};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::{LoadError, Peer};

/// The server name that a member requests from a host that is not in `tls.memberNames`, such as an address that
/// discovery has found. The certificate of every member is accepted for it.
const ANY_MEMBER: &str = "member.reckon.internal";

/// The authorities and the member names of a store.
#[derive(Debug)]
pub(super) struct Trust {
    member_names: Vec<ServerName<'static>>,
    servers: Arc<WebPkiServerVerifier>,
    /// Demands a certificate of the store's own authorities.
    pub own_callers: Arc<dyn ClientCertVerifier>,
    /// Also accepts the authorities for clients, and callers without a certificate.
    pub all_callers: Arc<dyn ClientCertVerifier>,
}

impl Trust {
    pub fn new(
        authorities: &[u8],
        client_authorities: Option<&[u8]>,
        names: &[String],
    ) -> Result<Self, LoadError> {
        let mut member_names = Vec::new();
        for name in names {
            let parsed = parse_host(name)
                .ok_or_else(|| format!("tls.memberNames: `{name}` is not a valid host"));
            member_names.push(parsed.map_err(LoadError::invalid(ACCESS))?);
        }
        let mut roots = RootCertStore::empty();
        add_roots(&mut roots, AUTHORITIES, authorities)?;
        let own = Arc::new(roots.clone());
        if let Some(pem) = client_authorities {
            add_roots(&mut roots, CLIENT_AUTHORITIES, pem)?;
        }
        Ok(Self {
            member_names,
            servers: WebPkiServerVerifier::builder_with_provider(Arc::clone(&own), provider())
                .build()
                .map_err(LoadError::invalid(AUTHORITIES))?,
            own_callers: WebPkiClientVerifier::builder_with_provider(own, provider())
                .build()
                .map_err(LoadError::invalid(AUTHORITIES))?,
            all_callers: WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider())
                .allow_unauthenticated()
                .build()
                .map_err(LoadError::invalid(CLIENT_AUTHORITIES))?,
        })
    }

    /// Identifies a caller that has proved to have the key of this chain. The chain may be empty.
    pub fn identify(&self, chain: &[CertificateDer<'_>], at: UnixTime) -> Result<Peer, Error> {
        let Some((leaf, rest)) = chain.split_first() else { return Ok(Peer::Anonymous) };
        let names =
            certificate::describe_der(leaf).map_err(|_| CertificateError::BadEncoding)?.names;
        if self.own_callers.verify_client_cert(leaf, rest, at).is_err() {
            self.all_callers.verify_client_cert(leaf, rest, at)?;
        } else if self.verify_server_cert(leaf, rest, &any_member(), &[], at).is_ok() {
            return Ok(Peer::Member);
        } else if names.iter().any(|name| name == OPERATOR_NAME) {
            return Ok(Peer::Operator);
        }
        Ok(Peer::Client { names })
    }

    /// Checks that members accept this chain at both ends of a connection.
    pub fn check_member(&self, chain: &[CertificateDer<'_>], at: UnixTime) -> Result<(), Error> {
        let (leaf, rest) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        self.own_callers.verify_client_cert(leaf, rest, at)?;
        self.verify_server_cert(leaf, rest, &any_member(), &[], at)?;
        Ok(())
    }

    /// The server name that a member requests from this host.
    pub fn server_name(&self, host: &str) -> ServerName<'static> {
        self.find_member_name(host).unwrap_or_else(any_member)
    }

    /// The entry of `tls.memberNames` for this host.
    pub fn find_member_name(&self, host: &str) -> Option<ServerName<'static>> {
        parse_host(host).filter(|name| self.member_names.contains(name))
    }

    /// Whether members request this server name. `None`: no name, as in a connection to an IP address.
    pub fn is_requested_by_members(&self, name: Option<&ServerName<'static>>) -> bool {
        match name {
            Some(name) => self.member_names.contains(name) || *name == any_member(),
            None => self.member_names.iter().any(|name| matches!(name, ServerName::IpAddress(_))),
        }
    }

    /// The first member name for which the certificate is valid.
    fn member_name(&self, leaf: &CertificateDer<'_>) -> Result<&ServerName<'static>, Error> {
        self.member_names.iter().find(|name| is_valid_for(leaf, name)).ok_or_else(|| {
            let names = certificate::describe_der(leaf).map_or_default(|it| it.names);
            Error::General(format!("none of the names {names:?} is in tls.memberNames"))
        })
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let expected = if server_name.to_str() == ANY_MEMBER {
            self.member_name(end_entity)?
        } else {
            server_name
        };
        self.servers.verify_server_cert(end_entity, intermediates, expected, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.servers.supported_verify_schemes()
    }
}

/// Whether the certificate covers the name. Checks neither its issuer nor its times.
pub(super) fn is_valid_for(leaf: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    ParsedCertificate::try_from(leaf).is_ok_and(|parsed| verify_server_name(&parsed, name).is_ok())
}

/// Parses a DNS name, or an IP address with or without brackets.
pub(super) fn parse_host(host: &str) -> Option<ServerName<'static>> {
    let bare = host.trim_start_matches('[').trim_end_matches([']', '.']);
    ServerName::try_from(bare.to_ascii_lowercase()).ok()
}

fn any_member() -> ServerName<'static> {
    ServerName::try_from(ANY_MEMBER).expect("the constant is a DNS name")
}

fn add_roots(roots: &mut RootCertStore, file: &str, pem: &[u8]) -> Result<(), LoadError> {
    for der in certificate::read_all(pem).map_err(LoadError::invalid(file))? {
        roots.add(der).map_err(LoadError::invalid(file))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use reckon_security::authority::{Authority, Usage, Validity};

    use super::*;

    const FIRST: u64 = 1_700_000_000;
    const LAST: u64 = 1_710_000_000;
    const VALIDITY: Validity = Validity { not_before: FIRST, not_after: LAST };

    /// Returns the trust, the store's authority and the authority for clients.
    fn prepare() -> (Trust, Authority, Authority) {
        let [own, other] = ["own", "other"].map(|it| Authority::generate(it, VALIDITY).unwrap());
        let names = ["a.test", "b.test", "::1"].map(str::to_owned);
        let for_clients = Some(other.certificate_pem().as_bytes());
        let trust = Trust::new(own.certificate_pem().as_bytes(), for_clients, &names).unwrap();
        (trust, own, other)
    }

    fn chain(authority: &Authority, name: &str) -> Vec<CertificateDer<'static>> {
        let issued = authority.issue("test", &[name.to_owned()], Usage::Member, VALIDITY).unwrap();
        certificate::read_all(issued.certificate_pem).unwrap()
    }

    fn at(seconds: u64) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(seconds))
    }

    #[test]
    fn authority_name_and_time_identify_a_caller() {
        let (trust, own, other) = prepare();
        let unknown = Authority::generate("own", VALIDITY).unwrap();
        let client = |name: &str| Peer::Client { names: vec![name.to_owned()] };
        for (authority, name, time, expected) in [
            (&own, "a.test", FIRST, Some(Peer::Member)),
            (&own, "::1", LAST, Some(Peer::Member)),
            (&own, "a.test", FIRST - 1, None),
            (&own, "a.test", LAST + 1, None),
            (&own, OPERATOR_NAME, FIRST, Some(Peer::Operator)),
            (&own, "*.reckon.internal", FIRST, Some(client("*.reckon.internal"))),
            (&own, "c.test", FIRST, Some(client("c.test"))),
            (&other, "a.test", FIRST, Some(client("a.test"))),
            (&other, OPERATOR_NAME, FIRST, Some(client(OPERATOR_NAME))),
            (&unknown, "a.test", FIRST, None),
        ] {
            assert_eq!(trust.identify(&chain(authority, name), at(time)).ok(), expected, "{name}");
        }
    }

    #[test]
    fn client_certificate_never_identifies_a_member() {
        let (trust, own, _) = prepare();
        let names = vec!["a.test".to_owned()];
        let issued = own.issue("test", &names, Usage::Client, VALIDITY).unwrap();
        let chain = certificate::read_all(issued.certificate_pem).unwrap();
        assert_eq!(trust.identify(&chain, at(FIRST)), Ok(Peer::Client { names }));
        assert!(trust.check_member(&chain, at(FIRST)).is_err());
    }

    #[test]
    fn dialled_host_must_be_a_member() {
        let (trust, own, other) = prepare();
        for (host, authority, name, expected) in [
            ("a.test", &own, "a.test", true),
            ("a.test", &own, "b.test", false),
            ("a.test", &other, "a.test", false),
            ("[::1]", &own, "::1", true),
            ("[::1]", &own, "a.test", false),
            ("c.test", &own, "b.test", true),
            ("c.test", &own, "c.test", false),
            ("c.test", &own, ANY_MEMBER, false),
            ("c.test", &other, "b.test", false),
        ] {
            let (chain, requested) = (chain(authority, name), trust.server_name(host));
            let verified = trust.verify_server_cert(&chain[0], &[], &requested, &[], at(FIRST));
            assert_eq!(verified.is_ok(), expected, "{name} at {host}");
        }
    }
}

//! One version of the security folder, checked and ready for use. A version is loaded whole or not at all.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use reckon_base::metrics::SecurityMetrics;
use reckon_security::authority::Validity;
use reckon_security::certificate::{self, CertificateError};
use reckon_security::files::{
    ACCESS, AUTHORITIES, CLIENT_AUTHORITIES, NODE, PUBLIC, digest, of_node,
};
use reckon_security::policy::{MemberTls, Policy};
use rustls::ServerConfig;
use rustls::pki_types::UnixTime;
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::acceptor::Side;
use super::dial::Transport;
use super::files::{Files, LoadError};
use super::refusal::KeyOnly;
use super::trust::{Trust, is_valid_for, parse_host, provider};

/// The policy, the authorities and the certificates of a node.
pub struct Loaded {
    pub policy: Policy,
    /// The digest of all files.
    pub digest: String,
    pub(super) trust: Arc<Trust>,
    pub(super) transport: Transport,
    authorities: Vec<u8>,
    own: Presented,
    public: Option<Presented>,
    for_peers: Arc<ServerConfig>,
}

/// A certificate that the node presents, with its key.
struct Presented {
    file: String,
    key: Arc<CertifiedKey>,
    validity: Validity,
    for_clients: Arc<ServerConfig>,
}

impl Loaded {
    /// Checks the files, except for the times of certificates. Keeps the transport of `previous` if it still fits.
    pub(super) fn new(
        files: &Files,
        node_name: &str,
        previous: Option<&Self>,
    ) -> Result<Self, LoadError> {
        let texts: Files = files
            .iter()
            .map(|(name, saved)| (name.clone(), reckon_api::text::unmarked(saved)))
            .collect();
        let find = |name: &str| texts.get(name).map(Vec::as_slice);
        let require = |name: &str| find(name).ok_or_else(|| LoadError::Missing(name.to_owned()));
        let text = std::str::from_utf8(require(ACCESS)?).map_err(LoadError::invalid(ACCESS))?;
        let policy = Policy::parse(text).map_err(LoadError::invalid(ACCESS))?;
        let authorities = require(AUTHORITIES)?.to_vec();
        let trust = Trust::new(&authorities, find(CLIENT_AUTHORITIES), &policy.tls.member_names)?;
        let trust = Arc::new(trust);

        let read = |file: &str| {
            let presented = find(file).map(|pem| Presented::new(file, pem, &trust));
            presented.transpose().map_err(LoadError::invalid(file))
        };
        let named = of_node(node_name);
        let own = read(if files.contains_key(&named) { named.as_str() } else { NODE })?
            .ok_or_else(|| LoadError::Missing(format!("{named} or {NODE}")))?;
        let public = read(PUBLIC)?;
        let Validity { not_before, not_after } = own.validity;
        let while_valid = UnixTime::now().as_secs().max(not_before).min(not_after);
        trust
            .check_member(
                &own.key.cert,
                UnixTime::since_unix_epoch(Duration::from_secs(while_valid)),
            )
            .map_err(|why| format!("is not a member's certificate of {AUTHORITIES}: {why}"))
            .map_err(LoadError::invalid(&own.file))?;

        let fitting = previous.filter(|previous| {
            dials_tls(&previous.policy) == dials_tls(&policy)
                && previous.policy.tls.member_names == policy.tls.member_names
                && previous.authorities == authorities
                && previous.own.key.cert == own.key.cert
        });
        let transport = match fitting {
            Some(previous) => previous.transport.clone(),
            None if dials_tls(&policy) => Transport::with_tls(&trust, &own.key),
            None => Transport::default(),
        };
        let for_peers = build_config(&trust.own_callers, &own.key);
        let digest = digest(files);
        Ok(Self { policy, digest, trust, transport, authorities, own, public, for_peers })
    }

    /// Checks that the node's certificate is valid at this time.
    pub(super) fn check_time(&self, now: UnixTime) -> Result<(), LoadError> {
        self.trust.check_member(&self.own.key.cert, now).map_err(LoadError::invalid(&self.own.file))
    }

    /// When the node's certificate expires, in seconds since 1970 UTC.
    pub(super) fn expiry(&self) -> u64 {
        self.own.validity.not_after
    }

    pub(super) fn record_expiry(&self, metrics: &SecurityMetrics) {
        let authorities = certificate::read_all(&self.authorities).unwrap_or_default();
        let described = authorities.iter().filter_map(|der| certificate::describe_der(der).ok());
        for (name, validity) in [
            ("authority", described.map(|it| it.validity).max_by_key(|it| it.not_after)),
            ("member", Some(self.own.validity)),
            ("public", self.public.as_ref().map(|it| it.validity)),
        ] {
            metrics.set_validity(name, validity.map(|it| (it.not_before, it.not_after)));
        }
    }

    /// The configuration for a caller that has requested this server name.
    pub(super) fn server_config(&self, side: Side, requested: Option<&str>) -> Arc<ServerConfig> {
        if side == Side::Peers {
            return Arc::clone(&self.for_peers);
        }
        let name = requested.and_then(parse_host);
        let covers = |presented: &Presented| {
            name.as_ref().is_some_and(|name| is_valid_for(&presented.key.cert[0], name))
        };
        let chosen = match &self.public {
            Some(public)
                if !self.trust.is_requested_by_members(name.as_ref())
                    && (covers(public) || !covers(&self.own)) =>
            {
                public
            }
            _ => &self.own,
        };
        Arc::clone(&chosen.for_clients)
    }
}

impl fmt::Debug for Loaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Loaded").field("digest", &self.digest).finish_non_exhaustive()
    }
}

impl Presented {
    fn new(file: &str, pem: &[u8], trust: &Trust) -> Result<Self, CertificateError> {
        let key = Arc::new(certificate::read_certified_key(pem)?);
        let validity = certificate::describe(pem)?.validity;
        let callers: Arc<dyn ClientCertVerifier> =
            Arc::new(KeyOnly(Arc::clone(&trust.all_callers)));
        let for_clients = build_config(&callers, &key);
        Ok(Self { file: file.to_owned(), key, validity, for_clients })
    }
}

fn dials_tls(policy: &Policy) -> bool {
    policy.tls.members != MemberTls::Accept
}

fn build_config(
    callers: &Arc<dyn ClientCertVerifier>,
    key: &Arc<CertifiedKey>,
) -> Arc<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_client_cert_verifier(Arc::clone(callers))
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(key))));
    // Health checks for KurrentDB use HTTP/1.1.
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    // A resumed session would skip the check of the caller's certificate.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}

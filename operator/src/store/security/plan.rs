//! Computes the next contents of a store's Secrets. It uses no client and no clock. Only new keys are random.

use std::net::IpAddr;

use kube::ResourceExt;
use reckon_api::v1;
use reckon_crds::{EventStore, MemberTls, UnspecifiedSecurity, pods};
use reckon_security::authority::{Authority, AuthorityError, Issued, Usage};
use reckon_security::{certificate, files};

use super::keyring::{Facts, Keyring};
use super::limits::{PODS_MAX, READ_REPLICAS_MAX, certificate_validity, is_due};
use super::policy::{self, Callers};
use super::public::PublicAuthorities;
use super::settings::{Loading, Settings, Stage};
use super::{Files, read_text, users};
use crate::store::resources::Names;

/// The keys of a Secret with a certificate.
pub const TLS_CERTIFICATE: &str = "tls.crt";
pub const TLS_KEY: &str = "tls.key";

/// The input of the plan.
#[derive(Clone)]
pub struct Observed {
    /// Seconds since 1970 UTC.
    pub now: u64,
    pub stage: Stage,
    pub feature_level: u32,
    pub secure_new_stores: bool,
    pub keyring: Option<Keyring>,
    /// The current files of the nodes; empty without their Secret.
    pub files: Files,
    /// The settings that a volume claim records.
    pub on_claims: Option<Settings>,
    /// The pods that exist or should exist, by name.
    pub pods: Vec<(String, Answer)>,
    /// The files that the specification takes from other objects.
    pub supplied: Vec<Supplied>,
    /// The authority of the user's certificate, as PEM.
    pub supplied_authority: Option<String>,
    pub public_authorities: PublicAuthorities,
    pub callers: Callers,
    /// The current Secrets of the users. That of a new user is empty.
    pub users: users::Secrets,
}

/// What a node reports about its security files.
#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    /// The node did not answer.
    Missing,
    /// The node reads no security files.
    Unsupported,
    Loaded(v1::SecurityStatus),
}

/// The name of a file, and its content or why it cannot be used.
pub type Supplied = (&'static str, Result<Vec<u8>, String>);

/// The next state.
pub struct Plan {
    pub keyring: Keyring,
    pub public_authorities: PublicAuthorities,
    /// All authorities that clients need, as PEM.
    pub trusted_by_clients: String,
    pub files: Files,
    pub users: users::Secrets,
    pub digest: String,
    pub settings: Settings,
    pub unspecified: UnspecifiedSecurity,
    /// The files have the keys that sign the tokens of service accounts.
    pub accepts_accounts: bool,
    /// Describes the parts of the specification that are not applied.
    pub problems: Vec<String>,
}

impl Answer {
    /// The report of a node that reads security files.
    pub fn status(&self) -> Option<&v1::SecurityStatus> {
        match self {
            Self::Loaded(status) => Some(status),
            Self::Missing | Self::Unsupported => None,
        }
    }

    /// Whether the node uses the files with this digest.
    pub fn has_loaded(&self, digest: &str) -> bool {
        self.status().is_some_and(|status| status.digest == digest)
    }
}

impl Observed {
    /// How far the pods have loaded the files with this digest.
    pub fn loading(&self, digest: &str) -> Loading {
        if self.pods.iter().any(|(_, answer)| *answer == Answer::Unsupported) {
            Loading::Unsupported
        } else if !self.pods.is_empty() && self.pods.iter().all(|(_, it)| it.has_loaded(digest)) {
            Loading::Complete
        } else {
            Loading::Incomplete
        }
    }

    /// Whether the store exists, and neither its members nor its clients depend on TLS.
    pub fn is_plain(&self, store: &EventStore) -> bool {
        let settings = self.find_settings(store, policy::Recorded::read(&self.files).settings);
        let in_status = store.status.as_ref().and_then(|status| status.security.as_ref());
        settings.members == MemberTls::Accept && in_status.is_none_or(|it| !it.tls)
    }

    /// The current settings, from the first record that exists.
    fn find_settings(&self, store: &EventStore, in_files: Option<Settings>) -> Settings {
        let in_status = store.status.as_ref().and_then(|status| status.security.as_ref());
        in_files
            .or_else(|| in_status.map(Settings::of_status))
            .or(self.on_claims)
            .unwrap_or_else(|| Settings::initial(&store.spec, self.stage, self.secure_new_stores))
    }
}

/// Plans the keyring and the files of the nodes.
pub fn plan(store: &EventStore, observed: &Observed) -> Result<Plan, AuthorityError> {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let (current, now) = (&observed.files, observed.now);
    let domain = pods::domain(&name, &namespace);
    let members: Vec<String> = (0..PODS_MAX).map(|ordinal| format!("{name}-{ordinal}")).collect();
    let loading = observed.loading(&files::digest(current));
    let has_certificates = members.iter().all(|pod| {
        let pem = read_text(current, &files::of_node(pod)).unwrap_or_default();
        certificate::describe(pem).is_ok_and(|found| now < found.validity.not_after)
    });
    let title = format!("Reckon {namespace}/{name}");
    let facts = Facts {
        name: &title,
        spec: &store.spec.tls,
        files: current,
        loaded: loading == Loading::Complete,
        has_certificates,
        now,
    };
    let keyring = Keyring::advance(observed.keyring.clone(), facts)?;
    let public_authorities = PublicAuthorities::advance(store, observed, loading);
    let trusted_by_clients = keyring.trusted() + &public_authorities.pem();

    let recorded = policy::Recorded::read(current);
    let found = observed.find_settings(store, recorded.settings);
    let earlier = store.status.as_ref().and_then(|status| status.security.as_ref()?.unspecified);
    let earlier =
        earlier.unwrap_or(UnspecifiedSecurity { plain_text: found.plain_text, mode: found.mode });
    let settings = found.revert_to(earlier).advance(
        &store.spec,
        observed.stage,
        loading,
        observed.feature_level,
    );

    let mut problems = Vec::new();
    let mut next = Files::from([(files::AUTHORITIES.to_owned(), keyring.trusted().into_bytes())]);
    let shared = shared_names(store, &mut problems);
    let mut member_names = vec![domain.clone()];
    let replicas = read_replicas(store).into_iter();
    let replicas =
        replicas.flat_map(|set| (0..READ_REPLICAS_MAX).map(move |it| format!("{set}-{it}")));
    for pod in &members.into_iter().chain(extra_voter(store)).chain(replicas).collect::<Vec<_>>() {
        let (file, host) = (files::of_node(pod), format!("{pod}.{domain}"));
        let mut names = vec![host.clone(), domain.clone()];
        names.extend_from_slice(&shared);
        let pem = read_text(current, &file).unwrap_or_default();
        let issued = renew(keyring.issuer(), pem, pod, &names, Usage::Member, now)?;
        next.insert(file, issued.map_or_else(|| pem.to_owned(), |it| it.pem()).into_bytes());
        member_names.push(host);
    }
    for (file, content) in &observed.supplied {
        // The last usable content stays: a Secret that is being replaced must not disconnect clients.
        problems.extend(content.as_ref().err().cloned());
        let is_delayed = *file == files::PUBLIC && public_authorities.awaits_clients;
        let content = content.as_ref().ok().filter(|_| !is_delayed).or_else(|| current.get(*file));
        next.extend(content.map(|bytes| ((*file).to_owned(), bytes.clone())));
    }
    let mut callers = observed.callers.clone();
    callers.issuer = callers.issuer.or(recorded.issuer);
    let secret = |(user, current): (&String, _)| {
        (user.clone(), users::plan(store, user, current, &trusted_by_clients, now))
    };
    let users = observed.users.iter().map(secret).collect();
    let written = policy::write(store, settings, member_names, &callers, &users);
    problems.extend(written.problems);
    next.insert(files::ACCESS.to_owned(), written.yaml.into_bytes());
    let (digest, accepts_accounts) = (files::digest(&next), written.accepts_accounts);
    Ok(Plan {
        keyring,
        public_authorities,
        trusted_by_clients,
        files: next,
        users,
        digest,
        settings,
        unspecified: settings.unspecified(&store.spec, earlier),
        accepts_accounts,
        problems,
    })
}

/// Plans the Secret with the certificate of a client.
pub fn plan_client(
    keyring: &Keyring,
    trusted: &str,
    name: &str,
    current: &Files,
    now: u64,
) -> Result<Files, AuthorityError> {
    let read = |file: &str| read_text(current, file).unwrap_or_default().to_owned();
    let kept = Issued { key_pem: read(TLS_KEY), certificate_pem: read(TLS_CERTIFICATE) };
    let issuer =
        if current.is_empty() { Some(keyring.issuer_for_operator()) } else { keyring.issuer() };
    let renewed = renew(issuer, &kept.pem(), name, &[name.to_owned()], Usage::Client, now)?;
    let Issued { key_pem, certificate_pem } = renewed.unwrap_or(kept);
    Ok(Files::from([
        (TLS_KEY.to_owned(), key_pem.into_bytes()),
        (TLS_CERTIFICATE.to_owned(), certificate_pem.into_bytes()),
        (files::AUTHORITIES.to_owned(), trusted.into()),
    ]))
}

/// The spare voter of a store of the largest size, while it moves to other volumes.
fn extra_voter(store: &EventStore) -> Option<String> {
    let name = store.name_any();
    let spare = store.status.as_ref()?.storage.as_ref()?.spare_claim.as_ref()?;
    (*spare == format!("{}{PODS_MAX}", Names::claim_prefix(&name)))
        .then(|| format!("{name}-{PODS_MAX}"))
}

/// The name of the `StatefulSet` and the Service of the read replicas, while the store has any or should have some.
fn read_replicas(store: &EventStore) -> Option<String> {
    let had_some = store.status.as_ref().is_some_and(|status| status.read_replicas.is_some());
    (store.spec.read_replicas.is_some() || had_some)
        .then(|| Names::read_replicas(&store.name_any()))
}

/// The DNS names of the Services for clients.
pub fn service_names(store: &EventStore) -> Vec<String> {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    let mut names = Vec::new();
    for service in [name.clone(), Names::leader(&name)].into_iter().chain(read_replicas(store)) {
        let suffixes = ["", ".svc", ".svc.cluster.local"];
        names.extend(suffixes.map(|suffix| format!("{service}.{namespace}{suffix}")));
        names.push(service);
    }
    // A namespace may consist of digits, but the last label of a DNS name may not.
    names.retain(|name| is_dns_name(name));
    names
}

/// A new certificate, if the one in `pem` is damaged, due, from another issuer or for other names.
fn renew(
    issuer: Option<&Authority>,
    pem: &str,
    common_name: &str,
    names: &[String],
    usage: Usage,
    now: u64,
) -> Result<Option<Issued>, AuthorityError> {
    let Some(issuer) = issuer else { return Ok(None) };
    let is_current = certificate::describe(pem)
        .is_ok_and(|found| found.names == names && !is_due(found.validity, now))
        && certificate::is_issued_by(pem, issuer.certificate_pem())
        && certificate::check_key(pem).is_ok();
    if is_current {
        return Ok(None);
    }
    issuer.issue(common_name, names, usage, certificate_validity(now)).map(Some)
}

/// The names for clients in the certificate of each member. Port forwarding needs the loopback names.
fn shared_names(store: &EventStore, problems: &mut Vec<String>) -> Vec<String> {
    let mut names = service_names(store);
    names.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
    for name in &store.spec.tls.names {
        if let Ok(address) = name.parse::<IpAddr>() {
            names.push(address.to_string());
        } else if is_dns_name(name.strip_prefix("*.").unwrap_or(name)) {
            names.push(name.clone());
        } else {
            problems.push(format!("spec.tls.names: `{name}` is not a DNS name or an IP address."));
        }
    }
    names
}

fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let last = name.rsplit('.').next().unwrap_or_default();
    name.split('.').all(is_label) && !last.bytes().all(|byte| byte.is_ascii_digit())
}

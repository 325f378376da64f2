//! The authorities of a user's certificate for the Services. Clients get them together with the store's authority, before
//! the nodes show the certificate. Members never trust them.

use std::time::Duration;

use reckon_crds::EventStore;
use reckon_security::{certificate, files};
use serde::{Deserialize, Serialize};

use super::limits::{PUBLIC_AUTHORITIES_MAX, ROLLOVER_DELAY_REQUESTED_S};
use super::plan::{Observed, TLS_CERTIFICATE, service_names};
use super::settings::{Loading, Stage};
use super::{Files, read_text};

/// Their key in the Secret of the store's authority.
const FILE: &str = "public-authorities.json";

/// The authorities that clients get, oldest first.
#[derive(Debug, Clone, Default)]
pub struct PublicAuthorities {
    published: Vec<Published>,
    /// The nodes keep their certificate, because clients may still lack the authority of the next one.
    pub awaits_clients: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Published {
    pem: String,
    /// Seconds since 1970 UTC; 0 if no delay is needed.
    since: u64,
}

impl PublicAuthorities {
    pub fn read(secret: &Files) -> Self {
        let published = secret.get(FILE).and_then(|it| serde_json::from_slice(it).ok());
        Self { published: published.unwrap_or_default(), awaits_clients: false }
    }

    pub fn to_files(&self) -> Files {
        let json = serde_json::to_vec(&self.published).expect("texts and numbers are JSON");
        (!self.published.is_empty()).then(|| (FILE.to_owned(), json)).into_iter().collect()
    }

    pub fn pem(&self) -> String {
        self.published.iter().map(|it| it.pem.as_str()).collect()
    }

    /// Adds the authority of the supplied certificate, and removes the others when all nodes show this certificate.
    pub fn advance(store: &EventStore, observed: &Observed, loading: Loading) -> Self {
        let mut published = observed.public_authorities.published.clone();
        let supplied = observed.supplied.iter().find(|(file, _)| *file == files::PUBLIC);
        let Ok(next) = supplied.map(|(_, content)| content.as_ref()).transpose() else {
            return Self { published, awaits_clients: false };
        };
        let (current, now) = (observed.files.get(files::PUBLIC), observed.now);
        let is_needed = next.is_some_and(|pem| covers_service(store, pem));
        let wanted = observed.supplied_authority.as_ref().filter(|_| is_needed);
        if let Some(pem) = wanted.filter(|pem| published.iter().all(|it| it.pem != **pem)) {
            let since = if observed.stage == Stage::Formed && current != next { now } else { 0 };
            published.push(Published { pem: pem.clone(), since });
        }
        if current == next && loading == Loading::Complete {
            published.retain(|it| Some(&it.pem) == wanted);
        } else if published.len() > PUBLIC_AUTHORITIES_MAX {
            published.remove(0);
        }
        let delay_s = store
            .spec
            .tls
            .rollover_delay
            .map_or(ROLLOVER_DELAY_REQUESTED_S, |delay| Duration::from(delay).as_secs());
        // The current certificate must not expire during the delay.
        let expiry = current
            .and_then(|pem| certificate::describe(pem).ok())
            .map_or(u64::MAX, |it| it.validity.not_after);
        let is_recent = |since: u64| now < since + delay_s.min(expiry.saturating_sub(since) / 2);
        let awaits_clients = current != next
            && published.iter().any(|it| Some(&it.pem) == wanted && is_recent(it.since));
        Self { published, awaits_clients }
    }
}

/// The authority in a user's Secret: `ca.crt`, or else the end of the chain.
pub fn find_authority(secret: &Files) -> Option<String> {
    let given = certificates(read_text(secret, files::AUTHORITIES).unwrap_or_default());
    if !given.is_empty() {
        return Some(given.concat());
    }
    let mut chain = certificates(read_text(secret, TLS_CERTIFICATE)?);
    chain.pop().filter(|last| !chain.is_empty() || certificate::is_issued_by(last, last))
}

/// Only the valid certificates of a PEM text: a key beside them must not be published.
fn certificates(pem: &str) -> Vec<String> {
    let bodies =
        pem.split("-----BEGIN CERTIFICATE-----").skip(1).filter_map(|it| it.split('-').next());
    let blocks =
        bodies.map(|body| format!("-----BEGIN CERTIFICATE-----{body}-----END CERTIFICATE-----\n"));
    blocks.filter(|block| certificate::read_all(block).is_ok()).collect()
}

/// Whether the nodes show this certificate to the clients of a Service.
fn covers_service(store: &EventStore, pem: &[u8]) -> bool {
    let names = certificate::describe(pem).map_or_default(|it| it.names);
    let has = |name: &str| names.iter().any(|it| it.eq_ignore_ascii_case(name));
    service_names(store).iter().any(|service| {
        has(service)
            || service.split_once('.').is_some_and(|(_, domain)| has(&format!("*.{domain}")))
    })
}

//! The certificate authority of a store, and its rollover: trust both authorities, issue new certificates, drop the old
//! authority.

use reckon_crds::TlsSpec;
use reckon_security::authority::{Authority, AuthorityError};
use reckon_security::{certificate, files};
use serde::{Deserialize, Serialize};

use super::limits::{
    ROLLOVER_DELAY_REQUESTED_S, ROLLOVER_DELAY_SCHEDULED_S, authority_validity, is_due,
};
use super::{Files, read_text};

const CERTIFICATE: &str = "ca.crt";
const KEY: &str = "ca.key";
const OLD_CERTIFICATES: &str = "old.crt";
const OLD_KEY: &str = "old.key";
const PROGRESS: &str = "rollover.json";
const REQUEST: &str = "rotate-ca";

/// The contents of the Secret `<store>-ca`, which no pod mounts.
#[derive(Debug, Clone)]
pub struct Keyring {
    newest: Authority,
    rollover: Option<Rollover>,
    /// The value of `spec.tls.rotateCA` when the newest authority was created.
    pub request: Option<String>,
}

/// The facts from which the next keyring follows.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// The name of a new authority.
    pub name: &'a str,
    pub spec: &'a TlsSpec,
    /// The current files of the nodes.
    pub files: &'a Files,
    /// All pods have loaded these files.
    pub loaded: bool,
    /// These files have a certificate for each pod that has not expired.
    pub has_certificates: bool,
    pub now: u64,
}

#[derive(Debug, Clone)]
struct Rollover {
    old_certificates: String,
    /// Absent if its key is lost or no longer needed.
    old: Option<Authority>,
    progress: RolloverProgress,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct RolloverProgress {
    step: Step,
    since: u64,
    /// The age of the old authority caused the rollover.
    scheduled: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Step {
    /// Both authorities are trusted, and the old one issues certificates.
    Trust,
    /// Both authorities are trusted, and the new one issues certificates.
    Issue,
}

impl Keyring {
    /// Reads the contents of the Secret; `None` if they are damaged.
    pub fn read(data: &Files) -> Option<Self> {
        let authority = |certificate: &str, key: &str| {
            Authority::from_pem(read_text(data, certificate)?, read_text(data, key)?).ok()
        };
        let rollover = match read_text(data, PROGRESS) {
            Some(progress) => Some(Rollover {
                old_certificates: read_text(data, OLD_CERTIFICATES)?.to_owned(),
                old: authority(OLD_CERTIFICATES, OLD_KEY),
                progress: serde_json::from_str(progress).ok()?,
            }),
            None => None,
        };
        let request = read_text(data, REQUEST).map(str::to_owned);
        Some(Self { newest: authority(CERTIFICATE, KEY)?, rollover, request })
    }

    /// The contents of the Secret.
    pub fn to_files(&self) -> Files {
        let rollover = self.rollover.as_ref();
        let progress = rollover.map(|it| serde_json::json!(it.progress).to_string());
        [
            (CERTIFICATE, Some(self.newest.certificate_pem())),
            (KEY, Some(self.newest.key_pem())),
            (OLD_CERTIFICATES, rollover.map(|it| it.old_certificates.as_str())),
            (OLD_KEY, rollover.and_then(|it| it.old.as_ref()).map(Authority::key_pem)),
            (PROGRESS, progress.as_deref()),
            (REQUEST, self.request.as_deref()),
        ]
        .into_iter()
        .filter_map(|(name, text)| Some((name.to_owned(), text?.as_bytes().to_vec())))
        .collect()
    }

    /// The keyring after at most one step. A lost keyring is replaced by a rollover from the authorities that the nodes
    /// trust.
    pub fn advance(current: Option<Self>, facts: Facts<'_>) -> Result<Self, AuthorityError> {
        let published = read_text(facts.files, files::AUTHORITIES);
        let Some(mut keyring) = current else {
            let old = published.filter(|pem| certificate::read_all(pem).is_ok());
            let old = old.filter(|_| facts.has_certificates);
            return Self::create(
                old.map(|pem| Rollover::begin(pem, None, false, facts.now)),
                facts,
            );
        };
        let is_published = published == Some(keyring.trusted().as_str());
        if let Some(rollover) = keyring.rollover.take() {
            keyring.rollover = rollover.advance(is_published, facts);
            return Ok(keyring);
        }
        let requested = facts.spec.rotate_ca.is_some() && facts.spec.rotate_ca != keyring.request;
        if !requested && !is_due(keyring.newest.validity(), facts.now) {
            return Ok(keyring);
        }
        let (pem, old) = (keyring.newest.certificate_pem(), Some(keyring.newest.clone()));
        Self::create(Some(Rollover::begin(pem, old, !requested, facts.now)), facts)
    }

    /// The certificates that members and clients trust. The issuer is first, so the text differs in each step.
    pub fn trusted(&self) -> String {
        let newest = self.newest.certificate_pem();
        match &self.rollover {
            None => newest.to_owned(),
            Some(it) if it.progress.step == Step::Trust => {
                format!("{}{newest}", it.old_certificates)
            }
            Some(it) => format!("{newest}{}", it.old_certificates),
        }
    }

    /// The authority that issues certificates; `None` if its key is lost.
    pub fn issuer(&self) -> Option<&Authority> {
        match &self.rollover {
            Some(rollover) if rollover.progress.step == Step::Trust => rollover.old.as_ref(),
            _ => Some(&self.newest),
        }
    }

    /// The authority that issues the operator's own certificate.
    pub fn issuer_for_operator(&self) -> &Authority {
        self.issuer().unwrap_or(&self.newest)
    }

    /// Whether a rollover is in progress.
    pub fn is_rotating(&self) -> bool {
        self.rollover.is_some()
    }

    fn create(rollover: Option<Rollover>, facts: Facts<'_>) -> Result<Self, AuthorityError> {
        let newest = Authority::generate(facts.name, authority_validity(facts.now))?;
        Ok(Self { newest, rollover, request: facts.spec.rotate_ca.clone() })
    }
}

impl Rollover {
    fn begin(certificates: &str, old: Option<Authority>, scheduled: bool, now: u64) -> Self {
        Self {
            old_certificates: format!("{}\n", certificates.trim_end()),
            old,
            progress: RolloverProgress { step: Step::Trust, since: now, scheduled },
        }
    }

    /// The rollover after at most one step; `None` when it is complete. Members report what they have loaded.
    /// Applications cannot, so they get a delay in addition.
    fn advance(mut self, is_published: bool, facts: Facts<'_>) -> Option<Self> {
        if !is_published || self.progress.since > facts.now {
            self.progress.since = facts.now;
        }
        let delay_s = match facts.spec.rollover_delay {
            Some(delay) => std::time::Duration::from(delay).as_secs(),
            None if self.progress.scheduled => ROLLOVER_DELAY_SCHEDULED_S,
            None => ROLLOVER_DELAY_REQUESTED_S,
        };
        let is_done = is_published && facts.loaded && facts.now - self.progress.since >= delay_s;
        // Without valid certificates no node can report a digest, so the wait would never end.
        let is_usable = self.old.as_ref().map_or(facts.has_certificates, |old| {
            (old.validity().not_before..old.validity().not_after).contains(&facts.now)
        });
        match self.progress.step {
            Step::Trust if is_done || !is_usable => {
                let progress =
                    RolloverProgress { step: Step::Issue, since: facts.now, ..self.progress };
                Some(Self { old: None, progress, ..self })
            }
            Step::Issue if is_done => None,
            Step::Trust | Step::Issue => Some(self),
        }
    }
}

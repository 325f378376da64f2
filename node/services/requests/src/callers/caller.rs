//! An identified caller, and the refusal of a credential.

use std::sync::atomic::{AtomicU64, Ordering};

use reckon_api::Reason;
use reckon_security::jwt::{Link, TokenError};
use reckon_security::right::Rights;

use super::credential::Credential;
use super::verifier::Origin;
use crate::revocations::Known;

/// A caller and its rights under one policy.
#[derive(Debug)]
pub struct Caller {
    /// Checked again for open calls when the policy changes.
    pub(super) credential: Credential<'static>,
    pub(super) policy_generation: u64,
    /// `None`: anonymous.
    name: Option<String>,
    rights: Rights,
    links: Vec<Link>,
    issuers: Vec<String>,
    is_capability: bool,
    /// A generation of the revocations that covers no link.
    unrevoked_in: AtomicU64,
}

/// Why a credential is not accepted. The message contains no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub reason: Reason,
    pub message: String,
}

impl Caller {
    /// The name of callers whose credentials are missing or ignored.
    pub const ANONYMOUS: &'static str = "system:anonymous";

    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    /// The name in the audit log. For a capability token, it is the issuer of the last link.
    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(Self::ANONYMOUS)
    }

    /// The user of a password, or else the name.
    pub fn user(&self) -> &str {
        if let Credential::Password { user, .. } = &self.credential { user } else { self.name() }
    }

    /// The last link of the token. No other link expires before it.
    pub fn token(&self) -> Option<&Link> {
        self.links.last()
    }

    /// The chain of the token, the root first. Empty without a token.
    pub fn links(&self) -> &[Link] {
        &self.links
    }

    pub fn token_id(&self) -> Option<&str> {
        self.token().map(|link| link.id.as_str())
    }

    /// The issuers of the token's chain, the root first.
    pub fn issuers(&self) -> &[String] {
        &self.issuers
    }

    pub fn is_member(&self) -> bool {
        matches!(self.credential, Credential::Member)
    }

    /// Whether the credentials are missing or ignored.
    pub fn is_anonymous(&self) -> bool {
        self.name.is_none()
    }

    pub(super) fn new(
        credential: Credential<'static>,
        name: Option<String>,
        rights: Rights,
        policy_generation: u64,
    ) -> Self {
        Self {
            credential,
            policy_generation,
            name,
            rights,
            links: Vec::new(),
            issuers: Vec::new(),
            is_capability: false,
            unrevoked_in: AtomicU64::new(0),
        }
    }

    pub(super) fn with_links(self, links: Vec<Link>, is_capability: bool) -> Self {
        let issuers = links.iter().map(|link| link.issuer.clone()).collect();
        Self { links, issuers, is_capability, ..self }
    }

    /// A job continues after the expiry of its token, and a restore is not ended by its own success.
    pub(super) fn check_for(&self, origin: Origin, known: &Known, now: u64) -> Result<(), Refusal> {
        if matches!(origin, Origin::Job { .. }) {
            return known.check(&self.links).map_err(Refusal::from);
        }
        self.check_token(known, now)
    }

    /// Checks the revocations and the time, in seconds since 1970 UTC.
    pub(super) fn check_token(&self, known: &Known, now: u64) -> Result<(), Refusal> {
        let Some(last) = self.token() else { return Ok(()) };
        if self.unrevoked_in.load(Ordering::Relaxed) != known.generation {
            known.check(&self.links)?;
            if self.is_capability && self.links.iter().any(|link| known.predates_restore(link)) {
                let message = "the token or its proof was issued before the store was restored; create a new token";
                return Err(Refusal::new(Reason::Revoked, message));
            }
            self.unrevoked_in.store(known.generation, Ordering::Relaxed);
        }
        last.check_time(now).map_err(Refusal::from)
    }
}

impl Refusal {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    pub(super) fn too_many_checks() -> Self {
        let maximum = reckon_base::limits::TOKEN_CHECKS_WAITING_MAX;
        let message = format!("{maximum} new tokens wait for their check, which is the maximum");
        Self::new(Reason::TooManyRequests, message)
    }
}

impl From<TokenError> for Refusal {
    fn from(error: TokenError) -> Self {
        let reason = match error {
            TokenError::Parse(_) => Reason::ParseError,
            TokenError::InvalidSignature | TokenError::UnsupportedAlgorithm(_) => {
                Reason::InvalidSignature
            }
            TokenError::Expired { .. } => Reason::Expired,
            TokenError::NotYetValid { .. } => Reason::NotYetValid,
            TokenError::Revoked => Reason::Revoked,
            TokenError::InvalidDelegation(_) => Reason::InvalidDelegation,
            TokenError::InsufficientPermissions(_) => Reason::InsufficientPermissions,
            TokenError::InvalidResource(_) => Reason::InvalidResource,
            TokenError::InvalidAction(_) => Reason::InvalidAction,
        };
        Self::new(reason, error.to_string())
    }
}

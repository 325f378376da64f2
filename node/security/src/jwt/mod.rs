//! JSON Web Tokens of service accounts and OIDC providers, and the parts that capability tokens share with them.

mod error;
pub(crate) mod jws;
mod keys;
#[cfg(test)]
mod tests;

use std::fmt;

pub use error::TokenError;
use jws::{Fields, Jws};
pub use keys::{KeySet, KeySetError};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::limits::LEEWAY_SECONDS;
use crate::policy::Identity;

/// One signed token, without its content. A capability token is a chain of links; each other token is one link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The SHA-256 of the signed bytes, in base64url. It is not a secret.
    pub id: String,
    pub issuer: String,
    /// `iat`, or 0 if it is missing.
    pub issued_at: u64,
    /// The later of `nbf` and `iat`.
    pub not_before: u64,
    /// `exp`, without the leeway.
    pub expires_at: u64,
}

/// What a token says about itself. Nothing here is verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peek {
    pub is_capability: bool,
    pub key_id: Option<String>,
    /// `alg`, cut to 16 characters.
    algorithm: String,
    /// For a capability token, its last link.
    pub link: Link,
}

/// The content of a verified token.
pub struct Claims {
    pub link: Link,
    pub subject: String,
    payload: Fields,
}

/// Reads a token of any kind without verifying it, to choose its verifier.
pub fn peek(token: &str) -> Result<Peek, TokenError> {
    let jws = Jws::parse(token)?;
    let key_id = jws.header.text("kid").ok().map(str::to_owned);
    let algorithm = jws.header.text("alg").unwrap_or_default().chars().take(16).collect();
    Ok(Peek { is_capability: jws.is_capability(), key_id, algorithm, link: jws.link()? })
}

/// The audiences of a token of any kind, without verifying it. None if it is malformed.
pub fn audiences(token: &str) -> Vec<String> {
    let Ok(jws) = Jws::parse(token) else { return Vec::new() };
    jws.payload.list("aud").iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Checks signature, issuer, audience and times. It does not check revocations.
pub fn verify(
    token: &str,
    keys: &KeySet,
    issuer: &str,
    audience: &str,
    now: u64,
) -> Result<Claims, TokenError> {
    let jws = Jws::parse(token)?;
    let link = jws.link()?;
    let (key_id, algorithm) = (jws.header.text("kid").ok(), jws.header.text("alg")?);
    if link.issuer != issuer
        || !keys.verifies(key_id, algorithm, jws.signed.as_bytes(), &jws.signature)
    {
        return Err(TokenError::InvalidSignature);
    }
    if !jws.payload.list("aud").iter().any(|listed| listed.as_str() == Some(audience)) {
        return Err(TokenError::wrong_audience(audience));
    }
    link.check_time(now)?;
    let subject = jws.payload.text("sub")?.to_owned();
    Ok(Claims { link, subject, payload: jws.payload })
}

impl Peek {
    /// Refuses an algorithm for which no issuer can have a usable key.
    pub fn check_algorithm(&self) -> Result<(), TokenError> {
        if keys::ALGORITHMS.contains(&self.algorithm.as_str()) {
            return Ok(());
        }
        Err(TokenError::UnsupportedAlgorithm(self.algorithm.clone()))
    }
}

impl Link {
    /// Checks that the link is valid at `now`, with the leeway at both ends.
    pub fn check_time(&self, now: u64) -> Result<(), TokenError> {
        if now >= self.refused_from() {
            return Err(TokenError::Expired { expires_at: self.expires_at, now });
        }
        if now.saturating_add(LEEWAY_SECONDS) < self.not_before {
            return Err(TokenError::NotYetValid { not_before: self.not_before, now });
        }
        Ok(())
    }

    /// The first second in which the link is refused as expired: `exp` plus the leeway.
    pub fn refused_from(&self) -> u64 {
        self.expires_at.saturating_add(LEEWAY_SECONDS)
    }
}

impl Claims {
    /// The identity, for a token of the API server.
    pub fn service_account(&self) -> Result<Identity, TokenError> {
        let account = self.subject.strip_prefix("system:serviceaccount:");
        match account.and_then(|account| account.split_once(':')) {
            Some((namespace, name)) => Ok(Identity::ServiceAccount(format!("{namespace}/{name}"))),
            None => {
                Err(TokenError::malformed("`sub` must be system:serviceaccount:<namespace>:<name>"))
            }
        }
    }

    /// The identity, for a token of an OIDC provider. `groups_claim` is a name, or a path such as `realm_access.roles`.
    pub fn oidc_user(&self, groups_claim: &str) -> Identity {
        let groups = self.payload.nested_list(groups_claim).iter().filter_map(Value::as_str);
        Identity::Oidc {
            issuer: self.link.issuer.clone(),
            subject: self.subject.clone(),
            groups: groups.map(str::to_owned).collect(),
        }
    }
}

impl fmt::Debug for Claims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Claims")
            .field("link", &self.link)
            .field("subject", &self.subject)
            .finish_non_exhaustive()
    }
}

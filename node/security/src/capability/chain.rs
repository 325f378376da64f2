//! Reads a chain of capability tokens, and checks that each link stays within its proof.

use std::fmt;

use serde_json::Value;

use super::key::{is_did, is_signed_by};
use super::{Link, TokenError};
use crate::jwt::jws::Jws;
use crate::limits::{CHAIN_LINKS_MAX, LIFETIME_SECONDS_MAX};
use crate::policy::check_store;
use crate::right::{Actions, Rights, Scope};

/// What one signed token in a chain of delegations grants, and to whom.
#[derive(Clone)]
pub struct Capability {
    pub link: Link,
    /// The store, or the `did:key` that may delegate further.
    pub audience: String,
    /// The store of all its resources.
    pub store: String,
    /// The entries of `att`.
    pub grants: Vec<(Actions, Scope)>,
    /// `fct`, or null. The store does not interpret facts.
    pub facts: Value,
}

/// Reads the links of a token, from the root to the last one, and checks only their form and signatures.
pub fn inspect(token: &str) -> Result<Vec<Capability>, TokenError> {
    let mut chain = Vec::new();
    let mut next = Some(token.to_owned());
    while let Some(text) = next {
        if chain.len() == CHAIN_LINKS_MAX {
            let problem = format!("its chain has more than {CHAIN_LINKS_MAX} links");
            return Err(TokenError::InvalidDelegation(problem));
        }
        let jws = Jws::parse(&text)?;
        chain.push(Capability::read(&jws)?);
        next = match jws.payload.list("prf") {
            [] => None,
            [Value::String(proof)] => Some(proof.clone()),
            _ => return Err(TokenError::malformed("`prf` must contain at most one token")),
        };
    }
    chain.reverse();
    Ok(chain)
}

/// Reads the links of a token, and checks all rules that depend on neither a policy nor the time.
pub(super) fn check_chain(token: &str) -> Result<Vec<Capability>, TokenError> {
    let chain = inspect(token)?;
    for capability in &chain {
        capability.check_lifetime().map_err(TokenError::InvalidDelegation)?;
    }
    for (proof, capability) in chain.iter().zip(&chain[1..]) {
        capability.check_within(proof).map_err(TokenError::InvalidDelegation)?;
    }
    Ok(chain)
}

impl Capability {
    pub(super) fn rights(&self) -> Rights {
        let mut rights = Rights::default();
        for (actions, scope) in &self.grants {
            rights.grant(&[*actions], std::slice::from_ref(scope));
        }
        rights
    }

    fn read(jws: &Jws<'_>) -> Result<Self, TokenError> {
        if !jws.is_capability() || jws.header.text("alg")? != "EdDSA" {
            return Err(TokenError::malformed("`typ` must be UCAN, and `alg` must be EdDSA"));
        }
        let link = jws.link()?;
        if !is_did(&link.issuer) {
            return Err(TokenError::malformed("`iss` must be the did:key of an Ed25519 key"));
        }
        if !is_signed_by(&link.issuer, jws.signed.as_bytes(), &jws.signature) {
            return Err(TokenError::InvalidSignature);
        }
        if jws.payload.get("iat").is_none() {
            return Err(TokenError::malformed("`iat` is missing"));
        }
        let mut store = None;
        let mut grants = Vec::new();
        for entry in jws.payload.list("att") {
            let (named, actions, scope) = read_grant(entry)?;
            if *store.get_or_insert(named) != named {
                let problem = "all resources must belong to one store";
                return Err(TokenError::InvalidResource(problem.to_owned()));
            }
            grants.push((actions, scope));
        }
        let store = store.ok_or_else(|| TokenError::malformed("`att` must not be empty"))?;
        Ok(Self {
            link,
            audience: jws.payload.text("aud")?.to_owned(),
            store: store.to_owned(),
            grants,
            facts: jws.payload.get("fct").cloned().unwrap_or_default(),
        })
    }

    fn check_lifetime(&self) -> Result<(), String> {
        let lifetime = self.link.expires_at.saturating_sub(self.link.issued_at);
        if lifetime > LIFETIME_SECONDS_MAX {
            return Err(format!(
                "its lifetime is {lifetime} s; the limit is {LIFETIME_SECONDS_MAX} s"
            ));
        }
        Ok(())
    }

    fn check_within(&self, proof: &Self) -> Result<(), String> {
        let issuer = &self.link.issuer;
        if *issuer != proof.audience {
            return Err(format!("the issuer {issuer} is not the audience of its proof"));
        }
        if self.store != proof.store {
            return Err(format!("the link of {issuer} and its proof name different stores"));
        }
        if self.link.not_before < proof.link.not_before
            || self.link.expires_at > proof.link.expires_at
        {
            return Err(format!("the link of {issuer} begins before its proof or ends after it"));
        }
        match self.rights().first_beyond(&proof.rights()) {
            Some((action, scope)) => {
                let scope = scope.to_string();
                Err(format!("the proof of {issuer} does not allow {action} on {scope:.100}"))
            }
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Capability").field("link", &self.link).finish_non_exhaustive()
    }
}

/// Reads an entry of `att` as store, actions and scope.
fn read_grant(entry: &Value) -> Result<(&str, Actions, Scope), TokenError> {
    // A further field could be a restriction. To ignore it would widen the token.
    let fields = entry.as_object().map(serde_json::Map::len);
    let (Some(with), Some(can), Some(2)) = (entry["with"].as_str(), entry["can"].as_str(), fields)
    else {
        return Err(TokenError::malformed(
            "each entry of `att` must have exactly `with` and `can`",
        ));
    };
    let parts = with.match_indices('/').nth(3).map(|(end, _)| (&with[..end], &with[end + 1..]));
    let Some((store, scope)) = parts.filter(|(store, _)| check_store(store).is_ok()) else {
        let problem = format!("`{with:.100}` must begin with reckon://<namespace>/<name>/");
        return Err(TokenError::InvalidResource(problem));
    };
    Ok((
        store,
        can.parse::<Actions>().map_err(|error| TokenError::InvalidAction(error.to_string()))?,
        scope.parse::<Scope>().map_err(|error| TokenError::InvalidResource(error.to_string()))?,
    ))
}

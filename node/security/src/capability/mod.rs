//! Capability tokens: a key that has a grant signs a part of its rights, for the store or for another key.
//!
//! A token is a JSON Web Signature that contains its proof, which is the previous link of its chain. Each link can only
//! narrow the rights and the lifetime of its proof.

mod binary;
mod chain;
mod key;
#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

use std::fmt;

pub use binary::{BINARY_VERSION, from_binary, to_binary};
use chain::check_chain;
pub use chain::{Capability, inspect};
pub use key::{Key, KeyError, is_did};
use serde_json::{Map, Value, json};

use crate::jwt::jws::encode;
pub use crate::jwt::{Link, TokenError};
use crate::limits::LIFETIME_SECONDS_DEFAULT;
use crate::policy::{Identity, Policy};
use crate::right::{Actions, Rights, Scope};

/// The content of a token that is not signed yet.
#[derive(Clone)]
pub struct Draft {
    /// Such as `reckon://shop/orders`.
    pub store: String,
    /// The `did:key` that may use the token as a proof. Without it, the token is for calls to the store.
    pub to: Option<String>,
    pub grants: Vec<(Actions, Scope)>,
    pub issued_at: u64,
    pub not_before: u64,
    pub expires_at: u64,
    pub facts: Map<String, Value>,
}

/// A chain that a policy accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified {
    /// From the root to the last link. It is never empty.
    pub links: Vec<Link>,
    /// The rights of the last link, as far as the policy grants them to the root.
    pub rights: Rights,
}

/// Signs the root of a chain, and returns its text form. The result is a secret.
pub fn create(key: &Key, draft: &Draft) -> Result<String, TokenError> {
    sign(key, draft, &[])
}

/// Adds a link to `proof`, whose audience must be `key`. Times are cut to those of the proof; wider rights are an error.
pub fn delegate(key: &Key, proof: &str, draft: &Draft) -> Result<String, TokenError> {
    let limit = crate::jwt::peek(proof)?.link;
    if limit.expires_at <= draft.issued_at {
        return Err(TokenError::Expired { expires_at: limit.expires_at, now: draft.issued_at });
    }
    let within = Draft {
        not_before: draft.not_before.max(limit.not_before),
        expires_at: draft.expires_at.min(limit.expires_at),
        ..draft.clone()
    };
    sign(key, &within, &[proof])
}

/// The id of a token of any kind, in its text form. The token is not verified.
pub fn id(token: &str) -> Result<String, TokenError> {
    crate::jwt::peek(token).map(|peek| peek.link.id)
}

/// Checks a token in its text form. The caller checks each link of the result for revocations.
pub fn verify(token: &str, policy: &Policy, now: u64) -> Result<Verified, TokenError> {
    let chain = check_chain(token)?;
    let last = chain.last().expect("a chain has a link");
    if last.audience != policy.store {
        return Err(TokenError::wrong_audience(&policy.store));
    }
    if last.store != policy.store {
        return Err(TokenError::InvalidResource(format!("it must begin with {}/", policy.store)));
    }
    // The times of the last link lie within those of all others.
    last.link.check_time(now)?;
    let root = &chain[0].link.issuer;
    let granted = policy.rights_of(&Identity::Did(root.clone()));
    if granted.is_empty() {
        return Err(TokenError::InvalidDelegation(format!("its root {root} has no grant")));
    }
    let rights = last.rights().intersection(&granted);
    Ok(Verified { links: chain.into_iter().map(|capability| capability.link).collect(), rights })
}

impl Draft {
    /// A token for calls to the store, with each of `can` on each of `on`, and the default lifetime from `now`.
    pub fn new(store: &str, can: &[Actions], on: &[Scope], now: u64) -> Self {
        let grants =
            can.iter().flat_map(|actions| on.iter().map(move |scope| (*actions, scope.clone())));
        Self {
            store: store.to_owned(),
            to: None,
            grants: grants.collect(),
            issued_at: now,
            not_before: now,
            expires_at: now.saturating_add(LIFETIME_SECONDS_DEFAULT),
            facts: Map::new(),
        }
    }

    fn payload(&self, issuer: &str, proofs: &[&str]) -> Value {
        let grants: Vec<Value> = self
            .grants
            .iter()
            .map(|(can, scope)| json!({"with": format!("{}/{scope}", self.store), "can": can}))
            .collect();
        let nonce = encode(&key::random_bytes::<12>());
        json!({
            "iss": issuer,
            "aud": self.to.as_ref().unwrap_or(&self.store),
            "iat": self.issued_at,
            "nbf": self.not_before,
            "exp": self.expires_at,
            "nnc": nonce,
            "att": grants,
            "fct": self.facts,
            "prf": proofs,
        })
    }
}

impl fmt::Debug for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Draft")
            .field("store", &self.store)
            .field("grants", &self.grants)
            .finish_non_exhaustive()
    }
}

impl Verified {
    /// The link whose issuer has the grant.
    pub fn root(&self) -> &Link {
        &self.links[0]
    }

    /// The link whose audience is the store. It has the id of the token, and no other link expires before it.
    pub fn last(&self) -> &Link {
        self.links.last().expect("a chain has a link")
    }
}

fn header() -> Value {
    json!({"alg": "EdDSA", "typ": "UCAN"})
}

fn sign(key: &Key, draft: &Draft, proofs: &[&str]) -> Result<String, TokenError> {
    if draft.to.as_deref().is_some_and(|to| !is_did(to)) {
        return Err(TokenError::wrong_audience("the did:key of an Ed25519 key"));
    }
    let token = key.sign(&header(), &draft.payload(key.did(), proofs));
    check_chain(&token)?;
    Ok(token)
}

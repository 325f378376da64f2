//! Checks credentials against one policy. Signatures are checked apart from the threads that serve requests.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use quick_cache::sync::Cache;
use reckon_api::Reason;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_base::offload::Offload;
use reckon_security::capability;
use reckon_security::jwt::{self, KeySet, Link, TokenError};
use reckon_security::limits::GRANTS_MAX;
use reckon_security::password::PasswordHash;
use reckon_security::policy::{Identity, Policy};
use reckon_security::right::Rights;
use tokio::sync::Semaphore;

use super::cache::TokenCache;
use super::credential::Credential;
use super::keys::Keys;
use super::{Caller, Refusal};

pub(super) struct Verifier {
    pub policy: Policy,
    /// Counts the policies of this process, from 1.
    pub generation: u64,
    pub cache: TokenCache,
    pub member: Arc<Caller>,
    pub operator: Arc<Caller>,
    pub anonymous: Arc<Caller>,
    certificates: Cache<Vec<String>, Arc<Caller>>,
    users: Cache<(String, PasswordHash), Arc<Caller>>,
    /// The keys of each trusted issuer.
    keys: HashMap<String, Arc<Keys>>,
    running: Arc<Semaphore>,
    waiting: Semaphore,
}

/// The cause of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    NewCall,
    /// A new call that only reads the state of the node or of its members.
    Status,
    /// The policy has changed. All open calls are checked at once then, and none is refused for their number.
    OpenCall,
    /// An open call whose token had to be valid only at its start, in seconds since 1970 UTC.
    Job {
        started: u64,
    },
}

impl Verifier {
    /// Keeps the fetched keys of unchanged OIDC providers, which may be unreachable at the moment.
    pub fn new(policy: Policy, previous: Option<&Self>, metrics: &Metrics) -> Self {
        let mut keys = HashMap::new();
        for provider in &policy.oidc {
            let kept = previous
                .filter(|previous| previous.policy.oidc.contains(provider))
                .and_then(|previous| previous.keys.get(&provider.issuer).cloned());
            let of_provider =
                kept.unwrap_or_else(|| Arc::new(Keys::of_provider(provider, metrics)));
            keys.insert(provider.issuer.clone(), of_provider);
        }
        if let Some(accounts) = &policy.service_accounts {
            keys.insert(accounts.issuer.clone(), Arc::new(Keys::parse(&accounts.jwks)));
        }
        let generation = previous.map_or(1, |previous| previous.generation + 1);
        let with_all_rights = |credential: Credential<'static>, name: Option<&str>| {
            Arc::new(Caller::new(credential, name.map(str::to_owned), Rights::all(), generation))
        };
        Self {
            policy,
            generation,
            cache: TokenCache::new(),
            member: with_all_rights(Credential::Member, Some("reckon:member")),
            operator: with_all_rights(Credential::Operator, Some("reckon:operator")),
            anonymous: with_all_rights(Credential::Missing, None),
            certificates: Cache::new(GRANTS_MAX),
            users: Cache::new(GRANTS_MAX),
            keys,
            running: Arc::new(Semaphore::new(limits::TOKEN_CHECKS_MAX)),
            waiting: Semaphore::new(limits::TOKEN_CHECKS_WAITING_MAX),
        }
    }

    /// A caller of the mode `Disabled`. It keeps its credential, so that its open calls continue in another mode.
    pub fn unchecked(&self, credential: Credential<'static>) -> Arc<Caller> {
        Arc::new(Caller::new(credential, None, Rights::all(), self.generation))
    }

    /// The caller of a client certificate that the handshake has verified.
    pub fn certificate(&self, names: &[String]) -> Arc<Caller> {
        if let Some(caller) = self.certificates.get(names) {
            return caller;
        }
        let identity = Identity::Certificate(names.to_vec());
        let credential = Credential::Certificate(Cow::Owned(names.to_vec()));
        let rights = self.policy.rights_of(&identity);
        let caller =
            Arc::new(Caller::new(credential, Some(identity.to_string()), rights, self.generation));
        self.certificates.insert(names.to_vec(), Arc::clone(&caller));
        caller
    }

    /// The caller with a password. The refusal does not show whether the user exists.
    pub fn user(&self, user: &str, hash: Option<&PasswordHash>) -> Result<Arc<Caller>, Refusal> {
        let accepted = self.policy.passwords.get(user);
        let Some(hash) = hash.filter(|hash| accepted.is_some_and(|it| it.contains(hash))) else {
            let message = "the user or the password is wrong; the store accepts only passwords that it has generated";
            return Err(Refusal::new(Reason::CredentialsRequired, message));
        };
        let key = (user.to_owned(), hash.clone());
        self.users.get_or_insert_with(&key, || {
            let identity = Identity::User(user.to_owned());
            let credential =
                Credential::Password { user: user.to_owned(), hash: Some(hash.clone()) };
            let (name, rights) = (identity.to_string(), self.policy.rights_of(&identity));
            Ok(Arc::new(Caller::new(credential, Some(name), rights, self.generation)))
        })
    }

    /// The result of an earlier check. A job ignores refusals, because their cause may be a later expiry.
    pub fn cached(
        &self,
        token: &[u8],
        now: u64,
        origin: Origin,
    ) -> Option<Result<Arc<Caller>, Refusal>> {
        self.cache
            .get(token, now)
            .filter(|result| result.is_ok() || !matches!(origin, Origin::Job { .. }))
    }

    /// Checks a token, except for revocations, and caches the result. `now` is in seconds since 1970 UTC.
    pub async fn verify(
        self: &Arc<Self>,
        token: &[u8],
        now: u64,
        origin: Origin,
        offload: &Offload,
    ) -> Result<Arc<Caller>, Refusal> {
        let text = text_form(token)?;
        let peek = jwt::peek(&text)?;
        let (keys, valid_until) = if peek.is_capability {
            (None, u64::MAX)
        } else {
            let keys = self.keys.get(&peek.link.issuer).ok_or(TokenError::InvalidSignature)?;
            peek.check_algorithm()?;
            (Some(keys.get(peek.key_id.as_deref()).await?), keys.trusted_until(now))
        };
        let slot = self.waiting.try_acquire();
        if slot.is_err() && matches!(origin, Origin::NewCall | Origin::Status) {
            return Err(Refusal::too_many_checks());
        }
        let turn =
            Arc::clone(&self.running).acquire_owned().await.expect("the semaphore is never closed");
        // Many calls bring the same new token at once.
        if let Some(cached) = self.cached(token, now, origin) {
            return cached;
        }
        let (verifier, token) = (Arc::clone(self), token.to_vec());
        let checking = move || {
            let caller = match keys {
                None => verifier.check_capability(&token, &text, now),
                Some(keys) => verifier.check_identity(&token, &text, &peek.link, &keys, now),
            };
            let result = caller.map(Arc::new).map_err(Refusal::from);
            let refused_until = now + limits::TOKEN_REFUSAL_LIFETIME.as_secs();
            let until = if result.is_ok() { valid_until } else { refused_until };
            verifier.cache.insert(token, result.clone(), until);
            drop(turn);
            result
        };
        offload.run(checking).await
    }

    fn check_capability(&self, token: &[u8], text: &str, now: u64) -> Result<Caller, TokenError> {
        let chain = capability::verify(text, &self.policy, now)?;
        let name = chain.last().issuer.clone();
        Ok(self.token_caller(token, name, chain.rights).with_links(chain.links, true))
    }

    /// Checks the token of a service account or of an OIDC provider.
    fn check_identity(
        &self,
        token: &[u8],
        text: &str,
        link: &Link,
        keys: &KeySet,
        now: u64,
    ) -> Result<Caller, TokenError> {
        let provider = self.policy.oidc.iter().find(|provider| provider.issuer == link.issuer);
        let audience = provider.and_then(|provider| provider.audience.as_ref());
        let audience = audience.unwrap_or(&self.policy.store);
        let claims = jwt::verify(text, keys, &link.issuer, audience, now)?;
        let identity = match provider {
            Some(provider) => claims.oidc_user(&provider.groups_claim),
            None => claims.service_account()?,
        };
        let rights = self.policy.rights_of(&identity);
        Ok(self
            .token_caller(token, identity.to_string(), rights)
            .with_links(vec![claims.link], false))
    }

    fn token_caller(&self, token: &[u8], name: String, rights: Rights) -> Caller {
        let credential = Credential::Token(Cow::Owned(token.to_vec()));
        Caller::new(credential, Some(name), rights, self.generation)
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("generation", &self.generation).finish_non_exhaustive()
    }
}

/// The binary form begins with its version, which is not a printable character.
fn text_form(token: &[u8]) -> Result<String, TokenError> {
    if token.first().is_some_and(u8::is_ascii_control) {
        return capability::from_binary(token);
    }
    Ok(String::from_utf8_lossy(token.trim_ascii()).into_owned())
}

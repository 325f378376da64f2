//! The set of revocations. It applies to capability tokens and to the tokens of service accounts and OIDC providers.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use crate::jwt::Link;
use crate::limits::REVOCATION_SECONDS_MIN;

/// The revocations in force.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Revocations {
    entries: BTreeMap<Target, Revocation>,
}

/// A change of the set. Its JSON form is stored, so all later releases must read it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    Revoke(Revocation),
    Undo(Target),
}

/// An entry of the set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    pub target: Target,
    pub reason: String,
    /// The name of the caller.
    pub revoked_by: String,
    pub revoked_at: u64,
    /// From this time the entry is not needed: [`Link::refused_from`] of its token. Without it, the entry stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<u64>,
}

/// The links that a revocation covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The link with this id.
    Token(String),
    /// All links of this `did:key` or URL.
    Issuer(String),
    /// All links whose `iat` is less than this time, or missing.
    IssuedBefore(u64),
}

impl Revocations {
    /// A second revocation of a target keeps the first entry, and can only extend it.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Undo(target) => {
                self.entries.remove(&target);
            }
            Change::Revoke(new) => match self.entries.get_mut(&new.target) {
                Some(old) if !old.is_expired(new.revoked_at) => {
                    old.expires_at = old.expires_at.zip(new.expires_at).map(|(a, b)| a.max(b));
                }
                _ => {
                    self.entries.insert(new.target.clone(), new);
                }
            },
        }
    }

    /// Removes the entries of expired tokens. Keeps recent ones, because such a token may still run a backup.
    pub fn remove_expired(&mut self, now: u64) {
        self.entries.retain(|_, revocation| {
            !revocation.is_expired(now)
                || now.saturating_sub(revocation.revoked_at) < REVOCATION_SECONDS_MIN
        });
    }

    pub fn covers(&self, link: &Link) -> bool {
        self.covering(link).is_some()
    }

    /// An entry that covers the link.
    pub fn covering(&self, link: &Link) -> Option<&Revocation> {
        // Times sort after all other targets, so the last entry has the latest time.
        let (target, last) = self.entries.last_key_value()?;
        let is_older = matches!(target, Target::IssuedBefore(time) if link.issued_at < *time);
        self.get(&Target::Token(link.id.clone()))
            .or_else(|| self.get(&Target::Issuer(link.issuer.clone())))
            .or(is_older.then_some(last))
    }

    pub fn get(&self, target: &Target) -> Option<&Revocation> {
        self.entries.get(target)
    }

    /// The entries in the order of their targets: all, or those after a target.
    pub fn list(&self, after: Option<Target>) -> impl Iterator<Item = &Revocation> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.entries.range((start, Bound::Unbounded)).map(|(_, revocation)| revocation)
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl Revocation {
    pub fn is_expired(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|expires_at| now >= expires_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link() -> Link {
        Link {
            id: "a".to_owned(),
            issuer: "b".to_owned(),
            issued_at: 100,
            not_before: 100,
            expires_at: 200,
        }
    }

    fn revoke(target: &Target, expires_at: Option<u64>) -> Change {
        Change::Revoke(Revocation {
            target: target.clone(),
            reason: "lost".to_owned(),
            revoked_by: "admin".to_owned(),
            revoked_at: 150,
            expires_at,
        })
    }

    #[test]
    fn target_covers_its_links_until_undone() {
        let mut set = Revocations::default();
        let others = [
            Target::Token("b".to_owned()),
            Target::Issuer("a".to_owned()),
            Target::IssuedBefore(100),
        ];
        for target in &others {
            set.apply(revoke(target, None));
        }
        for target in [
            Target::Token("a".to_owned()),
            Target::Issuer("b".to_owned()),
            Target::IssuedBefore(101),
        ] {
            set.apply(revoke(&target, None));
            set.remove_expired(u64::MAX);
            assert_eq!(set.covering(&link()).unwrap().target, target);
            set.apply(Change::Undo(target));
            assert!(!set.covers(&link()));
        }
        assert!(set.list(Some(others[0].clone())).map(|entry| &entry.target).eq(&others[1..]));
    }

    #[test]
    fn entry_lasts_as_long_as_its_token() {
        let mut set = Revocations::default();
        set.apply(revoke(&Target::Token(link().id), Some(link().refused_from())));
        for now in 150..300 {
            set.remove_expired(now);
            assert_eq!(set.covers(&link()), link().check_time(now).is_ok(), "at {now}");
        }
    }

    #[test]
    fn second_revocation_never_shortens_an_entry() {
        let target = Target::Token(link().id);
        let mut set = Revocations::default();
        for (given, kept) in
            [(Some(300), Some(300)), (Some(200), Some(300)), (None, None), (Some(400), None)]
        {
            set.apply(revoke(&target, given));
            assert_eq!(set.get(&target).unwrap().expires_at, kept);
        }
    }

    #[test]
    fn stored_form_is_stable() {
        let revoked = r#"{"revoke":{"target":{"token":"a"},"reason":"lost","revoked_by":"admin","revoked_at":150,"expires_at":260}}"#;
        for (change, json) in [
            (revoke(&Target::Token(link().id), Some(260)), revoked),
            (Change::Undo(Target::Issuer(link().issuer)), r#"{"undo":{"issuer":"b"}}"#),
            (Change::Undo(Target::IssuedBefore(7)), r#"{"undo":{"issued_before":7}}"#),
        ] {
            assert_eq!(serde_json::to_string(&change).unwrap(), json);
            assert_eq!(serde_json::from_str::<Change>(json).unwrap(), change);
        }
    }
}

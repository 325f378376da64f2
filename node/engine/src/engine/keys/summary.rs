//! The rules, counters and backup locations of the keys.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::KeyRule;
use super::origin::OriginLocation;
use super::rules::Rules;
use crate::encryption::{MasterKey, MasterKeyId, MasterKeys};

/// Everything about the keys of a store, except the keys themselves: see [`super::KeyLookUp`]. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Keys {
    pub(super) revision: u64,
    pub(super) erasure_revision: u64,
    pub(super) erasures_since_rotation: u64,
    pub(super) rotation_seal: u64,
    pub(super) master: Option<MasterKeyId>,
    /// The earlier master keys, oldest first.
    pub(super) retired: Arc<VecDeque<MasterKeyId>>,
    pub(super) rules: Arc<Rules>,
    pub(super) locations: Arc<BTreeSet<String>>,
    pub(super) by_master: Arc<BTreeMap<MasterKeyId, u64>>,
    pub(super) count: u64,
    pub(super) erased: u64,
    pub(super) are_sealed: bool,
}

impl Keys {
    /// A counter that every change increments; 0: encryption was never used.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// The revision of the last erasure. A table with a lower revision may contain an erased key.
    pub const fn erasure_revision(&self) -> u64 {
        self.erasure_revision
    }

    /// Number of keys that were erased since the master key last changed. With that master key, they can still be
    /// recovered from old copies of the log or the state.
    pub const fn erasures_since_rotation(&self) -> u64 {
        self.erasures_since_rotation
    }

    /// The first seal that includes the last rewrap, erasure of a key with an old master key, or change of the master
    /// key. A member with an older checkpoint may need an old master key after a restart.
    pub const fn rotation_seal(&self) -> u64 {
        self.rotation_seal
    }

    /// The master key that must wrap new keys.
    pub const fn master(&self) -> Option<MasterKeyId> {
        self.master
    }

    /// The master keys that are in use, each with the number of keys that it wraps.
    pub fn masters(&self) -> &BTreeMap<MasterKeyId, u64> {
        &self.by_master
    }

    /// Whether a master key was replaced by another one. It must never wrap keys again.
    pub fn is_retired(&self, id: MasterKeyId) -> bool {
        let is_replaced = if self.are_sealed {
            self.retired.contains(&id)
        } else {
            self.by_master.contains_key(&id)
        };
        is_replaced && self.master != Some(id)
    }

    /// The master key with which the store should wrap its keys: the newest one that is not retired.
    pub fn newest_master(&self, available: &MasterKeys) -> Option<MasterKey> {
        let newest = available.ids().into_iter().rfind(|id| !self.is_retired(*id))?;
        available.get(newest).cloned()
    }

    /// Whether the keys are in key runs, and not in the small state.
    pub const fn are_sealed(&self) -> bool {
        self.are_sealed
    }

    /// Whether the store has a key, live or erased.
    pub const fn has_keys(&self) -> bool {
        self.count > 0
    }

    /// Number of keys, live or erased.
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Number of pages that the keys fill.
    pub const fn pages(&self) -> u64 {
        self.count.div_ceil(super::KEY_PAGE_KEYS)
    }

    /// Number of keys that are not erased.
    pub const fn live(&self) -> u64 {
        self.count - self.erased
    }

    /// Number of erased keys, including those whose name was renewed.
    pub const fn erased(&self) -> u64 {
        self.erased
    }

    pub fn has_rules(&self) -> bool {
        self.rules.len() > 0
    }

    /// The rules for exact streams, then those for prefixes, each in byte order.
    pub fn rules(&self) -> impl Iterator<Item = &KeyRule> {
        self.rules.iter()
    }

    /// The rule that applies to a stream.
    pub fn rule_of(&self, stream_id: &str) -> Option<&KeyRule> {
        self.rules.of_stream(stream_id)
    }

    /// The name of the key for new events of a stream; `None`: they are not encrypted.
    pub fn key_name_of<'a>(&'a self, stream_id: &'a str) -> Option<&'a str> {
        self.rule_of(stream_id).map(|rule| rule.key.as_deref().unwrap_or(stream_id))
    }

    /// Whether a rule assigns this key name to a stream.
    pub fn covers(&self, name: &str) -> bool {
        self.key_name_of(name) == Some(name)
            || self.rules().any(|rule| rule.key.as_deref() == Some(name))
    }

    /// The backup locations that may have a copy of the keys.
    pub fn locations(&self) -> BTreeSet<String> {
        self.locations.iter().filter(|it| OriginLocation::parse(it).is_none()).cloned().collect()
    }

    /// The backups of the stores from which this one was restored, directly or through others.
    pub fn origins(&self) -> Vec<OriginLocation> {
        self.locations.iter().filter_map(|entry| OriginLocation::parse(entry)).collect()
    }
}

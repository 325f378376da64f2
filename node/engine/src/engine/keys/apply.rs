//! Applies commands about keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{
    KEY_BATCH_MAX, KEY_LOCATION_BYTES_MAX, KEY_LOCATIONS_MAX, KEY_NAME_BYTES_MAX, KEY_RULES_MAX,
    KEYS_MAX, Key, KeyCommand, KeyRule, Keys, NewKey, Rewrapped,
};
use crate::encryption::MasterKeyId;
use crate::engine::{Engine, Outcome, Refusal};
use crate::event::{KeyId, has_control, is_system_stream};

/// The result of a command about keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyOutcome {
    /// Whether the command changed anything.
    pub changed: bool,
    /// The revision of the keys after the command.
    pub revision: u64,
    /// The erased key, if the command is an erasure.
    pub key: Option<Arc<Key>>,
}

/// Why a command about keys was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyRefusal {
    #[error("there is no key {name:?}, and no rule assigns this name")]
    NotFound { name: String },
    #[error("{field} {value:?} must have 1 to {maximum} bytes and no control character")]
    Invalid { field: &'static str, value: String, maximum: usize },
    #[error("{name:?} starts with `$`: system streams cannot have an encryption rule")]
    SystemStream { name: String },
    /// `limit` is the name of the constant, in lower case.
    #[error("the limit {limit} of {maximum} would be exceeded")]
    TooMany { limit: &'static str, maximum: usize },
}

impl Engine {
    pub(in crate::engine) fn apply_key(&mut self, command: KeyCommand) -> Outcome {
        let state = &mut self.state;
        let erased = state.keys.erased();
        let applied = state.keys.apply(command, state.epoch_us, state.seals + 1);
        if state.keys.erased() != erased {
            self.erasures.fetch_add(1, Ordering::SeqCst);
        }
        applied.map_or_else(Outcome::Refused, Outcome::Key)
    }
}

/// Each of the single changes returns whether it changed anything.
impl Keys {
    fn apply(
        &mut self,
        command: KeyCommand,
        now_us: u64,
        next_seal: u64,
    ) -> Result<KeyOutcome, Refusal> {
        if command.is_too_large() {
            return Err(too_many("key_batch_max", KEY_BATCH_MAX));
        }
        let (master, behind) = (self.master, self.count_with_old_master());
        let mut key = None;
        let changed = match command {
            KeyCommand::SetRule(rule) => self.set_rule(rule)?,
            KeyCommand::RemoveRule(target) => Arc::make_mut(&mut self.rules).remove(&target),
            KeyCommand::Create(keys) => self.create(keys, now_us)?,
            KeyCommand::Erase { name, id } => {
                let changed = self.erase(&name, id, now_us)?;
                key = self.get(&name).cloned();
                changed
            }
            KeyCommand::Renew { name } => self.renew(name)?,
            KeyCommand::UseMaster(master) => self.use_master(master),
            KeyCommand::Rewrap(keys) => self.rewrap(keys),
            KeyCommand::AddLocation(location) => self.add_location(location)?,
            KeyCommand::ForgetLocation(location) => {
                Arc::make_mut(&mut self.locations).remove(&location)
            }
        };
        if master.is_some() && (master, behind) != (self.master, self.count_with_old_master()) {
            self.rotation_seal = next_seal;
        }
        self.revision += u64::from(changed);
        Ok(KeyOutcome { changed, revision: self.revision, key })
    }

    fn set_rule(&mut self, rule: KeyRule) -> Result<bool, Refusal> {
        let text = rule.target.text();
        if !rule.target.is_prefix() {
            check_text("stream_id", text, KEY_NAME_BYTES_MAX)?;
        } else if !text.is_empty() {
            check_text("prefix", text, KEY_NAME_BYTES_MAX)?;
        }
        if is_system_stream(text) {
            return Err(KeyRefusal::SystemStream { name: text.to_owned() }.into());
        }
        if let Some(name) = &rule.key {
            check_text("key", name, KEY_NAME_BYTES_MAX)?;
        }
        match self.rules.get(&rule.target) {
            Some(existing) if *existing == rule => Ok(false),
            None if self.rules.len() >= KEY_RULES_MAX => {
                Err(too_many("key_rules_max", KEY_RULES_MAX))
            }
            _ => {
                Arc::make_mut(&mut self.rules).insert(rule);
                Ok(true)
            }
        }
    }

    fn create(&mut self, mut keys: Vec<NewKey>, created_us: u64) -> Result<bool, Refusal> {
        let mut names = BTreeSet::new();
        keys.retain(|key| self.get(&key.name).is_none() && names.insert(key.name.clone()));
        let Some(first) = keys.first() else { return Ok(false) };
        let master = self.master.unwrap_or(first.wrapped.master);
        let mut ids = BTreeSet::new();
        for key in &keys {
            self.check_new(&key.name, key.id, keys.len())?;
            if key.wrapped.master != master || !ids.insert(key.id) {
                return Err(Refusal::Outdated);
            }
        }
        self.master = Some(master);
        for NewKey { name, id, wrapped } in keys {
            let wrapped = Some(wrapped);
            self.set(Key { name, id, created_us, wrapped, erased_us: None, renewed: false });
        }
        Ok(true)
    }

    fn erase(&mut self, name: &str, id: KeyId, now_us: u64) -> Result<bool, Refusal> {
        match self.get(name) {
            Some(key) if key.is_erased() => return Ok(false),
            Some(key) => {
                let erased = key.erased_at(now_us);
                self.set(erased);
                self.erasures_since_rotation += 1;
            }
            None if self.covers(name) => {
                self.check_new(name, id, 1)?;
                let (name, erased_us) = (name.to_owned(), Some(now_us));
                self.set(Key {
                    name,
                    id,
                    created_us: now_us,
                    wrapped: None,
                    erased_us,
                    renewed: false,
                });
            }
            None => return Err(KeyRefusal::NotFound { name: name.to_owned() }.into()),
        }
        self.erasure_revision = self.revision + 1;
        Ok(true)
    }

    fn renew(&mut self, name: String) -> Result<bool, Refusal> {
        match self.get(&name) {
            Some(key) if key.is_erased() => {
                let renewed = Key { renewed: true, ..Key::clone(key) };
                self.set(renewed);
                Ok(true)
            }
            None if !self.covers(&name) => Err(KeyRefusal::NotFound { name }.into()),
            _ => Ok(false),
        }
    }

    fn use_master(&mut self, master: MasterKeyId) -> bool {
        let changed = self.master.replace(master) != Some(master);
        if changed {
            self.erasures_since_rotation = 0;
        }
        changed
    }

    fn rewrap(&mut self, keys: Vec<Rewrapped>) -> bool {
        let mut changed = false;
        for Rewrapped { id, from, wrapped } in keys {
            if self.master == Some(wrapped.master)
                && from != wrapped.master
                && let Some(key) = self.by_id(id)
                && key.wrapped.as_ref().is_some_and(|old| old.master == from)
            {
                let key = Key { wrapped: Some(wrapped), ..Key::clone(key) };
                self.set(key);
                changed = true;
            }
        }
        changed
    }

    fn add_location(&mut self, location: String) -> Result<bool, Refusal> {
        check_text("location", &location, KEY_LOCATION_BYTES_MAX)?;
        if self.locations.len() >= KEY_LOCATIONS_MAX && !self.locations.contains(&location) {
            return Err(too_many("key_locations_max", KEY_LOCATIONS_MAX));
        }
        Ok(Arc::make_mut(&mut self.locations).insert(location))
    }

    /// Checks one of `added` new keys.
    fn check_new(&self, name: &str, id: KeyId, added: usize) -> Result<(), Refusal> {
        check_text("key", name, KEY_NAME_BYTES_MAX)?;
        if self.by_id.len() + added > KEYS_MAX {
            return Err(too_many("keys_max", KEYS_MAX));
        }
        if id == KeyId::ERASED || self.by_id(id).is_some() {
            return Err(Refusal::Outdated);
        }
        Ok(())
    }

    fn count_with_old_master(&self) -> u64 {
        let current = self.master.and_then(|master| self.masters().get(&master));
        self.live() - current.copied().unwrap_or(0)
    }
}

fn check_text(field: &'static str, value: &str, maximum: usize) -> Result<(), KeyRefusal> {
    if value.is_empty() || value.len() > maximum || has_control(value) {
        return Err(KeyRefusal::Invalid { field, value: value.to_owned(), maximum });
    }
    Ok(())
}

fn too_many(limit: &'static str, maximum: usize) -> Refusal {
    KeyRefusal::TooMany { limit, maximum }.into()
}

//! Applies commands about keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::look_up::{numbered_by_id, numbered_by_name};
use super::offers::Offers;
use super::{
    KEY_BATCH_MAX, KEY_LOCATION_BYTES_MAX, KEY_LOCATIONS_MAX, KEY_NAME_BYTES_MAX, KEY_RULES_MAX,
    KEYS_MAX, Key, KeyCommand, KeyLookUp as _, KeyRule, KeyState, Keys, NewKey,
    RETIRED_MASTERS_MAX, Rewrapped, SEALED_KEYS_MAX,
};
use crate::encryption::MasterKeyId;
use crate::engine::{Engine, Outcome, ReadError, Refusal};
use crate::event::{KeyId, RecordView, has_control, is_system_stream};

/// The result of a command about keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyOutcome {
    /// Whether the command changed anything.
    pub changed: bool,
    /// The revision of the keys after the command.
    pub revision: u64,
    /// For an erasure: the erased key. For a creation: the key of each name, which may be offered or erased.
    pub keys: Vec<Key>,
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

/// Why a command changed nothing.
#[derive(Debug, thiserror::Error)]
enum NotApplied {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl Engine {
    pub(in crate::engine) fn apply_key(
        &mut self,
        command: KeyCommand,
    ) -> Result<Outcome, ReadError> {
        let before = (self.keys().master, self.keys().count_with_old_master());
        // The entries of a change have the revision that it leads to.
        self.state.keys.summary.revision += 1;
        let mut keys = Vec::new();
        let applied = self.change_keys(command, &mut keys);
        let summary = &mut self.state.keys.summary;
        summary.revision -= u64::from(!matches!(applied, Ok(true)));
        if before.0.is_some() && before != (summary.master, summary.count_with_old_master()) {
            summary.rotation_seal = self.state.seals + 1;
        }
        match applied {
            Ok(changed) => {
                Ok(Outcome::Key(KeyOutcome { changed, revision: summary.revision, keys }))
            }
            Err(NotApplied::Refused(refusal)) => Ok(Outcome::Refused(refusal)),
            Err(NotApplied::Read(error)) => Err(error),
        }
    }

    /// Creates the offered key of a stream, if the record uses it.
    pub(in crate::engine) fn create_offered_key(&mut self, stream_id: &str, record: &RecordView) {
        let state = &mut self.state.keys;
        if state.offers.len() > 0
            && let Some(name) = state.summary.key_name_of(stream_id)
            && let Some(offered) = state.offers.get(name)
            && record.spans().any(|span| record.key_id(span) == Some(offered.id))
            && let Some(key) = state.offers.remove(name)
        {
            state.summary.revision += 1;
            state.add(&key);
        }
    }

    /// Returns whether the command changed anything, as do the single changes.
    fn change_keys(
        &mut self,
        command: KeyCommand,
        keys: &mut Vec<Key>,
    ) -> Result<bool, NotApplied> {
        if command.is_too_large() {
            return Err(too_many("key_batch_max", KEY_BATCH_MAX).into());
        }
        let summary = &mut self.state.keys.summary;
        Ok(match command {
            KeyCommand::SetRule(rule) => summary.set_rule(rule)?,
            KeyCommand::RemoveRule(target) => Arc::make_mut(&mut summary.rules).remove(&target),
            KeyCommand::Create(wanted) => self.create_keys(wanted, keys)?,
            KeyCommand::Erase { name, id } => {
                let changed = self.erase_key(&name, id)?;
                keys.extend(self.key_named(&name)?);
                changed
            }
            KeyCommand::Renew { name } => self.renew_key(name)?,
            KeyCommand::UseMaster(master) => self.state.keys.use_master(master),
            KeyCommand::Rewrap(keys) => self.rewrap_keys(keys)?,
            KeyCommand::AddLocation(location) => summary.add_location(location)?,
            KeyCommand::ForgetLocation(location) => {
                Arc::make_mut(&mut summary.locations).remove(&location)
            }
        })
    }

    fn create_keys(
        &mut self,
        wanted: Vec<NewKey>,
        keys: &mut Vec<Key>,
    ) -> Result<bool, NotApplied> {
        let (mut new, mut offered, mut names) = (Vec::new(), Vec::new(), BTreeSet::new());
        for key in wanted.into_iter().filter(|key| names.insert(key.name.clone())) {
            if let Some(known) = self.state.keys.offers.get(&key.name) {
                offered.push(known.clone());
            } else if let Some(known) = self.key_named(&key.name)? {
                keys.push(known);
            } else {
                new.push(key);
            }
        }
        let master = self.keys().master.or_else(|| Some(new.first()?.wrapped.master));
        let mut ids = BTreeSet::new();
        for key in &new {
            self.check_new_key(&key.name, key.id, new.len())?;
            if Some(key.wrapped.master) != master || !ids.insert(key.id) {
                return Err(Refusal::Outdated.into());
            }
        }
        let created_us = self.state.epoch_us;
        offered.extend(new.into_iter().map(|NewKey { name, id, wrapped }| Key {
            name,
            id,
            created_us,
            wrapped: Some(wrapped),
            erased_us: None,
            renewed: false,
        }));
        let (state, changed) = (&mut self.state.keys, !offered.is_empty());
        state.summary.master = master;
        keys.extend_from_slice(&offered);
        if state.summary.are_sealed {
            state.offers.extend(offered, state.summary.revision, self.state.seals);
        } else {
            for key in &offered {
                state.add(key);
            }
        }
        Ok(changed)
    }

    fn erase_key(&mut self, name: &str, id: KeyId) -> Result<bool, NotApplied> {
        let now_us = self.state.epoch_us;
        match numbered_by_name(self, name)? {
            Some((_, key)) if key.is_erased() => return Ok(false),
            Some((number, key)) => {
                self.state.keys.replace(number, &key, &key.erased_at(now_us));
                self.state.keys.summary.erasures_since_rotation += 1;
            }
            None if self.keys().covers(name) => {
                self.check_new_key(name, id, 1)?;
                self.state.keys.offers.remove(name);
                let (name, erased_us) = (name.to_owned(), Some(now_us));
                let key =
                    Key { name, id, created_us: now_us, wrapped: None, erased_us, renewed: false };
                self.state.keys.add(&key);
            }
            None => return Err(not_found(name.to_owned())),
        }
        self.state.keys.summary.erasure_revision = self.keys().revision;
        self.state.subscriptions.note_erasure(now_us);
        self.erasures.fetch_add(1, Ordering::SeqCst);
        Ok(true)
    }

    fn renew_key(&mut self, name: String) -> Result<bool, NotApplied> {
        match numbered_by_name(self, &name)? {
            Some((number, key)) if key.is_erased() => {
                self.state.keys.replace(number, &key, &Key { renewed: true, ..key.clone() });
                Ok(true)
            }
            None if !self.keys().covers(&name) => Err(not_found(name)),
            _ => Ok(false),
        }
    }

    fn rewrap_keys(&mut self, keys: Vec<Rewrapped>) -> Result<bool, ReadError> {
        let mut changed = false;
        for Rewrapped { id, from, wrapped } in keys {
            if self.keys().master == Some(wrapped.master)
                && from != wrapped.master
                && let Some((number, key)) = numbered_by_id(self, id)?
                && key.wrapped.as_ref().is_some_and(|old| old.master == from)
            {
                self.state.keys.replace(
                    number,
                    &key,
                    &Key { wrapped: Some(wrapped), ..key.clone() },
                );
                changed = true;
            }
        }
        Ok(changed)
    }

    /// Checks one of `added` new keys.
    fn check_new_key(&self, name: &str, id: KeyId, added: usize) -> Result<(), NotApplied> {
        check_text("key", name, KEY_NAME_BYTES_MAX).map_err(Refusal::from)?;
        let maximum = if self.keys().are_sealed { SEALED_KEYS_MAX } else { KEYS_MAX };
        if self.keys().count + (self.state.keys.offers.len() + added) as u64 > maximum as u64 {
            return Err(too_many("keys_max", maximum).into());
        }
        if id == KeyId::ERASED || self.key_with_id(id)?.is_some() {
            return Err(Refusal::Outdated.into());
        }
        Ok(())
    }
}

impl KeyState {
    pub(super) fn use_master(&mut self, master: MasterKeyId) -> bool {
        let summary = &mut self.summary;
        let before = summary.master.replace(master);
        if before == Some(master) {
            return false;
        }
        summary.erasures_since_rotation = 0;
        if summary.are_sealed {
            let retired = Arc::make_mut(&mut summary.retired);
            retired.extend(before);
            retired.drain(..retired.len().saturating_sub(RETIRED_MASTERS_MAX));
        }
        self.offers = Offers::default();
        true
    }
}

impl Keys {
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

    fn add_location(&mut self, location: String) -> Result<bool, Refusal> {
        check_text("location", &location, KEY_LOCATION_BYTES_MAX)?;
        if self.locations.len() >= KEY_LOCATIONS_MAX && !self.locations.contains(&location) {
            return Err(too_many("key_locations_max", KEY_LOCATIONS_MAX));
        }
        Ok(Arc::make_mut(&mut self.locations).insert(location))
    }

    fn count_with_old_master(&self) -> u64 {
        let current = self.master.and_then(|master| self.masters().get(&master));
        self.live() - current.copied().unwrap_or(0)
    }
}

fn not_found(name: String) -> NotApplied {
    Refusal::from(KeyRefusal::NotFound { name }).into()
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

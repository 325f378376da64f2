//! Encrypts appends and snapshots on the leader, and creates their keys. Apply refuses a command as outdated if a rule or
//! a key has changed meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use reckon_api::Reason;
use reckon_engine::encryption::DataKey;
use reckon_engine::engine::keys::Keys;
use reckon_engine::engine::{Command, SnapshotCommand};
use reckon_member::keys::{self, KeyError};
use reckon_member::node::Node;
use reckon_member::raft::Member;
use tokio::time::Instant;
use tonic::Status;

use crate::leading::until;
use crate::refusals::OrStatus as _;
use crate::wire::{self, key_erased};

/// Encrypts commands with the keys of one node.
#[derive(Debug)]
pub struct Encrypter {
    node: Node,
}

impl Encrypter {
    pub const fn new(node: Node) -> Self {
        Self { node }
    }

    /// Encrypts a plain append or snapshot that has no stamp, as the rules demand. Other commands stay unchanged. `None`:
    /// a key must be created first.
    pub fn encrypt(
        &self,
        member: &Member,
        recent: &Keys,
        command: &Bytes,
    ) -> Result<Option<Bytes>, Status> {
        // Apply does not check a refusal, so only that waits for the current keys.
        self.encrypt_with(recent, command)
            .or_else(|_outdated| self.encrypt_with(&self.node.keys().current(member), command))
    }

    /// Creates the keys that these commands lack.
    pub async fn create_keys(
        &self,
        member: &Member,
        commands: &[Bytes],
        deadline: Instant,
    ) -> Result<(), Status> {
        let missing = missing_names(&self.node.keys().current(member), commands)?;
        until(deadline, keys::create(&self.node, member, &missing)).await
    }

    /// Like [`Self::encrypt`], but creates missing keys.
    pub async fn encrypt_or_create(
        &self,
        member: &Member,
        command: &Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Status> {
        loop {
            let recent = self.node.keys().recent(member);
            if let Some(encrypted) = self.encrypt(member, &recent, command)? {
                return Ok(encrypted);
            }
            self.create_keys(member, std::slice::from_ref(command), deadline).await?;
        }
    }

    /// Returns the keys with these names, and creates missing ones. `None`: the key is erased.
    pub async fn data_keys(
        &self,
        member: &Member,
        names: &BTreeSet<String>,
        deadline: Instant,
    ) -> Result<BTreeMap<String, Option<Arc<DataKey>>>, Status> {
        loop {
            let (current, reader) = (self.node.keys().current(member), member.reader());
            let (mut found, mut missing) = (BTreeMap::new(), Vec::new());
            for name in names {
                if let Some(key) = current.get(name) {
                    found.insert(name.clone(), reader.unwrap_key(key).map_err(wire::read_failed)?);
                } else {
                    missing.push(name.clone());
                }
            }
            if missing.is_empty() {
                return Ok(found);
            }
            until(deadline, keys::create(&self.node, member, &missing)).await?;
        }
    }

    fn encrypt_with(&self, keys: &Keys, plain: &Bytes) -> Result<Option<Bytes>, Status> {
        if !keys.has_rules() {
            return Ok(Some(plain.clone()));
        }
        let (mut command, mut changed) = (decode(plain)?, false);
        match &mut command {
            Command::Append { appends, .. } => {
                for append in appends {
                    let Some(name) = keys.key_name_of(append.record.stream_id()) else { continue };
                    let Some(key) = self.live_key(keys, name)? else { return Ok(None) };
                    append.record = key.encrypt_record(&append.record);
                    changed = true;
                }
            }
            Command::Snapshot(SnapshotCommand::Save(save)) => {
                if let Some(name) = keys.key_name_of(save.stream_id()) {
                    let Some(key) = self.live_key(keys, name)? else { return Ok(None) };
                    *save = save.encrypted(&key);
                    changed = true;
                }
            }
            _ => {}
        }
        Ok(Some(if changed { command.encode() } else { plain.clone() }))
    }

    /// `None`: the name has no key yet.
    fn live_key(&self, keys: &Keys, name: &str) -> Result<Option<Arc<DataKey>>, Status> {
        let Some(key) = keys.get(name) else { return Ok(None) };
        let wrapped = key.wrapped.as_ref().ok_or_else(|| key_erased(name))?;
        let unwrapped = self.node.environment().keyring.data_key(key.id, wrapped);
        Ok(Some(unwrapped.map_err(KeyError::from).or_status()?))
    }
}

fn missing_names(keys: &Keys, commands: &[Bytes]) -> Result<Vec<String>, Status> {
    let mut names = BTreeSet::new();
    let mut add = |stream_id: &str| {
        names.extend(
            keys.key_name_of(stream_id).filter(|name| keys.get(name).is_none()).map(str::to_owned),
        );
    };
    for command in commands {
        match decode(command)? {
            Command::Append { appends, .. } => {
                for append in &appends {
                    add(append.record.stream_id());
                }
            }
            Command::Snapshot(SnapshotCommand::Save(save)) => add(save.stream_id()),
            _ => {}
        }
    }
    Ok(names.into_iter().collect())
}

fn decode(command: &Bytes) -> Result<Command, Status> {
    Command::decode_checked(command).map_err(|error| Reason::Internal.plain(error.to_string()))
}

//! Encrypts appends and snapshots on the leader, and gets their keys. Apply refuses a command as outdated if a rule or a
//! key has changed meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quick_cache::sync::Cache;
use reckon_api::Reason;
use reckon_base::limits;
use reckon_engine::encryption::DataKey;
use reckon_engine::engine::keys::{Key, Keys};
use reckon_engine::engine::{Command, SnapshotCommand};
use reckon_member::keys::{self, KeyError};
use reckon_member::node::Node;
use reckon_raft::Member;
use tokio::time::Instant;
use tonic::Status;

use crate::admission::read_state;
use crate::leading::until;
use crate::refusals::OrStatus as _;
use crate::wire::key_erased;

/// The key of each name, or why the name cannot be used.
pub type DataKeys = BTreeMap<String, Result<Arc<DataKey>, Status>>;

/// Encrypts commands with the keys of one node.
#[derive(Debug)]
pub struct Encrypter {
    node: Node,
    /// Live keys by name, each with the revision of the last erasure before it was read.
    cache: Cache<String, (Key, u64)>,
}

impl Encrypter {
    pub fn new(node: Node) -> Self {
        Self { node, cache: Cache::new(limits::CACHED_KEYS_MAX) }
    }

    /// Encrypts plain appends and snapshots that have no stamp, as the rules demand. Other commands and refusals stay
    /// unchanged. All missing keys are created together.
    pub async fn encrypt(
        &self,
        member: &Member,
        prepared: &mut [Result<Bytes, Status>],
        deadline: Instant,
    ) {
        let rules = self.node.keys().recent(member);
        if !rules.has_rules() {
            return;
        }
        let (mut names, mut commands) = (BTreeSet::new(), Vec::new());
        for result in prepared {
            let Ok(plain) = result else { continue };
            match Command::decode_checked(plain) {
                Ok(command) => {
                    let own = key_names(&command, &rules);
                    if !own.is_empty() {
                        names.extend(own);
                        commands.push((command, result));
                    }
                }
                Err(error) => *result = Err(Reason::Internal.plain(error.to_string())),
            }
        }
        let keys = self.data_keys(member, names, deadline).await;
        for (command, result) in commands {
            *result = encrypted(command, &rules, &keys);
        }
    }

    /// Returns the keys with these names, and creates missing ones.
    pub async fn data_keys(
        &self,
        member: &Member,
        names: BTreeSet<String>,
        deadline: Instant,
    ) -> DataKeys {
        let (summary, mut found, mut missing) =
            (self.node.keys().recent(member), DataKeys::new(), Vec::new());
        let is_current = |(key, erasure): &(Key, u64)| {
            *erasure >= summary.erasure_revision()
                && key.wrapped.as_ref().map(|it| it.master) == summary.master()
        };
        for name in names {
            match self.cache.get(&name).filter(is_current) {
                Some((key, _)) => drop(found.insert(name, self.unwrap(&key))),
                None => missing.push(name),
            }
        }
        if missing.is_empty() {
            return found;
        }
        let unknown = Box::pin(self.read_keys(member, missing.clone(), &mut found, deadline)).await;
        let created = async { until(deadline, keys::create(&self.node, member, &unknown?)).await };
        match Box::pin(created).await {
            Ok(keys) => {
                found.extend(keys.into_iter().map(|key| (key.name.clone(), self.unwrap(&key))));
            }
            Err(status) => {
                for name in missing {
                    found.entry(name).or_insert_with(|| Err(status.clone()));
                }
            }
        }
        found
    }

    /// Adds the stored keys of these names to `found`. Returns the other names.
    async fn read_keys(
        &self,
        member: &Member,
        names: Vec<String>,
        found: &mut DataKeys,
        deadline: Instant,
    ) -> Result<Vec<String>, Status> {
        let reading = read_state(member, deadline, move |reader| {
            let erasure = reader.keys().erasure_revision();
            let keys = reader.keys_named(&names)?;
            Ok((erasure, names.into_iter().zip(keys)))
        });
        let ((erasure, keys), mut unknown) = (reading.await?, Vec::new());
        for (name, key) in keys {
            let Some(key) = key else {
                unknown.push(name);
                continue;
            };
            found.insert(name.clone(), self.unwrap(&key));
            if !key.is_erased() {
                self.cache.insert(name, (key, erasure));
            }
        }
        Ok(unknown)
    }

    fn unwrap(&self, key: &Key) -> Result<Arc<DataKey>, Status> {
        let wrapped = key.wrapped.as_ref().ok_or_else(|| key_erased(&key.name))?;
        self.node
            .environment()
            .keyring
            .data_key(key.id, wrapped)
            .map_err(KeyError::from)
            .or_status()
    }
}

fn key_names(command: &Command, rules: &Keys) -> Vec<String> {
    let name_of = |stream_id: &str| rules.key_name_of(stream_id).map(str::to_owned);
    match command {
        Command::Append { appends, .. } => {
            appends.iter().filter_map(|it| name_of(it.record.stream_id())).collect()
        }
        Command::Snapshot(SnapshotCommand::Save(save)) => Vec::from_iter(name_of(save.stream_id())),
        _ => Vec::new(),
    }
}

fn encrypted(mut command: Command, rules: &Keys, keys: &DataKeys) -> Result<Bytes, Status> {
    let key_of =
        |stream_id: &str| rules.key_name_of(stream_id).map(|name| keys[name].clone()).transpose();
    match &mut command {
        Command::Append { appends, .. } => {
            for append in appends {
                if let Some(key) = key_of(append.record.stream_id())? {
                    append.record = key.encrypt_record(&append.record);
                }
            }
        }
        Command::Snapshot(SnapshotCommand::Save(save)) => {
            if let Some(key) = key_of(save.stream_id())? {
                *save = save.encrypted(&key);
            }
        }
        _ => {}
    }
    Ok(command.encode())
}

//! The catalogue, `store.redb`: the id of the volume, its identity and the checkpoint. New files become part
//! of the state when the checkpoint in the catalogue is replaced.
//!
//! Each row has a checksum of its own, because the database does not check its pages after it is opened. All
//! rows are read when the catalogue is opened and kept in memory, so only writes can fail later.
//!
//! A failed sync of an earlier process (see [`crate::log`]) can only have lost the first page of the file: a
//! transaction syncs all other pages before the first page refers to them. The database writes and syncs the
//! first page again whenever it is opened.
//!
//! The checkpoint is one row that includes the small state, because release 0.1.0 reads it there.
//! `node/docs/limits.md` states the cost of a large one.
//!
//! A fenced member must not take part in Raft. An epoch is a generation of the store's history. A new one begins
//! when a store continues after a lost quorum, or is restored.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use redb::{Builder, Database, ReadableDatabase as _, ReadableTable, TableDefinition};
use uuid::Uuid;

use super::backend::VolumeBackend;
use super::checkpoint::Checkpoint;
use super::error::is_temporary;
use super::fence::Fence;
use super::high_water::HighWaterMarks;
use super::identity::{FORMAT_VERSION, Identity, Origin};
use super::names;
use super::recovery::Recovery;
use super::standby::Standby;
use super::terms::{EntryMark, Terms};
use super::volume::Volume;

/// The name of the catalogue's file.
pub const FILE_NAME: &str = "store.redb";
/// The name of the file while it is created. It is renamed once it contains a volume id, so `store.redb` is
/// never empty.
const NEW_FILE_NAME: &str = "store.redb.new";

/// Memory for the pages of the catalogue, in bytes. It has a few rows; the database's default is 1 GiB.
const CACHE_BYTES: usize = 1024 * 1024;

const TABLE: TableDefinition<&str, &[u8]> = TableDefinition::new("catalogue");
const KEY_FORMAT_VERSION: &str = "format_version";
const KEY_VOLUME_ID: &str = "volume_id";
const KEY_IDENTITY: &str = "identity";
const KEY_CHECKPOINT: &str = "checkpoint";
const KEY_ORIGIN: &str = "origin";
const KEY_ORIGIN_NOTICES: &str = "origin_notices";
const KEY_FIRST_GROUP: &str = "first_group";
const KEY_FENCE: &str = "fence";
const KEY_RECOVERY: &str = "recovery";
const KEY_HIGH_WATER: &str = "high_water";
const KEY_TERMS: &str = "terms";
const KEY_STANDBY: &str = "standby";

/// Damage of the log is stored as a fence with this nonce: releases up to 0.2.4 cannot abstain, and must not vote.
const LOG_DAMAGE_NONCE: &str = "log-awaits-repair";

/// Bytes of the checksum before each row.
const CHECKSUM_BYTES: usize = 4;

/// Why the catalogue could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum CatalogueError {
    /// A newer or foreign program has written the data folder.
    #[error(
        "{path} has format version {found}, must be {FORMAT_VERSION}: \
         run the version of Reckon that wrote it"
    )]
    UnknownFormat {
        /// The file.
        path: String,
        /// The format version in the file.
        found: String,
    },
    /// The volume belongs to another member.
    #[error("the volume belongs to {existing} and cannot be assigned to {offered}")]
    AlreadyAssigned {
        /// The identity of the volume.
        existing: Box<Identity>,
        /// The refused identity.
        offered: Box<Identity>,
    },
    /// The bytes in the file differ from those that were written. The node must not use this volume.
    #[error("{path} is damaged: {what}")]
    Damaged {
        /// The file.
        path: String,
        /// The kind of damage.
        what: String,
    },
    /// Reading or writing failed.
    #[error("{path} cannot be read or written: {source}")]
    Storage {
        /// The file.
        path: String,
        /// The error of the database.
        source: Box<redb::Error>,
    },
}

impl CatalogueError {
    /// Whether the contents of the file are lost.
    pub fn is_damage(&self) -> bool {
        use io::ErrorKind::{InvalidData, UnexpectedEof};
        let Self::Storage { source, .. } = self else {
            return matches!(self, Self::Damaged { .. });
        };
        match &**source {
            redb::Error::Io(error) => matches!(error.kind(), InvalidData | UnexpectedEof),
            other => matches!(other, redb::Error::Corrupted(_)),
        }
    }

    /// Whether the same operation may succeed later: only if the disk was full, or no file descriptor was
    /// free.
    pub fn retryable(&self) -> bool {
        let Self::Storage { source, .. } = self else { return false };
        matches!(&**source, redb::Error::Io(error) if is_temporary(error))
    }
}

/// Why a commit did not succeed.
#[derive(Debug)]
pub(super) enum NotCommitted {
    /// The catalogue is unchanged.
    Unchanged(CatalogueError),
    /// The contents of the catalogue are unknown until the next start reads them.
    Unknown(CatalogueError),
}

impl From<NotCommitted> for CatalogueError {
    fn from(error: NotCommitted) -> Self {
        match error {
            NotCommitted::Unchanged(error) | NotCommitted::Unknown(error) => error,
        }
    }
}

#[derive(Debug)]
pub(super) struct Catalogue {
    volume: Arc<dyn Volume>,
    path: String,
    volume_id: Uuid,
    state: Mutex<State>,
    /// The current marks. They are written with every checkpoint.
    high_water: Mutex<HighWaterMarks>,
    /// Written with every checkpoint, as far as it covers them.
    terms: Mutex<Terms>,
}

#[derive(Debug)]
struct State {
    /// `None` after a failed write: the database then refuses all requests and must be opened again.
    database: Option<Database>,
    rows: Rows,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Rows {
    volume_id: Uuid,
    identity: Option<Identity>,
    /// Shared with the store, because a checkpoint with a large state should be in memory only once.
    checkpoint: Option<Arc<Checkpoint>>,
    origin: Option<Origin>,
    fence: Option<Fence>,
    recovery: Option<Recovery>,
    high_water: HighWaterMarks,
    terms: Terms,
    standby: Option<Standby>,
}

impl Catalogue {
    /// Opens the catalogue. If the volume has none, creates one with the id that `new_volume_id` returns.
    pub fn open(
        volume: Arc<dyn Volume>,
        new_volume_id: impl FnOnce() -> Uuid,
    ) -> Result<Self, CatalogueError> {
        let path = volume.name(FILE_NAME);
        let io = |error: io::Error| storage_error(&path, error);
        let names = volume.list("").map_err(io)?;
        if !names.iter().any(|name| name == FILE_NAME) {
            refuse_missing_catalogue(&*volume, &path)?;
            create_catalogue(&*volume, &path, &names, new_volume_id())?;
        }
        let (database, rows) = open(&*volume, &path)?;
        let volume_id = rows.volume_id;
        let high_water = Mutex::new(rows.high_water.clone());
        let terms = Mutex::new(rows.terms.clone());
        let state = Mutex::new(State { database: Some(database), rows });
        Ok(Self { volume, path, volume_id, state, high_water, terms })
    }

    pub const fn volume_id(&self) -> Uuid {
        self.volume_id
    }

    pub fn identity(&self) -> Option<Identity> {
        self.state.lock().rows.identity.clone()
    }

    /// Assigns an identity to the volume. It is on stable storage when this returns. Assigning the same
    /// identity again changes nothing; another one is refused.
    pub fn assign(&self, offered: Identity) -> Result<(), CatalogueError> {
        let mut state = self.state.lock();
        match &state.rows.identity {
            Some(existing) if *existing == offered => return Ok(()),
            Some(existing) => {
                let (existing, offered) = (Box::new(existing.clone()), Box::new(offered));
                return Err(CatalogueError::AlreadyAssigned { existing, offered });
            }
            None => {}
        }
        let row = serde_json::to_vec(&offered).expect("an identity is plain data");
        let rows = Rows { identity: Some(offered), ..state.rows.clone() };
        Ok(self.commit(&mut state, &[(KEY_IDENTITY, &row)], rows)?)
    }

    pub fn origin(&self) -> Option<Origin> {
        self.state.lock().rows.origin.clone()
    }

    /// Writes the identity and the first checkpoint of an empty volume in one transaction: after a crash it
    /// has both or neither.
    pub fn initialise(
        &self,
        checkpoint: &Arc<Checkpoint>,
        identity: &Identity,
        origin: &Origin,
    ) -> Result<(), NotCommitted> {
        let mut state = self.state.lock();
        if let Some(existing) = &state.rows.identity {
            let (existing, offered) = (Box::new(existing.clone()), Box::new(identity.clone()));
            let refused = CatalogueError::AlreadyAssigned { existing, offered };
            return Err(NotCommitted::Unchanged(refused));
        }
        let plain = "an identity is plain data";
        let identity_row = serde_json::to_vec(identity).expect(plain);
        let origin_row = serde_json::to_vec(origin).expect(plain);
        let notices_row = serde_json::to_vec(&origin.notices).expect(plain);
        let rows = Rows {
            identity: Some(identity.clone()),
            checkpoint: Some(Arc::clone(checkpoint)),
            origin: Some(origin.clone()),
            ..state.rows.clone()
        };
        let changed = [
            (KEY_IDENTITY, with_checksum(&identity_row)),
            (KEY_CHECKPOINT, encode_checkpoint(checkpoint)),
            (KEY_ORIGIN, with_checksum(&origin_row)),
            (KEY_ORIGIN_NOTICES, with_checksum(&notices_row)),
            (KEY_FIRST_GROUP, with_checksum(&origin.first_group)),
        ];
        self.commit_rows(&mut state, &changed, rows)
    }

    pub fn fence(&self) -> Option<Fence> {
        self.state.lock().rows.fence.clone().filter(|it| it.nonce != LOG_DAMAGE_NONCE)
    }

    pub fn recovery(&self) -> Option<Recovery> {
        self.state.lock().rows.recovery.clone()
    }

    /// Fences the member of this volume. The fence is on stable storage when this returns, and replaces an
    /// earlier one.
    pub fn set_fence(&self, fence: Fence) -> Result<(), CatalogueError> {
        let mut state = self.state.lock();
        if state.rows.fence.as_ref() == Some(&fence) {
            return Ok(());
        }
        let row = fence_row(Some(&fence));
        let rows = Rows { fence: Some(fence), ..state.rows.clone() };
        Ok(self.commit(&mut state, &[(KEY_FENCE, &row)], rows)?)
    }

    /// Moves the member of this volume to another epoch and removes its fence, in one transaction: after a
    /// crash, the member is either fenced in the old epoch, or active in the new one.
    pub fn recover(&self, identity: Identity, recovery: Recovery) -> Result<(), CatalogueError> {
        let mut state = self.state.lock();
        let plain = "a recovery is plain data";
        let identity_row = serde_json::to_vec(&identity).expect(plain);
        let recovery_row = serde_json::to_vec(&recovery).expect(plain);
        let fence_row = fence_row(None);
        let rows = Rows {
            identity: Some(identity),
            recovery: Some(recovery),
            fence: None,
            ..state.rows.clone()
        };
        let changed: [(_, &[u8]); 3] =
            [(KEY_IDENTITY, &identity_row), (KEY_RECOVERY, &recovery_row), (KEY_FENCE, &fence_row)];
        Ok(self.commit(&mut state, &changed, rows)?)
    }

    pub fn checkpoint(&self) -> Option<Arc<Checkpoint>> {
        self.state.lock().rows.checkpoint.clone()
    }

    /// Replaces the checkpoint and the marks of the other members. Both are on stable storage when this
    /// returns.
    pub fn set_checkpoint(&self, checkpoint: &Arc<Checkpoint>) -> Result<(), NotCommitted> {
        let mut state = self.state.lock();
        let high_water = self.high_water.lock().clone();
        let marks = serde_json::to_vec(&high_water).expect("marks are plain data");
        let terms = self.terms_up_to(checkpoint.applied.index);
        let terms_row = serde_json::to_vec(&terms).expect("terms are plain data");
        let checkpoint_row = encode_checkpoint(checkpoint);
        let checkpoint = Some(Arc::clone(checkpoint));
        let rows = Rows { checkpoint, high_water, terms, ..state.rows.clone() };
        let changed = [
            (KEY_CHECKPOINT, checkpoint_row),
            (KEY_HIGH_WATER, with_checksum(&marks)),
            (KEY_TERMS, with_checksum(&terms_row)),
        ];
        self.commit_rows(&mut state, &changed, rows)
    }

    pub fn record_committed(&self, mark: EntryMark) {
        self.terms.lock().record(mark);
    }

    pub fn contradicts_history(&self, mark: EntryMark) -> bool {
        self.terms.lock().contradicts(mark)
    }

    pub fn terms_up_to(&self, index: u64) -> Terms {
        self.terms.lock().up_to(index)
    }

    pub fn log_damage(&self) -> Option<String> {
        let fence = self.state.lock().rows.fence.clone();
        fence.filter(|it| it.nonce == LOG_DAMAGE_NONCE).map(|it| it.reason)
    }

    /// Does nothing on a fenced member.
    pub fn set_log_damage(&self, damage: Option<String>) -> Result<(), CatalogueError> {
        let fence = damage.map(|reason| Fence {
            nonce: LOG_DAMAGE_NONCE.to_owned(),
            reason,
            ..Fence::default()
        });
        let mut state = self.state.lock();
        let is_fenced = state.rows.fence.as_ref().is_some_and(|it| it.nonce != LOG_DAMAGE_NONCE);
        if is_fenced || state.rows.fence == fence {
            return Ok(());
        }
        let row = fence_row(fence.as_ref());
        let rows = Rows { fence, ..state.rows.clone() };
        Ok(self.commit(&mut state, &[(KEY_FENCE, &row)], rows)?)
    }

    pub fn standby(&self) -> Option<Standby> {
        self.state.lock().rows.standby.clone()
    }

    /// Changes the record of a standby, and with it the checkpoint, if one is given.
    pub fn change_standby(
        &self,
        checkpoint: Option<&Arc<Checkpoint>>,
        change: impl FnOnce(&mut Option<Standby>),
    ) -> Result<(), NotCommitted> {
        let mut state = self.state.lock();
        let mut rows = state.rows.clone();
        change(&mut rows.standby);
        let row = rows.standby.as_ref().map(|it| serde_json::to_vec(it).expect("it is plain data"));
        let mut changed = vec![(KEY_STANDBY, row.map_or_default(|it| with_checksum(&it)))];
        if let Some(checkpoint) = checkpoint {
            changed.push((KEY_CHECKPOINT, encode_checkpoint(checkpoint)));
            rows.checkpoint = Some(Arc::clone(checkpoint));
        }
        if rows == state.rows { Ok(()) } else { self.commit_rows(&mut state, &changed, rows) }
    }

    /// Removes the record of a standby and its checkpoint, in one transaction.
    pub fn remove_standby(&self) -> Result<(), CatalogueError> {
        let mut state = self.state.lock();
        let rows = Rows { standby: None, checkpoint: None, ..state.rows.clone() };
        let changed = [(KEY_STANDBY, Vec::new()), (KEY_CHECKPOINT, Vec::new())];
        Ok(self.commit_rows(&mut state, &changed, rows)?)
    }

    /// Records that another member has the log up to an index. This is in memory only until the next
    /// checkpoint.
    pub fn raise_high_water(&self, node_id: u64, log_index: u64) {
        self.high_water.lock().raise(node_id, log_index);
    }

    pub fn high_water(&self, node_id: u64) -> u64 {
        self.high_water.lock().of(node_id)
    }

    fn commit(
        &self,
        state: &mut State,
        changed: &[(&'static str, &[u8])],
        after: Rows,
    ) -> Result<(), NotCommitted> {
        let changed: Vec<_> = changed.iter().map(|(key, row)| (*key, with_checksum(row))).collect();
        self.commit_rows(state, &changed, after)
    }

    /// As [`Self::commit`], for rows that include their checksums.
    fn commit_rows(
        &self,
        state: &mut State,
        changed: &[(&'static str, Vec<u8>)],
        after: Rows,
    ) -> Result<(), NotCommitted> {
        let reopened = |state: &mut State| -> Result<(), CatalogueError> {
            if state.database.is_none() {
                let (database, rows) = open(&*self.volume, &self.path)?;
                *state = State { database: Some(database), rows };
            }
            Ok(())
        };
        reopened(state).map_err(NotCommitted::Unchanged)?;
        let written = match &state.database {
            Some(database) => write(database, &self.path, changed),
            None => Ok(()),
        };
        let Err(error) = written else {
            state.rows = after;
            return Ok(());
        };
        // The error does not tell whether the write took effect, so the rows are read again.
        state.database = None;
        match reopened(state) {
            Ok(()) if state.rows == after => Ok(()),
            Ok(()) => Err(NotCommitted::Unchanged(error)),
            Err(_) => Err(NotCommitted::Unknown(error)),
        }
    }
}

/// Refuses a volume with sealed files or a log, but without a catalogue. A new catalogue would make the
/// sealed files obsolete, and give the log to another member.
fn refuse_missing_catalogue(volume: &dyn Volume, path: &str) -> Result<(), CatalogueError> {
    for folder in [names::RECORDS_FOLDER, names::RUNS_FOLDER, names::LOG_FOLDER] {
        match volume.list(folder) {
            Ok(files) if files.is_empty() => {}
            Ok(_) => {
                let what = format!("the file is missing, but `{folder}` contains files");
                return Err(damaged(path, what));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(storage_error(path, error)),
        }
    }
    Ok(())
}

/// Creates the file under another name, and renames it when it is complete.
fn create_catalogue(
    volume: &dyn Volume,
    path: &str,
    names: &[String],
    volume_id: Uuid,
) -> Result<(), CatalogueError> {
    let io = |error: io::Error| storage_error(path, error);
    if names.iter().any(|name| name == NEW_FILE_NAME) {
        volume.remove(NEW_FILE_NAME).map_err(io)?;
    }
    let file = volume.create(NEW_FILE_NAME).map_err(io)?;
    let database = builder()
        .create_with_backend(VolumeBackend(Arc::clone(&file)))
        .map_err(|error| storage_error(path, error))?;
    let rows = [
        (KEY_FORMAT_VERSION, FORMAT_VERSION.to_string().into_bytes()),
        (KEY_VOLUME_ID, with_checksum(volume_id.to_string().as_bytes())),
    ];
    write(&database, path, &rows)?;
    database.close().map_err(|error| storage_error(path, error))?;
    file.sync_data().map_err(io)?;
    volume.rename(NEW_FILE_NAME, FILE_NAME).map_err(io)?;
    volume.sync_folder("").map_err(io)
}

/// Opens the file and reads all its rows.
fn open(volume: &dyn Volume, path: &str) -> Result<(Database, Rows), CatalogueError> {
    let file = volume.open(FILE_NAME).map_err(|error| storage_error(path, error))?;
    // The database would turn an empty file into a new database, and the loss of its contents would not be
    // noticed.
    if file.bytes().map_err(|error| storage_error(path, error))? == 0 {
        return Err(damaged(path, "the file is empty".to_owned()));
    }
    let database = builder()
        .create_with_backend(VolumeBackend(file))
        .map_err(|error| storage_error(path, error))?;
    let rows = read_rows(&database, path)?;
    Ok((database, rows))
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES);
    // The catalogue has only a few pages, so checking all of them is fast.
    builder.set_check_integrity_on_open(true);
    builder
}

/// Writes rows in one transaction, and removes the empty ones. It is on stable storage when this returns, and needs no
/// repair after a crash.
fn write(
    database: &Database,
    path: &str,
    rows: &[(&'static str, Vec<u8>)],
) -> Result<(), CatalogueError> {
    let written = || -> Result<(), redb::Error> {
        let mut transaction = database.begin_write()?;
        transaction.set_two_phase_commit(true);
        transaction.set_quick_repair(true);
        {
            let mut table = transaction.open_table(TABLE)?;
            for (key, row) in rows {
                if row.is_empty() {
                    table.remove(*key)?;
                } else {
                    table.insert(*key, row.as_slice())?;
                }
            }
        }
        Ok(transaction.commit()?)
    };
    written().map_err(|error| storage_error(path, error))
}

fn read_rows(database: &Database, path: &str) -> Result<Rows, CatalogueError> {
    let transaction = database.begin_read().map_err(|error| storage_error(path, error))?;
    let table = transaction.open_table(TABLE).map_err(|error| storage_error(path, error))?;
    match read(&table, path, KEY_FORMAT_VERSION)? {
        Some(found) if *found == *FORMAT_VERSION.to_string().as_bytes() => {}
        found => {
            let found = String::from_utf8_lossy(&found.unwrap_or_default()).into_owned();
            return Err(CatalogueError::UnknownFormat { path: path.to_owned(), found });
        }
    }
    let checked =
        |key| read(&table, path, key)?.map(|row| verify_checksum(path, key, row)).transpose();
    let invalid = |key| damaged(path, format!("row `{key}` cannot be decoded"));
    let volume_id = checked(KEY_VOLUME_ID)?
        .and_then(|row| Uuid::try_parse_ascii(&row).ok())
        .ok_or_else(|| invalid(KEY_VOLUME_ID))?;
    let identity = checked(KEY_IDENTITY)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_IDENTITY)))
        .transpose()?;
    let notices = checked(KEY_ORIGIN_NOTICES)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_ORIGIN_NOTICES)))
        .transpose()?
        .unwrap_or_default();
    let first_group = checked(KEY_FIRST_GROUP)?.unwrap_or_default();
    let origin = checked(KEY_ORIGIN)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_ORIGIN)))
        .transpose()?
        .map(|origin: Origin| Origin { notices, first_group, ..origin });
    let fence = checked(KEY_FENCE)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_FENCE)))
        .transpose()?
        .flatten();
    let recovery = checked(KEY_RECOVERY)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_RECOVERY)))
        .transpose()?;
    let high_water = checked(KEY_HIGH_WATER)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_HIGH_WATER)))
        .transpose()?
        .unwrap_or_default();
    let terms = checked(KEY_TERMS)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_TERMS)))
        .transpose()?
        .unwrap_or_default();
    let standby = checked(KEY_STANDBY)?
        .map(|row| serde_json::from_slice(&row).map_err(|_| invalid(KEY_STANDBY)))
        .transpose()?;
    let checkpoint = checked(KEY_CHECKPOINT)?
        .map(|row| Checkpoint::decode(&row).map_err(|error| damaged(path, error.to_string())))
        .transpose()?
        .map(Arc::new);
    Ok(Rows {
        volume_id,
        identity,
        checkpoint,
        origin,
        fence,
        recovery,
        high_water,
        terms,
        standby,
    })
}

fn read(
    table: &impl ReadableTable<&'static str, &'static [u8]>,
    path: &str,
    key: &'static str,
) -> Result<Option<Bytes>, CatalogueError> {
    let row = table.get(key).map_err(|error| storage_error(path, error))?;
    Ok(row.map(|row| Bytes::copy_from_slice(row.value())))
}

/// Encodes a fence, or that there is none.
fn fence_row(fence: Option<&Fence>) -> Vec<u8> {
    serde_json::to_vec(&fence).expect("a fence is plain data")
}

/// Returns the row with its checksum.
fn with_checksum(row: &[u8]) -> Vec<u8> {
    let mut stored = Vec::with_capacity(CHECKSUM_BYTES + row.len());
    stored.extend_from_slice(&crc32c::crc32c(row).to_le_bytes());
    stored.extend_from_slice(row);
    stored
}

/// Returns the row of a checkpoint with its checksum. It encodes the checkpoint in place, without a second
/// copy.
fn encode_checkpoint(checkpoint: &Checkpoint) -> Vec<u8> {
    let mut stored = vec![0; CHECKSUM_BYTES];
    checkpoint.put(&mut stored);
    let crc = crc32c::crc32c(&stored[CHECKSUM_BYTES..]);
    stored[..CHECKSUM_BYTES].copy_from_slice(&crc.to_le_bytes());
    stored
}

#[allow(clippy::needless_pass_by_value, reason = "the returned row shares its memory")]
fn verify_checksum(path: &str, key: &str, stored: Bytes) -> Result<Bytes, CatalogueError> {
    match stored.split_first_chunk::<CHECKSUM_BYTES>() {
        Some((crc, row)) if crc32c::crc32c(row) == u32::from_le_bytes(*crc) => {
            Ok(stored.slice(CHECKSUM_BYTES..))
        }
        _ => Err(damaged(path, format!("row `{key}` does not match its checksum"))),
    }
}

fn damaged(path: &str, what: String) -> CatalogueError {
    CatalogueError::Damaged { path: path.to_owned(), what }
}

fn storage_error(path: &str, error: impl Into<redb::Error>) -> CatalogueError {
    CatalogueError::Storage { path: path.to_owned(), source: Box::new(error.into()) }
}

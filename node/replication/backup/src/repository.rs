//! The repository of backups: objects with a common prefix.
//!
//! ```text
//! {prefix}/{cluster id}/owner.json               the store that the folder belongs to; see `owner.rs`
//! {prefix}/{cluster id}/lock.json                the lock of the job that changes these backups
//! {prefix}/{cluster id}/manifests/{id}.json      one manifest for each backup; the backup exists once it does
//! {prefix}/{cluster id}/files/{digest}           the files of the backups, by SHA-256; backups share them
//! {prefix}/{cluster id}/damaged/{digest}         marks a file that the next backup must write again
//! {prefix}/{cluster id}/checked.json             when contents were last verified; see `checked.rs`
//! {prefix}/{cluster id}/increments               the seals after the backups; see `increments`
//! {prefix}/{cluster id}/alive.json               the sign of life of the store; see `alive.rs`
//! {prefix}/{cluster id}/promoted.json            the standby that replaces it; see `promotion.rs`
//! {prefix}/{cluster id}/probe.json               written only to test writes
//! {prefix}/{cluster id}/probes/{number}          deleted at once; see `old_versions.rs`
//! {prefix}/{cluster id}/versioned                the bucket has kept old versions
//! {prefix}/{cluster id}/successors/{name}        a successor has a folder at this location; see `keys/older.rs`
//! {prefix}/{cluster id}/archives/{epoch}/{id}    archived events; backups neither use nor delete them
//! {prefix}/{cluster id}/keys, key-pages          the key tables; see `keys`
//! {prefix}/{cluster id}/revocations              see `revocations.rs`
//! {prefix}/{cluster id}.replaced.json            closes a replaced store whose folder is deleted
//! ```
//!
//! This module does not depend on the sealed state of a store.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, ObjectStoreScheme, PutPayload};
use reckon_base::limits;
use serde::de::DeserializeOwned;
use url::Url;

use crate::connection::{Purpose, connect};
use crate::error::BackupError;
use crate::manifest::{File, Manifest};

const LOCK: &str = "lock.json";
const PROBE: &str = "probe.json";
const MANIFESTS: &str = "manifests";
const FILES: &str = "files";
const DAMAGED: &str = "damaged";
const ARCHIVES: &str = "archives";
const JSON: &str = ".json";

/// A repository with the backups of any number of stores.
#[derive(Debug, Clone)]
pub struct Repository {
    objects: Arc<dyn ObjectStore>,
    prefix: Path,
    /// `None`: it is in an object store.
    local: Option<PathBuf>,
    remote: Option<Arc<(ObjectStoreScheme, Url)>>,
}

/// The backups of one store.
#[derive(Debug, Clone)]
pub struct Folder {
    pub(super) objects: Arc<dyn ObjectStore>,
    pub(super) path: Path,
    pub(super) local: Option<PathBuf>,
    cluster_id: String,
    /// Whether the repository has turned out to have no conditional writes.
    pub(super) lacks_conditions: Arc<AtomicBool>,
    has_versions: Arc<AtomicBool>,
    pub(super) remote: Option<Arc<(ObjectStoreScheme, Url)>>,
}

impl Repository {
    /// Opens a repository by its URL. It does not connect yet. Credentials and other connection settings come
    /// from the environment of the process, never from the URL. A local folder must not be within
    /// `own_folder`.
    pub fn open(url: &str, own_folder: &FilePath) -> Result<Self, BackupError> {
        let refused = |what: &str| BackupError::Url(what.to_owned());
        if url.len() > limits::BACKUP_URL_BYTES_MAX {
            let (bytes, maximum) = (url.len(), limits::BACKUP_URL_BYTES_MAX);
            return Err(refused(&format!("it has {bytes} bytes, must have at most {maximum}")));
        }
        let url = Url::parse(url).map_err(|error| BackupError::Url(error.to_string()))?;
        if url.password().is_some() || url.query().is_some() || url.fragment().is_some() {
            let what =
                "it must not have credentials or options: set them in the node's environment";
            return Err(refused(what));
        }
        let (scheme, prefix) =
            ObjectStoreScheme::parse(&url).map_err(|error| BackupError::Url(error.to_string()))?;
        if !url.username().is_empty() && scheme != ObjectStoreScheme::MicrosoftAzure {
            return Err(refused("it must not have a user name"));
        }
        if scheme != ObjectStoreScheme::Local {
            let objects = connect(&scheme, &url, Purpose::General)?;
            return Ok(Self {
                objects,
                prefix,
                local: None,
                remote: Some(Arc::new((scheme, url))),
            });
        }
        let folder =
            url.to_file_path().map_err(|()| refused("it must be the absolute path of a folder"))?;
        check_folder(&folder, own_folder)?;
        let objects = Arc::new(LocalFileSystem::new().with_fsync(true));
        Ok(Self { objects, prefix, local: Some(folder), remote: None })
    }

    /// Whether two URLs name the same repository, however they are spelled. Reads the file system.
    pub fn is_same_location(one: &str, other: &str) -> bool {
        let place = |url: &str| {
            let url = Url::parse(url).ok()?;
            let (scheme, _prefix) = ObjectStoreScheme::parse(&url).ok()?;
            if scheme == ObjectStoreScheme::Local {
                return Some((scheme, String::new(), real_path(&url.to_file_path().ok()?)));
            }
            // The prefix lacks a bucket that is in the path.
            let path = Path::from_url_path(url.path()).ok()?;
            Some((scheme, url.authority().to_owned(), PathBuf::from(path.as_ref())))
        };
        one == other || place(one).is_some_and(|one| Some(one) == place(other))
    }

    /// A repository in any object store.
    pub fn of(objects: Arc<dyn ObjectStore>) -> Self {
        Self { objects, prefix: Path::from("backups"), local: None, remote: None }
    }

    /// Whether it is a folder. A write creates that, also where a volume should be mounted.
    pub const fn is_local(&self) -> bool {
        self.local.is_some()
    }

    /// The backups of a store. There may be none yet.
    pub fn folder(&self, cluster_id: &str) -> Folder {
        let path = self.prefix.clone().join(cluster_id);
        Folder {
            objects: Arc::clone(&self.objects),
            local: self.local.as_ref().zip(path.filename()).map(|(root, name)| root.join(name)),
            path,
            cluster_id: cluster_id.to_owned(),
            lacks_conditions: Arc::default(),
            has_versions: Arc::default(),
            remote: self.remote.clone(),
        }
    }

    /// The ids of the stores that have backups in this repository.
    pub async fn cluster_ids(&self) -> Result<Vec<String>, BackupError> {
        let mut cluster_ids = Vec::new();
        for folder in self.unnamed_folders().await? {
            if let Some(owner) = folder.read_owner().await? {
                cluster_ids.push(owner.cluster_id);
            }
        }
        Ok(cluster_ids)
    }

    /// All folders, whose cluster ids are not read yet.
    pub(crate) async fn unnamed_folders(&self) -> Result<Vec<Folder>, BackupError> {
        let listed = self.objects.list_with_delimiter(Some(&self.prefix)).await;
        let listed = listed.map_err(BackupError::repository("the repository cannot be listed"))?;
        let folders = listed.common_prefixes.into_iter();
        Ok(folders.map(|path| Folder { path, ..self.folder("") }).collect())
    }

    /// Fails if a store with this id has backups here.
    pub async fn check_unused(&self, cluster_id: &str) -> Result<(), BackupError> {
        let folder = self.folder(cluster_id);
        let is_used = folder.check_owner().await? || folder.tombstone().await?.is_some();
        if is_used { Err(BackupError::SameStore(cluster_id.to_owned())) } else { Ok(()) }
    }

    /// The backups of the given store. If `cluster_id` is empty, those of the only store with backups.
    pub async fn folder_of(&self, cluster_id: &str) -> Result<Folder, BackupError> {
        if !cluster_id.is_empty() {
            return Ok(self.folder(cluster_id));
        }
        let mut cluster_ids = self.cluster_ids().await?;
        for id in cluster_ids.clone() {
            if cluster_ids.len() > 1 && self.folder(&id).is_tidied().await {
                cluster_ids.retain(|other| *other != id);
            }
        }
        match (cluster_ids.pop(), cluster_ids.is_empty()) {
            (Some(only), true) => Ok(self.folder(&only)),
            (Some(last), false) => {
                cluster_ids.push(last);
                Err(BackupError::Ambiguous(cluster_ids))
            }
            (None, _) => Err(BackupError::NotFound("the repository has no backups".to_owned())),
        }
    }
}

impl Folder {
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The repository of this folder, to read other folders.
    pub(crate) fn repository(&self) -> Repository {
        let prefix = self.path.parent().unwrap_or_default();
        Repository { prefix, ..Repository::of(Arc::clone(&self.objects)) }
    }

    /// The folder of another store at this location. Its version ids count for this folder too.
    pub(crate) fn neighbour(&self, cluster_id: &str) -> Self {
        let has_versions = Arc::clone(&self.has_versions);
        Self { has_versions, ..self.repository().folder(cluster_id) }
    }

    /// The same folder with a connection of its own, if it has one.
    pub(crate) fn connect_for(&self, purpose: Purpose) -> Result<Self, BackupError> {
        let Some((scheme, url)) = self.remote.as_deref() else { return Ok(self.clone()) };
        Ok(Self { objects: connect(scheme, url, purpose)?, ..self.clone() })
    }

    /// The path of an object that only tests a write.
    pub(crate) fn probe_path(&self) -> Path {
        self.path.clone().join(PROBE)
    }

    /// The ids of all backups, oldest first.
    pub async fn ids(&self) -> Result<Vec<String>, BackupError> {
        let folder = self.path.clone().join(MANIFESTS);
        let names = self.names(&folder, "the backups cannot be listed").await?;
        // The order of the names is the order of the ids.
        Ok(names
            .into_keys()
            .filter_map(|name| name.strip_suffix(JSON).map(str::to_owned))
            .collect())
    }

    /// The manifest of a backup.
    pub async fn manifest(&self, id: &str) -> Result<Manifest, BackupError> {
        let not_there = || BackupError::NotFound(format!("there is no backup {id}"));
        let object = self.get(&self.manifest_path(id)).await?.ok_or_else(not_there)?;
        let manifest = Manifest::decode(id, &object)?;
        if manifest.cluster_id != self.cluster_id {
            return Err(BackupError::Foreign {
                folder: self.path.to_string(),
                owner: manifest.cluster_id,
                own: self.cluster_id.clone(),
            });
        }
        Ok(manifest)
    }

    /// Writes a new manifest. Fails if it exists already.
    pub async fn put_manifest(&self, id: &str, object: Vec<u8>) -> Result<(), BackupError> {
        if self.create(&self.manifest_path(id), object).await? {
            return Ok(());
        }
        let what = format!("the backup {id} cannot be written");
        Err(BackupError::Repository { what, why: "it exists already".to_owned() })
    }

    pub async fn delete_manifest(&self, id: &str) -> Result<(), BackupError> {
        self.delete(&self.manifest_path(id)).await
    }

    /// The digests and the sizes in bytes of all files.
    pub async fn files(&self) -> Result<BTreeMap<String, u64>, BackupError> {
        self.names(&self.path.clone().join(FILES), "the files of backups cannot be listed").await
    }

    /// The digests of the files in which a verification has found damage.
    pub async fn damaged_files(&self) -> Result<BTreeSet<String>, BackupError> {
        let marks = self.path.clone().join(DAMAGED);
        Ok(self.names(&marks, "the damaged files cannot be listed").await?.into_keys().collect())
    }

    pub fn damage_mark_path(&self, digest: &str) -> Path {
        self.path.clone().join(DAMAGED).join(digest)
    }

    /// The files of a backup that are missing, have another size, or are marked as damaged.
    pub async fn lost_files<'a>(&self, backup: &'a Manifest) -> Result<Vec<&'a File>, BackupError> {
        let usable = self.usable_files().await?;
        Ok(backup.objects().filter(|file| usable.get(&file.digest) != Some(&file.bytes)).collect())
    }

    /// Like [`Self::files`], without those that are marked as damaged.
    pub(crate) async fn usable_files(&self) -> Result<BTreeMap<String, u64>, BackupError> {
        let mut files = self.files().await?;
        for digest in self.damaged_files().await? {
            files.remove(&digest);
        }
        Ok(files)
    }

    /// Reads the first byte of a file. A listing also has the files that cold storage or a policy makes unreadable.
    pub(super) async fn probe_file(&self, file: &File) -> Result<(), BackupError> {
        if file.bytes > 0 {
            self.get_range(&self.file_path(&file.digest), 0..1).await?;
        }
        Ok(())
    }

    pub async fn delete_file(&self, digest: &str) -> Result<(), BackupError> {
        self.delete(&self.file_path(digest)).await
    }

    pub fn file_path(&self, digest: &str) -> Path {
        self.path.clone().join(FILES).join(digest)
    }

    /// The path of an object with archived events.
    pub fn archive_path(&self, epoch: u64, id: &str) -> Path {
        self.path.clone().join(ARCHIVES).join(epoch.to_string()).join(id)
    }

    /// Whether the folder has an object with archived events. If not, the URL or a mount may be wrong.
    pub async fn has_archives(&self) -> Result<bool, BackupError> {
        let first = self.objects.list(Some(&self.path.clone().join(ARCHIVES))).try_next().await;
        Ok(first.map_err(BackupError::repository("the archives cannot be listed"))?.is_some())
    }

    pub fn lock_path(&self) -> Path {
        self.path.clone().join(LOCK)
    }

    pub(super) fn manifest_path(&self, id: &str) -> Path {
        self.path.clone().join(MANIFESTS).join(format!("{id}{JSON}"))
    }

    /// Reads a whole object, which must be small. Returns `None` if it does not exist.
    pub async fn get(&self, path: &Path) -> Result<Option<Bytes>, BackupError> {
        let failed = || BackupError::repository(format!("{path} cannot be read"));
        match self.objects.get(path).await {
            Ok(found) => {
                self.note_version(found.meta.version.as_deref());
                found.bytes().await.map(Some).map_err(failed())
            }
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failed()(error)),
        }
    }

    /// Like [`Self::get`], for an object in JSON.
    pub(crate) async fn get_json<T: DeserializeOwned>(
        &self,
        path: &Path,
    ) -> Result<Option<T>, BackupError> {
        let Some(object) = self.get(path).await? else { return Ok(None) };
        let decoded = serde_json::from_slice(&object);
        decoded.map(Some).map_err(|error| BackupError::damaged(path.as_ref(), error.to_string()))
    }

    /// Whether an object exists.
    pub(super) async fn has(&self, path: &Path) -> Result<bool, BackupError> {
        let what = format!("{path} cannot be looked up");
        match self.objects.head(path).await {
            Ok(object) => {
                self.note_version(object.version.as_deref());
                Ok(true)
            }
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            // S3 gives this answer for a missing object unless the caller may list the whole bucket.
            Err(object_store::Error::PermissionDenied { .. }) => {
                let listed = self.objects.list_with_delimiter(path.parent().as_ref()).await;
                let listed = listed.map_err(BackupError::repository(what))?;
                Ok(listed.objects.iter().any(|object| object.location == *path))
            }
            Err(error) => Err(BackupError::repository(what)(error)),
        }
    }

    /// Whether an object that was read so far had a version id. Such a bucket may keep deleted objects.
    pub fn has_versions(&self) -> bool {
        self.has_versions.load(Ordering::Relaxed)
    }

    pub(crate) fn note_version(&self, version: Option<&str>) {
        // S3 uses this id for objects that were written without versioning.
        let is_version = version.is_some_and(|id| !id.is_empty() && id != "null");
        self.has_versions.fetch_or(is_version, Ordering::Relaxed);
    }

    /// The size of an object in bytes; `None` if it does not exist or the call fails.
    pub async fn size(&self, path: &Path) -> Option<u64> {
        self.objects.head(path).await.ok().map(|object| object.size)
    }

    /// Reads a part of an object.
    pub async fn get_range(
        &self,
        path: &Path,
        range: std::ops::Range<u64>,
    ) -> Result<Bytes, BackupError> {
        match self.objects.get_range(path, range).await {
            Ok(bytes) => Ok(bytes),
            Err(object_store::Error::NotFound { .. }) => {
                Err(BackupError::damaged(path.as_ref(), "the file is missing"))
            }
            Err(error) => Err(BackupError::repository(format!("{path} cannot be read"))(error)),
        }
    }

    /// Writes an object. Replaces an existing one.
    pub async fn put(&self, path: &Path, object: Vec<u8>) -> Result<(), BackupError> {
        let put = self.objects.put(path, PutPayload::from(object)).await;
        put.map(drop).map_err(BackupError::repository(format!("{path} cannot be written")))
    }

    /// Removes an object, if it exists.
    pub async fn delete(&self, path: &Path) -> Result<(), BackupError> {
        match self.objects.delete(path).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(BackupError::repository(format!("{path} cannot be removed"))(error)),
        }
    }

    pub(super) async fn names(
        &self,
        folder: &Path,
        what: &str,
    ) -> Result<BTreeMap<String, u64>, BackupError> {
        let listing = self.objects.list(Some(folder));
        let named = listing.try_filter_map(|object| async move {
            Ok(object.location.filename().map(|name| (name.to_owned(), object.size)))
        });
        named.try_collect().await.map_err(BackupError::repository(what))
    }
}

/// Backups inside the data folder would be lost together with it, and could overwrite its files.
fn check_folder(folder: &FilePath, own_folder: &FilePath) -> Result<(), BackupError> {
    if real_path(folder).starts_with(real_path(own_folder)) {
        return Err(BackupError::Url("it must not be within the node's data folder".to_owned()));
    }
    Ok(())
}

/// The path without symbolic links, as far as it exists.
fn real_path(path: &FilePath) -> PathBuf {
    let there = path.ancestors().find_map(|known| Some((known, known.canonicalize().ok()?)));
    match there {
        Some((known, real)) => {
            path.strip_prefix(known).map_or_else(|_| real.clone(), |rest| real.join(rest))
        }
        None => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn location_includes_its_bucket() {
        for host in
            ["s3://", "https://s3.eu-west-1.amazonaws.com/", "https://shop.blob.core.windows.net/"]
        {
            let url = |path| format!("{host}{path}");
            assert!(Repository::is_same_location(&url("daily/orders"), &url("daily/orders/")));
            assert!(!Repository::is_same_location(&url("daily/orders"), &url("weekly/orders")));
        }
    }
}

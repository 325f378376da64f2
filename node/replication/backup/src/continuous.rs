//! Continues the newest point of a folder with increments. They take no lock: an increment relies on no file of a
//! backup, and a prune removes none after the newest backup.

use futures::{join, try_join};
use reckon_engine::engine::Incarnation;
use reckon_engine::engine::keys::Keys;
use reckon_engine::storage::{Checkpoint, Increment, Sealed, StoreError};

use crate::alive::{Alive, SignOfLife};
use crate::create::{Previous, Source, create_manifest, without_keys};
use crate::digest;
use crate::error::BackupError;
use crate::increments::{Head, IncrementWriter};
use crate::job::Job;
use crate::keys::GrowingPages;
use crate::manifest::{File, Manifest};
use crate::repository::Folder;
use crate::restore::fetch_last_checkpoint;
use crate::select::{Point, choose_intact};
use crate::upload::Contents;

/// The newest point of a folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tail {
    pub seal: u64,
    /// The digest of the seal.
    pub digest: [u8; 32],
    pub position: u64,
    pub last_event_us: u64,
}

/// Writes the increments of one store.
#[derive(Debug)]
pub struct Uploader {
    folder: Folder,
    writer: IncrementWriter,
    source: Source,
    /// The backup at which the chain begins.
    backup_id: String,
    tail: Tail,
    /// The beginning of the ids with the seal of the tail, and the number of such increments.
    at_tail: (String, usize),
    /// The key table has these keys, with their erasures.
    keys: Keys,
    pages: GrowingPages,
    oldest_us: u64,
}

impl Uploader {
    /// Continues the newest point of the source's lineage. The inner error says why the store needs a backup first. The
    /// caller checks that the point is of its history.
    pub async fn open(
        folder: Folder,
        source: Source,
        job: &mut Job,
    ) -> Result<Result<Self, String>, BackupError> {
        let finding = async {
            let selection = choose_intact(&folder, &Point::Latest).await?;
            selection.check_joints(&folder).await?;
            Ok((fetch_last_checkpoint(&folder, &selection, job).await?, selection))
        };
        let (checkpoint, selection) = match finding.await {
            Err(error @ (BackupError::NotFound(_) | BackupError::Damaged { .. })) => {
                return Ok(Err(error.to_string()));
            }
            found => found?,
        };
        let manifest = &selection.manifest;
        if manifest.lineage() != source.keys.lineage
            || manifest.needs_keys != manifest.has_key_pages
        {
            return Ok(Err(
                "the newest backup is of an earlier epoch, owner or feature level".to_owned()
            ));
        }
        let keys = Keys::of_state(&checkpoint.state)
            .map_err(|error| BackupError::damaged(&selection.id, error.to_string()))?;
        let oldest = folder.oldest_increment(manifest.lineage()).await?;
        let oldest_us =
            oldest.map_or(u64::MAX, |it| it.last_event_us).min(selection.backup.last_event_us);
        let listed = folder
            .increments_from((manifest.lineage(), manifest.seal), &manifest.id_prefix())
            .await?;
        let at_tail =
            (manifest.id_prefix(), listed.iter().filter(|it| it.seal == manifest.seal).count());
        let (tail, backup_id) = (Tail::of(manifest, &checkpoint), selection.backup_id);
        let writer = IncrementWriter::open(&folder).await?;
        let pages = GrowingPages::new(writer.folder.clone(), source.keys.clone());
        Ok(Ok(Self { folder, writer, source, backup_id, tail, at_tail, keys, pages, oldest_us }))
    }

    /// The folder, on a connection that repeats stalled requests.
    pub const fn folder(&self) -> &Folder {
        &self.writer.folder
    }

    pub const fn lineage(&self) -> crate::Lineage {
        self.source.keys.lineage
    }

    pub const fn tail(&self) -> Tail {
        self.tail
    }

    /// The time of the last event in the oldest point of the chains, in microseconds since 1970 UTC.
    pub const fn oldest_us(&self) -> u64 {
        self.oldest_us
    }

    /// Whether the lineage, the backup of the chain and its end are unchanged. A former leader may have added an
    /// increment, and so may a clone of the store. Fails if another store owns the folder. Prepares [`Self::add`].
    pub async fn is_current(&mut self, own: Option<Incarnation>) -> Result<bool, BackupError> {
        let (folder, lineage) = (&self.folder, self.source.keys.lineage);
        let manifest = folder.manifest_path(&self.backup_id);
        let (generation, has_backup, last, ()) = try_join!(
            folder.generation_for(own),
            folder.has(&manifest),
            folder.increments_from((lineage, self.tail.seal), &self.at_tail.0),
            self.pages.examine(self.keys.count())
        )?;
        Ok(has_backup && generation == Some(lineage.generation) && last.len() == self.at_tail.1)
    }

    /// Ensures that the newest point has its keys. The caller has checked that it is of its history.
    pub async fn repair_keys(&mut self) -> Result<(), BackupError> {
        self.pages.repair(self.keys.count()).await
    }

    /// Writes the sign of life of a store that has nothing to upload. `covering_seal` has all its changes up to now.
    pub async fn report_idle(&self, now_us: u64, covering_seal: u64) -> Result<(), BackupError> {
        let unchanged_since = (covering_seal == self.tail.seal).then(|| self.at_tail.0.clone());
        let sign = SignOfLife { time_us: now_us, makes_backup: false };
        self.writer.folder.write_alive(&Alive { sign, unchanged_since }).await
    }

    /// Uploads the increment from the tail to a later checkpoint, and returns its size in bytes. `digests`: those of
    /// the seals from the tail on, without that of the checkpoint. If there is a key, the location must be registered.
    pub async fn add(
        &mut self,
        (checkpoint, sealed): (&Checkpoint, &Sealed),
        digests: &[[u8; 32]],
        now_us: u64,
        job: &mut Job,
    ) -> Result<u64, BackupError> {
        let (checkpoint, keys) = without_keys(checkpoint)?;
        let increment =
            Increment::after(self.tail.position, &checkpoint, sealed).map_err(StoreError::from)?;
        let encoded = increment.encode();
        let previous = Previous { seal: self.tail.seal, position: self.tail.position };
        let manifest = Manifest {
            created_us: now_us,
            files: increment.files().map(File::of).collect(),
            ..create_manifest(&self.source, &checkpoint, &encoded, &keys, Some(previous))?
        };
        let head = Head { manifest, continues: digests.iter().map(|it| digest::hex(it)).collect() };
        let (listed, beginning) = head.encode();
        let contents = [beginning, encoded].into_iter().map(Contents::Encoded);
        let contents = contents.chain(increment.files().map(Contents::Sealed)).collect();
        let path = self.folder.increment_path(&listed);
        // The keys come first. Otherwise the point could restore an erased key, or lack one.
        let adds_keys = keys.count() > self.keys.count();
        if adds_keys {
            self.pages.write(self.keys.count()..keys.count(), job).await?;
        }
        if keys.erasure_revision() > self.keys.revision() {
            self.writer.folder.update_pages(&self.source.keys, Some(self.keys.revision())).await?;
        }
        let confirming = async { if adds_keys { self.pages.confirm().await } else { Ok(()) } };
        let (written, confirmed) =
            join!(self.writer.write(&path, &self.source.store, contents, job), confirming);
        let bytes = confirmed.and(written)?;
        (self.tail, self.keys) = (Tail::of(&head.manifest, &checkpoint), keys);
        self.at_tail = (head.manifest.id_prefix(), 1);
        Ok(bytes)
    }
}

impl Tail {
    const fn of(manifest: &Manifest, checkpoint: &Checkpoint) -> Self {
        let Manifest { seal, position, last_event_us, .. } = *manifest;
        Self { seal, digest: checkpoint.digest, position, last_event_us }
    }
}

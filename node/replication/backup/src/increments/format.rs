//! The object of an increment. Its id has the digest of its head, and the head has those of all other parts.
//!
//! ```text
//! length of the head (4, little endian) | head, as JSON | compressed checkpoint | the files of the checkpoint
//! ```

use bytes::Bytes;
use reckon_base::limits;
use reckon_engine::storage::{Checkpoint, Increment, Store};
use serde::{Deserialize, Serialize};

use super::Listed;
use crate::digest;
use crate::error::BackupError;
use crate::job::Job;
use crate::manifest::{Manifest, name_digest};
use crate::object::Object;
use crate::repository::Folder;
use crate::verify::Thoroughness;

/// Describes an increment.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Head {
    /// The state of the last seal. Its files are those in the object.
    #[serde(flatten)]
    pub manifest: Manifest,
    /// The digests of the seals that the increment continues, which are those directly before its own. Oldest first.
    pub continues: Vec<String>,
}

/// What to do with the files of an increment.
#[derive(Debug, Clone, Copy)]
pub enum Files<'a> {
    Stage(&'a Store),
    /// As `Stage`, but the files of a small increment are only written. Merges replace most of them, so their syncs
    /// would be wasted. The others do not count as received until they are finished.
    Write(&'a Store),
    Verify(Thoroughness),
}

/// An increment whose head was read.
#[derive(Debug)]
pub struct Opened<'a> {
    pub head: Head,
    object: Object<'a>,
}

impl Head {
    /// The increment with its id, but without its size, and the beginning of its object.
    pub fn encode(&self) -> (Listed, Bytes) {
        let json = serde_json::to_vec(self).expect("a head is plain data");
        let Manifest { position, last_event_us, .. } = self.manifest;
        let (prefix, first_seal, check) =
            (self.manifest.id_prefix(), self.first_seal(), name_digest(&json));
        let id = format!("{prefix}-{first_seal}-{position}-{last_event_us}-{check}");
        let length = u32::try_from(json.len()).expect("a checkpoint has fewer files").to_le_bytes();
        (
            Listed::parse(id, 0).expect("the id has this form"),
            [&length, json.as_slice()].concat().into(),
        )
    }

    const fn first_seal(&self) -> u64 {
        self.manifest.seal.saturating_sub(self.continues.len() as u64)
    }

    /// Whether the increment continues a seal with this digest.
    pub fn continues(&self, seal: u64, digest: &str) -> bool {
        let index = seal.checked_sub(self.first_seal());
        index.and_then(|index| self.continues.get(index as usize)).is_some_and(|own| own == digest)
    }
}

impl<'a> Opened<'a> {
    pub async fn open(folder: &'a Folder, listed: &Listed) -> Result<Self, BackupError> {
        let (path, label) = (folder.increment_path(listed), format!("the increment {}", listed.id));
        let mut object = Object::new(folder, path, label, listed.bytes);
        object.fetch_ahead(limits::INCREMENT_FIRST_BYTES).await?;
        let length = object.take(4).await?.try_into().expect("four bytes were read");
        let length = u64::from(u32::from_le_bytes(length));
        if length > object.remaining() {
            return Err(object.damaged("it is shorter than its head"));
        }
        let json = object.take(length).await?;
        let manifest = Manifest::decode(&listed.id, &json)?;
        let head: Head =
            serde_json::from_slice(&json).map_err(|it| object.damaged(it.to_string()))?;
        if manifest.cluster_id != folder.cluster_id()
            || !listed.id.starts_with(&manifest.id_prefix())
        {
            return Err(object.damaged("it belongs to another store or seal"));
        }
        if object.remaining() != manifest.bytes() {
            let (found, expected) = (object.remaining(), manifest.bytes());
            return Err(
                object.damaged(format!("its files have {found} bytes instead of {expected}"))
            );
        }
        Ok(Self { head, object })
    }

    /// Reads the checkpoint, which follows the head.
    pub async fn read_increment(&mut self, job: &mut Job) -> Result<Increment, BackupError> {
        let encoded = self.object.read_whole(&self.head.manifest.checkpoint, job).await?;
        let increment =
            Increment::decode(&encoded).map_err(|it| self.object.damaged(it.to_string()))?;
        self.head.manifest.check_describes(self.object.label(), increment.partial())?;
        Ok(increment)
    }

    /// Reads the rest of the object, and checks its digests.
    pub async fn verify(mut self, job: &mut Job) -> Result<(), BackupError> {
        self.read_increment(job).await?;
        for file in &self.head.manifest.files {
            self.object.read(file, job, |_| ()).await?;
        }
        Ok(())
    }

    /// Reads the rest of the object, and returns the part of the increment that an earlier checkpoint lacks.
    pub async fn receive(
        &mut self,
        earlier: &Checkpoint,
        files: Files<'_>,
        job: &mut Job,
    ) -> Result<Increment, BackupError> {
        if !self.head.continues(earlier.seal, &digest::hex(&earlier.digest)) {
            return Err(self.object.damaged("it continues another history of the store"));
        }
        let whole = self.read_increment(job).await?;
        let is_small = self.head.manifest.bytes() <= limits::INCREMENT_FIRST_BYTES;
        let needed = whole.clone().only_after(earlier.end_position);
        for (meta, file) in whole.files().zip(&self.head.manifest.files) {
            let is_needed = needed.files().any(|it| it == meta);
            match files {
                Files::Write(store) if is_needed && is_small => {
                    let contents = self.object.read_whole(file, job).await?;
                    let mut staged = store.stage(meta)?;
                    staged.write(&contents[staged.received() as usize..])?;
                }
                Files::Stage(store) | Files::Write(store) if is_needed => {
                    self.object.stage(meta, store, job).await?;
                }
                Files::Stage(_) | Files::Write(_) | Files::Verify(Thoroughness::Sizes) => {
                    self.object.skip(file.bytes, job);
                }
                Files::Verify(Thoroughness::Contents) => {
                    self.object.read(file, job, |_| ()).await?;
                }
            }
        }
        Ok(needed)
    }

    /// Reads the rest of the object, and returns the checkpoint that it makes of an earlier one.
    pub async fn add_to(
        mut self,
        earlier: Checkpoint,
        files: Files<'_>,
        job: &mut Job,
    ) -> Result<Checkpoint, BackupError> {
        let increment = self.receive(&earlier, files, job).await?;
        let replaces_files = increment.replaces_files(&earlier);
        let mut later =
            increment.complete(earlier).map_err(|it| self.object.damaged(it.to_string()))?;
        if let Files::Write(store) = files {
            if replaces_files {
                store.clear_staging_for(&later)?;
            }
            store.merge_received(&mut later)?;
        }
        Ok(later)
    }
}

//! Collects the events of streams for one object. Reads files and compresses: do not call it on a thread that drives
//! requests.

use std::fmt;
use std::ops::Range;

use reckon_base::limits;
use reckon_engine::engine::archives::{Archive, ArchiveObject};
use reckon_engine::engine::{StateReader, StreamRead};
use uuid::Uuid;

use super::ArchiveError;
use super::format::{Listed, MAGIC, put_event, put_frame};

/// An object that accepts further archives.
#[derive(Default)]
pub struct Batch {
    bytes: Vec<u8>,
    original_bytes: usize,
    archives: Vec<Archive>,
}

/// Which of the requested events a batch has accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Added {
    All,
    /// The batch is full. It has the events before the one with this version and time.
    Before {
        version: u64,
        epoch_us: u64,
    },
    /// No event, because some were removed meanwhile.
    Changed,
}

/// A complete object.
pub struct Packed {
    pub(crate) bytes: Vec<u8>,
    pub(super) object: ArchiveObject,
    pub(super) archives: Vec<Archive>,
}

impl Batch {
    pub const fn is_full(&self) -> bool {
        self.original_bytes >= limits::ARCHIVE_BATCH_BYTES
    }

    /// Adds one archive with the first of these versions, and as many further ones as fit. They must not be empty.
    pub fn add(
        &mut self,
        reader: &StateReader,
        stream_id: &str,
        versions: Range<u64>,
    ) -> Result<Added, ArchiveError> {
        let (mut original, mut next, mut added) = (Vec::new(), versions.start, Added::All);
        while next < versions.end && added == Added::All {
            let read =
                StreamRead { from: next, last: versions.end - 1, ..StreamRead::of(stream_id) };
            let page = reader.without_decryption().read_stream(&read)?;
            if page.events.is_empty() {
                return Ok(Added::Changed);
            }
            for event in &page.events {
                if event.version != next {
                    return Ok(Added::Changed);
                }
                if next > versions.start
                    && self.original_bytes + original.len() >= limits::ARCHIVE_BATCH_BYTES
                {
                    added = Added::Before { version: next, epoch_us: event.epoch_us };
                    break;
                }
                put_event(&mut original, event);
                next += 1;
            }
        }
        let adjacent =
            reader.last_archive(stream_id)?.filter(|last| last.last_version + 1 == versions.start);
        self.original_bytes += original.len();
        self.archives.push(Archive {
            stream_id: stream_id.to_owned(),
            first_version: versions.start,
            last_version: next - 1,
            contiguous_from: adjacent.map_or(versions.start, |last| last.contiguous_from),
            object: ArchiveObject::default(),
            frame: put_frame(&mut self.bytes, &original)?,
        });
        Ok(added)
    }

    /// Appends the directory and names the object. `None`: the batch has no archive.
    pub fn finish(
        self,
        cluster_id: String,
        epoch: u64,
        id: Uuid,
    ) -> Result<Option<Packed>, ArchiveError> {
        let Self { mut bytes, mut archives, .. } = self;
        if archives.is_empty() {
            return Ok(None);
        }
        let listed = archives.iter().map(|archive| Listed {
            stream_id: archive.stream_id.clone(),
            first_version: archive.first_version,
            last_version: archive.last_version,
            frame: archive.frame.clone(),
        });
        let json = serde_json::to_vec(&listed.collect::<Vec<_>>())
            .expect("texts and numbers are always JSON");
        let directory = put_frame(&mut bytes, &json)?;
        bytes.extend_from_slice(&directory.offset.to_le_bytes());
        bytes.extend_from_slice(MAGIC);
        let object = ArchiveObject { cluster_id, epoch, id, directory };
        for archive in &mut archives {
            archive.object.clone_from(&object);
        }
        Ok(Some(Packed { bytes, object, archives }))
    }
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Batch").field("archives", &self.archives.len()).finish_non_exhaustive()
    }
}

impl fmt::Debug for Packed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Packed").field("object", &self.object).finish_non_exhaustive()
    }
}

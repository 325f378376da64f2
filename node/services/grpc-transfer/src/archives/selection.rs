//! The archives that a request names.

use std::ops::Range;

use reckon_api::Reason;
use reckon_base::limits;
use reckon_engine::engine::archives::{Archive, Indexed};
use reckon_engine::engine::{ReadError, StateReader};
use reckon_raft::Member;
use reckon_requests::{admission, wire};
use tokio::time::Instant;
use tonic::Status;

/// One archive of a stream, or all of them.
#[derive(Debug)]
pub(super) struct Selection {
    stream_id: String,
    /// Empty: all archives.
    key: String,
    /// The selection had events below this version when the call began. 0: not known.
    end: u64,
}

impl Selection {
    pub fn new(stream_id: String, key: String) -> Result<Self, Status> {
        wire::check_stream_id(&stream_id)?;
        Ok(Self { stream_id, key, end: 0 })
    }

    /// The first selected archive with events at or after a version. Fails if the last one was deleted since
    /// [`Self::require`], because the answer would end early.
    pub async fn find(
        &self,
        member: &Member,
        from_version: u64,
        deadline: Instant,
    ) -> Result<Option<Indexed<Archive>>, Status> {
        let from = from_version.max(Archive::first_version_of(&self.key).unwrap_or(0));
        let stream_id = self.stream_id.clone();
        let found = admission::read_state(member, deadline, move |reader| {
            reader.archives(&stream_id, from, 1)
        });
        let found =
            found.await?.pop().filter(|it| self.key.is_empty() || it.entry.key() == self.key);
        if found.is_none() && from_version < self.end {
            let message =
                format!("the archives from version {from_version} on were deleted during the call");
            return Err(Reason::ArchiveNotFound.status(message, [("stream", &self.stream_id)]));
        }
        Ok(found)
    }

    /// Refuses all archives of a stream if versions before or between them are missing. A restore numbers the events
    /// again, so its target could not report that.
    pub async fn require_consecutive(
        &self,
        member: &Member,
        deadline: Instant,
    ) -> Result<(), Status> {
        if !self.key.is_empty() {
            return Ok(());
        }
        let stream_id = self.stream_id.clone();
        let gap =
            admission::read_state(member, deadline, move |reader| find_gap(reader, &stream_id));
        let Some(gap) = gap.await? else { return Ok(()) };
        let message = format!(
            "the archives lack the versions {} to {}; restore single archives by their keys, or set accept_incomplete",
            gap.start,
            gap.end - 1
        );
        Err(Reason::ArchiveIncomplete.status(message, [("stream", &self.stream_id)]))
    }

    /// Refuses a selection without an archive.
    pub async fn require(&mut self, member: &Member, deadline: Instant) -> Result<(), Status> {
        let last = if self.key.is_empty() {
            let stream_id = self.stream_id.clone();
            admission::read_state(member, deadline, move |reader| reader.last_archive(&stream_id))
                .await?
        } else {
            self.find(member, 0, deadline).await?.map(|found| found.entry)
        };
        let last = last.ok_or_else(|| wire::archive_not_found(&self.stream_id, &self.key))?;
        self.end = last.last_version + 1;
        Ok(())
    }
}

/// The first versions that the archives of a stream lack. Versions from before its deletion do not count.
fn find_gap(reader: &StateReader, stream_id: &str) -> Result<Option<Range<u64>>, ReadError> {
    let deleted_below = reader.life_start(stream_id)?;
    let mut next = 0;
    loop {
        let archives = reader.archives(stream_id, next, limits::ARCHIVES_PAGE_MAX)?;
        if archives.is_empty() {
            return Ok(None);
        }
        for Indexed { entry, .. } in archives {
            let start =
                if deleted_below <= entry.first_version { next.max(deleted_below) } else { next };
            if start < entry.first_version {
                return Ok(Some(start..entry.first_version));
            }
            next = entry.last_version + 1;
        }
    }
}

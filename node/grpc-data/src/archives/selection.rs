//! The archives that a request names.

use reckon_engine::engine::archives::{Archive, Indexed};
use reckon_member::raft::Member;
use reckon_requests::{admission, wire};
use tokio::time::Instant;
use tonic::Status;

/// One archive of a stream, or all of them.
#[derive(Debug)]
pub(super) struct Selection {
    stream_id: String,
    /// Empty: all archives.
    key: String,
}

impl Selection {
    pub fn new(stream_id: String, key: String) -> Result<Self, Status> {
        wire::check_stream_id(&stream_id)?;
        Ok(Self { stream_id, key })
    }

    /// The first selected archive with events at or after a version.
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
        Ok(found.await?.pop().filter(|it| self.key.is_empty() || it.entry.key() == self.key))
    }

    /// Refuses a selection without an archive.
    pub async fn require(&self, member: &Member, deadline: Instant) -> Result<(), Status> {
        let found = self.find(member, 0, deadline).await?;
        found.map(drop).ok_or_else(|| wire::archive_not_found(&self.stream_id, &self.key))
    }
}

//! Protects the last snapshot that has the state of removed events. Apply protects only the last one by version,
//! whatever its content.

use reckon_api::v1::delete_snapshots_request::Which;
use reckon_api::{Reason, v1};
use reckon_engine::engine::{ReadError, StateReader};
use reckon_requests::admission;
use reckon_retention::snapshot_content::Content;
use tokio::time::Instant;
use tonic::Status;

use super::SnapshotsService;
use super::reads::removed_below;

/// A change that deletes snapshots of a stream.
#[derive(Debug, Clone, Copy)]
pub(super) enum Change {
    /// Deletes the snapshot with this version.
    Delete(u64),
    /// Adds a snapshot with a state at the version `added`, and then keeps only the newest ones.
    Keep { newest: usize, added: Option<u64> },
}

impl Change {
    pub fn of_save(request: &v1::SaveSnapshotRequest) -> Option<Self> {
        Some(Self::Keep { newest: request.keep? as usize, added: Some(request.version) })
    }

    /// `None`: the deletion is forced.
    pub fn of_deletion(request: &v1::DeleteSnapshotsRequest) -> Option<Self> {
        Some(match request.which.filter(|_| !request.force)? {
            Which::Version(version) => Self::Delete(version),
            Which::All(_) => Self::Keep { newest: 0, added: None },
            Which::AllButNewest(newest) => Self::Keep { newest: newest as usize, added: None },
        })
    }

    /// The first readable version of the stream, if the change loses the state of the events below it.
    fn loses_state(self, reader: &StateReader, stream_id: &str) -> Result<Option<u64>, ReadError> {
        let Some(first_version) = removed_below(reader, stream_id)? else { return Ok(None) };
        let saved = reader.snapshots(stream_id)?;
        let includes_removed = |version: u64| version >= first_version - 1;
        let mut remaining: Vec<_> = saved.entries().iter().map(|entry| entry.version).collect();
        match self {
            Self::Delete(version) => remaining.retain(|other| *other != version),
            Self::Keep { newest, added } => {
                remaining.extend(added.filter(|version| saved.get(*version).is_none()));
                remaining.sort_unstable_by(|a, b| b.cmp(a));
                remaining.truncate(newest);
                if added.is_some_and(|it| includes_removed(it) && remaining.contains(&it)) {
                    return Ok(None);
                }
            }
        }
        let (mut kept, mut lost) = (Content::Nothing, Content::Nothing);
        for entry in saved.entries().iter().rev().take_while(|it| includes_removed(it.version)) {
            let best = if remaining.contains(&entry.version) { &mut kept } else { &mut lost };
            if *best < Content::State {
                *best = Content::of(reader, stream_id, entry)?.max(*best);
            }
            if kept == Content::State {
                break;
            }
        }
        Ok((lost > kept).then_some(first_version))
    }
}

impl SnapshotsService {
    /// Refuses a change after which no usable snapshot includes the removed events of the stream.
    pub(super) async fn check_last_state(
        &self,
        stream_id: &str,
        change: Option<Change>,
        deadline: Instant,
    ) -> Result<(), Status> {
        let (Some(change), Some(member)) = (change, self.admission.node().member()) else {
            return Ok(());
        };
        let wanted = stream_id.to_owned();
        let check = move |reader: &StateReader| change.loses_state(reader, &wanted);
        // A follower may lag, so only the current state can refuse. The leader checks a forwarded request again.
        if admission::read_state(&member, deadline, check.clone()).await?.is_none() {
            return Ok(());
        }
        let Some(first_version) = self.read(None, deadline, check).await? else { return Ok(()) };
        Err(Reason::SnapshotRequired.status(
            format!(
                "the events of stream {stream_id:?} below version {first_version} are removed, and no other usable \
                 snapshot includes them; save a newer snapshot first, or delete with force"
            ),
            [("stream", stream_id.to_owned()), ("first_version", first_version.to_string())],
        ))
    }
}

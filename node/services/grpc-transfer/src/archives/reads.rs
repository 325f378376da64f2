//! `List`, `Exists`, `Read` and `Verify`, and what the service `Streams` reports about archives.

use reckon_api::v1;
use reckon_base::offload::Lane;
use reckon_base::{limits, task};
use reckon_engine::engine::{FeatureLevel, ReadError, StateReader};
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::{Answer, Pages, Unread};
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{admission, wire};
use tokio::time::Instant;
use tonic::Status;

use super::selection::Selection;
use super::{ArchivesService, admit_call, page_end};

/// The archived versions of a stream, for `GetStream`. May read files.
pub fn archived_ranges(
    reader: &StateReader,
    stream_id: &str,
) -> Result<Vec<v1::ArchivedRange>, Status> {
    let ranges = reader
        .archived_ranges(stream_id, limits::ARCHIVED_RANGES_MAX)
        .map_err(wire::read_failed)?;
    let converted = ranges.iter().map(|range| v1::ArchivedRange {
        first_version: *range.start(),
        last_version: *range.end(),
    });
    Ok(converted.collect())
}

/// The number of archives of a stream, for the answer to its deletion. `None`: this node is not the leader, whose answer
/// has the number, or the number is unknown.
pub async fn remaining_archives(node: &Node, stream_id: String, deadline: Instant) -> Option<u64> {
    let member = node.member()?;
    if !member.leads() || member.levels().current() < FeatureLevel::DATA {
        return None;
    }
    admission::read_state(&member, deadline, move |reader| reader.archive_count(&stream_id))
        .await
        .ok()
}

impl ArchivesService {
    pub(super) async fn list_page(
        &self,
        request: v1::ListArchivesRequest,
        deadline: Instant,
    ) -> Result<v1::ListArchivesResponse, Status> {
        let v1::ListArchivesRequest { stream_id, page_token } = request;
        wire::check_stream_id(&stream_id)?;
        let from = wire::archive_page_token(&page_token)?;
        let member = admit_call(&self.admission, deadline).await?;
        let _slot = self.admission.enter_read()?;
        admission::read_state(&member, deadline, move |reader| {
            let page = reader.archives(&stream_id, from, limits::ARCHIVES_PAGE_MAX)?;
            let end = reader.last_archive(&stream_id)?.map_or(0, |last| last.last_version + 1);
            let next =
                page.last().map(|last| last.entry.last_version + 1).filter(|next| *next < end);
            Ok(v1::ListArchivesResponse {
                archives: page.into_iter().map(wire::archive).collect(),
                next_page_token: next.map_or_else(String::new, |next| next.to_string()),
            })
        })
        .await
    }

    pub(super) async fn archive_exists(
        &self,
        request: v1::ExistsArchiveRequest,
        deadline: Instant,
    ) -> Result<v1::ExistsArchiveResponse, Status> {
        let selection = Selection::new(request.stream_id, request.key)?;
        let member = admit_call(&self.admission, deadline).await?;
        let _slot = self.admission.enter_read()?;
        Ok(v1::ExistsArchiveResponse {
            exists: selection.find(&member, 0, deadline).await?.is_some(),
        })
    }

    pub(super) async fn verify_page(
        &self,
        request: v1::VerifyArchivesRequest,
        deadline: Instant,
    ) -> Result<v1::VerifyArchivesResponse, Status> {
        let mut from = wire::archive_page_token(&request.page_token)?;
        let mut selection = Selection::new(request.stream_id, request.key)?;
        let member = admit_call(&self.admission, deadline).await?;
        let _slot = self.enter_download()?;
        selection.require(&member, deadline).await?;
        let (mut page, end) = (v1::VerifyArchivesResponse::default(), page_end(deadline));
        while let Some(archive) = selection.find(&member, from, deadline).await? {
            self.archiver.download(&archive.entry, 0, deadline).await.or_status()?;
            from = archive.entry.last_version + 1;
            page.archives.push(wire::archive(archive));
            if Instant::now() >= end || page.archives.len() >= limits::ARCHIVES_PAGE_MAX {
                page.next_page_token = from.to_string();
                break;
            }
        }
        Ok(page)
    }

    pub(super) async fn begin_read(
        &self,
        request: v1::ReadArchiveRequest,
        deadline: Instant,
    ) -> Result<Pages<v1::ReadArchiveResponse>, Status> {
        let v1::ReadArchiveRequest { stream_id, key, from_version } = request;
        let mut selection = Selection::new(stream_id, key)?;
        let member = admit_call(&self.admission, deadline).await?;
        let slot = self.enter_download()?;
        selection.require(&member, deadline).await?;
        let ((answer, pages), service) = (Answer::new(1), self.clone());
        task::spawn(async move {
            let ended = tokio::select! {
                biased;
                () = answer.closed() => return,
                status = admission::interruption(service.admission.node()) => Err(status),
                ended = service.send_events(&member, &selection, from_version, &answer) => ended,
            };
            drop(slot);
            match service.admission.count_refusal(ended) {
                Ok(Ok(())) => {}
                Ok(Err(unread)) => answer.fail_unread(unread),
                Err(status) => answer.fail(status),
            }
        });
        Ok(pages)
    }

    async fn send_events(
        &self,
        member: &Member,
        selection: &Selection,
        mut from: u64,
        answer: &Answer<v1::ReadArchiveResponse>,
    ) -> Result<Result<(), Unread>, Status> {
        let soon = || Instant::now() + limits::ARCHIVE_CALL_TIMEOUT;
        while let Some(archive) = selection.find(member, from, soon()).await? {
            let end = soon() + limits::object_transfer_time(archive.entry.frame.compressed_bytes);
            let mut rest = self.archiver.download(&archive.entry, from, end).await.or_status()?;
            while !rest.is_finished() {
                let stored = rest.take_page();
                let decrypting = admission::read_in(Lane::Reads, member, soon(), move |reader| {
                    let plain = stored
                        .into_iter()
                        .map(|event| reader.decrypt(event).map(|event| wire::event(&event)));
                    plain.collect::<Result<Vec<_>, ReadError>>()
                });
                let page = v1::ReadArchiveResponse { events: decrypting.await? };
                // A waiting page keeps its whole archive in memory.
                if answer.send(page).await.is_err() || answer.wait_until_read().await.is_err() {
                    return Ok(Err(Unread));
                }
            }
            from = rest.next_version();
        }
        Ok(Ok(()))
    }
}

//! `Delete`, `Restore` and the task that sweeps. They run on the leader.

use std::time::Duration;

use reckon_api::{Reason, v1};
use reckon_raft::Member;
use reckon_requests::leading::Leading;
use reckon_requests::refusals::OrStatus as _;
use reckon_requests::{admission, wire};
use reckon_retention::archive::ArchiveError;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use super::restored::Restored;
use super::selection::Selection;
use super::{ArchivesService, page_end};

impl ArchivesService {
    pub(super) async fn delete_page(
        &self,
        leading: Leading,
        request: v1::DeleteArchivesRequest,
    ) -> Result<v1::DeleteArchivesResponse, Status> {
        wire::check_archive_deletion(&request)?;
        let v1::DeleteArchivesRequest { stream_id, before_version } = request;
        let Leading { member, deadline, .. } = leading;
        self.archiver.check_configured().or_status()?;
        if let Err(refusal) = self.check_not_copy(&member) {
            // A moved store whose objects are lost can be taken over only without its index. A copy never sweeps.
            let located = timeout_at(deadline, self.archiver.check_location(&member)).await;
            if !matches!(located, Ok(Err(ArchiveError::NoLocation))) {
                return Err(refusal);
            }
        }
        let deleted = self
            .archiver
            .delete(&member, &stream_id, before_version, deadline)
            .await
            .or_status()?;
        let soon = Instant::now() + deadline.saturating_duration_since(Instant::now()) / 2;
        let notices = match self.check_not_copy(&member) {
            Ok(()) => self.archiver.delete_objects(&member, &deleted, soon).await,
            Err(_) => vec![
                "any objects of these archives stay: a copy of a store deletes none".to_owned(),
            ],
        };
        self.deleted.notify_one();
        let oldest = Selection::new(stream_id, String::new())?.find(&member, 0, deadline).await?;
        Ok(v1::DeleteArchivesResponse {
            archives: deleted.into_iter().map(wire::archive).collect(),
            has_more: oldest.is_some_and(|oldest| oldest.entry.last_version < before_version),
            notices,
        })
    }

    pub(super) async fn restore_page(
        &self,
        leading: Leading,
        request: v1::RestoreArchiveRequest,
    ) -> Result<v1::RestoreArchiveResponse, Status> {
        wire::check_archive_target(&request)?;
        let v1::RestoreArchiveRequest {
            stream_id,
            key,
            target_stream_id,
            page_token,
            accept_incomplete,
            accept_out_of_order,
        } = request;
        let mut selection = Selection::new(stream_id, key)?;
        let mut from = wire::archive_page_token(&page_token)?;
        let _slot = self.enter_download()?;
        let (member, deadline) = (&leading.member, leading.deadline);
        selection.require(member, deadline).await?;
        if page_token.is_empty() && !accept_incomplete {
            selection.require_consecutive(member, deadline).await?;
        }
        let (mut page, end) = (v1::RestoreArchiveResponse::default(), page_end(deadline));
        while let Some(archive) = selection.find(member, from, deadline).await? {
            let mut rest =
                self.archiver.download(&archive.entry, from, deadline).await.or_status()?;
            while !rest.is_finished() {
                let continues = !page_token.is_empty() || page.restored + page.skipped > 0;
                let (target, archived) = (target_stream_id.clone(), rest.take_page());
                let prepared = admission::read_state(member, deadline, move |reader| {
                    Ok(Restored::of(reader, &target, archived))
                });
                let Restored { events, renamed, erased, is_in_target, is_late } =
                    prepared.await??;
                let mut after_new = is_in_target.iter().skip_while(|is| page.restored == 0 && **is);
                page.out_of_order |= is_late || after_new.any(|is_in_target| *is_in_target);
                if page.out_of_order && !accept_out_of_order {
                    return Err(out_of_order(&target_stream_id));
                }
                let outcome = self
                    .importer
                    .restore_events(&leading, &target_stream_id, events, continues)
                    .await?;
                page.renamed += renamed;
                page.erased += erased;
                page.restored += outcome.imported;
                page.skipped += outcome.skipped;
                if Instant::now() >= end {
                    page.next_page_token = rest.next_version().to_string();
                    return Ok(page);
                }
            }
            from = rest.next_version();
        }
        Ok(page)
    }

    /// A copy of a store shares the objects of its original, so it deletes none.
    fn check_not_copy(&self, member: &Member) -> Result<(), Status> {
        let is_copy = self.admission.node().keys().new_place.lock().is_some()
            || member.engine().read().incarnation().is_some_and(|it| it.is_copy);
        if is_copy { Err(ArchiveError::Copy).or_status() } else { Ok(()) }
    }

    /// Sweeps at each interval and after deletions, while this node is the leader. Ends when the node stops.
    pub(super) async fn sweep(self, interval: Duration) {
        let node = self.admission.node();
        loop {
            tokio::select! {
                biased;
                () = node.wait_for_drain() => return,
                () = self.deleted.notified() => {}
                () = tokio::time::sleep(interval) => {}
            }
            let Some(member) = node.member().filter(|member| member.leads_open_store()) else {
                continue;
            };
            if self.check_not_copy(&member).is_err() {
                continue;
            }
            match self.archiver.sweep(&member).await {
                Ok(true) => self.deleted.notify_one(),
                Ok(false) => {}
                Err(error) => tracing::warn!(%error, "unused archive objects are not deleted"),
            }
        }
    }
}

fn out_of_order(target: &str) -> Status {
    let message = format!(
        "{target:?} has later events of an earlier restore; restore into a stream with a new name, or set accept_out_of_order"
    );
    Reason::ArchiveOutOfOrder.status(message, [("stream", target)])
}

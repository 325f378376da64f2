//! The calls of the service `Archives`. All of them are safe to send twice.

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use tonic::{Code, Request, Streaming};

use super::call::{calls, within};
use super::channel::NodeChannel;
use super::endpoints::Target;
use super::error::Error;
use super::{ANSWER_BYTES_MAX, Client, pages};
use crate::v1::archives_client::ArchivesClient;
use crate::{Reason, v1};

calls! {
    /// Tests whether a stream has an archive.
    call archive_exists(ExistsArchiveRequest) -> ExistsArchiveResponse;
    /// Deletes the oldest archives of a stream. Repeat it while the answer has `has_more`. If an answer is lost, its
    /// archives are missing in that of the retry.
    call_long delete_archives(DeleteArchivesRequest) -> DeleteArchivesResponse;
}

calls! {
    /// Like [`Client::get_stream`], with the archived versions of the stream.
    call get_stream_with_archives(GetStreamRequest) -> GetStreamResponse;
}

/// Defines methods of the client that return the archives of all pages.
macro_rules! paged {
    ($($(#[doc = $doc:literal])+ $via:ident $method:ident($request:ident);)+) => {
        impl Client {$(
            $(#[doc = $doc])+
            pub fn $method(&self, request: v1::$request) -> BoxStream<'static, Result<v1::Archive, Error>> {
                let client = self.clone();
                pages::items("archives", request.page_token.clone(), move |page_token| {
                    let (client, request) = (client.clone(), request.clone());
                    async move {
                        let request = v1::$request { page_token, ..request };
                        let page = client
                            .$via(request)
                            .await?;
                        Ok((page.archives, page.next_page_token))
                    }
                })
            }
        )+}
    };
}

paged! {
    /// Lists the archives of a stream, oldest first. An error ends the list.
    call list_archives(ListArchivesRequest);
    /// Downloads and checks archives, and returns the intact ones. A damaged one ends the list with an error.
    call_long verify_archives(VerifyArchivesRequest);
}

impl Client {
    /// Reads archived events in order. If a node fails, another one continues. An error ends the read; `from_version`
    /// continues it.
    pub fn read_archive(
        &self,
        request: v1::ReadArchiveRequest,
    ) -> BoxStream<'static, Result<v1::Event, Error>> {
        let read = ArchiveRead { client: self.clone(), request, open: None };
        let pages = stream::try_unfold(read, |mut read| async move {
            Ok::<_, Error>(read.next_page().await?.map(|events| (events, read)))
        });
        pages.map_ok(|events| stream::iter(events.into_iter().map(Ok))).try_flatten().boxed()
    }

    /// Appends archived events to another stream, and returns the totals of all pages. The deadline applies to each
    /// page. After an error, the request can be repeated.
    pub async fn restore_archive(
        &self,
        mut request: v1::RestoreArchiveRequest,
    ) -> Result<v1::RestoreArchiveResponse, Error> {
        let mut total = v1::RestoreArchiveResponse::default();
        loop {
            let page = self.call_long(request.clone()).await?;
            total.restored += page.restored;
            total.skipped += page.skipped;
            total.renamed += page.renamed;
            total.erased += page.erased;
            total.out_of_order |= page.out_of_order;
            if page.next_page_token.is_empty() {
                return Ok(total);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Fails unless all members know the field `archive`. Older ones would remove events without an archive.
    pub(super) async fn check_archive_support(&self) -> Result<(), Error> {
        let answer =
            self.call_by(v1::CheckArchiveSupportRequest {}, |channel, request| async move {
                archives(channel).check_support(request).await.map_err(|status| {
                    if status.code() == Code::Unimplemented {
                        Reason::FeatureLevel
                            .plain("archives need version 0.2.1 on all members; upgrade the store")
                    } else {
                        status
                    }
                })
            });
        answer.await.map(drop)
    }
}

/// A read of archives. Its request names the version with which a new call continues.
struct ArchiveRead {
    client: Client,
    request: v1::ReadArchiveRequest,
    /// A call that has returned events.
    open: Option<(Target, Streaming<v1::ReadArchiveResponse>)>,
}

impl ArchiveRead {
    /// Only a call that has returned events is replaced, so the read cannot repeat for ever.
    async fn next_page(&mut self) -> Result<Option<Vec<v1::Event>>, Error> {
        if let Some((target, mut pages)) = self.open.take() {
            match pages.message().await {
                Ok(page) => return Ok(self.continue_after(page, target, pages)),
                Err(status) => {
                    let error = Error::of_status(&target.address, &status);
                    self.client.prepare_reopen(&target, error).await?;
                }
            }
        }
        let opening = self.client.until_answered(|target, timeout| {
            let request = Request::new(self.request.clone());
            async move {
                let mut calls = archives(target.channel.clone());
                let answer = within(&target.address, timeout, calls.read(request)).await?;
                Ok((target, answer.into_inner()))
            }
        });
        let (target, mut pages) = opening.await?;
        let page = pages.message().await.map_err(|it| Error::of_status(&target.address, &it))?;
        Ok(self.continue_after(page, target, pages))
    }

    fn continue_after(
        &mut self,
        page: Option<v1::ReadArchiveResponse>,
        target: Target,
        pages: Streaming<v1::ReadArchiveResponse>,
    ) -> Option<Vec<v1::Event>> {
        let events = page?.events;
        if let Some(last) = events.last() {
            self.request.from_version = last.version + 1;
        }
        self.open = Some((target, pages));
        Some(events)
    }
}

fn archives(channel: NodeChannel) -> ArchivesClient<NodeChannel> {
    ArchivesClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX)
}

//! The calls of the service `Scavenge`.
//!
//! All of them are safe to send twice: a repeated scavenge finds the events removed.

use std::sync::atomic::{AtomicU32, Ordering};

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use tonic::Status;

use super::call::calls;
use super::error::Error;
use super::{Client, pages, scavenge};
use crate::{Reason, v1};

calls! {
    /// Returns the retention rules of the store, and what they have removed.
    call retention(GetRetentionRequest) -> GetRetentionResponse;
    /// Returns the retention rule that applies to a stream.
    call retention_rule(GetRetentionRuleRequest) -> GetRetentionRuleResponse;
    /// Lists the subscriptions and links that have still to process removed events of a stream.
    call list_holders(ListHoldersRequest) -> ListHoldersResponse;
    /// Makes these subscriptions and links skip the removed events of a stream.
    call release(ReleaseRequest) -> ReleaseResponse;
}

impl Client {
    /// Replaces the retention rules of the store.
    pub async fn set_retention(
        &self,
        request: v1::SetRetentionRequest,
    ) -> Result<v1::SetRetentionResponse, Error> {
        if request.retention.as_ref().is_some_and(|it| it.rules.iter().any(|rule| rule.archive)) {
            self.check_archive_support().await?;
        }
        self.call(request).await
    }

    /// Removes the oldest events of streams, and returns what was removed from each. Begins at the request's
    /// `page_token` and works through all further pages while the stream is polled. An error ends it; the request can
    /// be repeated. If an answer is lost, the retry reports the events of its page as removed before: they are missing
    /// in the result. A stream that needs several archives has an item for each.
    pub fn scavenge(
        &self,
        request: v1::ScavengeRequest,
    ) -> BoxStream<'static, Result<v1::ScavengedStream, Error>> {
        let pages = self.scavenge_pages(request);
        pages.map_ok(|page| stream::iter(page.answer.streams).map(Ok)).try_flatten().boxed()
    }

    /// Like [`Client::scavenge`], page by page.
    pub fn scavenge_pages(
        &self,
        request: v1::ScavengeRequest,
    ) -> BoxStream<'static, Result<ScavengePage, Error>> {
        let client = self.clone();
        pages::items("scavenged streams", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                if request.archive && page_token == request.page_token {
                    client.check_archive_support().await?;
                }
                let (request, attempts) =
                    (v1::ScavengeRequest { page_token, ..request }, AtomicU32::new(0));
                let undecided = &attempts;
                let answer = client.call_long_by(request, |channel, request| async move {
                    undecided.fetch_add(1, Ordering::Relaxed);
                    let answer = scavenge(channel).run(request).await;
                    if !answer.as_ref().is_err_and(may_have_run) {
                        undecided.fetch_sub(1, Ordering::Relaxed);
                    }
                    answer
                });
                let answer = answer.await?;
                let (next, may_lack_streams) =
                    (answer.next_page_token.clone(), attempts.into_inner() > 0);
                Ok((vec![ScavengePage { answer, may_lack_streams }], next))
            }
        })
    }
}

/// A page of a scavenge.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ScavengePage {
    /// The answer to the last attempt.
    pub answer: v1::ScavengeResponse,
    /// An earlier attempt had no answer. It may have removed events that `answer` does not list.
    pub may_lack_streams: bool,
}

/// Whether a failed call may have had its effect.
fn may_have_run(status: &Status) -> bool {
    !matches!(
        Reason::of(status),
        Some(Reason::NotLeader | Reason::NotReady | Reason::NotInitialised)
    )
}

//! The calls of the service `Scavenge`.
//!
//! All of them are safe to send twice: a repeated scavenge finds the events removed.

use futures::stream::BoxStream;

use super::call::{calls, rpc};
use super::error::Error;
use super::{Client, pages, scavenge};
use crate::v1;

calls! { scavenge;
    /// Returns the retention rules of the store, and what they have removed.
    call retention = get_retention(GetRetentionRequest) -> GetRetentionResponse;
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
        self.call(request, rpc!(scavenge.set_retention)).await
    }

    /// Removes the oldest events of streams, and returns what was removed from each. Begins at the request's
    /// `page_token` and works through all further pages while the stream is polled. An error ends it; the request can
    /// be repeated. If an answer is lost, the retry reports the events of its page as removed before: they are missing
    /// in the result. A stream that needs several archives has an item for each.
    pub fn scavenge(
        &self,
        request: v1::ScavengeRequest,
    ) -> BoxStream<'static, Result<v1::ScavengedStream, Error>> {
        let client = self.clone();
        pages::items("scavenged streams", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                if request.archive && page_token == request.page_token {
                    client.check_archive_support().await?;
                }
                let request = v1::ScavengeRequest { page_token, ..request };
                let page = client.call_long(request, rpc!(scavenge.run)).await?;
                Ok((page.streams, page.next_page_token))
            }
        })
    }
}

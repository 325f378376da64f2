//! The calls of the service `Causation`: causes and effects of events.

use futures::stream::BoxStream;

use super::call::calls;
use super::error::Error;
use super::{Client, pages};
use crate::v1;

calls! {
    /// Returns an event and all its causes, the first cause first. One attempt may use the whole deadline.
    call_long cause_chain(ChainRequest) -> ChainResponse;
    /// Returns the graph of an event with its causes and effects, or the graph of a correlation. One attempt may use the
    /// whole deadline.
    call_long causation_graph(GraphRequest) -> GraphResponse;
    /// Returns one page of [`Self::effects`], with its report of removed events.
    call effects_page(EffectsRequest) -> EffectsResponse;
    /// Returns one page of [`Self::correlated`], with its report of removed events.
    call correlated_page(CorrelatedRequest) -> CorrelatedResponse;
}

impl Client {
    /// Returns the event that caused an event.
    pub async fn cause(&self, request: v1::CauseRequest) -> Result<v1::Event, Error> {
        let answer = self.call(request).await?;
        answer.event.ok_or_else(|| Error::Protocol {
            message: "the answer to Cause has no event".to_owned(),
        })
    }

    /// Returns the events that an event has caused, in the order of positions. They begin at the request's `page_token`
    /// and include all further pages. An error ends them.
    pub fn effects(
        &self,
        request: v1::EffectsRequest,
    ) -> BoxStream<'static, Result<v1::Event, Error>> {
        let client = self.clone();
        pages::items("effects", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                let request = v1::EffectsRequest { page_token, ..request };
                let page = client.effects_page(request).await?;
                Ok((page.events, page.next_page_token))
            }
        })
    }

    /// Returns the events of a correlation, in the order of positions. They begin at the request's `page_token` and
    /// include all further pages. An error ends them.
    pub fn correlated(
        &self,
        request: v1::CorrelatedRequest,
    ) -> BoxStream<'static, Result<v1::Event, Error>> {
        let client = self.clone();
        pages::items("correlated events", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                let request = v1::CorrelatedRequest { page_token, ..request };
                let page = client.correlated_page(request).await?;
                Ok((page.events, page.next_page_token))
            }
        })
    }
}

//! The calls of the service `Causation`: causes and effects of events.

use futures::stream::BoxStream;

use super::error::Error;
use super::incomplete::Lack;
use super::{Client, pages};
use crate::v1;

impl Client {
    /// Returns an event and all its causes, the first cause first. One attempt may use the whole deadline.
    pub async fn cause_chain(&self, request: v1::ChainRequest) -> Result<v1::ChainResponse, Error> {
        let answer = self.call_long(request).await?;
        self.check_complete(answer.removed.map(Lack::Removed)).map(|()| answer)
    }

    /// Returns the graph of an event with its causes and effects, or the graph of a correlation. One attempt may use the
    /// whole deadline.
    pub async fn causation_graph(
        &self,
        request: v1::GraphRequest,
    ) -> Result<v1::GraphResponse, Error> {
        let answer = self.call_long(request).await?;
        self.check_complete(answer.removed.map(Lack::Removed)).map(|()| answer)
    }

    /// Returns one page of [`Self::effects`].
    pub async fn effects_page(
        &self,
        request: v1::EffectsRequest,
    ) -> Result<v1::EffectsResponse, Error> {
        let answer = self.call(request).await?;
        self.check_complete(answer.removed.map(Lack::Removed)).map(|()| answer)
    }

    /// Returns one page of [`Self::correlated`].
    pub async fn correlated_page(
        &self,
        request: v1::CorrelatedRequest,
    ) -> Result<v1::CorrelatedResponse, Error> {
        let answer = self.call(request).await?;
        self.check_complete(answer.removed.map(Lack::Removed)).map(|()| answer)
    }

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

//! The calls of the service `Streams` other than appends, reads and counts: describe, list, look up, delete and truncate.

use futures::stream::BoxStream;

use super::call::calls;
use super::error::Error;
use super::incomplete::Lack;
use super::{Client, pages};
use crate::v1;

calls! {
    /// Validates a CEL expression over an event and returns its type.
    call check_expression(CheckExpressionRequest) -> CheckExpressionResponse;
    /// Tests whether the store has at least one readable event.
    call has_events(HasEventsRequest) -> HasEventsResponse;
    /// Deletes a stream. A later append opens it again. A retry returns the same answer.
    call delete(DeleteRequest) -> DeleteResponse;
    /// Deletes a stream permanently. A retry returns the same answer.
    call tombstone(TombstoneRequest) -> TombstoneResponse;
    /// Removes the events of a stream below a version. A retry returns the same answer.
    call truncate(TruncateRequest) -> TruncateResponse;
}

impl Client {
    /// Returns the last version that a stream had at a given time.
    pub async fn version_at(
        &self,
        request: v1::VersionAtRequest,
    ) -> Result<v1::VersionAtResponse, Error> {
        let answer = self.call(request).await?;
        self.check_complete(answer.removed.map(Lack::Removed))?;
        Ok(answer)
    }

    /// Describes one stream. For an unknown stream the answer has `exists` false; it is not an error.
    pub async fn get_stream(&self, request: v1::GetStreamRequest) -> Result<v1::StreamInfo, Error> {
        let answer = self.call(request).await?;
        answer.stream.ok_or_else(|| Error::Protocol {
            message: "the answer to GetStream has no stream".to_owned(),
        })
    }

    /// Returns one event by its id.
    pub async fn get_event(&self, request: v1::GetEventRequest) -> Result<v1::Event, Error> {
        let answer = self.call(request).await?;
        answer.event.ok_or_else(|| Error::Protocol {
            message: "the answer to GetEvent has no event".to_owned(),
        })
    }

    /// Lists streams in the byte order of their names. The list begins at the request's `page_token` and includes all
    /// further pages. An error ends it.
    pub fn list_streams(
        &self,
        request: v1::ListStreamsRequest,
    ) -> BoxStream<'static, Result<v1::StreamInfo, Error>> {
        let client = self.clone();
        pages::items("streams", request.page_token.clone(), move |page_token| {
            let (client, request) = (client.clone(), request.clone());
            async move {
                let request = v1::ListStreamsRequest { page_token, ..request };
                let page = client.call(request).await?;
                Ok((page.streams, page.next_page_token))
            }
        })
    }
}

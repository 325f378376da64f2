//! The calls of the service `Transfer`.

use super::Client;
use super::error::Error;
use crate::v1;

impl v1::ImportRequest {
    /// With `whole_streams`, an event with this version gets the next version of its stream.
    pub const NEXT_VERSION: u64 = u64::MAX;
}

impl Client {
    /// Stores the events of another store in their order, and skips those that are already stored. If the first answer
    /// is lost, the retry counts its events as skipped.
    pub async fn import(&self, request: v1::ImportRequest) -> Result<v1::ImportResponse, Error> {
        self.call_long(request).await
    }

    /// Like [`Client::import`], and tells whether the request was sent more than once.
    pub async fn import_noting_retries(
        &self,
        request: v1::ImportRequest,
    ) -> Result<(v1::ImportResponse, bool), Error> {
        let (answer, attempts) = self.call_long_counting(request).await?;
        Ok((answer, attempts > 1))
    }
}

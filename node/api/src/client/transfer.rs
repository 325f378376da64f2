//! The calls of the service `Transfer`.

use super::Client;
use super::error::Error;
use crate::v1;

impl Client {
    /// Stores the events of another store in their order, and skips those that are already stored. If the first answer
    /// is lost, the retry counts its events as skipped.
    pub async fn import(&self, request: v1::ImportRequest) -> Result<v1::ImportResponse, Error> {
        self.call_long(request).await
    }
}

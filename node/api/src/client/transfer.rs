//! The calls of the service `Transfer`.

use super::Client;
use super::error::Error;
use crate::v1;

impl Error {
    /// For an import whose events were all stored although it was no retry: see [`v1::Repetition::Whole`].
    pub fn of_equal_events() -> Self {
        Self::of_status("", &v1::ImportRequest::refuse_equal_events(0))
    }
}

impl v1::ImportRequest {
    /// The refusal of a request whose stored events, from `index` on, exceed its `repetition`.
    pub fn refuse_equal_events(index: usize) -> tonic::Status {
        let message = "from here on, rows without id, version and time equal stored events, but do not continue an \
                       earlier import; if they are other events, add --source NAME and --from-line with this line, and \
                       otherwise --accept-equal-rows";
        let values = [("field", format!("events[{index}]")), ("repetition", "doubtful".to_owned())];
        crate::Reason::InvalidArgument.status(message, values)
    }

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

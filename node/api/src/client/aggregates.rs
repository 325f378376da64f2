//! The calls of the service `Aggregates`. They read many events, so the default deadline does not end them.

use tonic::Code;

use super::Client;
use super::error::Error;
use crate::{Reason, v1};

impl Client {
    /// Folds the data of events into one state, a JSON object.
    pub async fn aggregate(
        &self,
        request: v1::AggregateRequest,
    ) -> Result<v1::AggregateResponse, Error> {
        let answer = self.call_while_advancing(request);
        answer.await.map_err(explain_missing_service)
    }

    /// Adds up one field of the data of events.
    pub async fn sum(&self, request: v1::SumRequest) -> Result<v1::SumResponse, Error> {
        let answer = self.call_while_advancing(request);
        answer.await.map_err(explain_missing_service)
    }

    /// Returns a page of the event types of the store.
    pub async fn list_types(
        &self,
        request: v1::ListTypesRequest,
    ) -> Result<v1::ListTypesResponse, Error> {
        self.call(request).await
    }

    /// Counts events by type, and by the names of the fields in their data.
    pub async fn statistics(
        &self,
        request: v1::StatisticsRequest,
    ) -> Result<v1::StatisticsResponse, Error> {
        let answer = self.call_while_advancing(request);
        answer.await.map_err(explain_missing_service)
    }
}

/// Explains the refusal of a node whose version does not have the service. Such a node returns neither a reason nor a
/// message.
fn explain_missing_service(error: Error) -> Error {
    match error {
        Error::Refused {
            code: Code::Unimplemented, reason: None, metadata, retry_after, ..
        } => Error::Refused {
            code: Reason::FeatureLevel.code(),
            reason: Some(Reason::FeatureLevel),
            message: "the node's version cannot aggregate events; upgrade the node".to_owned(),
            metadata,
            retry_after,
        },
        error => error,
    }
}

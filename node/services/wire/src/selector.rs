//! Converts the errors of selectors to statuses.

use reckon_api::Reason;
use reckon_engine::filter::selector::SelectorError;
use reckon_engine::filter::{FilterError, FilterErrorKind};
use tonic::Status;

use super::filter::filter_status;

/// Converts the error of a selector to a status. The error of a filter in the same request gets the same status as in a
/// read.
pub fn selector_refused(error: SelectorError) -> Status {
    let error = match error {
        SelectorError::Selector(error) => error,
        SelectorError::Filter(error) => return filter_status(error),
    };
    let message = error.to_string();
    let mut values = vec![("field", error.field)];
    match error.kind {
        FilterErrorKind::InvalidPattern { offset }
        | FilterErrorKind::InvalidExpression { offset } => {
            values.push(("offset", offset.to_string()));
        }
        FilterErrorKind::InvalidField { value } => values.push(("value", value)),
        FilterErrorKind::LimitExceeded { limit, value, maximum } => values.extend([
            ("limit", limit.to_owned()),
            ("value", value.to_string()),
            ("maximum", maximum.to_string()),
        ]),
    }
    Reason::InvalidSelector.status(message, values)
}

/// Converts the error of a key expression to a status.
pub fn key_refused(error: FilterError) -> Status {
    filter_status(error)
}

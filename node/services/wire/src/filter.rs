//! Compiles the filters of requests, and converts their errors to statuses.

use std::sync::Arc;

use reckon_api::{Reason, v1};
use reckon_engine::filter::{
    Filter, FilterError, FilterErrorKind, StreamNameFilter, check_expression,
};
use tonic::Status;

/// Compiles the filter of a read. `None`: all events. Parsing can take long, so this must not run on a thread of the
/// async runtime.
pub fn filter(filter: Option<&v1::Filter>) -> Result<Option<Arc<Filter>>, Status> {
    match filter {
        Some(filter) if !filter.terms.is_empty() => {
            Filter::compile(filter).map(|filter| Some(Arc::new(filter))).map_err(filter_status)
        }
        _ => Ok(None),
    }
}

/// Compiles the conditions for the names in a list of streams. Like [`filter`], this must not run on a thread of the
/// async runtime.
pub fn stream_names(request: &v1::ListStreamsRequest) -> Result<StreamNameFilter, Status> {
    let v1::ListStreamsRequest { prefix, pattern, suffix, regex, .. } = request;
    StreamNameFilter::new(prefix, pattern, suffix, regex).map_err(filter_status)
}

/// Validates an expression and returns its type. Like [`filter`], this must not run on a thread of the async runtime.
pub fn checked_expression(expression: &str) -> Result<v1::CheckExpressionResponse, Status> {
    let checked = check_expression(expression)
        .map_err(|error| filter_status(error.in_field("expression".to_owned())))?;
    Ok(v1::CheckExpressionResponse {
        r#type: checked.result_type.to_string(),
        filter: checked.filter,
        variables: checked.variables,
    })
}

/// Converts the error of a filter to a status.
pub(super) fn filter_status(error: FilterError) -> Status {
    let message = error.to_string();
    let field = ("field", error.field);
    match error.kind {
        FilterErrorKind::InvalidPattern { offset } => {
            Reason::InvalidPattern.status(message, [field, ("offset", offset.to_string())])
        }
        FilterErrorKind::InvalidExpression { offset } => {
            Reason::InvalidExpression.status(message, [field, ("offset", offset.to_string())])
        }
        FilterErrorKind::InvalidField { value } => {
            Reason::InvalidArgument.status(message, [field, ("value", value)])
        }
        FilterErrorKind::LimitExceeded { limit, value, maximum } => Reason::LimitExceeded.status(
            message,
            [
                field,
                ("limit", limit.to_owned()),
                ("value", value.to_string()),
                ("maximum", maximum.to_string()),
            ],
        ),
    }
}

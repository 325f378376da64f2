//! Filters select events and streams. They are compiled once and evaluated for every event.
//!
//! Reads of the whole store use [`Filter`], and listings of streams use [`StreamNameFilter`]. [`check_expression`]
//! determines the type of a CEL expression without evaluating it. A filter is a pure function of an event. It does
//! not depend on a clock, randomness, the network or gRPC statuses. For every request, the limits of
//! [`crate::limits`] bound the time and memory of compiling and evaluating. `node/docs/filters.md` describes the
//! filters. Links and schemas use [`Rule`] and [`Transform`], which the same page describes.

#![deny(clippy::disallowed_methods)]

mod candidates;
mod compiled;
mod error;
mod expression;
mod failures;
mod fields;
pub mod key;
mod literal;
mod partition;
mod pattern;
mod payload;
mod query;
mod regular_expression;
pub mod selector;
mod stream_names;
mod term;
#[cfg(test)]
pub(crate) mod tests;

pub use crate::engine::{QueryItem, Select, SelectError};
pub use compiled::Filter;
pub use error::{FilterError, FilterErrorKind};
pub(crate) use error::{Limit, check_name};
pub use expression::{
    Checked, ExpressionError, Input, Rule, StaticType, TRANSFORM_STEPS_MAX, Transform,
    TransformError, Transformed, check_constants, check_expression,
};
pub(crate) use expression::{EventValues, Expression};
pub use query::query_items;
pub use stream_names::StreamNameFilter;
pub(crate) use term::Term;

//! Tests of filters on events. Patterns, partitions and regular expressions are tested in their own modules.

mod any_expression;
mod asked;
mod budget;
mod errors;
mod events;
mod expressions;
mod page;
mod terms;
mod transforms;

pub(crate) use events::Given;

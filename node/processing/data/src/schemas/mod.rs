//! Compiles registered schemas, validates events, and upcasts them.
//!
//! Schemas and events come from clients, so all work is bounded: `shape` limits a JSON Schema before it is compiled,
//! and `meter` ends a validation that needs too many steps, too much time or too much stack.

mod cache;
mod compiled;
mod doubts;
mod error;
mod json_schema;
mod meter;
mod metered_json;
mod registry;
mod revision;
mod shape;
mod steps;
#[cfg(test)]
mod tests;
pub mod upcast;
mod validation;
mod vocabulary;

pub use compiled::{Upcasts, check_new_definition, normalise_definition, unstored_event};
pub use doubts::describe_doubts;
pub use error::{DefinitionError, Violation};
pub use json_schema::ignored_keywords;
pub use registry::Registry;
pub use steps::check_older_steps;
pub use validation::{Rejected, Validation};

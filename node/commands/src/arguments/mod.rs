//! Options and values that several commands accept.

pub mod completeness;
pub mod connection;
pub mod consistency;
pub mod expectation;
pub mod filter;
pub mod header;
pub mod names;
pub mod query;
pub mod read_from;
pub mod selector;
pub mod time;
pub mod upcast;

pub use reckon_program::{credentials, endpoint};

//! The checks after a run. Each violation has the name of its check.

pub mod consumers;
pub mod followers;
pub mod gaps;
pub mod known_tests;
pub mod linearizable;
pub mod linearizable_tests;
pub mod order;
pub mod replicas;
pub mod retention;
pub mod scavenges;

mod known;
mod reads;

use std::fmt;

/// A failed check, with the evidence.
#[derive(Debug, Clone)]
pub struct Violation {
    /// The name of the check.
    pub check: &'static str,
    pub what: String,
}

impl Violation {
    /// Creates a violation of this check.
    pub fn new(check: &'static str, what: impl Into<String>) -> Self {
        Self { check, what: what.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.check, self.what)
    }
}

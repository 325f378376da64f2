//! The definitions of a store: its encryption rules, schemas and links.
//!
//! They are changed after all other work of a reconcile. A refusal is no failure of the reconcile: one wrong expression
//! must delay neither the other definitions nor the repair of members. Only `observe` and `act` use the network.

mod act;
mod change;
mod observe;
mod plan;
#[cfg(test)]
mod tests;

pub(crate) use act::{Attempts, apply};
pub(crate) use observe::observe;
pub(crate) use plan::{Plan, awaits_encryption, plan};

//! The definitions of a store: its encryption rules, schemas and links.
//!
//! They are changed after all other work of a reconcile. A refusal is no failure of the reconcile: one wrong expression
//! must delay neither the other definitions nor the repair of members. It delays removals, because the refused
//! definition may be meant to keep events. Only `commit`, `observe` and `act` use the network.

mod act;
mod change;
mod commit;
mod observe;
mod plan;
#[cfg(test)]
mod tests;

pub(crate) use act::{Attempts, apply};
pub(crate) use commit::awaited_subscriptions;
pub(crate) use observe::observe;
pub(crate) use plan::{Plan, awaits_encryption, plan};

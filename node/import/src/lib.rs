//! The path by which events of another system enter a store: from files, from KurrentDB and from PostgreSQL.
//!
//! A source converts its records to [`Row`]s. The [`Loader`] stores them in their order. A [`Survey`] finds the same
//! problems without a store, and [`comparison`] checks the result. All three count what they change as [`Findings`].

pub mod comparison;
mod findings;
pub mod ids;
pub mod limits;
mod loader;
pub mod printed;
mod references;
mod row;
mod storable;
mod survey;
mod timeline;

pub use findings::{Finding, Findings};
pub use loader::{
    GAP_TYPE, ImportError, Loader, Mended, PLACEHOLDER_TYPE, Report, Rules, SORT_HINT, Stop,
    Versions, fill_gap, gap_start,
};
pub use references::take_references;
pub use row::{Place, Row, RowTime};
pub use survey::{Survey, Surveyed};
pub use timeline::{Timeline, UNDATED_TAG};

/// A number with its noun, which has a plural with `s`.
pub fn count(number: u64, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}

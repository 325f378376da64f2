//! The pages. Each one sends its calls, then renders the answers.

mod attention;
pub mod event;
mod lag;
pub mod links;
pub mod members;
pub mod overview;
pub mod parked;
mod recent;
pub mod schemas;
pub mod search;
pub mod stream;
pub mod streams;
pub mod subscriptions;
pub mod types;

/// Returns the rows of one page, and the token of the next one. Lists that are ordered by name continue after a name.
fn split_page<T>(rows: &[T], name: fn(&T) -> &str) -> (&[T], &str) {
    match rows.split_at_checked(crate::limits::PAGE_ROWS as usize) {
        Some((page @ [.., last], [_, ..])) => (page, name(last)),
        _ => (rows, ""),
    }
}

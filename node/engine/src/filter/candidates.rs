//! Determines which part of a filter the indexes can answer. They may return too many events, never too few.

use super::term::{Condition, Term};
use crate::engine::QueryItem;

/// Items such that every event that fulfils all terms matches at least one of them; `None` if the indexes cannot
/// help.
pub(super) fn candidates(terms: &[Term]) -> Option<Vec<QueryItem>> {
    let usable = || terms.iter().filter(|term| !term.negate).map(|term| &term.condition);
    let base =
        usable().filter(|condition| is_indexed(condition)).min_by_key(|c| selectivity_rank(c))?;
    let mut items = items_of(base);
    for other in usable().filter(|condition| !std::ptr::eq(*condition, base)) {
        for item in &mut items {
            narrow_item(item, other);
        }
    }
    Some(items)
}

/// The text with which the names of all streams begin that fulfil the terms.
pub(super) fn stream_prefix(terms: &[Term]) -> String {
    let positive = terms.iter().filter(|term| !term.negate);
    let prefixes = positive.filter_map(|term| match &term.condition {
        Condition::StreamPrefix(prefix) => Some(prefix.clone()),
        Condition::StreamPattern(pattern) => Some(pattern.literal_prefix()),
        _ => None,
    });
    prefixes.max_by_key(String::len).unwrap_or_default()
}

/// The longest tag or type that every event matching any of the items has. A long name excludes the most events.
pub(super) fn common_name(items: &[QueryItem]) -> Option<&str> {
    let (first, rest) = items.split_first()?;
    let common =
        names(first).filter(|name| rest.iter().all(|item| names(item).any(|n| n == *name)));
    common.max_by_key(|name| name.len())
}

/// The tags and types that every event matching the item has.
fn names(item: &QueryItem) -> impl Iterator<Item = &str> {
    let only_type = item.types.first().filter(|_| item.types.len() == 1);
    item.tags.iter().chain(only_type).map(String::as_str)
}

/// Whether the indexes can answer the condition. A query with an empty item matches every event.
fn is_indexed(condition: &Condition) -> bool {
    match condition {
        Condition::AllTags(_) | Condition::AnyTag(_) | Condition::Types(_) => true,
        Condition::Query(items) => {
            items.iter().all(|item| !(item.types.is_empty() && item.tags.is_empty()))
        }
        _ => false,
    }
}

/// The rank of a condition. Conditions with a low rank usually leave the fewest events.
fn selectivity_rank(condition: &Condition) -> u8 {
    match condition {
        Condition::AllTags(_) => 0,
        Condition::Query(_) => 1,
        Condition::AnyTag(_) => 2,
        _ => 3,
    }
}

fn items_of(condition: &Condition) -> Vec<QueryItem> {
    match condition {
        Condition::Types(types) => vec![QueryItem { types: types.clone(), tags: Vec::new() }],
        Condition::AllTags(tags) => vec![QueryItem { types: Vec::new(), tags: tags.clone() }],
        Condition::AnyTag(tags) => tags
            .iter()
            .map(|tag| QueryItem { types: Vec::new(), tags: vec![tag.clone()] })
            .collect(),
        Condition::Query(items) => items.clone(),
        _ => Vec::new(),
    }
}

/// Adds the requirements of another term to an item, as far as an item can express them. Every term must hold.
fn narrow_item(item: &mut QueryItem, other: &Condition) {
    match other {
        Condition::Types(types) if item.types.is_empty() => item.types.clone_from(types),
        Condition::AllTags(tags) => {
            item.tags.extend(tags.iter().cloned());
            item.tags.sort_unstable();
            item.tags.dedup();
        }
        _ => {}
    }
}

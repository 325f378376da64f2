//! Chooses the index by which a read finds the records of streams with a common prefix.

use super::gather::Walk;
use crate::engine::candidates::{Candidates, RecordList, Step};
use crate::engine::error::ReadError;
use crate::engine::layer::{Layer, Posting};
use crate::limits::DENSE_STREAMS_PART;
use crate::storage::keys;

/// The number of records by which the density of a category is estimated.
const SAMPLED_RECORDS: u64 = 16;

/// Records of one layer that include all those of the streams with a prefix.
#[derive(Debug)]
pub(super) enum ByName<'a> {
    Listed(Vec<u64>),
    Category(&'a str),
}

impl<'a> ByName<'a> {
    /// `None`: no index is faster than reading all records from the position of the walk on.
    pub fn find(layer: &dyn Layer, walk: &Walk<'a>) -> Result<Option<Self>, ReadError> {
        let category = match keys::category(walk.prefix) {
            Some(category) if layer.has_categories()? => Some(category),
            _ if walk.prefix.is_empty() => return Ok(None),
            _ => None,
        };
        let is_whole_category = category.is_some_and(|it| it.len() + 1 == walk.prefix.len());
        if !is_whole_category && let Some(positions) = layer.records_with_prefix(walk.prefix)? {
            return Ok(Some(Self::Listed(positions)));
        }
        let Some(category) = category else { return Ok(None) };
        Ok((!is_dense(layer, category, walk)?).then_some(Self::Category(category)))
    }

    pub fn list(&self) -> RecordList<'_> {
        match self {
            Self::Listed(positions) => RecordList::Positions(positions),
            Self::Category(category) => RecordList::Indexed(Posting::Category(category)),
        }
    }
}

/// Whether the next records of a category are close together.
fn is_dense(layer: &dyn Layer, category: &str, walk: &Walk<'_>) -> Result<bool, ReadError> {
    let postings = [Posting::Category(category)];
    let mut sample = Candidates::with_any(layer, &postings, walk.direction, walk.from);
    for _ in 0..SAMPLED_RECORDS {
        match sample.next(usize::MAX)? {
            Step::At(at) if at.abs_diff(walk.from) <= SAMPLED_RECORDS * DENSE_STREAMS_PART => {}
            _ => return Ok(false),
        }
    }
    Ok(true)
}

//! Finds the records of a layer that may contain events matching a query. Uses a leapfrog join over the postings of
//! types and tags (T. Veldhuizen, "Leapfrog Triejoin: a simple, worst-case optimal join algorithm", 2012, §3.1).
//!
//! For one item of the query, a candidate is a record that has a posting of any of the types and of all tags.
//! Postings refer to records, not to events, so the caller must check whether a single event matches.

use super::error::ReadError;
use super::layer::{Layer, Posting};
use super::page::Direction;
use super::query::QueryItem;

/// Iterates over the candidates of a layer in one direction.
#[derive(Debug)]
pub(super) struct Candidates<'a> {
    layer: &'a dyn Layer,
    direction: Direction,
    items: Vec<ItemCursor<'a>>,
    from: u64,
    seeks: usize,
}

/// The records that a read needs, as far as the indexes can tell.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wanted<'a> {
    Every,
    /// Records that may match any of the items.
    Items(&'a [QueryItem]),
    /// Records with any of these postings, of which there is at least one.
    Postings(&'a [Posting<'a>]),
}

/// The first positions of some records.
#[derive(Debug, Clone, Copy)]
pub(super) enum RecordList<'a> {
    Indexed(Posting<'a>),
    /// In ascending order.
    Positions(&'a [u64]),
}

/// The result of one step of the iteration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// The record that begins at this position is a candidate.
    At(u64),
    /// The layer has no further candidate.
    Exhausted,
    /// The limit of look-ups is reached. Candidates may follow from this position on.
    Paused(u64),
}

impl<'a> Candidates<'a> {
    /// Starts at the first position of a record (inclusive).
    pub fn new(
        layer: &'a dyn Layer,
        items: &'a [QueryItem],
        direction: Direction,
        from: u64,
    ) -> Self {
        let items = items.iter().map(|item| ItemCursor::new(item, from)).collect();
        Self { layer, direction, items, from, seeks: 0 }
    }

    /// Like [`Self::new`], for the records that have any of the postings, or for all if there are none.
    pub fn with_any(
        layer: &'a dyn Layer,
        postings: &[Posting<'a>],
        direction: Direction,
        from: u64,
    ) -> Self {
        let any_of = postings.iter().copied().map(Term::new).collect();
        let item = ItemCursor { any_of, all_of: Vec::new(), at: Some(from), is_candidate: false };
        Self { layer, direction, items: vec![item], from, seeks: 0 }
    }

    /// Excludes the records that are not in a list. Only before the first step.
    pub fn within(mut self, list: Option<RecordList<'a>>) -> Self {
        for item in &mut self.items {
            item.all_of.extend(list.map(|list| Term { list, found: Found::NotSearched }));
        }
        self
    }

    /// Number of look-ups so far.
    pub const fn seeks(&self) -> usize {
        self.seeks
    }

    /// Finds the next candidate, or pauses after `seeks_max` look-ups since the iteration began. It never pauses at
    /// the position where it began, however many terms there are: otherwise a read would make no progress.
    pub fn next(&mut self, seeks_max: usize) -> Result<Step, ReadError> {
        let direction = self.direction;
        loop {
            let nearest = self.items.iter_mut().filter_map(|item| Some((item.at?, item)));
            let nearest = nearest.reduce(|a, b| if direction.before(b.0, a.0) { b } else { a });
            let Some((at, item)) = nearest else { return Ok(Step::Exhausted) };
            if item.is_candidate {
                for item in self.items.iter_mut().filter(|item| item.at == Some(at)) {
                    item.at = direction.after(at);
                    item.is_candidate = false;
                }
                return Ok(Step::At(at));
            }
            if self.seeks >= seeks_max && at != self.from {
                return Ok(Step::Paused(at));
            }
            item.seek_terms(self.layer, direction, at, &mut self.seeks)?;
        }
    }
}

/// The state of the iteration for one item.
#[derive(Debug)]
struct ItemCursor<'a> {
    /// A candidate has one of these postings; none: any record.
    any_of: Vec<Term<'a>>,
    /// A candidate has all of these postings.
    all_of: Vec<Term<'a>>,
    /// The item has no candidate before this position; `None`: it has no further candidate.
    at: Option<u64>,
    /// Whether the record at `at` is a candidate.
    is_candidate: bool,
}

impl<'a> ItemCursor<'a> {
    fn new(item: &'a QueryItem, from: u64) -> Self {
        let any_of = item.types.iter().map(|name| Term::new(Posting::Type(name))).collect();
        let all_of = item.tags.iter().map(|tag| Term::new(Posting::Tag(tag))).collect();
        Self { any_of, all_of, at: Some(from), is_candidate: false }
    }

    /// Looks up every term once and advances to the furthest posting that was found. If `at` does not change, all
    /// terms have a posting at the same record.
    fn seek_terms(
        &mut self,
        layer: &dyn Layer,
        direction: Direction,
        from: u64,
        seeks: &mut usize,
    ) -> Result<(), ReadError> {
        let mut at = Some(from);
        if self.any_of.is_empty() && self.all_of.is_empty() {
            *seeks += 1;
            at = seek_record(layer, direction, from)?;
        }
        if !self.any_of.is_empty() {
            let mut nearest: Option<u64> = None;
            for term in &mut self.any_of {
                let Some(found) = term.seek(layer, direction, from, seeks)? else { continue };
                nearest = Some(nearest.map_or(found, |nearest| direction.nearer(nearest, found)));
            }
            at = nearest;
        }
        for term in &mut self.all_of {
            let Some(so_far) = at else { break };
            at = term.seek(layer, direction, so_far, seeks)?;
        }
        self.is_candidate = at == Some(from);
        self.at = at;
        Ok(())
    }
}

/// The first record that begins at the position or further on in the direction.
fn seek_record(
    layer: &dyn Layer,
    direction: Direction,
    position: u64,
) -> Result<Option<u64>, ReadError> {
    let found = match direction {
        Direction::Backward => layer.record_to(position)?,
        Direction::Forward => match layer.record_from(position)? {
            Some(stored) if stored.first_position < position => {
                layer.record_from(stored.end_position())?
            }
            found => found,
        },
    };
    Ok(found.map(|stored| stored.first_position))
}

/// A list of records, and the last one that was found in it.
#[derive(Debug)]
struct Term<'a> {
    list: RecordList<'a>,
    found: Found,
}

#[derive(Debug, Clone, Copy)]
enum Found {
    NotSearched,
    At(u64),
    NoMore,
}

impl<'a> Term<'a> {
    const fn new(posting: Posting<'a>) -> Self {
        Self { list: RecordList::Indexed(posting), found: Found::NotSearched }
    }

    /// The first posting at the position or further on in the direction. Reuses the last result where possible.
    fn seek(
        &mut self,
        layer: &dyn Layer,
        direction: Direction,
        position: u64,
        seeks: &mut usize,
    ) -> Result<Option<u64>, ReadError> {
        match self.found {
            Found::At(found) if !direction.before(found, position) => return Ok(Some(found)),
            Found::NoMore => return Ok(None),
            Found::At(_) | Found::NotSearched => {}
        }
        *seeks += 1;
        let found = match (self.list, direction) {
            (RecordList::Indexed(posting), Direction::Forward) => {
                layer.posting_from(posting, position)?
            }
            (RecordList::Indexed(posting), Direction::Backward) => {
                layer.posting_to(posting, position)?
            }
            (RecordList::Positions(all), Direction::Forward) => {
                all.get(all.partition_point(|it| *it < position)).copied()
            }
            (RecordList::Positions(all), Direction::Backward) => {
                all[..all.partition_point(|it| *it <= position)].last().copied()
            }
        };
        self.found = found.map_or(Found::NoMore, Found::At);
        Ok(found)
    }
}

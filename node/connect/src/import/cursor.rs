//! How far a table is copied.
//!
//! A writer can draw a position before its transaction begins, as Marten does, and then no lock shows it. So the recent
//! positions that had no row are read again in each round.

use std::collections::BTreeMap;

use crate::limits::{HOLES_MAX, RECHECKED_ROWS};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    /// The position after the highest one that was copied.
    next: i64,
    /// By their first position.
    holes: BTreeMap<i64, Hole>,
    rows: u64,
}

/// Positions without a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Hole {
    /// Exclusive.
    end: i64,
    /// The number of copied rows when it was found.
    found_at: u64,
}

impl Cursor {
    pub const fn starting_at(position: i64) -> Self {
        Self { next: position, holes: BTreeMap::new(), rows: 0 }
    }

    /// Whether a row with a higher position was copied.
    pub const fn has_passed(&self, position: i64) -> bool {
        position < self.next
    }

    /// The positions that may have a row to copy, as ascending bounds: each first one is inclusive, and each second one
    /// exclusive. The last range has no end.
    pub fn bounds(&self) -> Vec<i64> {
        let holes = self.holes.iter().flat_map(|(start, hole)| [*start, hole.end]);
        holes.chain([self.next]).collect()
    }

    pub fn record(&mut self, position: i64) {
        self.rows += 1;
        let after = position.saturating_add(1);
        if position >= self.next {
            self.add_hole(self.next, Hole { end: position, found_at: self.rows });
            self.next = after;
        } else if let Some((&start, &hole)) = self.holes.range(..=position).next_back()
            && position < hole.end
        {
            self.holes.remove(&start);
            self.add_hole(start, Hole { end: position, ..hole });
            self.add_hole(after, hole);
        }
        while let Some((_, oldest)) = self.holes.first_key_value()
            && (self.holes.len() > HOLES_MAX || self.rows - oldest.found_at > RECHECKED_ROWS)
        {
            self.holes.pop_first();
        }
    }

    fn add_hole(&mut self, start: i64, hole: Hole) {
        if start < hole.end {
            self.holes.insert(start, hole);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(positions: impl IntoIterator<Item = i64>, expect: &[i64]) {
        let mut cursor = Cursor::starting_at(1);
        positions.into_iter().for_each(|position| cursor.record(position));
        assert_eq!(cursor.bounds(), expect);
    }

    #[test]
    fn skipped_positions_are_read_again() {
        check([], &[1]);
        check([1, 2], &[3]);
        check([2, 3, 7], &[1, 2, 4, 7, 8]);
    }

    #[test]
    fn late_row_splits_or_closes_its_hole() {
        check([1, 5, 3], &[2, 3, 4, 5, 6]);
        check([1, 5, 3, 2, 4], &[6]);
    }

    #[test]
    fn old_holes_are_forgotten() {
        let last = RECHECKED_ROWS.cast_signed() + 2;
        check(2..=last, &[1, 2, last + 1]);
        check(2..=last + 1, &[last + 2]);
    }
}

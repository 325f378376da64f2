//! Sets of positions in bounded memory. They may contain more positions than were added, never fewer.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use crate::limits::{OUTLINE_KEYS_MAX, OUTLINE_RANGES_MAX};

/// Ascending ranges with gaps between them. If there are too many, the smallest gap is closed.
#[derive(Debug, Clone, Default)]
pub(in crate::engine::reader) struct Ranges(Vec<Range<u64>>);

/// The positions for each of some texts. If there are too many texts, only their beginnings are told apart.
#[derive(Debug, Default)]
pub(super) struct Outline {
    all: Ranges,
    by_text: BTreeMap<Box<[u8]>, Ranges>,
    /// `None`: the texts are whole.
    bytes_max: Option<usize>,
}

impl Ranges {
    pub fn of(range: Range<u64>) -> Self {
        Self([range].into_iter().filter(|range| !range.is_empty()).collect())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Range<u64>> {
        self.0.iter()
    }

    pub fn overlaps(&self, range: &Range<u64>) -> bool {
        let index = self.0.partition_point(|own| own.end <= range.start);
        self.0.get(index).is_some_and(|own| own.start < range.end)
    }

    pub fn add(&mut self, range: Range<u64>) {
        let ranges = &mut self.0;
        let touched = ranges.partition_point(|own| own.end < range.start)
            ..ranges.partition_point(|own| own.start <= range.end);
        let joined = ranges[touched.clone()]
            .iter()
            .fold(range, |all, own| all.start.min(own.start)..all.end.max(own.end));
        ranges.splice(touched, [joined]);
        if ranges.len() > OUTLINE_RANGES_MAX
            && let Some(next) =
                (1..ranges.len()).min_by_key(|&it| ranges[it].start - ranges[it - 1].end)
        {
            ranges[next - 1].end = ranges.remove(next).end;
        }
    }

    pub fn add_all(&mut self, other: &Self) {
        other.iter().for_each(|range| self.add(range.clone()));
    }

    pub fn intersect(&self, other: &Self) -> Self {
        let common = self.iter().flat_map(|own| {
            let from = other.0.partition_point(|it| it.end <= own.start);
            let within = other.0[from..].iter().take_while(|it| it.start < own.end);
            within.map(|it| it.start.max(own.start)..it.end.min(own.end))
        });
        Self(common.collect())
    }
}

impl Outline {
    pub fn add(&mut self, text: &str, range: Range<u64>) {
        self.all.add(range.clone());
        let text = self.cut(text.as_bytes());
        if let Some(ranges) = self.by_text.get_mut(text) {
            return ranges.add(range);
        }
        self.by_text.insert(text.into(), Ranges::of(range));
        while self.by_text.len() > OUTLINE_KEYS_MAX {
            self.bytes_max = self.by_text.keys().map(|text| text.len().saturating_sub(1)).max();
            for (text, ranges) in std::mem::take(&mut self.by_text) {
                let text = self.cut(&text).into();
                self.by_text.entry(text).or_default().add_all(&ranges);
            }
        }
    }

    pub fn of_any<'a>(&self, texts: impl IntoIterator<Item = &'a String>) -> Ranges {
        union(texts.into_iter().filter_map(|text| self.by_text.get(self.cut(text.as_bytes()))))
    }

    pub fn of_prefix(&self, prefix: &str) -> Ranges {
        if prefix.is_empty() {
            return self.all.clone();
        }
        let prefix = self.cut(prefix.as_bytes());
        let from = self.by_text.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        let found: Vec<_> = from
            .take_while(|(text, _)| text.starts_with(prefix))
            .take(OUTLINE_RANGES_MAX)
            .collect();
        // The union of so many would take longer than it saves.
        if found.len() == OUTLINE_RANGES_MAX {
            return self.all.clone();
        }
        union(found.into_iter().map(|(_, ranges)| ranges))
    }

    fn cut<'a>(&self, text: &'a [u8]) -> &'a [u8] {
        self.bytes_max.and_then(|bytes| text.get(..bytes)).unwrap_or(text)
    }
}

fn union<'a>(mut parts: impl Iterator<Item = &'a Ranges>) -> Ranges {
    let mut all = parts.next().cloned().unwrap_or_default();
    parts.for_each(|part| all.add_all(part));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_outline_keeps_positions_and_excludes_others() {
        let entry = |number: u64| (format!("cart-{number}"), 3 * number..3 * number + 1);
        let entries = || (0..20_000).map(|it| entry(it * 7_919 % 20_000));
        let mut outline = Outline::default();
        entries().for_each(|(text, range)| outline.add(&text, range));
        assert!(
            outline.by_text.len() <= OUTLINE_KEYS_MAX && outline.all.0.len() <= OUTLINE_RANGES_MAX
        );
        let carts = outline.of_prefix("cart-");
        assert!(
            entries()
                .all(|(text, range)| outline.of_any([&text]).intersect(&carts).overlaps(&range))
        );
        assert!(outline.of_prefix("course-").0.is_empty());
    }
}

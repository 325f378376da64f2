//! Checks the versions of one stream in the order of its rows.

use std::collections::VecDeque;
use std::ops::Range;

use crate::findings::Finding;
use crate::row::Row;

#[derive(Debug, Default)]
pub(super) struct StreamVersions {
    next: u64,
    /// The gaps that a later row may still fill, in ascending order.
    gaps: VecDeque<Gap>,
}

#[derive(Debug)]
struct Gap {
    versions: Range<u64>,
    /// That of the row after the gap.
    place: i64,
}

impl StreamVersions {
    /// The source has removed the versions below this one.
    pub fn skip_to(&mut self, version: u64) {
        self.next = self.next.max(version);
    }

    /// A row fills a gap that was found at most `reach` places before it.
    pub fn add(
        &mut self,
        version: u64,
        place: i64,
        reach: u64,
        found: &mut impl FnMut(Finding, i64),
    ) {
        while let Some(gap) = self.gaps.pop_front_if(|gap| gap.place.abs_diff(place) > reach) {
            found(gap.finding(), gap.place);
        }
        if version == Row::NO_VERSION || version == self.next {
            self.next += 1;
        } else if version > self.next {
            self.gaps.push_back(Gap { versions: self.next..version, place });
            self.next = version + 1;
        } else if self.fill(version) {
            found(Finding::OvertakenVersion, place);
        } else {
            found(Finding::VersionOrder, place);
        }
    }

    pub fn finish(self, found: &mut impl FnMut(Finding, i64)) {
        self.gaps.iter().for_each(|gap| found(gap.finding(), gap.place));
    }

    fn fill(&mut self, version: u64) -> bool {
        let index = self.gaps.iter().position(|gap| gap.versions.contains(&version));
        let Some(index) = index else { return false };
        let Gap { versions, place } = self.gaps.remove(index).expect("the index was just found");
        for rest in [version + 1..versions.end, versions.start..version] {
            if !rest.is_empty() {
                self.gaps.insert(index, Gap { versions: rest, place });
            }
        }
        true
    }
}

impl Gap {
    const fn finding(&self) -> Finding {
        if self.versions.start == 0 { Finding::LateBeginning } else { Finding::VersionGap }
    }
}

#[cfg(test)]
mod tests {
    use super::Finding::{LateBeginning, OvertakenVersion, VersionGap, VersionOrder};
    use super::*;

    #[track_caller]
    fn check(versions: &[u64], reach: u64, expect: &[(Finding, i64)]) {
        let mut findings = Vec::new();
        let mut found = |finding, place| findings.push((finding, place));
        let mut stream = StreamVersions::default();
        for (version, place) in versions.iter().zip(0..) {
            stream.add(*version, place, reach, &mut found);
        }
        stream.finish(&mut found);
        assert_eq!(findings, expect);
    }

    #[test]
    fn row_within_reach_fills_its_gap() {
        check(&[0, 2, 1, 3], 1, &[(OvertakenVersion, 2)]);
        check(&[3, 1], 1, &[(OvertakenVersion, 1), (LateBeginning, 0), (VersionGap, 0)]);
    }

    #[test]
    fn distant_or_repeated_version_is_out_of_order() {
        check(&[0, 2, 3, 1], 1, &[(VersionGap, 1), (VersionOrder, 3)]);
        check(&[1, 0, 0], 9, &[(OvertakenVersion, 1), (VersionOrder, 2)]);
    }
}

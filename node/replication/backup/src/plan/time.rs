//! Decides which point has the state of a time, and what it may lack. Pure.
//!
//! A listing has only the time of each point's last event. The planner asks for the few other dates that it needs.

#[cfg(test)]
mod tests;

use crate::owner::Lineage;

/// A backup or an increment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    pub lineage: Lineage,
    pub seal: u64,
    /// The earliest seal that an increment continues. `None`: it is a backup.
    pub first_seal: Option<u64>,
    pub position: u64,
    pub last_event_us: u64,
    /// `None`: it is not read yet. Each backup has one.
    pub date: Option<Date>,
}

/// When the store had the state of a point, in microseconds since 1970 UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Date {
    /// The point has no later change.
    pub changed_us: u64,
    /// Whether it has a change at that time.
    pub is_exact: bool,
    /// The point has all changes up to this time.
    pub complete_us: u64,
}

/// The planner needs the date of the candidate at this index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NeedsDate(pub usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice {
    pub index: usize,
    /// The point has no event after the time. If its date is later, it may have other changes.
    pub date: Date,
    pub gap: Option<Gap>,
    /// At the time, the store may have had another history, of which no point is left.
    pub may_predate_lineage: bool,
}

/// What the store may have had at the time, besides the state of the chosen point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gap {
    /// Some events of the candidate at this index, unless the first of them is after the time.
    Events { next: usize },
    /// Some changes of the candidate at this index, unless the first of them is after the time. They have no events.
    Changes { next: usize },
    /// A recovery or a take-over before the candidate at this index. No point has its time.
    Lineage { next: usize },
    /// Changes that were not uploaded: there is no later point.
    End,
}

impl Candidate {
    fn has_events_of(&self, other: &Self) -> bool {
        self.position == other.position && self.last_event_us == other.last_event_us
    }
}

/// `points` are in the order of their lineages and seals. `None`: the time is before all of them.
pub fn plan(points: &[Candidate], time_us: u64) -> Result<Option<Choice>, NeedsDate> {
    let Some(lineage) = lineage_at(points, time_us)? else { return Ok(None) };
    let fits = |it: &Candidate| it.lineage == lineage && it.last_event_us <= time_us;
    let Some(last) = points.iter().rposition(fits) else { return Ok(None) };
    let index = choose_until(points, last, time_us)?;
    let date = date_of(points, index)?;
    // The first backup of a new store has no event after any time.
    if points[index].position == 0 && date.changed_us > time_us {
        return Ok(None);
    }
    let first = first_of(points, lineage);
    let first_date = date_of(points, first)?;
    let precedes_first = if first_date.changed_us > time_us {
        index == first
    } else {
        first_date.complete_us > time_us
    };
    let may_predate_lineage = precedes_first && lineage > Lineage::FIRST;
    Ok(Some(Choice {
        index,
        date,
        may_predate_lineage,
        gap: gap_after(points, index, date, time_us),
    }))
}

fn date_of(points: &[Candidate], index: usize) -> Result<Date, NeedsDate> {
    points[index].date.ok_or(NeedsDate(index))
}

/// The index of the first point of a lineage.
fn first_of(points: &[Candidate], lineage: Lineage) -> usize {
    points.partition_point(|it| it.lineage < lineage)
}

/// A later lineage may have lost events, so its last event does not tell when it began.
fn lineage_at(points: &[Candidate], time_us: u64) -> Result<Option<Lineage>, NeedsDate> {
    let mut backups = points.iter().enumerate().rev().filter(|(_, it)| it.first_seal.is_none());
    for (index, backup) in backups.clone() {
        if has_begun(points, index, time_us)? {
            return Ok(Some(backup.lineage));
        }
    }
    // The preserved times of imported events are before all dates.
    Ok(backups.find(|(_, it)| it.last_event_us <= time_us).map(|(_, it)| it.lineage))
}

/// Whether a backup shows that the store had its lineage at the time. A recovery is no change, so the last change of the
/// backup may be from an earlier lineage. Then it tells nothing if that lineage has a later point.
fn has_begun(points: &[Candidate], backup: usize, time_us: u64) -> Result<bool, NeedsDate> {
    let Date { changed_us, complete_us, .. } = date_of(points, backup)?;
    if changed_us > time_us {
        return Ok(false);
    }
    match first_of(points, points[backup].lineage).checked_sub(1) {
        Some(earlier) if complete_us > time_us => {
            Ok(date_of(points, earlier)?.complete_us <= changed_us)
        }
        _ => Ok(true),
    }
}

/// Chooses among the points with the events of `last`, and the one before them.
fn choose_until(points: &[Candidate], last: usize, time_us: u64) -> Result<usize, NeedsDate> {
    let is_in_time = |index| Ok(date_of(points, index)?.changed_us <= time_us);
    let newest = &points[last];
    let differs = |it: &Candidate| it.lineage != newest.lineage || !it.has_events_of(newest);
    let before = points[..last].iter().rposition(differs);
    let first = before.map_or(0, |index| index + 1);
    let mut undecided = first..last + 1;
    while !undecided.is_empty() {
        let middle = undecided.start.midpoint(undecided.end);
        if is_in_time(middle)? {
            undecided.start = middle + 1;
        } else {
            undecided.end = middle;
        }
    }
    if undecided.start > first {
        return Ok(undecided.start - 1);
    }
    // Events are given up only to avoid a change that is certainly too late, and only those of one seal: that change may
    // be a mere acknowledgement.
    let is_close = |before: &Candidate| {
        let increment = &points[first];
        before.lineage == increment.lineage
            && before.position > 0
            && increment.first_seal == Some(before.seal)
            && increment.seal == before.seal + 1
    };
    match before.filter(|index| is_close(&points[*index])) {
        Some(before) if date_of(points, first)?.is_exact && is_in_time(before)? => Ok(before),
        _ => Ok(first),
    }
}

fn gap_after(points: &[Candidate], index: usize, date: Date, time_us: u64) -> Option<Gap> {
    let chosen = &points[index];
    let mut later = (index + 1..).zip(&points[index + 1..]);
    if date.changed_us > time_us {
        // Imported events can be older than their point.
        let adds_events =
            |it: &Candidate| it.lineage == chosen.lineage && !it.has_events_of(chosen);
        return later.find(|(_, it)| adds_events(it)).map(|(next, _)| Gap::Events { next });
    }
    if date.complete_us >= time_us {
        return None;
    }
    match later.next() {
        None => Some(Gap::End),
        Some((next, it)) if it.lineage != chosen.lineage => Some(Gap::Lineage { next }),
        Some((next, it)) if !it.has_events_of(chosen) => Some(Gap::Events { next }),
        Some((next, it)) => (it.seal > chosen.seal).then_some(Gap::Changes { next }),
    }
}

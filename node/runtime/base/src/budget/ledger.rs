//! The accounts of the budget, and the line of readers that wait for it. Pure.

use std::collections::BTreeMap;

/// What bytes are taken for. Each use has its own part of the budget, so readers never take the reserve of appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The state of follower streams, watches and consumers.
    Streams,
    /// The state of all other reads.
    Reads,
    /// Events that subscriptions have read for their consumers.
    Buffers,
    /// Pages that could be smaller, or could be read later. They share the part of [`Self::Pages`], and never fill it.
    Ahead,
    /// Events and snapshots that are too large for a small page, and states without room. Only for these do readers wait.
    Pages,
    /// What aggregations, chains of causes and reads of archives keep between their pages.
    States,
    /// The unanswered appends of calls with many, and requests that are too small to be measured.
    Appends,
    /// Large requests, and smaller ones if [`Self::Appends`] is full.
    Requests,
}

/// Where a reader joins the line. The two places are served in turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// Its client has not received a large message yet, and may never. The newest one is first, so that a new reader does
    /// not wait until each of a crowd of stalled ones has had its turn.
    Unproven,
    /// In the order of arrival.
    Proven,
}

#[derive(Debug)]
pub struct Ledger<W> {
    total: usize,
    /// By [`Part`].
    used: [usize; 8],
    /// The wanted bytes and the waiter, by ascending ids.
    unproven: BTreeMap<u64, (usize, W)>,
    proven: BTreeMap<u64, (usize, W)>,
    next_place: Place,
}

impl<W> Ledger<W> {
    pub const fn new(total: usize) -> Self {
        Self {
            total,
            used: [0; 8],
            unproven: BTreeMap::new(),
            proven: BTreeMap::new(),
            next_place: Place::Proven,
        }
    }

    pub const fn capacity(&self, part: Part) -> usize {
        let twenty_fourths = match part {
            Part::Streams => 8,
            Part::Pages => 7,
            Part::Ahead => 4,
            Part::Requests => 3,
            Part::Buffers | Part::States => 2,
            Part::Reads | Part::Appends => 1,
        };
        self.total / 24 * twenty_fourths
    }

    pub fn used_in_total(&self) -> usize {
        self.used.iter().sum()
    }

    /// The bytes that count against the capacity of a part.
    pub const fn used(&self, part: Part) -> usize {
        match part {
            Part::Ahead | Part::Pages => {
                self.used[Part::Ahead as usize] + self.used[Part::Pages as usize]
            }
            _ => self.used[part as usize],
        }
    }

    /// Whether bytes may be taken without a turn in the line.
    pub fn has_room(&self, part: Part, bytes: usize) -> bool {
        !(self.has_line() && matches!(part, Part::Ahead | Part::Pages)) && self.fits(part, bytes)
    }

    pub fn has_line(&self) -> bool {
        !self.unproven.is_empty() || !self.proven.is_empty()
    }

    /// Also beyond the capacity.
    pub const fn take(&mut self, part: Part, bytes: usize) {
        self.used[part as usize] += bytes;
    }

    pub const fn give_back(&mut self, part: Part, bytes: usize) {
        self.used[part as usize] -= bytes;
    }

    pub fn join(&mut self, place: Place, id: u64, bytes: usize, waiter: W) {
        let line = if place == Place::Proven { &mut self.proven } else { &mut self.unproven };
        line.insert(id, (bytes, waiter));
    }

    /// Returns whether it was still waiting.
    pub fn leave(&mut self, id: u64) -> bool {
        self.unproven.remove(&id).or_else(|| self.proven.remove(&id)).is_some()
    }

    /// Takes the bytes of the next waiter from [`Part::Pages`], if they fit.
    pub fn serve_next(&mut self) -> Option<(u64, W)> {
        let of_proven = self.proven.first_key_value().map(|it| (it, Place::Unproven));
        let of_unproven = self.unproven.last_key_value().map(|it| (it, Place::Proven));
        let ((&id, &(bytes, _)), next_place) = match self.next_place {
            Place::Proven => of_proven.or(of_unproven),
            Place::Unproven => of_unproven.or(of_proven),
        }?;
        if !self.fits(Part::Pages, bytes) {
            return None;
        }
        self.next_place = next_place;
        self.take(Part::Pages, bytes);
        let (_, waiter) = self.unproven.remove(&id).or_else(|| self.proven.remove(&id))?;
        Some((id, waiter))
    }

    /// What a call cannot do without always fits into an empty part.
    const fn fits(&self, part: Part, bytes: usize) -> bool {
        let is_needed = !matches!(part, Part::Ahead | Part::Buffers);
        self.used(part).saturating_add(bytes) <= self.capacity(part)
            || (is_needed && self.used[part as usize] == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn served(ledger: &mut Ledger<()>) -> Vec<u64> {
        std::iter::from_fn(|| ledger.serve_next()).map(|(id, ())| id).collect()
    }

    #[test]
    fn readers_leave_the_reserve_of_requests() {
        let mut ledger = Ledger::<()>::new(24);
        let of_pages = [Part::Ahead, Part::Pages];
        for part in
            [Part::Streams, Part::Reads, Part::Buffers, Part::States].into_iter().chain(of_pages)
        {
            while ledger.has_room(part, 1) {
                ledger.take(part, 1);
            }
        }
        assert_eq!(ledger.used_in_total(), 20);
        ledger.take(Part::Requests, 1);
        assert!(ledger.has_room(Part::Requests, 2) && !ledger.has_room(Part::Requests, 3));
        assert_eq!(ledger.capacity(Part::Requests) + ledger.capacity(Part::Appends), 24 - 20);
    }

    #[test]
    fn oversized_page_fits_only_alone() {
        let mut ledger = Ledger::new(24);
        assert!(ledger.has_room(Part::Pages, 100) && !ledger.has_room(Part::Ahead, 100));
        ledger.take(Part::Pages, 1);
        ledger.join(Place::Proven, 1, 100, ());
        ledger.join(Place::Proven, 2, 1, ());
        assert!(served(&mut ledger).is_empty() && !ledger.has_room(Part::Pages, 1));
        ledger.give_back(Part::Pages, 1);
        assert_eq!(served(&mut ledger), [1]);
    }

    #[test]
    fn proven_and_newest_readers_take_turns() {
        let mut ledger = Ledger::new(24);
        for id in 0..6 {
            ledger.join(if id < 4 { Place::Unproven } else { Place::Proven }, id, 1, ());
        }
        assert!(ledger.leave(2));
        assert_eq!(served(&mut ledger), [4, 3, 5, 1, 0]);
        assert!(!ledger.leave(3));
    }
}

//! The registered interests, indexed by stream, prefix, type and tag.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use foldhash::quality::RandomState;
use reckon_engine::engine::{NOTICES_STREAM, tombstoned_stream};
use reckon_engine::event::RecordView;
use tokio::sync::Notify;

use super::Interest;

/// The waiting tasks by stream, type and tag. The hashes of the maps have a random seed because clients choose the
/// names.
#[derive(Debug, Default)]
pub(super) struct Registry {
    next_id: u64,
    len: usize,
    rounds: u64,
    everything: Waiters,
    everything_with_system: Waiters,
    watches: Waiters,
    streams: ByName,
    prefixes: ByName,
    /// The length of the longest prefix that was ever registered, in bytes.
    prefix_bytes_max: usize,
    types: ByName,
    tags: ByName,
    tombstones: ByName,
}

/// The tasks that wait for one name, in ascending order of their ids.
type Waiters = Vec<(u64, Arc<Waiter>)>;

/// A task with an interest.
#[derive(Debug, Default)]
pub(super) struct Waiter {
    pub notify: Notify,
    /// The last round in which it was notified.
    round: AtomicU64,
}

/// The tasks that a round of the dispatcher has found. Each is notified once, at the end of the round.
#[derive(Debug)]
pub(super) struct Round {
    number: u64,
    waiters: Vec<Arc<Waiter>>,
}

impl Round {
    /// Notifies the tasks, and returns their number.
    pub fn finish(self) -> usize {
        self.waiters.iter().for_each(|waiter| waiter.notify.notify_one());
        self.waiters.len()
    }

    fn add(&mut self, waiters: &Waiters) {
        for (_, waiter) in waiters {
            if waiter.round.swap(self.number, Ordering::Relaxed) != self.number {
                self.waiters.push(Arc::clone(waiter));
            }
        }
    }

    fn add_named(&mut self, named: &ByName, name: &str) {
        if let Some(waiters) = named.get(name) {
            self.add(waiters);
        }
    }
}

type ByName = HashMap<Box<str>, Waiters, RandomState>;

/// The lists in which an interest is registered: one list for all records, or one list for each name.
enum Lists<'a> {
    All(&'a mut Waiters),
    Named(&'a mut ByName, &'a [String]),
}

impl Registry {
    /// Adds a waiting task and returns its id.
    pub fn add(&mut self, interest: &Interest, waiter: &Arc<Waiter>) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        self.len += 1;
        let waiter = || (id, Arc::clone(waiter));
        match self.lists(interest) {
            Lists::All(waiters) => waiters.push(waiter()),
            Lists::Named(by_name, names) => {
                for name in names {
                    add_named(by_name, name, waiter());
                }
            }
        }
        id
    }

    /// Removes the task to which [`Self::add`] gave this id for the same interest.
    pub fn remove(&mut self, interest: &Interest, id: u64) {
        self.len -= 1;
        match self.lists(interest) {
            Lists::All(waiters) => remove(waiters, id),
            Lists::Named(by_name, names) => {
                for name in names {
                    remove_named(by_name, name, id);
                }
            }
        }
    }

    /// The lists in which this interest is registered.
    fn lists<'a>(&'a mut self, interest: &'a Interest) -> Lists<'a> {
        match interest {
            Interest::Everything { system: false } => Lists::All(&mut self.everything),
            Interest::Everything { system: true } => Lists::All(&mut self.everything_with_system),
            Interest::Notices => Lists::All(&mut self.watches),
            Interest::Stream(name) => Lists::Named(&mut self.streams, std::slice::from_ref(name)),
            Interest::Prefix(prefix) => {
                self.prefix_bytes_max = self.prefix_bytes_max.max(prefix.len());
                Lists::Named(&mut self.prefixes, std::slice::from_ref(prefix))
            }
            Interest::Types(names) => Lists::Named(&mut self.types, names),
            Interest::Tags(names) => Lists::Named(&mut self.tags, names),
            Interest::Tombstone(name) => {
                Lists::Named(&mut self.tombstones, std::slice::from_ref(name))
            }
        }
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    /// The number of names for which at least one task waits.
    #[cfg(test)]
    pub fn names(&self) -> usize {
        self.streams.len() + self.prefixes.len() + self.types.len() + self.tags.len()
    }

    pub const fn begin_round(&mut self) -> Round {
        self.rounds += 1;
        Round { number: self.rounds, waiters: Vec::new() }
    }

    pub fn find_watches(&self, round: &mut Round) {
        round.add(&self.watches);
    }

    /// Adds all other tasks that are interested in the record.
    pub fn find(&self, record: &RecordView, round: &mut Round) {
        round.add(&self.everything_with_system);
        round.add_named(&self.streams, record.stream_id());
        if record.is_system() {
            if !self.tombstones.is_empty() && record.stream_id() == NOTICES_STREAM {
                for stream_id in record.events().filter_map(|notice| tombstoned_stream(&notice)) {
                    round.add_named(&self.tombstones, &stream_id);
                }
            }
            return;
        }
        round.add(&self.everything);
        if !self.prefixes.is_empty() {
            let ends = 1..=self.prefix_bytes_max.min(record.stream_id().len());
            for prefix in ends.filter_map(|end| record.stream_id().get(..end)) {
                round.add_named(&self.prefixes, prefix);
            }
        }
        if self.types.is_empty() && self.tags.is_empty() {
            return;
        }
        let mut last_type = "";
        for event in record.events() {
            // Events of one append are often of one type.
            if event.event_type != last_type {
                last_type = event.event_type;
                round.add_named(&self.types, event.event_type);
            }
            if !self.tags.is_empty() {
                for tag in event.tags.iter() {
                    round.add_named(&self.tags, tag);
                }
            }
        }
    }

    /// Notifies all tasks in the order of their ids. The order of the maps is random, and a simulation must run in the
    /// same way each time.
    pub fn notify_all(&self) {
        let named = [&self.streams, &self.prefixes, &self.types, &self.tags, &self.tombstones];
        let named = named.into_iter().flat_map(HashMap::values);
        let lists = named.chain([&self.everything, &self.everything_with_system, &self.watches]);
        let mut waiters: Waiters = lists.flatten().cloned().collect();
        waiters.sort_unstable_by_key(|(id, _)| *id);
        for (_, waiter) in waiters {
            waiter.notify.notify_one();
        }
    }
}

fn add_named(named: &mut ByName, name: &str, waiter: (u64, Arc<Waiter>)) {
    match named.get_mut(name) {
        Some(waiters) => waiters.push(waiter),
        None => drop(named.insert(name.into(), vec![waiter])),
    }
}

fn remove_named(named: &mut ByName, name: &str, id: u64) {
    let Some(waiters) = named.get_mut(name) else { return };
    remove(waiters, id);
    if waiters.is_empty() {
        named.remove(name);
        shrink(named);
    }
}

/// Frees memory when most names are gone, for example after a burst of followers.
fn shrink(named: &mut ByName) {
    if named.capacity() > 1_024 && named.len() < named.capacity() / 8 {
        named.shrink_to(2 * named.len());
    }
}

/// Removes one entry of a task. A task that registered a name twice has two entries.
fn remove(waiters: &mut Waiters, id: u64) {
    if let Ok(index) = waiters.binary_search_by_key(&id, |(id, _)| *id) {
        waiters.remove(index);
    }
    if waiters.capacity() > 64 && waiters.len() < waiters.capacity() / 8 {
        waiters.shrink_to(2 * waiters.len());
    }
}

//! The subscriptions and links of a store, indexed by the streams that they select. So a scavenge looks only at those
//! that may need events of its streams.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckon_delivery::definition::Definition;
use reckon_delivery::links::definition::source_of;
use reckon_delivery::source::Start;
use reckon_engine::engine::{Select as _, StateReader};
use reckon_engine::filter::selector::Selector;

use super::needs::NeedsError;

/// The compiled selectors of all subscriptions and links, in groups. Valid until the counter of changes increases.
#[derive(Debug, Default)]
pub(super) struct Holders {
    pub changes: u64,
    groups: Vec<Vec<Holder>>,
    /// The group of the selectors of one stream.
    by_stream: BTreeMap<String, usize>,
    /// The group of the selectors whose streams begin with a text, which may be empty.
    by_prefix: BTreeMap<String, usize>,
    /// The lengths of these texts, in bytes.
    prefix_lengths: BTreeSet<usize>,
}

/// A subscription or a link.
#[derive(Debug)]
pub(super) enum Holder {
    /// `start` applies while it has no checkpoint.
    Subscription { name: Arc<str>, selector: Arc<Selector>, start: Start },
    /// Without a selector if its source is unknown.
    Link { name: String, selector: Option<Arc<Selector>> },
}

impl Holders {
    /// Compiles all definitions: do not call it on a thread that drives requests.
    pub fn read(reader: &StateReader) -> Result<Self, NeedsError> {
        let subscriptions = reader.subscriptions();
        let mut holders = Self { changes: subscriptions.changes(), ..Self::default() };
        for (name, state) in subscriptions.iter() {
            let failed = |error| NeedsError::Definition { name: name.to_owned(), error };
            let definition = Definition::of(state).map_err(failed)?;
            let (start, selector) = (definition.start(state), definition.selector);
            let group = holders.group_for(Some(&selector));
            group.push(Holder::Subscription { name: name.into(), selector, start });
        }
        // Must follow the counter: apply refuses the removal if a link is created after the counter was read.
        for (name, state) in reader.links().iter() {
            let selector = source_of(state).ok();
            let group = holders.group_for(selector.as_deref());
            group.push(Holder::Link { name: name.to_owned(), selector });
        }
        Ok(holders)
    }

    /// The groups that may select events of a stream, each with its number.
    pub fn groups_of(&self, stream_id: &str) -> impl Iterator<Item = (usize, &[Holder])> {
        let lengths = self.prefix_lengths.range(..=stream_id.len());
        let by_prefix = lengths.filter_map(|end| self.by_prefix.get(stream_id.get(..*end)?));
        let numbers = self.by_stream.get(stream_id).into_iter().chain(by_prefix);
        numbers.map(|number| (*number, self.groups[*number].as_slice()))
    }

    fn group_for(&mut self, selector: Option<&Selector>) -> &mut Vec<Holder> {
        let entry = if let Some(stream_id) = selector.and_then(Selector::stream) {
            self.by_stream.entry(stream_id.to_owned())
        } else {
            let prefix = selector.map_or_default(Selector::stream_prefix);
            self.prefix_lengths.insert(prefix.len());
            self.by_prefix.entry(prefix.to_owned())
        };
        let number = *entry.or_insert_with(|| {
            self.groups.push(Vec::new());
            self.groups.len() - 1
        });
        &mut self.groups[number]
    }
}

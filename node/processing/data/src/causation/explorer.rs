//! Collects the events of a graph, in steps of bounded work.

use std::collections::{HashSet, VecDeque};

use reckon_base::limits;
use reckon_engine::engine::{AllRead, PageWork, ReadError, RecordedEvent, Referrers, StateReader};
use uuid::Uuid;

use super::graph::{Graph, Node};

/// The events with which a graph begins.
#[derive(Debug, Clone)]
pub enum Start {
    /// One event, by its id. Its causes and effects follow, also if it is not in the store.
    Event(String),
    /// The events of a correlation.
    Correlation(String),
}

/// Collects the events of a graph, nearest first. It visits each event once, so that cycles end.
#[derive(Debug)]
pub struct Explorer {
    include_system: bool,
    /// The first and the last position of events in the graph.
    bounds: (u64, u64),
    nodes_max: usize,
    nodes: Vec<Node>,
    found: HashSet<Uuid>,
    searches: VecDeque<Search>,
    truncated: bool,
}

/// A search for more events of the graph.
#[derive(Debug)]
enum Search {
    /// The event with which the graph begins, and its effects.
    Start(String),
    /// The cause with this id, and its own causes.
    Cause(String),
    /// Events from a position on, and with `effects` also their own effects.
    Referrers { referrers: Referrers, from: u64, effects: bool },
}

impl Explorer {
    /// Begins a graph of at most `nodes_max` events. Only events between two positions are included, except the event
    /// with which the graph begins.
    pub fn new(start: Start, bounds: (u64, u64), include_system: bool, nodes_max: usize) -> Self {
        let search = match start {
            Start::Event(id) => Search::Start(id),
            Start::Correlation(id) => {
                let referrers = Referrers::of_correlation(&id);
                Search::Referrers { referrers, from: bounds.0, effects: false }
            }
        };
        Self {
            include_system,
            bounds,
            nodes_max,
            nodes: Vec::new(),
            found: HashSet::new(),
            searches: VecDeque::from([search]),
            truncated: false,
        }
    }

    /// Continues the search with bounded work. Returns whether all events are found.
    pub fn step(&mut self, reader: &StateReader) -> Result<bool, ReadError> {
        let mut work = PageWork::default();
        for _ in 0..limits::CAUSATION_STEP_SEARCHES {
            if work.is_spent() {
                break;
            }
            let Some(search) = self.searches.pop_front() else { return Ok(true) };
            match search {
                Search::Start(id) => {
                    if let Some(event) = self.event(reader, &id, &mut work)? {
                        self.add(&event);
                        self.search_cause(&event);
                    }
                    self.search_effects(&id);
                }
                Search::Cause(id) => {
                    let cause = self.event(reader, &id, &mut work)?;
                    if let Some(cause) = cause.filter(|cause| self.is_within_bounds(cause))
                        && self.add(&cause)
                    {
                        self.search_cause(&cause);
                    }
                }
                Search::Referrers { referrers, from, effects } => {
                    self.search_page(reader, referrers, from, effects, &mut work)?;
                }
            }
        }
        Ok(self.searches.is_empty())
    }

    /// The graph of the events that were found.
    pub fn finish(self) -> Graph {
        Graph::new(self.nodes, self.truncated)
    }

    fn event(
        &self,
        reader: &StateReader,
        id: &str,
        work: &mut PageWork,
    ) -> Result<Option<RecordedEvent>, ReadError> {
        let found = reader.event(reckon_api::event_id(id))?;
        work.add_bytes(found.as_ref().map_or(0, |event| event.record().bytes().len()));
        Ok(found.filter(|event| self.include_system || !event.is_system()))
    }

    fn is_within_bounds(&self, event: &RecordedEvent) -> bool {
        (self.bounds.0..=self.bounds.1).contains(&event.position)
    }

    /// Adds an event. Returns false if it was found before, or if the graph is full; then the search ends.
    fn add(&mut self, event: &RecordedEvent) -> bool {
        if self.nodes.len() == self.nodes_max {
            if !self.found.contains(&event.event().event_id) {
                self.truncated = true;
                self.searches.clear();
            }
            return false;
        }
        let is_new = self.found.insert(event.event().event_id);
        if is_new {
            self.nodes.push(Node::from(event));
        }
        is_new
    }

    fn search_cause(&mut self, event: &RecordedEvent) {
        let cause = event.event().causation_id.map(str::to_owned);
        self.searches.extend(cause.map(Search::Cause));
    }

    fn search_effects(&mut self, id: &str) {
        let referrers = Referrers::of_cause(id);
        self.searches.push_back(Search::Referrers {
            referrers,
            from: self.bounds.0,
            effects: true,
        });
    }

    /// Adds a page of events, and continues the search after it.
    fn search_page(
        &mut self,
        reader: &StateReader,
        referrers: Referrers,
        from: u64,
        effects: bool,
        work: &mut PageWork,
    ) -> Result<(), ReadError> {
        let (first, last) = self.bounds;
        let read = AllRead {
            from,
            first,
            last,
            include_system: self.include_system,
            // One more than fits shows whether the graph is complete.
            events_max: (self.nodes_max - self.nodes.len() + 1).min(limits::READ_PAGE_EVENTS_MAX),
            ..AllRead::default()
        };
        let page = reader.referrers_within(&referrers, &read, work)?;
        for event in &page.events {
            if self.add(event) && effects {
                self.search_effects(&event.event().event_id.to_string());
            }
        }
        if let Some(from) = page.next.filter(|_| !self.truncated) {
            // Before all other searches, so that the events of one cause stay together.
            self.searches.push_front(Search::Referrers { referrers, from, effects });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::{
        Command, Expectation, LogPosition, SharedEngine, StreamAppend, encode_group,
    };
    use reckon_engine::event::{EventDraft, encode_record};

    use super::*;

    /// A store with the event 0 and its effects.
    fn store(effects: u128) -> StateReader {
        let cause = Uuid::from_u128(0).to_string();
        let event = |number| EventDraft::new(Uuid::from_u128(number), "happened", b"");
        let effect = |number| {
            let mut effect = event(number);
            effect.causation_id = Some(&cause);
            effect
        };
        let drafts: Vec<_> = [event(0)].into_iter().chain((1..=effects).map(effect)).collect();
        let record = encode_record("s", &drafts).unwrap();
        let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
        let group = encode_group(
            1,
            &[Command::Append { appends, condition: None, checks: Vec::new() }.encode()],
        );
        let engine = SharedEngine::default();
        engine.write().apply_group(&group, LogPosition::default()).unwrap();
        StateReader::new(engine)
    }

    #[test]
    fn large_causes_end_a_step() {
        const EVENTS: usize = limits::CAUSATION_STEP_SEARCHES - 4;
        let engine = SharedEngine::default();
        let data = vec![b'x'; 1_000_000];
        let id = |number: usize| Uuid::from_u128(number as u128);
        for number in 1..=EVENTS {
            let cause = id(number - 1).to_string();
            let mut draft = EventDraft::new(id(number), "happened", &data);
            draft.causation_id = Some(&cause);
            let record = encode_record("s", &[draft]).unwrap();
            let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
            let append = Command::Append { appends, condition: None, checks: Vec::new() };
            let applied = LogPosition { term: 1, index: number as u64 };
            engine.write().apply_group(&encode_group(1, &[append.encode()]), applied).unwrap();
        }
        let reader = StateReader::new(engine);
        let start = Start::Event(id(EVENTS).to_string());
        let mut explorer = Explorer::new(start, (0, u64::MAX), false, 100);
        assert!(!explorer.step(&reader).unwrap());
        assert!(explorer.step(&reader).unwrap());
        assert_eq!(explorer.finish().nodes().len(), EVENTS);
    }

    #[test]
    fn many_effects_are_read_in_pages() {
        let effects = 2 * limits::READ_PAGE_EVENTS_MAX + 500;
        let reader = store(effects as u128);
        for (nodes_max, truncated) in [(effects, true), (effects + 1, false)] {
            let start = Start::Event(Uuid::from_u128(0).to_string());
            let mut explorer = Explorer::new(start, (0, u64::MAX), false, nodes_max);
            while !explorer.step(&reader).unwrap() {}
            let graph = explorer.finish();
            assert_eq!((graph.nodes().len(), graph.is_truncated()), (nodes_max, truncated));
        }
    }
}

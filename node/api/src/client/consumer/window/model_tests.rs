//! A window against a model of the store, with generated schedules.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::v1::demand;

const KEYS: usize = 3;
const EVENTS: u64 = 12;
const KEY_WINDOW: usize = 3;

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn all_events_run_in_key_order(
        (concurrency, batch_max) in prop::sample::select(vec![(1, 1), (2, 1), (4, 1), (1, 3)]),
        steps in prop::collection::vec(generate_step(), 0..400),
    ) {
        let mut world = World::new(concurrency, batch_max);
        for step in steps {
            world.apply(step);
        }
        for round in 0.. {
            if world.keys.iter().all(|key| key.acknowledged == EVENTS) {
                break;
            }
            prop_assert!(round < 2000, "the consumer is stuck: {:?}", world.window);
            for step in [Step::Serve, Step::Send(round % KEYS), Step::Arrive(1), Step::Ack(0)] {
                world.apply(step);
            }
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Step {
    /// The store sends the next event of this key.
    Send(usize),
    /// This many deliveries reach the consumer.
    Arrive(usize),
    /// The number selects a running handler.
    Ack(usize),
    Retry(usize),
    /// The next request reaches the store.
    Serve,
    /// The store takes back the deliveries of this key.
    Revoke(usize),
    WaitMs(u64),
    Break,
}

fn generate_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        24 => (0..KEYS).prop_map(Step::Send),
        12 => (1..4_usize).prop_map(Step::Arrive),
        10 => (0..KEYS).prop_map(Step::Ack),
        3 => (0..KEYS).prop_map(Step::Retry),
        20 => Just(Step::Serve),
        2 => (0..KEYS).prop_map(Step::Revoke),
        1 => prop::sample::select(vec![150, 2000, 31_000]).prop_map(Step::WaitMs),
        1 => Just(Step::Break),
    ]
}

#[derive(Debug, Default)]
struct KeyState {
    /// The store has acks for all versions below this one.
    acknowledged: u64,
    /// The ids of the deliveries from that version on.
    pending: VecDeque<u64>,
    epoch: u64,
    /// Handlers have succeeded for all versions below this one.
    handled: u64,
}

struct World {
    window: Window,
    opened: v1::ConsumerOpened,
    now: Instant,
    running: BTreeMap<String, Vec<v1::Delivery>>,
    to_consumer: VecDeque<v1::Delivery>,
    to_store: VecDeque<Request>,
    keys: [KeyState; KEYS],
    demand: u64,
    last_id: u64,
    settled_ids: Vec<u64>,
}

impl World {
    fn new(concurrency: usize, batch_max: usize) -> Self {
        let mut opened = v1::ConsumerOpened { can_extend: true, ..Default::default() };
        opened
            .subscription
            .get_or_insert_default()
            .definition
            .get_or_insert_default()
            .fill_defaults();
        let handling = Handling {
            concurrency,
            batch_max,
            events_max: 6,
            key_window_max: KEY_WINDOW as u32,
            extend_for: Duration::ZERO,
        };
        let now = Instant::now();
        let mut window = Window::new(handling, usize::MAX, now);
        window.connect(&opened, now);
        Self {
            window,
            opened,
            now,
            running: BTreeMap::new(),
            to_consumer: VecDeque::new(),
            to_store: VecDeque::new(),
            keys: Default::default(),
            demand: 0,
            last_id: 0,
            settled_ids: Vec::new(),
        }
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Send(key) => self.send(key),
            Step::Arrive(count) => {
                for delivery in self.to_consumer.drain(..count.min(self.to_consumer.len())) {
                    self.window.receive(delivery, self.now);
                }
            }
            Step::Ack(choice) => self.end_handler(choice, Settlement::Ack),
            Step::Retry(choice) => self.end_handler(choice, Settlement::retry("")),
            Step::Serve => self.serve(),
            Step::Revoke(key) => self.keys[key].revoke(),
            Step::WaitMs(ms) => self.now += Duration::from_millis(ms),
            Step::Break => self.replace_call(),
        }
        let starts = self.window.advance(self.now);
        for (first, _) in self.window.hung.drain(..) {
            self.running.remove(key_of(&first)).unwrap();
        }
        for key in starts {
            self.start_handler(key);
        }
        self.to_store.extend(self.window.requests.drain(..));
        let lanes = || self.window.lanes.values();
        let connected = lanes().filter(|lane| lane.lease != Lease::Disconnected);
        let running: usize = connected.map(|lane| lane.running.len()).sum();
        let behind: usize = lanes().map(|lane| lane.behind.len()).sum();
        assert_eq!(self.window.held, running + behind + self.window.waiting.len());
    }

    fn start_handler(&mut self, key: String) {
        let batch = self.window.batch_of(&key).to_vec();
        let mut next = self.keys.each_ref().map(|key| key.handled);
        for (index, version) in batch.iter().map(locate) {
            assert!(version <= next[index], "an event overtakes an earlier one");
            next[index] = next[index].max(version + 1);
        }
        assert!(self.running.insert(key, batch).is_none(), "two handlers of one key run");
        assert!(self.running.len() <= self.window.handling.concurrency);
    }

    fn end_handler(&mut self, choice: usize, settlement: Settlement) {
        let Some(key) = self.running.keys().cycle().nth(choice).cloned() else { return };
        let batch = self.running.remove(&key).unwrap();
        if settlement == Settlement::Ack {
            for (index, version) in batch.iter().map(locate) {
                self.keys[index].handled = self.keys[index].handled.max(version + 1);
            }
        }
        self.window.finish(&key, settlement, self.now);
    }

    fn send(&mut self, index: usize) {
        let key = &mut self.keys[index];
        let version = key.acknowledged + key.pending.len() as u64;
        if self.demand == 0 || key.pending.len() == KEY_WINDOW || version == EVENTS {
            return;
        }
        self.demand -= 1;
        self.last_id += 1;
        key.pending.push_back(self.last_id);
        // The stream is the default key.
        let event = Some(v1::Event { stream_id: index.to_string(), version, ..Default::default() });
        self.to_consumer.push_back(v1::Delivery {
            event,
            id: self.last_id,
            epoch: key.epoch,
            ..Default::default()
        });
    }

    fn serve(&mut self) {
        match self.to_store.pop_front() {
            Some(Request::Demand(demand::Kind::Add(events))) => self.demand += events,
            Some(Request::Demand(demand::Kind::Set(events))) => self.demand = events,
            Some(Request::Demand(demand::Kind::Unlimited(_))) => panic!("unlimited demand"),
            Some(Request::Settle(settle)) => {
                for id in settle.ack {
                    if let Some(key) = self.settle(id) {
                        key.acknowledged += 1;
                        assert!(key.acknowledged <= key.handled, "an event is lost");
                    }
                }
                for retry in settle.retry {
                    if let Some(key) = self.settle(retry.id) {
                        key.revoke();
                    }
                }
            }
            Some(Request::End) => self.replace_call(),
            None => {}
        }
    }

    /// Returns the key of the delivery, unless the store has taken it back.
    fn settle(&mut self, id: u64) -> Option<&mut KeyState> {
        assert!(!self.settled_ids.contains(&id), "a delivery is settled twice");
        self.settled_ids.push(id);
        let key = self.keys.iter_mut().find(|key| key.pending.contains(&id))?;
        assert_eq!(key.pending.pop_front(), Some(id), "a result overtakes an earlier one");
        Some(key)
    }

    fn replace_call(&mut self) {
        self.to_consumer.clear();
        self.to_store.clear();
        self.settled_ids.clear();
        self.demand = 0;
        self.last_id = 0;
        for key in &mut self.keys {
            key.pending.clear();
            // The next leader counts epochs anew.
            key.epoch = 0;
        }
        self.window.disconnect();
        self.window.connect(&self.opened, self.now);
    }
}

impl KeyState {
    fn revoke(&mut self) {
        self.pending.clear();
        self.epoch += 1;
    }
}

/// The index of the key, and the version.
fn locate(delivery: &v1::Delivery) -> (usize, u64) {
    let event = delivery.event.as_ref().unwrap();
    (event.stream_id.parse().unwrap(), event.version)
}

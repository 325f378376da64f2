//! The cases of a window that all four clients share.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::*;
use crate::client::ConsumerOptions;
use crate::v1::demand;

#[derive(Deserialize)]
struct Shared {
    defaults: Map<String, Value>,
    cases: Vec<Case>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Case {
    name: String,
    definition: Map<String, Value>,
    concurrency: usize,
    batch_max: Option<usize>,
    can_extend: Option<bool>,
    reports_updates: Option<bool>,
    extend_for_ms: Option<u64>,
    key_window: u32,
    needs_new_call: bool,
    steps: Vec<String>,
}

struct Trial {
    window: Window,
    opened: v1::ConsumerOpened,
    definition: v1::SubscriptionDefinition,
    /// The keys of all deliveries.
    keys: Vec<String>,
    now: Instant,
}

#[test]
fn window_passes_the_shared_cases() {
    let Shared { defaults, cases } = read_shared();
    for case in cases {
        let mut trial = Trial::new(&defaults, &case);
        for step in &case.steps {
            trial.check(&case.name, step);
        }
        assert_eq!(trial.window.leftover != Leftover::None, case.needs_new_call, "{}", case.name);
        assert_eq!(trial.window.terms.key_window, case.key_window, "{}", case.name);
    }
}

#[test]
fn hanging_handler_of_broken_call_is_cancelled() {
    let mut trial = start_trial("all its handlers hang");
    trial.check("first call", "receive a > add 1, start 1");
    trial.window.disconnect();
    trial.window.connect(&trial.opened, trial.now);
    trial.check("second call", "receive a > extend 2, add 1");
    trial.check("second call", "wait 20000 > extend 2");
    trial.check("second call", "wait 11000 > cancel 1, start 2");
}

#[test]
fn handler_of_suspended_process_has_expired() {
    let mut trial = start_trial("all its handlers hang");
    trial.check("start", "receive a > add 1, start 1");
    let ack_timeout = trial.window.terms.ack_timeout;
    assert!(!trial.window.has_expired("a", trial.now + ack_timeout));
    assert!(trial.window.has_expired("a", trial.now + 2 * ack_timeout));
}

#[test]
fn ignored_result_does_not_count_towards_limit() {
    let mut trial = start_trial("higher epoch discards");
    trial.window.events_left = 2;
    for step in ["wait 0 > add 2", "receive a > start 1", "receive a' >"] {
        trial.check("reset", step);
    }
    trial.apply(&["ack", "1"]);
    assert_eq!(trial.window.events_left, 2);
}

#[test]
fn demand_follows_the_rate_of_the_handler() {
    let mut trial = start_trial("fast handlers share");
    trial.window.handling.events_max = 100;
    trial.window.advance(trial.now);
    let mut run_round = |handler_ms| {
        let demand = trial.window.demand;
        for _ in 0..demand {
            trial.receive("a");
        }
        while !trial.window.advance(trial.now).is_empty() {
            trial.now += Duration::from_millis(handler_ms);
            trial.window.finish("a", Settlement::Ack, trial.now);
        }
        demand
    };
    assert_eq!([0; 9].map(&mut run_round), [1, 2, 4, 8, 16, 32, 64, 100, 100]);
    assert_eq!([2; 3].map(&mut run_round), [100, 11, 11]);
    assert_eq!([500; 3].map(&mut run_round), [11, 1, 1]);
}

#[test]
fn short_ack_timeout_shortens_the_wait() {
    let mut trial = start_trial("fast handlers share");
    trial.check("update", "update ackTimeoutMs 400 > add 1");
    for step in ["receive a b > start 1", "wait 51 >", "ack 1 > ack 1, unhandled, end"] {
        trial.check("wait", step);
    }
}

#[test]
fn failed_keys_are_forgotten_with_their_call() {
    let Trial { mut window, opened, now, .. } = start_trial("fast handlers share");
    for key in (0..=REVOKED_KEYS_MAX).map(|key| key.to_string()) {
        window.receive(v1::Delivery { key: key.clone(), ..Default::default() }, now);
        window.advance(now);
        window.finish(&key, Settlement::retry(""), now);
    }
    assert_eq!(window.leftover, Leftover::HandedBack);
    window.connect(&opened, now);
    assert!(window.revocations.is_empty());
}

/// Uses the settings of the shared case with these words in its name.
fn start_trial(words: &str) -> Trial {
    let Shared { defaults, cases } = read_shared();
    Trial::new(&defaults, cases.iter().find(|it| it.name.contains(words)).unwrap())
}

fn read_shared() -> Shared {
    serde_json::from_str(include_str!("../../../../../clients/consume-cases.json")).unwrap()
}

impl Trial {
    fn new(defaults: &Map<String, Value>, case: &Case) -> Self {
        let mut definition = v1::SubscriptionDefinition::default();
        for (setting, value) in defaults.iter().chain(&case.definition) {
            set(&mut definition, setting, &value.to_string());
        }
        let handling = Handling {
            concurrency: case.concurrency,
            batch_max: case.batch_max.unwrap_or(1),
            events_max: ConsumerOptions::WINDOW_DEFAULT,
            key_window_max: 256,
            extend_for: case
                .extend_for_ms
                .map_or(ConsumerOptions::EXTEND_FOR_DEFAULT, Duration::from_millis),
        };
        let subscription =
            v1::Subscription { definition: Some(definition.clone()), ..Default::default() };
        let opened = v1::ConsumerOpened {
            subscription: Some(subscription),
            can_extend: case.can_extend == Some(true),
            reports_updates: case.reports_updates == Some(true),
            ..Default::default()
        };
        let now = Instant::now();
        let mut window = Window::new(handling, usize::MAX, now);
        window.connect(&opened, now);
        Self { window, opened, definition, keys: Vec::new(), now }
    }

    fn check(&mut self, name: &str, step: &str) {
        let (given, expected) = step.split_once('>').unwrap();
        self.apply(&given.split_whitespace().collect::<Vec<_>>());
        let starts = self.window.advance(self.now);
        let mut words: Vec<_> = self.window.requests.drain(..).flat_map(describe).collect();
        words.extend(self.window.hung.drain(..).map(|(first, _)| format!("cancel {}", first.id)));
        for key in starts {
            words.extend(list("start", self.window.batch_of(&key).iter().map(|it| it.id)));
        }
        assert_eq!(words.join(", "), expected.trim(), "{name}: {step}");
    }

    fn apply(&mut self, words: &[&str]) {
        let key = |id: &str| &self.keys[id.parse::<usize>().unwrap() - 1];
        match words {
            ["wait", ms] => self.now += Duration::from_millis(ms.parse().unwrap()),
            ["receive", keys @ ..] => {
                for key in keys {
                    self.receive(key);
                }
            }
            ["ack", id] => self.window.finish(key(id), Settlement::Ack, self.now),
            ["retry", id] => self.window.finish(key(id), Settlement::retry(""), self.now),
            ["park", id] => self.window.finish(key(id), Settlement::park(""), self.now),
            ["abandon", id] => self.window.abandon(key(id)),
            ["drain"] => self.window.drain(),
            ["standby"] => self.window.answer_standby(),
            ["stop"] => self.window.stop(),
            ["update", setting, value] => {
                set(&mut self.definition, setting, value);
                self.window.update(&self.definition, self.now);
            }
            _ => panic!("unknown step {words:?}"),
        }
    }

    fn receive(&mut self, word: &str) {
        self.keys.push(word[..1].to_owned());
        let delivery = v1::Delivery {
            id: self.keys.len() as u64,
            key: word[..1].to_owned(),
            epoch: word.len() as u64 - 1,
            attempt: word.len() as u32,
            ..Default::default()
        };
        self.window.receive(delivery, self.now);
    }
}

fn set(definition: &mut v1::SubscriptionDefinition, setting: &str, value: &str) {
    match setting {
        "ackTimeoutMs" => definition.ack_timeout_ms = value.parse().unwrap(),
        "maxRetries" => definition.max_retries = Some(value.parse().unwrap()),
        "poolSize" => definition.pool_size = value.parse().unwrap(),
        "maxInFlight" => definition.max_in_flight = value.parse().unwrap(),
        "bufferSize" => definition.buffer_size = value.parse().unwrap(),
        "holdKey" => definition.hold_key = Some(value.parse().unwrap()),
        _ => panic!("unknown setting {setting}"),
    }
}

fn describe(request: Request) -> Vec<String> {
    match request {
        Request::End => vec!["end".to_owned()],
        Request::Demand(demand::Kind::Add(events)) => vec![format!("add {events}")],
        Request::Demand(demand::Kind::Set(events)) => vec![format!("set {events}")],
        Request::Demand(demand::Kind::Unlimited(_)) => vec!["unlimited".to_owned()],
        Request::Settle(settle) => {
            let words = [
                list("ack", settle.ack),
                list("retry", settle.retry.iter().map(|it| it.id)),
                list("park", settle.park.iter().map(|it| it.id)),
                list("extend", settle.extend),
                settle.rest_is_unhandled.then(|| "unhandled".to_owned()),
            ];
            words.into_iter().flatten().collect()
        }
    }
}

fn list(verb: &str, ids: impl IntoIterator<Item = u64>) -> Option<String> {
    let ids: Vec<_> = ids.into_iter().map(|id| id.to_string()).collect();
    (!ids.is_empty()).then(|| format!("{verb} {}", ids.join(" ")))
}

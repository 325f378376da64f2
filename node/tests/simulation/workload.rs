//! The requests of clients in a run: appends with all expectations and with conditions, removals, and reads. All
//! clients share a few streams.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::client::Client;
use crate::clock::now;
use crate::history::{Action, Condition, Expected, Freshness, History, Outcome, Part};
use crate::machine::random_id;
use crate::trace::{self, Kind};

/// The parameters of the workload.
#[derive(Debug, Clone)]
pub struct Mix {
    pub streams: usize,
    /// The longest pause between two requests of a client, milliseconds.
    pub pause_ms_max: u64,
    /// Whether some appends have conditions on tags.
    pub conditions: bool,
    /// Whether clients delete, tombstone and truncate streams.
    pub removals: bool,
}

/// The state of the store as far as one client has learned it from answers.
#[derive(Debug, Default)]
struct Memory {
    /// The last version of a stream.
    versions: BTreeMap<String, i64>,
    /// The next position after the last one in an answer.
    next_position: u64,
}

/// Sends one request after the other until `ending` is set.
pub async fn run(
    number: usize,
    mut client: Client,
    mix: Mix,
    history: History,
    ending: Rc<Cell<bool>>,
) -> turmoil::Result {
    let mut memory = Memory::default();
    loop {
        let pause = client.rng.random_range(0..=mix.pause_ms_max);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        if ending.get() {
            return Ok(());
        }
        let action = memory.random_action(&mut client.rng, &mix);
        let place = history.invoke(number, now(), action.clone());
        let (outcome, repeated) = client.perform(&action).await;
        let detail = u64::from(crc32c::crc32c(format!("{outcome:?}").as_bytes()));
        trace::record(now(), &format!("client-{number}"), Kind::Answered, detail);
        memory.remember_answer(&action, &outcome);
        history.complete(place, now(), outcome, repeated);
    }
}

impl Memory {
    fn random_action(&self, rng: &mut StdRng, mix: &Mix) -> Action {
        let stream = random_stream(rng, mix);
        match rng.random_range(0..100) {
            0..18 => Action::ReadStream { stream, freshness: self.random_freshness(rng) },
            18..28 => {
                let back = rng.random_range(0..40);
                let from = self.next_position.saturating_sub(back);
                Action::ReadAll { from, freshness: self.random_freshness(rng) }
            }
            kind @ 28..34 if mix.removals => {
                // At least one event stays, since the checks do not cover streams that are truncated to the end.
                let before = self.last_version(&stream).map_or(0, |last| {
                    u64::try_from(last).unwrap_or_default() / rng.random_range(1..=2)
                });
                if kind < 31 {
                    Action::Truncate { stream, before }
                } else {
                    Action::Scavenge { stream, before }
                }
            }
            34..39 if mix.removals => {
                let expected = self.random_expectation(rng, &stream);
                Action::Delete { stream, expected }
            }
            39 if mix.removals => Action::Tombstone { stream },
            _ => self.random_append(rng, mix, stream),
        }
    }

    fn random_append(&self, rng: &mut StdRng, mix: &Mix, first: String) -> Action {
        let tag = mix.conditions.then(|| format!("tag-{}", rng.random_range(0..3)));
        let mut streams = vec![first];
        while rng.random_ratio(1, 5) {
            let another = random_stream(rng, mix);
            if !streams.contains(&another) {
                streams.push(another);
            }
        }
        let parts = streams.into_iter().map(|stream| Part {
            expected: self.random_expectation(rng, &stream),
            events: (0..rng.random_range(1..=3)).map(|_| random_id(rng)).collect(),
            tag: tag.clone().filter(|_| rng.random_ratio(1, 2)),
            stream,
        });
        let parts = parts.collect();
        let condition = tag
            .filter(|_| rng.random_ratio(1, 3))
            .map(|tag| Condition { tag, after: self.next_position.checked_sub(1) });
        Action::Append { parts, condition }
    }

    fn random_expectation(&self, rng: &mut StdRng, stream: &str) -> Expected {
        match (rng.random_range(0..10), self.last_version(stream)) {
            (0..=3, _) => Expected::Any,
            (5, Some(_)) => Expected::Exists,
            (6.., Some(version)) => {
                u64::try_from(version).map_or(Expected::NoStream, Expected::Version)
            }
            _ => Expected::NoStream,
        }
    }

    fn random_freshness(&self, rng: &mut StdRng) -> Freshness {
        match rng.random_range(0..10) {
            0..6 => Freshness::Linearizable,
            6..8 => Freshness::Stale,
            _ => self.next_position.checked_sub(1).map_or(Freshness::Stale, Freshness::AtLeast),
        }
    }

    fn last_version(&self, stream: &str) -> Option<i64> {
        self.versions.get(stream).copied()
    }

    fn remember_answer(&mut self, action: &Action, outcome: &Outcome) {
        match (action, outcome) {
            (Action::Append { parts, .. }, Outcome::Appended { last, last_versions, .. }) => {
                for (part, version) in parts.iter().zip(last_versions) {
                    self.versions.insert(part.stream.clone(), version.cast_signed());
                }
                self.next_position = self.next_position.max(last + 1);
            }
            (Action::ReadStream { stream, .. }, Outcome::Stream { last, .. }) => {
                self.versions.insert(stream.clone(), *last);
            }
            (Action::ReadAll { .. }, Outcome::All { next_position, .. }) => {
                self.next_position = self.next_position.max(*next_position);
            }
            (Action::Append { parts, .. }, Outcome::Refused { actual: Some(actual), .. })
                if parts.len() == 1 =>
            {
                self.versions.insert(parts[0].stream.clone(), *actual);
            }
            _ => {}
        }
    }
}

fn random_stream(rng: &mut StdRng, mix: &Mix) -> String {
    format!("stream-{}", rng.random_range(0..mix.streams))
}

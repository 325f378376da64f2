//! The clients that append and import.

use rand::RngExt as _;
use reckon_api::{Reason, v1};
use uuid::Uuid;
use v1::transfer_client::TransferClient;

use super::caller::{Caller, RETRY_MS};
use super::events::{
    Content, EVENT_TYPE, IMPORTED_STREAM, KEPT_STREAM, PLAIN_STREAM, data_of, erasable_stream,
};
use super::{Effect, Stage};
use crate::clock::now;
use crate::history::{Action, Expected, Outcome, Part};

impl Caller {
    pub async fn append_events(mut self) {
        while self.pause(20..=250).await {
            let changes = self.data.changes();
            let choices = if changes.encryption == Stage::Acknowledged { 10 } else { 4 };
            let erasures = changes.erasures.len();
            let (stream, content) = match self.client.rng.random_range(0..choices) {
                0..2 => (PLAIN_STREAM.to_owned(), Content::Valid),
                2..4 => (PLAIN_STREAM.to_owned(), Content::Invalid),
                4..6 => (KEPT_STREAM.to_owned(), Content::Secret),
                6 => (erasable_stream(erasures.saturating_sub(1)), Content::Secret),
                _ => (erasable_stream(erasures), Content::Secret),
            };
            self.append(stream, content).await;
        }
    }

    async fn append(&mut self, stream: String, content: Content) {
        let (before, id) = (self.data.changes(), content.random_id(&mut self.client.rng));
        if content == Content::Invalid && before.reject == Stage::Acknowledged {
            self.data.state.borrow_mut().forbidden.insert(id, "invalid-is-rejected");
        } else if before.erasure(&stream) == Stage::Acknowledged {
            self.data.state.borrow_mut().forbidden.insert(id, "erased-keys-stay-erased");
        }
        let mut events = vec![id];
        if self.client.rng.random() {
            let first = if content == Content::Invalid { Content::Valid } else { content };
            events.insert(0, first.random_id(&mut self.client.rng));
        }
        let known = self.data.state.borrow().versions.get(&stream).copied();
        let expected = known.map_or(Expected::NoStream, Expected::Version);
        let parts = vec![Part { stream: stream.clone(), expected, events, tag: None }];
        let version = match self.perform(Action::Append { parts, condition: None }).await {
            Outcome::Appended { last_versions, .. } => last_versions.first().copied(),
            Outcome::Refused { reason: Reason::WrongExpectedVersion, actual, .. } => {
                actual.and_then(|actual| u64::try_from(actual).ok())
            }
            Outcome::Refused { reason, .. } => {
                self.check_refusal(&stream, content, reason);
                None
            }
            _ => None,
        };
        if let Some(version) = version {
            self.data.state.borrow_mut().versions.insert(stream, version);
        }
    }

    fn check_refusal(&self, stream: &str, content: Content, reason: Reason) {
        let changes = self.data.changes();
        match reason {
            Reason::SchemaViolation
                if content == Content::Invalid && changes.reject != Stage::Unsent =>
            {
                self.data.count(Effect::Rejected, 1);
            }
            Reason::KeyErased if changes.erasure(stream) != Stage::Unsent => {}
            Reason::NoQuorum => {}
            _ => {
                let what =
                    format!("an append ({content:?}) to {stream} was refused with {reason:?}");
                self.data.add_violation("valid-is-accepted", what);
            }
        }
    }

    /// Repeats each import until it is acknowledged.
    pub async fn import_events(mut self) {
        while self.pause(300..=1_200).await {
            let rng = &mut self.client.rng;
            let new: Vec<_> =
                (0..rng.random_range(1..=3)).map(|_| Content::Valid.random_id(rng)).collect();
            let stream = IMPORTED_STREAM.to_owned();
            let parts =
                vec![Part { stream, expected: Expected::Any, events: new.clone(), tag: None }];
            let action = Action::Append { parts, condition: None };
            let place = self.data.history.invoke(self.number, now(), action);
            let outcome = loop {
                if self.import(&new).await {
                    break Outcome::Imported;
                }
                if !self.pause(RETRY_MS).await {
                    break Outcome::Unknown;
                }
            };
            self.data.history.complete(place, now(), outcome, false);
        }
    }

    /// Sends new events after a random number of imported ones. Returns whether the store acknowledged them.
    async fn import(&mut self, new: &[Uuid]) -> bool {
        let old = self.data.state.borrow().imported.clone();
        let again = &old[old.len().saturating_sub(self.client.rng.random_range(0..4))..];
        let events = again.iter().chain(new).map(|id| v1::Event {
            event_id: id.to_string(),
            stream_id: IMPORTED_STREAM.to_owned(),
            event_type: EVENT_TYPE.to_owned(),
            data: data_of(*id).to_string().into(),
            ..v1::Event::default()
        });
        let request = v1::ImportRequest { events: events.collect(), ..Default::default() };
        let mut node = TransferClient::new(self.client.choose_node());
        let Ok(answer) = self.call("Import", node.import(self.request(request))).await else {
            return false;
        };
        let (old_events, new_events) = (again.len() as u64, new.len() as u64);
        // An earlier attempt may have stored the new events.
        let correct = [(new_events, old_events), (0, old_events + new_events)];
        if !correct.contains(&(answer.imported, answer.skipped)) {
            let what = format!(
                "{old_events} old and {new_events} new events were answered with {answer:?}"
            );
            self.data.add_violation("imports-store-each-once", what);
        }
        self.data.state.borrow_mut().imported.extend(new);
        self.data.count(Effect::Imported, new.len());
        true
    }
}

//! Counts the attempts of a call. If the application repeats a request that got no answer, the count continues, so that
//! the store also refuses the late attempts of the first call.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::error::Error;
use crate::attempt::Attempt;
use crate::v1;

/// At this number of unanswered calls, a client forgets half of them.
const UNANSWERED_CALLS_MAX: usize = 10_000;

/// The last attempt of each call that has ended without an answer, by the hash of its method and identity.
#[derive(Debug, Clone, Default)]
pub(super) struct UnansweredCalls(Arc<Mutex<HashMap<u64, Attempt>>>);

/// The attempts of one call. It counts as unanswered if this is dropped before [`Self::finish`].
#[derive(Debug)]
pub(super) struct Attempts {
    call_id: u64,
    /// The attempts of earlier calls with the same request.
    inherited: u32,
    begun: AtomicU32,
    unanswered: Option<PendingCall>,
}

#[derive(Debug)]
struct PendingCall {
    calls: UnansweredCalls,
    path: &'static str,
    identity: Bytes,
}

impl UnansweredCalls {
    /// Begins an append. Its repetition has the same ids, but may have other times or metadata.
    pub fn begin_append(&self, request: &v1::AppendRequest) -> Attempts {
        let first = request.appends.iter().find_map(|append| append.events.first());
        self.begin(
            "Append",
            Bytes::copy_from_slice(first.map_or("", v1::NewEvent::event_id).as_bytes()),
        )
    }

    /// Begins a call of a method. A repetition of the call has the same `identity`.
    pub fn begin(&self, path: &'static str, identity: Bytes) -> Attempts {
        let call = PendingCall { calls: self.clone(), path, identity };
        let is_empty = self.lock().is_empty();
        let key = (!is_empty).then(|| call.key());
        let mut attempts = Attempts::new();
        if let Some(last) = key.and_then(|key| self.lock().remove(&key)) {
            attempts.call_id = last.call_id;
            attempts.inherited = last.number;
        }
        attempts.unanswered = Some(call);
        attempts
    }

    fn remember(&self, key: u64, last: Attempt) {
        let mut calls = self.lock();
        if calls.len() >= UNANSWERED_CALLS_MAX {
            calls.retain(|_, _| rand::random());
        }
        calls.insert(key, last);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Attempt>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PendingCall {
    fn key(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.path, &self.identity).hash(&mut hasher);
        hasher.finish()
    }
}

impl Attempts {
    /// Begins a call that no later one continues.
    pub fn new() -> Self {
        Self { call_id: rand::random(), inherited: 0, begun: AtomicU32::new(0), unanswered: None }
    }

    pub fn begin_next(&self) -> Attempt {
        self.attempt(self.begun.fetch_add(1, Relaxed) + 1)
    }

    pub fn count(&self) -> u32 {
        self.begun.load(Relaxed)
    }

    /// Records the result of the call. An error that permits a retry is no answer. Nor is any error after an earlier
    /// attempt, because the leader may not have seen the refused one.
    pub fn finish<T>(&mut self, result: &Result<T, Error>) {
        let is_repeated = self.inherited > 0 || self.count() > 1;
        if result.as_ref().is_err_and(|error| is_repeated || error.retryable()) {
            self.remember();
        } else {
            self.unanswered = None;
        }
    }

    fn remember(&mut self) {
        if let Some(call) = self.unanswered.take() {
            call.calls.remember(call.key(), self.attempt(self.count()));
        }
    }

    const fn attempt(&self, begun: u32) -> Attempt {
        Attempt { call_id: self.call_id, number: self.inherited.saturating_add(begun) }
    }
}

impl Drop for Attempts {
    fn drop(&mut self) {
        self.remember();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: Bytes = Bytes::from_static(b"request");

    fn refusal() -> Result<(), Error> {
        Err(Error::InvalidRequest { message: String::new() })
    }

    #[test]
    fn append_is_recognised_by_its_first_id() {
        let append = |id: &str, occurred_at_us| {
            let event_id = Some(id.to_owned());
            let events = vec![v1::NewEvent { event_id, occurred_at_us, ..Default::default() }];
            let appends = vec![v1::StreamAppend { events, ..Default::default() }];
            v1::AppendRequest { appends, condition: None, history: None }
        };
        let calls = UnansweredCalls::default();
        calls.begin_append(&append("a", None)).begin_next();
        assert_eq!(calls.begin_append(&append("b", None)).begin_next().number, 1);
        assert_eq!(calls.begin_append(&append("a", Some(1))).begin_next().number, 2);
    }

    #[test]
    fn only_repeated_unanswered_request_continues_the_count() {
        let calls = UnansweredCalls::default();
        let cancelled = calls.begin("Delete", REQUEST);
        let call_id = cancelled.begin_next().call_id;
        drop(cancelled);
        assert_ne!(calls.begin("GetStream", REQUEST).begin_next().call_id, call_id);
        assert_ne!(calls.begin("Delete", Bytes::new()).begin_next().call_id, call_id);

        let mut failed = calls.begin("Delete", REQUEST);
        assert_eq!(failed.begin_next(), Attempt { call_id, number: 2 });
        let error = Error::Unreachable { endpoint: String::new(), message: String::new() };
        failed.finish::<()>(&Err(error));

        let mut refused = calls.begin("Delete", REQUEST);
        assert_eq!(refused.begin_next(), Attempt { call_id, number: 3 });
        refused.finish(&refusal());

        let mut answered = calls.begin("Delete", REQUEST);
        let mut concurrent = calls.begin("Delete", REQUEST);
        assert_eq!(answered.begin_next(), Attempt { call_id, number: 4 });
        assert_eq!(answered.count(), 1);
        assert_eq!(concurrent.begin_next().number, 1);
        answered.finish(&Ok(()));
        concurrent.finish(&refusal());
        assert_eq!(calls.begin("Delete", REQUEST).begin_next().number, 1);
    }
}

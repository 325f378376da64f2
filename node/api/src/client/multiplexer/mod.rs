//! Sends the short reads and appends of a busy client as items of one call, which costs much less than a call for each.
//!
//! No request waits for that call: until the node has confirmed it, and whenever it fails, requests use single calls.

mod items;
mod limits;
mod schedule;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt as _, Stream};
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::Status;

use self::items::Items;
use self::schedule::Schedule;
use super::call::within;
use super::endpoints::Target;
use super::error::Error;
use crate::attempt::Attempt;
use crate::connect::limits::ANSWER_BYTES_MAX;
use crate::trace::TraceParent;
use crate::v1::multiplexer_client::MultiplexerClient;
use crate::v1::{self, multiplexed_item::Request};

/// The multiplexed calls of one client.
#[derive(Debug)]
pub(super) struct Multiplexer {
    /// The longest time for which a caller waits for an item.
    deadline: Duration,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    schedule: Schedule,
    current: Option<Confirmed>,
}

/// A call that takes items until this is dropped.
#[derive(Debug)]
struct Confirmed {
    target: Target,
    items: Arc<Mutex<Items>>,
}

impl Drop for Confirmed {
    fn drop(&mut self) {
        lock(&self.items).close();
    }
}

impl Multiplexer {
    pub fn new(deadline: Duration) -> Self {
        Self { deadline, state: Arc::default() }
    }

    /// Makes one attempt of a request, and returns its encoded result. `None`: it needs a single call.
    pub async fn exchange(
        &self,
        target: &Target,
        request: Request,
        attempt: Option<Attempt>,
        timeout: Duration,
    ) -> Result<Option<Bytes>, Error> {
        let (Request::Append(bytes) | Request::Read(bytes)) = &request;
        if bytes.len() > limits::ITEM_BYTES_MAX {
            return Ok(None);
        }
        let Some(items) = self.find_call(target) else { return Ok(None) };
        let item = v1::MultiplexedItem {
            request: Some(request),
            timeout_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1),
            traceparent: TraceParent::current().map_or_default(|it| it.to_string()),
            attempt: attempt.map_or_default(|it| it.to_string()),
        };
        let Some(answered) = lock(&items).submit(item) else { return Ok(None) };
        let ended =
            |_dropped| Err(Status::unavailable("the task of the multiplexed call has ended"));
        let answer =
            within(&target.address, timeout, answered.map(|it| it.unwrap_or_else(ended))).await;
        if matches!(answer, Err(Error::TimedOut { .. })) {
            lock(&self.state).record_failure();
        }
        answer
    }

    fn find_call(&self, target: &Target) -> Option<Arc<Mutex<Items>>> {
        let mut state = lock(&self.state);
        if state.schedule.count_request(Instant::now()) {
            tokio::spawn(run(Arc::downgrade(&self.state), target.clone(), self.deadline));
        }
        let current = state.current.as_ref().filter(|it| it.target.has_channel_of(target))?;
        Some(Arc::clone(&current.items))
    }
}

impl State {
    fn record_failure(&mut self) {
        self.schedule.record_failure(Instant::now());
        self.current = None;
    }
}

/// Fails the items of a call whose task is dropped, for example with the runtime of the caller that has opened it.
struct AbandonOnDrop(Arc<Mutex<Items>>);

impl Drop for AbandonOnDrop {
    fn drop(&mut self) {
        lock(&self.0).abandon("its task has ended");
    }
}

/// Runs one call to its end.
async fn run(state: Weak<Mutex<State>>, target: Target, deadline: Duration) {
    let (items, requests) = Items::new();
    let items = Arc::new(Mutex::new(items));
    let _abandon = AbandonOnDrop(Arc::clone(&items));
    let mut is_confirmed = false;
    let confirm = || {
        is_confirmed = true;
        let confirmed = Confirmed { target: target.clone(), items: Arc::clone(&items) };
        if let Some(state) = state.upgrade() {
            let mut state = lock(&state);
            state.current = (!state.schedule.is_paused(Instant::now())).then_some(confirmed);
        }
    };
    let expires_at = Instant::now() + limits::LIFETIME;
    let expire = async {
        sleep_until(expires_at).await;
        lock(&items).close();
        tokio::time::sleep(deadline).await;
    };
    let ended = tokio::select! {
        biased;
        ended = receive(&target, requests, &items, expires_at, confirm) => ended,
        () = expire => Err(Status::unavailable("the node has not ended it")),
    };
    let cause = ended.as_ref().err().map_or("the node has ended it", Status::message);
    let Some(state) = state.upgrade() else { return };
    // The callers of the abandoned items must find the pause.
    let mut state = lock(&state);
    state.current.take_if(|current| Arc::ptr_eq(&current.items, &items));
    let has_lost_items = lock(&items).abandon(cause);
    if has_lost_items || !is_confirmed {
        tracing::debug!(endpoint = target.address, cause, "a multiplexed call failed");
        state.record_failure();
    } else {
        state.schedule.record_success(Instant::now());
    }
}

async fn receive(
    target: &Target,
    requests: impl Stream<Item = v1::MultiplexRequest> + Send + 'static,
    items: &Mutex<Items>,
    expires_at: Instant,
    confirm: impl FnOnce(),
) -> Result<(), Status> {
    let mut client =
        MultiplexerClient::new(target.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX);
    let opening = async {
        let mut responses = client.multiplex(requests).await?.into_inner();
        Ok::<_, Status>((responses.message().await?, responses))
    };
    let opened = timeout_at(expires_at, opening).await;
    let (first, mut responses) =
        opened.map_err(|_elapsed| Status::unavailable("the node has not confirmed it"))??;
    if first.is_some_and(|first| first.declined_from.is_none()) {
        confirm();
    }
    while let Some(response) = responses.message().await? {
        lock(items).receive(response);
    }
    Ok(())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

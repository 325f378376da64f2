//! A client of `Follow` that continues at its last position when a call ends. Sometimes it is slow or ends the call.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_api::proxy::RESUMED_HEADER;
use reckon_api::v1;
use tokio::time::Instant;
use tonic::Streaming;
use v1::follow_response::Message as ResponseMessage;
use v1::subscriptions_client::SubscriptionsClient;

use super::ledger::FollowerNote as Note;
use super::plan::Choice;
use super::{FollowerRun, SharedState, keeper};
use crate::client::seen;
use crate::clock::now;
use crate::network::SimulatedDial;
use crate::trace::{self, Kind};

/// The timeout for the start of a call.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// How often an idle follower checks whether the run is over.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often the follower reads the contents of the idle store.
const READ_INTERVAL: Duration = Duration::from_secs(1);
const HOST: &str = "followers";

/// Follows until all selected events of the idle store are received.
pub async fn run(followed: FollowerRun, shared: SharedState, rng: StdRng) {
    let dial = SimulatedDial::new(HOST);
    let next = followed.planned.from;
    let (last, last_in_store, read_at) = (None, None, None);
    let mut client = Follower {
        followed,
        shared,
        rng,
        dial,
        next,
        last,
        last_in_store,
        read_at,
        deleted_since: None,
    };
    while !client.is_done().await {
        client.open_call().await;
        let pause = client.rng.random_range(0..300);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
    client.followed.stage.borrow_mut().clear();
}

struct Follower {
    followed: FollowerRun,
    shared: SharedState,
    rng: StdRng,
    dial: SimulatedDial,
    /// The start of the next call: a position, or a version when it follows one stream.
    next: u64,
    /// From the last header.
    deleted_since: Option<u64>,
    /// The position of the last received event.
    last: Option<u64>,
    /// The position of the last selected event in the idle store, and the time of that read.
    last_in_store: Option<u64>,
    read_at: Option<Instant>,
}

impl Follower {
    async fn open_call(&mut self) {
        let nodes = self.shared.nodes.borrow().clone();
        let node = &nodes[self.rng.random_range(0..nodes.len())];
        let mut client = SubscriptionsClient::new(self.dial.keep_alive_channel(node));
        let request = v1::FollowRequest {
            selector: Some(self.followed.planned.choice.selector()),
            from: Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::At(self.next)) }),
            ..v1::FollowRequest::default()
        };
        let mut request = tonic::Request::new(request);
        if let Some(position) = self.deleted_since {
            request.metadata_mut().insert(RESUMED_HEADER, position.into());
        }
        let opening = tokio::time::timeout(OPEN_TIMEOUT, client.follow(request)).await;
        if let Ok(Ok(response)) = opening {
            self.receive(response.into_inner()).await;
        }
    }

    async fn receive(&mut self, mut response: Streaming<v1::FollowResponse>) {
        loop {
            match tokio::time::timeout(POLL_INTERVAL, response.message()).await {
                Ok(Ok(Some(message))) => self.handle_response(message.message),
                Ok(Ok(None) | Err(_)) => return,
                Err(_elapsed) => {}
            }
            if self.is_done().await {
                return;
            }
            // After the faults the call stays open: a new call would hide a missing notification.
            if !self.shared.ending.get() {
                match self.rng.random_range(0..100) {
                    0 => return,
                    1..4 => {
                        let pause = self.rng.random_range(0..2_000);
                        tokio::time::sleep(Duration::from_millis(pause)).await;
                    }
                    _ => {}
                }
            }
        }
    }

    fn handle_response(&mut self, response: Option<ResponseMessage>) {
        let ledger = self.followed.ledger.clone();
        let of_stream = matches!(self.followed.planned.choice, Choice::Stream(_));
        match response {
            Some(ResponseMessage::Header(v1::FollowHeader {
                from_position,
                left_out,
                deleted_since,
                ..
            })) => {
                self.deleted_since = Some(deleted_since);
                ledger.note(Note::Opened { from_position, deleted_since });
                if let Some(removed) = left_out.and_then(|it| it.removed) {
                    ledger.note(Note::Missing { position: removed.position });
                }
            }
            Some(ResponseMessage::Events(batch)) => {
                if batch.overtaken || batch.doubt {
                    ledger.note(Note::Missing { position: batch.removed_position });
                }
                for event in &batch.events {
                    trace::record(now(), HOST, Kind::Delivered, event.position);
                    self.next = if of_stream { event.version } else { event.position } + 1;
                    self.last = Some(event.position);
                    ledger.note(Note::Received(seen(event)));
                }
            }
            Some(ResponseMessage::CaughtUp(v1::CaughtUp { next_position, .. })) => {
                if !of_stream {
                    self.next = self.next.max(next_position);
                }
                ledger.note(Note::CaughtUp { next_position });
            }
            None => {}
        }
    }

    /// Whether the last selected event of the idle store is received.
    async fn is_done(&mut self) -> bool {
        if !self.shared.ending.get() || self.shared.history.has_open_requests() {
            return false;
        }
        // Old requests may still take effect, so the store is read again until no event is missing.
        if self.read_at.is_none_or(|at| at.elapsed() >= READ_INTERVAL) {
            let Some((head, events)) =
                keeper::read_contents(&self.shared, HOST, &mut self.rng).await
            else {
                return false;
            };
            let planned = &self.followed.planned;
            let last = events.iter().rfind(|seen| planned.selects(seen));
            self.last_in_store = last.map(|seen| seen.position);
            self.read_at = Some(Instant::now());
            self.followed.ledger.note(Note::Idle { head });
        }
        let done = self.last >= self.last_in_store;
        *self.followed.stage.borrow_mut() = format!(
            "a follower of {:?} received events up to {:?}, the store has {:?}",
            self.followed.planned.choice, self.last, self.last_in_store
        );
        done
    }
}

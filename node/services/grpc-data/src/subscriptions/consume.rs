//! `Consume`: one consumer for the duration of a call. The leader connects it to the subscription's emitter. Any other
//! node forwards the messages in both directions.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock};

use futures::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _, stream};
use reckon_api::{Reason, v1};
use reckon_base::budget::{Holder, Part, Share};
use reckon_base::{limits, task};
use reckon_delivery::buffered::BufferedEvent;
use reckon_delivery::dispatch::{ConsumerId, Delivery, Demand};
use reckon_delivery::emitter::{Attached, EmitterHandle, NewConsumer, Order};
use reckon_engine::engine::FeatureLevel;
use reckon_raft::Member;
use reckon_requests::answer::Pages;
use reckon_requests::decide::Arrival;
use reckon_requests::forward::{Leader, Route, deadline_exceeded};
use reckon_requests::guard::Permit;
use reckon_requests::silence::with_repetitions;
use reckon_requests::{budgeted, forward, level, wire};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::{Code, Request, Status, Streaming};
use tower::ServiceExt as _;
use v1::consume_request::Message as FromConsumer;
use v1::consume_response::Message as ToConsumer;
use v1::subscriptions_client::SubscriptionsClient;

use super::SubscriptionsService;
use super::converter::DeliveryConverter;
use super::definitions::find;
use super::lease::{ConsumerLease, Messages};
use super::on_leader::Leading;
use super::pulse::{before_silence, with_pulses};
use crate::stall_guard::{StallGuard, end_with};

impl SubscriptionsService {
    pub(super) async fn consume(
        &self,
        request: Request<Streaming<v1::ConsumeRequest>>,
    ) -> Result<Pages<v1::ConsumeResponse>, Status> {
        let arrival = self.admission.arrival(&request);
        let holder = self.admission.holder(&request);
        let slot = self.admission.enter_stream(&holder)?;
        let permit = request.extensions().get::<Permit>().cloned();
        let mut requests = request.into_inner();
        let open = receive_open(&mut requests, arrival.deadline).await?;
        let requests = Messages::new(requests);
        let Some(mut permit) = permit else {
            return self.connect_consumer(slot, holder, open, requests, arrival).await;
        };
        permit.refresh().await?;
        permit.check(&open)?;
        let lease = ConsumerLease::new(permit.clone().lapse(open.clone()));
        let requests = lease.limit_requests(requests);
        let answers = self.connect_consumer(slot, holder, open, requests, arrival).await?;
        let answers = stream::unfold((answers, permit), |(mut answers, permit)| async move {
            let mut answer = answers.next().await?;
            if let Ok(answer) = &mut answer {
                permit.hide_secrets(answer).await;
            }
            // The answer may have events from after a revocation.
            Some((permit.check_revocations().await.and(answer), (answers, permit)))
        });
        Ok(lease.limit_answers(answers.boxed()))
    }

    /// Like `Consume`, for a consumer of another protocol.
    pub async fn open_consumer(
        &self,
        open: v1::OpenConsumer,
        requests: Pages<v1::ConsumeRequest>,
        holder: Holder,
        arrival: Arrival,
    ) -> Result<Pages<v1::ConsumeResponse>, Status> {
        wire::check_consumer(&open)?;
        let slot = self.admission.enter_stream(&holder)?;
        self.connect_consumer(slot, holder, open, Messages::new(requests), arrival).await
    }

    /// Connects a consumer to the emitter on this node, or to the leader.
    async fn connect_consumer(
        &self,
        slot: Share,
        holder: Holder,
        open: v1::OpenConsumer,
        requests: Messages,
        arrival: Arrival,
    ) -> Result<Pages<v1::ConsumeResponse>, Status> {
        let member = self.admission.open_store()?;
        let stalls = StallGuard::admit(&member, None, arrival.deadline).await?;
        // Checked before forwarding, because a leader of an older version would ignore the field.
        let upcasts = self
            .upcasts
            .admit(open.upcast, open.accept_unconverted, &member, arrival.deadline)
            .await?;
        if open.pending_max > 0 {
            level::require_confirmed(&member, FeatureLevel::SEALED_KEYS, arrival.deadline).await?;
        }
        let (forwarder, open) = (self.router.forwarder(), &open);
        // Forward only the first message until the leader has accepted the consumer. If it does not, the other messages
        // can still go to the next leader.
        let attempt = move |leader: Leader| async move {
            let (rest, following) = oneshot::channel();
            let first = v1::ConsumeRequest { message: Some(FromConsumer::Open(open.clone())) };
            let messages =
                stream::once(async { first }).chain(with_pulses(forward_requests(following)));
            let asking = async {
                let mut asked = Request::new(messages);
                forward::mark_forwarded(&mut asked);
                let channel = leader.channel.clone().map_response(budgeted::withhold_body);
                SubscriptionsClient::new(channel).consume(asked).await
            };
            let Ok(asked) = tokio::time::timeout_at(arrival.deadline, asking).await else {
                return Ok(Err(deadline_exceeded()));
            };
            forwarder.check_first_answer(&leader, asked).map(|answer| Ok((rest, answer)))
        };
        let route = Route::new(forwarder, &member, arrival);
        loop {
            if let Some((rest, answer)) = route.forward_with(attempt).await? {
                let bytes = limits::FORWARD_WINDOW_BYTES as usize;
                let budget = self.admission.budget();
                let window = budgeted::admit(budget, Part::Streams, bytes, "forwarded consumers")?;
                // The leader must release the consumer even if the client leaves its half of the call open.
                let own = Arc::clone(&member);
                let stall = async move { own.advance().wait_for_stall(|_| true).await };
                let _ = rest.send(Messages::new(requests.take_until(stall)));
                let answer = answer.map_err(|status| leader_status(&status))?;
                let answers = budgeted::receive_in_turns(answer, holder);
                let answers = answers.map_err(|status| leader_status(&status));
                let answers = hold_slot(slot, hold_slot(window, answers));
                return Ok(stalls.guard(end_with(answers, leader_change(&member))));
            }
            let refused = match self.attach(&member, open, &holder, arrival.deadline).await {
                Ok((emitter, attached, opened)) => {
                    let requests = Requests { messages: requests, is_forwarded: arrival.forwarded };
                    let (fail, failed) = oneshot::channel();
                    task::spawn(send_to_emitter(requests, emitter.clone(), attached.id, fail));
                    let member = Arc::clone(&member);
                    let sent = DeliveryConverter::new(member, holder, upcasts, emitter, attached);
                    let answers = serve(slot, opened, sent, failed);
                    return Ok(stalls.guard(answers));
                }
                Err(status) => status,
            };
            route.pause_if_leader_changed(refused).await?;
        }
    }

    async fn attach(
        &self,
        member: &Arc<Member>,
        open: &v1::OpenConsumer,
        holder: &Holder,
        deadline: Instant,
    ) -> Result<(EmitterHandle, Attached, v1::ConsumerOpened), Status> {
        let leading = Leading::confirm(member, deadline).await?;
        loop {
            let found = find(&leading.member.reader(), open.subscription.as_ref())?;
            let emitter = self.emitter(&leading, &found.name).await?;
            let (answer, attached) = oneshot::channel();
            let consumer = NewConsumer {
                name: open.consumer.clone(),
                user: open.user.clone(),
                demand: if open.pull { Demand::Events(0) } else { Demand::Unlimited },
                key_window: open.key_window as usize,
                extends_timeouts: open.extends_timeouts,
                call: holder.clone(),
                pending_max: if open.pending_max == 0 {
                    usize::MAX
                } else {
                    open.pending_max as usize
                },
            };
            let told = emitter.tell(Order::Attach { consumer, answer }).await;
            let Ok(attached) = (match told {
                Ok(()) => attached.await.map_err(drop),
                Err(_ended) => Err(()),
            }) else {
                // The emitter has just ended, because it had no consumers or because the leader has changed.
                if Instant::now() >= deadline || !member.leads() {
                    return Err(Reason::NotLeader.plain("the leader has changed; retry"));
                }
                tokio::task::yield_now().await;
                continue;
            };
            // The emitter reports only the updates after the attachment.
            let found = find(&leading.member.reader(), open.subscription.as_ref()).unwrap_or(found);
            let subscription = Some(wire::subscription(&found.state, Vec::new())?);
            let opened = v1::ConsumerOpened {
                subscription,
                standby: attached.standby,
                can_extend: true,
                reports_updates: true,
            };
            return Ok((emitter, attached, opened));
        }
    }
}

/// Receives the first message, which opens the consumer.
async fn receive_open(
    requests: &mut Streaming<v1::ConsumeRequest>,
    deadline: Instant,
) -> Result<v1::OpenConsumer, Status> {
    let first = tokio::time::timeout_at(deadline, requests.message());
    match first.await.map_err(|_elapsed| deadline_exceeded())?? {
        Some(v1::ConsumeRequest { message: Some(FromConsumer::Open(open)) }) => {
            wire::check_consumer(&open)?;
            Ok(open)
        }
        _ => Err(Reason::InvalidArgument
            .status("the first message must be `open`", [("field", "open"), ("value", "")])),
    }
}

/// The messages of a consumer.
struct Requests {
    messages: Messages,
    /// Another node forwards the call. If its connection breaks, the consumer itself may still be available.
    is_forwarded: bool,
}

impl Requests {
    /// Returns the order for the emitter after the call has ended with an error.
    fn end(&self, id: ConsumerId, broken: &Status) -> Order {
        if self.is_forwarded || !is_lost(broken) { Order::Detach(id) } else { Order::Lose(id) }
    }
}

/// Whether the connection to the consumer broke. A consumer that ended the call itself is not lost.
fn is_lost(broken: &Status) -> bool {
    broken.code() != Code::Cancelled
}

/// Serves a consumer that is connected to the emitter.
fn serve(
    slot: Share,
    opened: v1::ConsumerOpened,
    sent: DeliveryConverter,
    failed: oneshot::Receiver<Status>,
) -> Pages<v1::ConsumeResponse> {
    let opened = stream::once(async { Ok(wrap(ToConsumer::Opened(opened))) });
    // An invalid request ends the call with its reason, even if no other message is sent.
    let failed = stream::once(failed).filter_map(|failed| async { failed.ok().map(Err) });
    let answers = opened.chain(until_failed(sent.answers(), failed));
    with_repetitions(hold_slot(slot, answers))
}

/// Hashes the keys of erased events, so that a consumer cannot test guesses of them.
static ERASED_KEYS: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Returns the answers, and keeps the slot until they end.
fn hold_slot(
    slot: Share,
    answers: impl Stream<Item = Result<v1::ConsumeResponse, Status>> + Send + 'static,
) -> Pages<v1::ConsumeResponse> {
    answers
        .map(move |answer| {
            let _held = &slot;
            answer
        })
        .boxed()
}

/// Returns the sent messages until they end or a request fails.
fn until_failed(
    sent: impl Stream<Item = Result<v1::ConsumeResponse, Status>> + Send + 'static,
    failed: impl Stream<Item = Result<v1::ConsumeResponse, Status>> + Send + 'static,
) -> impl Stream<Item = Result<v1::ConsumeResponse, Status>> + Send {
    let end = sent.map(Some).chain(stream::once(async { None }));
    let merged = stream::select(end, failed.map(Some));
    let mut ended = false;
    merged
        .take_while(move |next| {
            let goes_on = !ended && next.is_some();
            ended |= next.as_ref().is_some_and(Result::is_err);
            async move { goes_on }
        })
        .filter_map(|next| async { next })
}

/// Sends the consumer's requests to the emitter until the call ends.
async fn send_to_emitter(
    mut requests: Requests,
    emitter: EmitterHandle,
    id: ConsumerId,
    fail: oneshot::Sender<Status>,
) {
    // Nodes before version 0.2.4 send none.
    let mut has_pulses = false;
    let last = loop {
        let next = requests.messages.next();
        let next = match if has_pulses { before_silence(next).await } else { Ok(next.await) } {
            Ok(next) => next,
            Err(silence) => {
                let _ = fail.send(silence);
                break Order::Detach(id);
            }
        };
        let order = match next.transpose() {
            Ok(None) => break Order::Leave(id),
            Err(broken) => break requests.end(id, &broken),
            Ok(Some(request)) => match request.message {
                Some(FromConsumer::Demand(demand)) => Order::Demand(id, demand),
                Some(FromConsumer::Settle(settle)) => Order::Settle(id, settle),
                Some(FromConsumer::Lost(_)) => break Order::Lose(id),
                Some(FromConsumer::Open(_)) => {
                    let _ = fail.send(Reason::InvalidArgument.status(
                        "the consumer is already open; `open` must be sent only once",
                        [("field", "open"), ("value", "")],
                    ));
                    break Order::Detach(id);
                }
                None => {
                    has_pulses = requests.is_forwarded;
                    continue;
                }
            },
        };
        if emitter.tell(order).await.is_err() {
            return;
        }
    };
    let _ = emitter.tell(last).await;
}

pub(super) fn delivery(delivery: &Delivery<BufferedEvent>, event: v1::Event) -> v1::Delivery {
    let key = if *delivery.key == *delivery.event.stream_id() {
        String::new()
    } else if delivery.event.has_lost_data() {
        erased_name(&delivery.key, &ERASED_KEYS)
    } else {
        delivery.key.to_string()
    };
    v1::Delivery {
        event: Some(event),
        id: delivery.id,
        attempt: delivery.attempt,
        replayed: delivery.replayed,
        key,
        epoch: delivery.epoch,
    }
}

/// Replaces a key that may quote erased data. Different keys must stay different, because each has its own epoch.
fn erased_name(key: &str, secret: &RandomState) -> String {
    format!("erased-{:016x}", secret.hash_one(key))
}

/// Returns the messages after the first one, to forward them once the leader has accepted the consumer.
fn forward_requests(
    following: oneshot::Receiver<Messages>,
) -> impl Stream<Item = v1::ConsumeRequest> + Send {
    let requests = stream::once(following).filter_map(|requests| async { requests.ok() });
    requests.flat_map(|requests| {
        let requests = requests.map(|request| match request {
            Ok(request) => Some(request),
            // If the consumer's connection breaks, this stream ends, and with it the call to the leader.
            Err(broken) => is_lost(&broken)
                .then_some(v1::ConsumeRequest { message: Some(FromConsumer::Lost(true)) }),
        });
        requests
            .take_while(|request| std::future::ready(request.is_some()))
            .filter_map(|it| async { it })
    })
}

/// The end of a forwarded consumer after an election. A replaced leader may never end the call.
fn leader_change(member: &Member) -> impl Future<Output = Status> + use<> {
    member.next_term().map(|()| Reason::NotLeader.plain("the leader has changed; retry"))
}

/// Converts an error of the forwarded call. A refusal by the leader keeps its code, message and details, but not the
/// headers. An error without a reason means that the connection to the leader broke.
fn leader_status(status: &Status) -> Status {
    // These two reasons concern a plain connection of this node after a change of the policy, not the consumer.
    if matches!(Reason::of(status), None | Some(Reason::TlsRequired | Reason::CredentialsRequired))
    {
        return Reason::NotLeader
            .plain(format!("the connection to the leader broke: {}", status.message()));
    }
    let details = bytes::Bytes::copy_from_slice(status.details());
    Status::with_details(status.code(), status.message(), details)
}

pub(super) fn wrap(message: ToConsumer) -> v1::ConsumeResponse {
    v1::ConsumeResponse { message: Some(message), definition: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erased_key_gets_a_stable_unguessable_name() {
        let name = erased_name("Lovelace", &ERASED_KEYS);
        assert!(!name.contains("Lovelace"), "{name}");
        assert_eq!(name, erased_name("Lovelace", &ERASED_KEYS));
        assert_ne!(name, erased_name("Hopper", &ERASED_KEYS));
        assert_ne!(name, erased_name("Lovelace", &RandomState::new()));
    }
}

//! `Read`: one consumer of a group. When the leader changes, the node connects the consumer to the new one.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use reckon_api::v1::consume_request::Message as ToStore;
use reckon_api::v1::consume_response::Message as FromStore;
use reckon_api::{Reason, v1};
use reckon_base::{limits, task};
use reckon_kurrentdb_api::groups::consume_request::Content as FromClient;
use reckon_kurrentdb_api::read_response::Content;
use reckon_kurrentdb_api::{self as api, groups};
use reckon_requests::admission::check_serving;
use reckon_requests::answer::Pages;
use reckon_requests::budgeted::hand_over_pages;
use reckon_requests::callers::Caller;
use reckon_requests::decide::Arrival;
use reckon_requests::forward::deadline_exceeded;
use reckon_requests::stall::check_worth_waiting;
use reckon_security::right::Action;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use uuid::Uuid;

use super::group::Group;
use super::name::GroupName;
use crate::Store;
use crate::needs::Needs;
use crate::read::{Event, PageBuilder, Presenter, Upcoming, message};
use crate::refusal::{invalid, missing, shortened, translate_end};

/// The client can receive another page. Until then the consumer takes no deliveries, which would have no share.
type Demand = oneshot::Sender<Result<Vec<api::ReadResponse>, Status>>;

struct Consumer {
    store: Store,
    /// As it was when the consumer connected.
    group: Group,
    open: v1::OpenConsumer,
    presenter: Presenter,
    attachment: Attachment,
    /// Closed when the client has ended the call.
    demands: mpsc::Receiver<Demand>,
    demand: Option<Demand>,
    /// The client has ended its requests.
    has_left: bool,
    has_encrypted_events: bool,
}

/// The connection to one leader. The ids of deliveries are valid only within it.
struct Attachment {
    /// Only sent deliveries are settled, which bounds this channel.
    requests: mpsc::UnboundedSender<Result<v1::ConsumeRequest, Status>>,
    answers: Pages<v1::ConsumeResponse>,
    unsent: Unsent,
    sent: Sent,
}

#[derive(Default)]
struct Unsent(VecDeque<v1::Delivery>);

/// The latest delivery for each id by which the client settles events.
#[derive(Default)]
struct Sent {
    deliveries: HashMap<Uuid, u64>,
    ids: BTreeMap<u64, Uuid>,
}

pub async fn answer(
    store: &Store,
    path: &'static str,
    request: Request<Streaming<groups::ConsumeRequest>>,
) -> Result<Response<Pages<api::ReadResponse>>, Status> {
    let store = &store.for_call(&request);
    let (metadata, extensions, mut requests) = request.into_parts();
    let first = timeout_at(store.step_deadline(), requests.message())
        .await
        .map_err(|_| deadline_exceeded())??;
    let Some(FromClient::Open(given)) = first.and_then(|it| it.content) else {
        return Err(missing("the first message with the group"));
    };
    let name = GroupName::of(given.stream.as_ref(), given.all, &given.group)?;
    let window = u32::try_from(given.buffer_size).ok().filter(|size| *size > 0);
    let window = window.ok_or_else(|| {
        invalid("the buffer size", &given.buffer_size.to_string(), "must be at least 1")
    })?;
    let consumer =
        metadata.get("connection-name").and_then(|it| it.to_str().ok()).unwrap_or("kurrentdb");
    let mut open = v1::OpenConsumer {
        subscription: name.reference(),
        consumer: consumer.chars().take(limits::SUBSCRIPTION_NAME_BYTES_MAX).collect(),
        key_window: window,
        pending_max: window,
        ..v1::OpenConsumer::default()
    };
    let request =
        Request::from_parts(metadata, extensions, name.needs(Action::SubscriptionConsume));
    let consume = |request: Request<Needs>| async move {
        let (group, _) = store.find_group(&name).await?;
        let presenter =
            Presenter::new(store, &request, &group.source()?, group.resolve_links, given.id_form);
        let user = request.extensions().get::<Arc<Caller>>().map_or("", |caller| caller.user());
        open.user = user[..user.floor_char_boundary(limits::SUBSCRIPTION_NAME_BYTES_MAX)]
            .replace(char::is_control, "");
        let attachment = name.explain(Attachment::open(store, &group, &open).await)?;
        let (asking, demands) = mpsc::channel(1);
        let confirmation = message(Content::Confirmation(api::Text { text: name.full_name() }));
        task::spawn(
            Consumer {
                store: store.clone(),
                group,
                open,
                presenter,
                attachment,
                demands,
                demand: None,
                has_left: false,
                has_encrypted_events: false,
            }
            .run(requests),
        );
        let pages = stream::unfold(asking, |asking| async move {
            let (demand, page) = oneshot::channel();
            asking.send(demand).await.ok()?;
            Some((page.await.ok()?, asking))
        });
        Ok(stream::iter([Ok(vec![confirmation])]).chain(pages).boxed())
    };
    Ok(hand_over_pages(store.guard.streamed(path, request, consume).await?.map(translate_end)))
}

impl Consumer {
    /// The call always ends with an error, because the Rust client panics otherwise.
    async fn run(mut self, mut requests: Streaming<groups::ConsumeRequest>) {
        let end = loop {
            if let Err(status) = self.step(&mut requests).await {
                break status;
            }
        };
        // The subscription ignores settlements that arrive after their consumer has stopped to read.
        let Attachment { requests, answers: rest, unsent, .. } = self.attachment;
        drop((requests, unsent));
        let _ = timeout(self.store.admission.request_timeout(), rest.count()).await;
        let demand = if self.demand.is_some() { self.demand } else { self.demands.recv().await };
        let Some(mut demand) = demand else { return };
        if self.has_left {
            // Clients end their requests, and then cancel the call. They would raise a status that arrives in between.
            let _ = timeout(self.store.admission.request_timeout(), demand.closed()).await;
        }
        let _ = demand.send(Err(end));
    }

    async fn step(
        &mut self,
        requests: &mut Streaming<groups::ConsumeRequest>,
    ) -> Result<(), Status> {
        let is_asked = self.demand.is_some();
        let Attachment { answers, unsent, sent, .. } = &mut self.attachment;
        let has_unsent = !unsent.0.is_empty();
        tokio::select! {
            biased;
            demand = self.demands.recv() => {
                self.demand = demand;
                if self.demand.is_none() {
                    self.settle_rest(requests);
                    return Err(self.group.name.dropped("has lost this consumer"));
                }
                Ok(())
            }
            request = requests.message() => match request {
                Ok(Some(request)) => self.settle(request),
                Ok(None) => {
                    self.has_left = true;
                    Err(self.group.name.dropped("was left by this consumer"))
                }
                Err(broken) => {
                    let _ = self.attachment.requests.send(Err(broken.clone()));
                    Err(broken)
                }
            },
            page = unsent.next_page(&mut self.presenter, sent), if is_asked && has_unsent => {
                let page = page?;
                // The next step notices a call that has ended.
                let _ = self.demand.take().map(|demand| demand.send(Ok(page)));
                Ok(())
            }
            answer = answers.next(), if is_asked && !has_unsent => match answer {
                Some(Ok(answer)) => {
                    if let Some(FromStore::Deliveries(it)) = answer.message {
                        self.has_encrypted_events |= it.deliveries.iter().any(is_encrypted);
                        self.attachment.unsent = Unsent(it.deliveries.into());
                    }
                    Ok(())
                }
                Some(Err(status)) => self.attach_again(status).await,
                None => self.attach_again(Reason::NotLeader.plain("the leader has changed")).await,
            },
        }
    }

    /// The store protects a reason with the key of its own event, so it gets none that may quote another encrypted one.
    fn settle(&mut self, mut request: groups::ConsumeRequest) -> Result<(), Status> {
        if let Some(FromClient::Nack(nack)) = &mut request.content
            && (self.presenter.has_encrypted_targets
                || (self.has_encrypted_events && nack.ids.len() > 1))
        {
            reckon_requests::wire::REASON_NOT_KEPT.clone_into(&mut nack.reason);
        }
        self.attachment.settle(request)
    }

    /// Passes on the settlements that had arrived when the call ended.
    fn settle_rest(&mut self, requests: &mut Streaming<groups::ConsumeRequest>) {
        while let Some(Ok(Some(request))) = futures::FutureExt::now_or_never(requests.message()) {
            let _ = self.settle(request);
        }
    }

    async fn attach_again(&mut self, mut refused: Status) -> Result<(), Status> {
        let give_up = Instant::now() + limits::KURRENTDB_REATTACH_TIMEOUT;
        while Reason::of(&refused).is_some_and(Reason::retryable) && Instant::now() < give_up {
            check_serving(self.store.admission.node())?;
            check_worth_waiting(self.store.admission.node())?;
            tokio::time::sleep(limits::KURRENTDB_RETRY_PAUSE).await;
            let (store, group, open) = (&self.store, &self.group, &self.open);
            let attaching = async move {
                // Before the attachment, whose deliveries would count as attempts.
                let request = Request::new(v1::GetSubscriptionRequest {
                    subscription: group.name.reference(),
                });
                check_unchanged(
                    group,
                    store.subscriptions.get(request).await?.subscription.as_ref(),
                )?;
                Attachment::open(store, group, open).await
            };
            match attaching.await {
                Ok(attachment) => {
                    self.attachment = attachment;
                    return Ok(());
                }
                Err(status) => refused = status,
            }
        }
        let is_deleted = Reason::of(&refused) == Some(Reason::SubscriptionNotFound);
        Err(if is_deleted { self.group.name.dropped("was deleted") } else { refused })
    }
}

impl Attachment {
    /// Refuses a consumer that would be on standby.
    async fn open(store: &Store, group: &Group, open: &v1::OpenConsumer) -> Result<Self, Status> {
        let (requests, receiver) = mpsc::unbounded_channel();
        let arrival = Arrival::until(store.step_deadline());
        let receiver = UnboundedReceiverStream::new(receiver).boxed();
        let mut answers = store
            .subscriptions
            .open_consumer(open.clone(), receiver, store.holder.clone(), arrival)
            .await?;
        if let Some(FromStore::Opened(opened)) =
            answers.next().await.transpose()?.and_then(|it| it.message)
        {
            check_unchanged(group, opened.subscription.as_ref())?;
            if opened.standby {
                return Err(group.name.full());
            }
        }
        Ok(Self { requests, answers, unsent: Unsent::default(), sent: Sent::default() })
    }

    /// Ids without a pending delivery are ignored: their events are delivered again.
    fn settle(&mut self, request: groups::ConsumeRequest) -> Result<(), Status> {
        let (given, is_ack) = match request.content {
            Some(FromClient::Ack(given)) => (given, true),
            Some(FromClient::Nack(given)) => (given, false),
            _ => return Err(missing("the ack or nack of a message")),
        };
        let ids = given.ids.iter().filter_map(|id| self.sent.remove(id.to_uuid()?));
        let reason = || shortened(&given.reason).to_owned();
        let mut settle = v1::Settle::default();
        match given.action() {
            _ if is_ack => settle.ack.extend(ids),
            groups::Action::Park => {
                settle.park.extend(ids.map(|id| v1::Park { id, reason: reason() }));
            }
            groups::Action::Skip | groups::Action::Stop => settle.skip.extend(ids),
            groups::Action::Retry | groups::Action::Unknown => {
                settle.retry.extend(ids.map(|id| v1::Retry {
                    id,
                    reason: reason(),
                    ..v1::Retry::default()
                }));
            }
        }
        if settle != v1::Settle::default() {
            // The answers report why the subscription has ended.
            let _ = self
                .requests
                .send(Ok(v1::ConsumeRequest { message: Some(ToStore::Settle(settle)) }));
        }
        Ok(())
    }
}

/// As in KurrentDB, an update drops the consumers of a group.
fn check_unchanged(group: &Group, current: Option<&v1::Subscription>) -> Result<(), Status> {
    if current.and_then(Group::stored_in).as_ref() == Some(group) {
        Ok(())
    } else {
        Err(group.name.dropped("was dropped"))
    }
}

fn is_encrypted(delivery: &v1::Delivery) -> bool {
    delivery.event.as_ref().is_some_and(|event| !event.encryption_key.is_empty())
}

impl Unsent {
    /// Cancel-safe, because the target of a link can wait long for its turn in the budget.
    async fn next_page(
        &mut self,
        presenter: &mut Presenter,
        sent: &mut Sent,
    ) -> Result<Vec<api::ReadResponse>, Status> {
        let mut page = PageBuilder::default();
        while !page.is_full()
            && let Some(delivery) = self.0.front()
        {
            if let Some(event) = delivery.event.clone().map(Event::of_group) {
                if presenter.lacks_target(&event) {
                    if !page.is_empty() {
                        break;
                    }
                    Box::pin(presenter.targets.resolve(self.upcoming())).await?;
                }
                let retries = Some(delivery.attempt.saturating_sub(1));
                sent.insert(presenter.present(&event.fields(), retries, &mut page), delivery.id);
            }
            self.0.pop_front();
        }
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
        Ok(page.finish())
    }

    fn upcoming(&self) -> Upcoming {
        let mut upcoming = Upcoming::default();
        for event in self.0.iter().filter_map(|delivery| delivery.event.as_ref()) {
            upcoming.add(event.position, &event.event_type, &event.data);
        }
        upcoming
    }
}

impl Sent {
    fn insert(&mut self, id: Uuid, delivery: u64) {
        self.remove(id);
        self.deliveries.insert(id, delivery);
        self.ids.insert(delivery, id);
        // A client never settles some of the deliveries that have timed out.
        if self.ids.len() > 2 * limits::KURRENTDB_PENDING_MAX as usize
            && let Some((_, oldest)) = self.ids.pop_first()
        {
            self.deliveries.remove(&oldest);
        }
    }

    fn remove(&mut self, id: Uuid) -> Option<u64> {
        let delivery = self.deliveries.remove(&id)?;
        self.ids.remove(&delivery);
        Some(delivery)
    }
}

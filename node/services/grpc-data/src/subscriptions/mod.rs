//! `reckon.v1.Subscriptions`: subscriptions, their consumers, and follower streams. The other files contain the handlers.

mod ack;
mod consume;
mod converter;
mod cursor;
mod definitions;
mod follow;
mod health;
mod lease;
mod on_leader;
mod parked;
mod pulse;
mod start;
mod waking;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use reckon_base::supervise::supervise;
use reckon_base::task;
use reckon_delivery::emitters::Emitters;
use reckon_delivery::interests::Interests;
use reckon_delivery::monitor;
use reckon_raft::Member;
use reckon_requests::admission::Admission;
use reckon_requests::leading::Router;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::upcast::Upcasts;
use reckon_requests::{leader_handlers, serve};

pub(crate) use self::definitions::{find, start_of};
pub(crate) use self::follow::wait_for_memory;
pub(crate) use self::on_leader::decide;

/// The subscriptions service of one node.
#[derive(Debug, Clone)]
pub struct SubscriptionsService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    upcasts: Upcasts,
    interests: Interests,
    emitters: Arc<OnceLock<Emitters>>,
}

serve!(Subscriptions for SubscriptionsService, data);

leader_handlers! {
    SubscriptionsService, |this, leading, request|;
    create(CreateSubscriptionRequest) -> CreateSubscriptionResponse => this.create_here(leading, request).await;
    update(UpdateSubscriptionRequest) -> UpdateSubscriptionResponse => this.update_here(leading, request).await;
    get(GetSubscriptionRequest) -> GetSubscriptionResponse => this.get_here(leading, request).await;
    list(ListSubscriptionsRequest) -> ListSubscriptionsResponse => this.list_here(leading, request).await;
    delete(DeleteSubscriptionRequest) -> DeleteSubscriptionResponse => this.delete_here(leading, request).await;
    exists(ExistsSubscriptionRequest) -> ExistsSubscriptionResponse => this.exists_here(leading, request).await;
    reset(ResetSubscriptionRequest) -> ResetSubscriptionResponse => this.reset_here(leading, request).await;
    ack(AckRequest) -> AckResponse => this.ack_here(leading, request).await;
    list_parked(ListParkedRequest) -> ListParkedResponse => this.list_parked_here(leading, request).await;
    replay_parked(ReplayParkedRequest) -> ReplayParkedResponse => this.replay_parked_here(leading, request).await;
    discard_parked(DiscardParkedRequest) -> DiscardParkedResponse => this.discard_parked_here(leading, request).await;
    health(SubscriptionHealthRequest) -> SubscriptionHealthResponse => this.health_here(leading, request).await;
}

impl SubscriptionsService {
    /// Creates the service. On the current runtime it starts two tasks: the dispatcher, which notifies waiting follower
    /// streams and subscriptions of new events, and the health monitor of the subscriptions.
    pub fn new(pipeline: &Pipeline, health_interval: Duration) -> Self {
        let admission = &pipeline.admission;
        let service = Self {
            interests: waking::start(admission.node(), admission.metrics().clone()),
            emitters: Arc::default(),
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            upcasts: pipeline.upcasts.clone(),
        };
        task::spawn(service.clone().begin(health_interval));
        service
    }

    /// The registry of the tasks that wait for new events. Links share it, so that a node has one dispatcher.
    pub(super) fn interests(&self) -> Interests {
        self.interests.clone()
    }

    /// Returns the emitters of the member on this node. A process runs at most one member, so they are created only
    /// once.
    pub(crate) fn emitters(&self, member: &Arc<Member>) -> &Emitters {
        self.emitters.get_or_init(|| {
            let node = self.admission.node().clone();
            let metrics = self.admission.metrics().clone();
            Emitters::start(node, Arc::clone(member), self.interests.clone(), metrics)
        })
    }

    /// Starts the health monitor when this node becomes a member. Subscriptions need it even without any requests.
    async fn begin(self, health_interval: Duration) {
        let mut member = self.admission.node().watch_member();
        if let Ok(member) = member.wait_for(Option::is_some).await
            && let Some(member) = member.as_ref()
        {
            let emitters = self.emitters(member).clone();
            let metrics = self.admission.metrics().subscriptions().clone();
            let clock = Arc::clone(&self.admission.node().environment().clock);
            task::spawn(supervise("monitor", self.admission.metrics().clone(), move || {
                monitor::run(emitters.clone(), metrics.clone(), Arc::clone(&clock), health_interval)
            }));
        }
    }
}

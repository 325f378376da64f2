//! `reckon.v1.Subscriptions`: subscriptions, their consumers, and follower streams. This file maps the calls to their
//! implementations in the other files.

mod ack;
mod consume;
mod definitions;
mod follow;
mod health;
mod lease;
mod on_leader;
mod parked;
mod waking;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::supervise::supervise;
use reckon_delivery::emitters::Emitters;
use reckon_delivery::interests::Interests;
use reckon_delivery::monitor;
use reckon_member::raft::Member;
use reckon_requests::admission::Admission;
use reckon_requests::in_flight::InFlight;
use reckon_requests::leading::Router;
use reckon_requests::pipeline::Pipeline;
use reckon_requests::serve;
use reckon_requests::upcast::Upcasts;
use tonic::{Request, Status};

/// The subscriptions service of one node.
#[derive(Debug, Clone)]
pub struct SubscriptionsService {
    admission: Arc<Admission>,
    router: Arc<Router>,
    upcasts: Upcasts,
    interests: Interests,
    followers: InFlight,
    consumers: InFlight,
    emitters: Arc<OnceLock<Emitters>>,
}

serve!(Subscriptions for SubscriptionsService, data);

impl SubscriptionsService {
    /// Creates the service. On the current runtime it starts two tasks: the dispatcher, which notifies waiting follower
    /// streams and subscriptions of new events, and the health monitor of the subscriptions.
    pub fn new(pipeline: &Pipeline, health_interval: Duration) -> Self {
        let admission = &pipeline.admission;
        let service = Self {
            interests: waking::start(admission.node(), admission.metrics().clone()),
            followers: InFlight::new("followers_max", limits::FOLLOWERS_MAX),
            consumers: InFlight::new("node_consumers_max", limits::NODE_CONSUMERS_MAX),
            emitters: Arc::default(),
            admission: pipeline.admission.clone(),
            router: pipeline.router.clone(),
            upcasts: pipeline.upcasts.clone(),
        };
        tokio::spawn(service.clone().begin(health_interval));
        service
    }

    /// The registry of the tasks that wait for new events. Links share it, so that a node has one dispatcher.
    pub(super) fn interests(&self) -> Interests {
        self.interests.clone()
    }

    /// Returns the emitters of the member on this node. A process runs at most one member, so they are created only
    /// once.
    fn emitters(&self, member: &Arc<Member>) -> &Emitters {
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
            tokio::spawn(supervise("monitor", self.admission.metrics().clone(), move || {
                monitor::run(emitters.clone(), metrics.clone(), Arc::clone(&clock), health_interval)
            }));
        }
    }
}

impl SubscriptionsService {
    async fn create(
        &self,
        request: Request<v1::CreateSubscriptionRequest>,
    ) -> Result<v1::CreateSubscriptionResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.create_here(leading, request),
            |mut leader, request| async move { leader.create(request).await },
        )
        .await
    }

    async fn update(
        &self,
        request: Request<v1::UpdateSubscriptionRequest>,
    ) -> Result<v1::UpdateSubscriptionResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.update_here(leading, request),
            |mut leader, request| async move { leader.update(request).await },
        )
        .await
    }

    async fn get(
        &self,
        request: Request<v1::GetSubscriptionRequest>,
    ) -> Result<v1::GetSubscriptionResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.get_here(leading, request),
            |mut leader, request| async move { leader.get(request).await },
        )
        .await
    }

    async fn list(
        &self,
        request: Request<v1::ListSubscriptionsRequest>,
    ) -> Result<v1::ListSubscriptionsResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.list_here(leading, request),
            |mut leader, request| async move { leader.list(request).await },
        )
        .await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteSubscriptionRequest>,
    ) -> Result<v1::DeleteSubscriptionResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.delete_here(leading, request),
            |mut leader, request| async move { leader.delete(request).await },
        )
        .await
    }

    async fn exists(
        &self,
        request: Request<v1::ExistsSubscriptionRequest>,
    ) -> Result<v1::ExistsSubscriptionResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.exists_here(leading, request),
            |mut leader, request| async move { leader.exists(request).await },
        )
        .await
    }

    async fn reset(
        &self,
        request: Request<v1::ResetSubscriptionRequest>,
    ) -> Result<v1::ResetSubscriptionResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.reset_here(leading, request),
            |mut leader, request| async move { leader.reset(request).await },
        )
        .await
    }

    async fn ack(&self, request: Request<v1::AckRequest>) -> Result<v1::AckResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.ack_here(leading, request),
            |mut leader, request| async move { leader.ack(request).await },
        )
        .await
    }

    async fn list_parked(
        &self,
        request: Request<v1::ListParkedRequest>,
    ) -> Result<v1::ListParkedResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.list_parked_here(leading, request),
            |mut leader, request| async move { leader.list_parked(request).await },
        )
        .await
    }

    async fn replay_parked(
        &self,
        request: Request<v1::ReplayParkedRequest>,
    ) -> Result<v1::ReplayParkedResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.replay_parked_here(leading, request),
            |mut leader, request| async move { leader.replay_parked(request).await },
        )
        .await
    }

    async fn discard_parked(
        &self,
        request: Request<v1::DiscardParkedRequest>,
    ) -> Result<v1::DiscardParkedResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.discard_parked_here(leading, request),
            |mut leader, request| async move { leader.discard_parked(request).await },
        )
        .await
    }

    async fn health(
        &self,
        request: Request<v1::SubscriptionHealthRequest>,
    ) -> Result<v1::SubscriptionHealthResponse, Status> {
        self.on_leader(
            request,
            |leading, request| self.health_here(leading, request),
            |mut leader, request| async move { leader.health(request).await },
        )
        .await
    }
}

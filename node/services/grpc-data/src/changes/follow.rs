//! `Changes.Follow`. Like a follower stream, it reads only when the client can receive more.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use reckon_api::v1;
use reckon_base::budget::{Fitted, Holder, Share};
use reckon_base::limits::CHANGES_TICK;
use reckon_base::metrics::FollowerObserved;
use reckon_base::offload::Lane;
use reckon_delivery::interests::Registered;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::Pages;
use reckon_requests::{admission, wire};
use tonic::{Request, Status};

use super::feed::Feed;
use super::{ChangesService, catch_up, checkpoint};
use crate::read_ahead::wait_for_room;
use crate::stall_guard::StallGuard;
use crate::subscriptions::{find, wait_for_memory};

/// An open call.
struct Call {
    node: Node,
    member: Arc<Member>,
    subscription: String,
    subscription_id: u64,
    feed: Box<Feed>,
    registered: Registered,
    is_caught_up: bool,
    holder: Holder,
    last_page: Fitted,
    _slot: Share,
    _observed: FollowerObserved,
}

impl ChangesService {
    pub(super) async fn follow(
        &self,
        request: Request<v1::FollowChangesRequest>,
    ) -> Result<Pages<v1::ChangeBatch>, Status> {
        let holder = self.admission.holder(&request);
        let (deadline, request) = (self.admission.deadline(&request), request.into_inner());
        let slot = self.admission.count_refusal(self.admission.enter_stream(&holder))?;
        let member = self.admission.open_store()?;
        let stalls = StallGuard::admit(&member, None, deadline).await?;
        catch_up(&member, deadline).await?;
        let saved = checkpoint::parse(&request.checkpoint)?;
        let has_converted = saved.is_some_and(|it| it.upcast());
        let upcasts = self
            .upcasts
            .admit(request.upcast || has_converted, request.accept_unconverted, &member, deadline)
            .await?;
        let found = find(&member.reader(), request.subscription.as_ref())?;
        let (reading, state) = (Arc::clone(&member), Arc::clone(&found.state));
        let (_time, copy_id) = (self.admission.node().environment().new_id)().as_u64_pair();
        let opened = admission::read_state(&member, deadline, move |_| {
            Ok(Feed::open(reading, &state, &request, saved, upcasts, copy_id))
        });
        let (feed, first) = opened.await??;
        let call = Call {
            node: self.admission.node().clone(),
            member,
            subscription: found.name,
            subscription_id: found.state.id,
            registered: self.subscriptions.interests().register(feed.selector.interest()),
            feed: Box::new(feed),
            is_caught_up: false,
            holder,
            last_page: Fitted::default(),
            _slot: slot,
            _observed: self.admission.metrics().subscriptions().count_follower(),
        };
        let batches = stream::iter([Ok(first)]).chain(stream::try_unfold(call, Call::next_batch));
        Ok(stalls.guard(Box::pin(batches)))
    }
}

impl Call {
    async fn next_batch(mut self) -> Result<Option<(v1::ChangeBatch, Self)>, Status> {
        if self.is_caught_up && !self.wait_for_news().await? {
            return Ok(Some((v1::ChangeBatch::default(), self)));
        }
        admission::check_serving(&self.node)?;
        if !self.feed.is_in_memory() {
            wait_for_memory(&self.node, &self.member).await?;
        }
        let mut feed = self.feed;
        let room = wait_for_room(&self.node, &self.holder, self.last_page).await?;
        let reading = move || (feed.next_batch(&room), feed);
        let (batch, mut feed) = self.member.offload().run_in(Lane::Scans, reading).await;
        self.last_page = feed.take_fitted().released();
        self.feed = feed;
        // After the read: the store holds no events for a deleted subscription.
        if self
            .member
            .reader()
            .subscription(&self.subscription)
            .is_none_or(|it| it.id != self.subscription_id)
        {
            return Err(wire::subscription_not_found(&self.subscription));
        }
        let batch = batch?;
        self.is_caught_up = batch.caught_up;
        Ok(Some((batch, self)))
    }

    /// Waits for a selected event, at most for one tick. Returns whether the store has changed.
    async fn wait_for_news(&self) -> Result<bool, Status> {
        let mut tick = std::pin::pin!(tokio::time::sleep(CHANGES_TICK));
        loop {
            tokio::select! {
                biased;
                status = admission::interruption(&self.node) => return Err(status),
                () = self.registered.notified() => if self.feed.has_news() { return Ok(true) },
                () = &mut tick => return Ok(self.feed.has_news()),
            }
        }
    }
}

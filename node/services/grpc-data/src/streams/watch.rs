//! `Watch`: notices about changes of streams, subscriptions, snapshots, links and schemas, from a position on, then
//! new ones.
//!
//! Past and new notices come from the same index. The watch reads it from its last position after each
//! notification, so no notice can be lost between the past and the new ones. It reads only when the client can receive more.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use prost::Message as _;
use reckon_api::v1;
use reckon_base::budget::{Fitted, Holder, Room, Share};
use reckon_base::limits;
use reckon_base::offload::Lane;
use reckon_delivery::interests::Registered;
use reckon_engine::engine::{FeatureLevel, NoticePage, NoticeScope};
use reckon_engine::filter::selector::Interest;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::Pages;
use reckon_requests::silence::with_repetitions;
use reckon_requests::{admission, consistency, level, wire};
use tonic::{Request, Status};
use v1::watch_response::Message;

use super::StreamsService;
use crate::read_ahead::wait_for_room;
use crate::stall_guard::StallGuard;

/// An open watch.
struct Watch {
    _slot: Share,
    node: Node,
    member: Arc<Member>,
    holder: Holder,
    registered: Registered,
    scope: NoticeScope,
    features: Vec<i32>,
    page: UnsentNotices,
    /// `CaughtUp` was sent, and no notice since.
    is_caught_up: bool,
}

/// The rest of the last page.
struct UnsentNotices {
    notices: VecDeque<v1::Notice>,
    /// Where the next page begins.
    next: u64,
    /// Whether that page may have notices already.
    has_more: bool,
    fitted: Fitted,
}

impl StreamsService {
    pub(super) async fn watch(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Pages<v1::WatchResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        let holder = self.admission.holder(&request);
        let request = request.into_inner();
        wire::check_features(&request.features)?;
        let slot = self.admission.count_refusal(self.admission.enter_stream(&holder))?;
        let member = self.admission.open_store()?;
        let stalls = StallGuard::admit(&member, request.consistency, deadline).await?;
        consistency::ensure(&member, request.consistency, deadline).await?;
        admission::check_activated(&member)?;
        let features = request.features;
        let is_wanted = |feature: v1::Feature| features.contains(&feature.into());
        let scope = NoticeScope {
            system: request.include_system,
            snapshots: is_wanted(v1::Feature::Snapshots),
            definitions: is_wanted(v1::Feature::Links) || is_wanted(v1::Feature::Schemas),
        };
        if scope.definitions {
            level::require_confirmed(&member, FeatureLevel::DEFINITION_NOTICES, deadline).await?;
        }
        let next = request.from_position.unwrap_or_else(|| member.reader().next_position());
        let watch = Watch {
            _slot: slot,
            node: self.admission.node().clone(),
            member,
            holder,
            registered: self.interests.register(Interest::Notices),
            scope,
            features,
            page: UnsentNotices {
                notices: VecDeque::new(),
                next,
                has_more: true,
                fitted: Fitted::default(),
            },
            is_caught_up: false,
        };
        let header = wrap(Message::Header(v1::WatchHeader { from_position: next }));
        let rest = stream::try_unfold(watch, |mut watch| async move {
            Ok(Some((wrap(watch.next_message().await?), watch)))
        });
        Ok(stalls.guard(with_repetitions(stream::iter([Ok(header)]).chain(rest).boxed())))
    }
}

impl Watch {
    async fn next_message(&mut self) -> Result<Message, Status> {
        loop {
            while let Some(notice) = self.page.notices.pop_front() {
                if self.features.is_empty() || self.features.contains(&notice.feature) {
                    self.is_caught_up = false;
                    return Ok(Message::Notice(notice));
                }
            }
            self.page.notices.shrink_to_fit();
            let last = std::mem::take(&mut self.page.fitted).released();
            if !self.page.has_more {
                if !self.is_caught_up {
                    self.is_caught_up = true;
                    let next_position = self.page.next;
                    return Ok(Message::CaughtUp(v1::CaughtUp {
                        next_position,
                        filter_failures: None,
                    }));
                }
                self.wait_for_news().await?;
            }
            admission::check_serving(&self.node)?;
            let room = wait_for_room(&self.node, &self.holder, last).await?;
            let (reader, from, scope) = (self.member.reader(), self.page.next, self.scope);
            let reading = self.member.offload().run_in(Lane::Reads, move || {
                let page = reader.notices(from, scope, room.events_max);
                page.map(|page| UnsentNotices::within(&page, from, &room))
            });
            self.page = reading.await.map_err(wire::read_failed)?;
        }
    }

    async fn wait_for_news(&self) -> Result<(), Status> {
        tokio::select! {
            biased;
            status = admission::interruption(&self.node) => return Err(status),
            () = self.registered.notified() => {}
        }
        // A store under load creates thousands of streams per second. The pause allows many to be read together.
        tokio::time::sleep(limits::WATCH_PAUSE).await;
        Ok(())
    }
}

impl UnsentNotices {
    /// The first notices of the page that was read from this position, as far as the room permits.
    fn within(page: &NoticePage, from: u64, room: &Room) -> Self {
        let mut notices: Vec<_> = page.notices.iter().map(wire::notice).collect();
        let (count, fitted) = room.fit(notices.iter().map(|it| it.encoded_len() + size_of_val(it)));
        let next = if count == notices.len() {
            page.next.max(from)
        } else {
            // Two notices can have the same position, and stay together.
            notices[..count].last().map_or(from, |last| last.position + 1)
        };
        notices.retain(|notice| notice.position < next);
        notices.shrink_to_fit();
        let has_more = page.more || count < page.notices.len();
        Self { notices: notices.into(), next, has_more, fitted }
    }
}

fn wrap(message: Message) -> v1::WatchResponse {
    v1::WatchResponse { message: Some(message) }
}

//! `Watch`: notices about changes of streams, subscriptions, snapshots, links and schemas, from a position on, then
//! new ones.
//!
//! Past and new notices come from the same index. The watch reads it from its last position each time that more
//! commands are applied, so no notice can be lost between the past and the new ones.

use std::sync::Arc;

use reckon_api::v1;
use reckon_base::{limits, task};
use reckon_engine::engine::{FeatureLevel, NoticeScope};
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::answer::{Answer, Pages, Unread};
use reckon_requests::silence::with_repetitions;
use reckon_requests::{admission, consistency, level, wire};
use tokio::sync::OwnedSemaphorePermit;
use tonic::{Request, Status};
use v1::watch_response::Message;

use super::StreamsService;
use crate::stall_guard::StallGuard;

/// An open watch.
struct Watch {
    _slot: OwnedSemaphorePermit,
    node: Node,
    member: Arc<Member>,
    scope: NoticeScope,
    features: Vec<i32>,
    /// All notices below this position have been sent.
    next: u64,
}

/// Why a watch ends.
enum End {
    Unread(Unread),
    Failed(Status),
}

impl StreamsService {
    pub(super) async fn watch(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Pages<v1::WatchResponse>, Status> {
        let deadline = self.admission.deadline(&request);
        let request = request.into_inner();
        wire::check_features(&request.features)?;
        let slot = self.watches.enter()?;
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
            scope,
            features,
            next,
        };
        let (answer, pages) = Answer::new(limits::WATCH_MESSAGES_AHEAD_MAX);
        task::spawn(async move {
            match watch.run(&answer).await {
                End::Unread(unread) => answer.fail_unread(unread),
                End::Failed(status) => answer.fail(status),
            }
        });
        Ok(stalls.guard(with_repetitions(pages)))
    }
}

impl Watch {
    async fn run(mut self, answer: &Answer<v1::WatchResponse>) -> End {
        let header = v1::WatchHeader { from_position: self.next };
        if let Err(unread) = answer.send(wrap(Message::Header(header))).await {
            return End::Unread(unread);
        }
        let mut applied = self.member.applied();
        // `CaughtUp` is sent when the end is reached for the first time, and again after further notices.
        let mut caught_up = false;
        loop {
            if let Err(end) = self.catch_up(answer, &mut caught_up).await {
                return end;
            }
            let more = applied.wait_for(|now| now.next_position > self.next);
            tokio::select! {
                biased;
                () = answer.closed() => return End::Unread(Unread),
                status = admission::interruption(&self.node) => return End::Failed(status),
                more = more => if more.is_err() {
                    return End::Failed(admission::stopping_status());
                },
            }
            // A store under load applies thousands of log entries per second. The pause allows many to be read
            // together.
            tokio::time::sleep(limits::WATCH_PAUSE).await;
        }
    }

    /// Sends all existing notices from the current position on.
    async fn catch_up(
        &mut self,
        answer: &Answer<v1::WatchResponse>,
        caught_up: &mut bool,
    ) -> Result<(), End> {
        loop {
            admission::check_serving(&self.node).map_err(End::Failed)?;
            let (reader, from, scope) = (self.member.reader(), self.next, self.scope);
            let page = self
                .member
                .offload()
                .run(move || reader.notices(from, scope, limits::NOTICES_PAGE_MAX));
            let page = page.await.map_err(|error| End::Failed(wire::read_failed(error)))?;
            self.next = self.next.max(page.next);
            let wanted = |notice: &v1::Notice| {
                self.features.is_empty() || self.features.contains(&notice.feature)
            };
            for notice in page.notices.iter().map(wire::notice).filter(wanted) {
                *caught_up = false;
                answer.send(wrap(Message::Notice(notice))).await.map_err(End::Unread)?;
            }
            if !page.more {
                break;
            }
        }
        if !*caught_up {
            *caught_up = true;
            let message =
                Message::CaughtUp(v1::CaughtUp { next_position: self.next, filter_failures: None });
            answer.send(wrap(message)).await.map_err(End::Unread)?;
        }
        Ok(())
    }
}

fn wrap(message: Message) -> v1::WatchResponse {
    v1::WatchResponse { message: Some(message) }
}

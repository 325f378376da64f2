//! Refuses and ends follower streams, watches and consumers on a member that cannot advance.

use std::sync::Arc;
use std::task::Poll;

use futures::{FutureExt as _, StreamExt as _, stream};
use reckon_api::v1;
use reckon_raft::Member;
use reckon_raft::advance::Stall;
use reckon_requests::answer::Pages;
use reckon_requests::{deadline, stall};
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// Guards one stream without an end.
#[derive(Debug)]
pub struct StallGuard {
    member: Arc<Member>,
    /// The stream needs no leader, so it stays open while no other member has newer events.
    is_stale: bool,
}

impl StallGuard {
    /// Refuses a new stream, unless the stall ends as soon as an election would.
    pub async fn admit(
        member: &Arc<Member>,
        consistency: Option<v1::Consistency>,
        deadline: Instant,
    ) -> Result<Self, Status> {
        use v1::consistency::Kind;
        let kind = consistency.and_then(|it| it.kind);
        let is_stale = matches!(kind, Some(Kind::Stale(_) | Kind::AtLeastPosition(_)));
        let guard = Self { member: Arc::clone(member), is_stale };
        let mut stalls = member.advance().watch();
        let give_up = deadline::of_leader_wait(deadline);
        loop {
            let found = stalls.borrow_and_update().filter(|found| guard.is_affected(*found));
            let Some(found) = found else { return Ok(guard) };
            if found.others_serve || timeout_at(give_up, stalls.changed()).await.is_err() {
                return Err(stall::refusal(found));
            }
        }
    }

    /// Ends the answers with a refusal when the member stalls.
    pub fn guard<T: Send + 'static>(self, answers: Pages<T>) -> Pages<T> {
        end_with(answers, async move {
            stall::refusal(self.member.advance().wait_for_stall(|it| self.is_affected(it)).await)
        })
    }

    fn is_affected(&self, stall: Stall) -> bool {
        #[cfg(feature = "planted-bugs")]
        if reckon_base::planted::has(reckon_base::planted::Planted::StreamsStayOpen) {
            return false;
        }
        stall.others_serve || !self.is_stale
    }
}

/// Returns the answers until `end` has a status, and then this status.
pub fn end_with<T: Send + 'static>(
    answers: Pages<T>,
    end: impl Future<Output = Status> + Send + 'static,
) -> Pages<T> {
    let mut open = Some((answers, end.boxed()));
    Box::pin(stream::poll_fn(move |context| {
        let Some((answers, end)) = &mut open else { return Poll::Ready(None) };
        let Poll::Ready(status) = end.poll_unpin(context) else {
            return answers.poll_next_unpin(context);
        };
        open = None;
        Poll::Ready(Some(Err(status)))
    }))
}

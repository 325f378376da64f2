//! Begins the next page of a reader: while the last one is sent, or when the budget has room for it.

use std::sync::Arc;

use reckon_base::budget::{Fitted, Holder, Room};
use reckon_base::offload::Lane;
use reckon_engine::engine::StateReader;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_requests::admission;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// A page that is being read. Dropping it cancels the read, unless that has begun.
#[derive(Debug)]
pub struct ReadAhead<T>(AbortOnDropHandle<T>);

impl<T: Send + 'static> ReadAhead<T> {
    pub fn start(
        member: &Arc<Member>,
        lane: Lane,
        read: impl FnOnce(&StateReader) -> T + Send + 'static,
    ) -> Self {
        let member = Arc::clone(member);
        Self(AbortOnDropHandle::new(tokio::spawn(async move {
            let reader = member.reader();
            member.offload().run_in(lane, move || read(&reader)).await
        })))
    }

    pub async fn finish(self) -> T {
        match self.0.await {
            Ok(page) => page,
            Err(ended) if ended.is_panic() => std::panic::resume_unwind(ended.into_panic()),
            // The runtime is being dropped, and the reader with it.
            Err(_never_read) => std::future::pending().await,
        }
    }
}

/// Whether the page after this one should be read ahead.
pub fn is_worth_it(member: &Member, last: &Fitted) -> bool {
    last.is_spacious() && member.intake().memory().pressure().reads_ahead()
}

/// Like [`Holder::room_after`], until the node stops.
pub async fn wait_for_room(node: &Node, holder: &Holder, last: Fitted) -> Result<Room, Status> {
    tokio::select! {
        biased;
        room = holder.room_after(last) => Ok(room),
        () = node.wait_for_drain() => Err(admission::stopping_status()),
    }
}

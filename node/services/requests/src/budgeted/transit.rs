//! The bytes of one answer that HTTP/2 has not written yet. It accepts 400 KiB for each call with a large window, also while
//! the connection is blocked, and tonic has no setting for that.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::task::AtomicWaker;
use reckon_base::budget::{Budget, Part, Share};
use reckon_base::limits;

#[derive(Debug)]
pub(super) struct Transit {
    budget: Budget,
    /// The bytes that may still pass without being observed. Most calls never send more.
    unobserved_bytes: usize,
    unwritten: Option<Arc<Unwritten>>,
}

#[derive(Debug, Default)]
struct Unwritten {
    bytes: AtomicUsize,
    waker: AtomicWaker,
}

/// Lives until HTTP/2 has written it.
struct Piece {
    bytes: Bytes,
    of_call: Arc<Unwritten>,
    _share: Option<Share>,
}

impl Transit {
    pub const fn new(budget: Budget) -> Self {
        Self { budget, unobserved_bytes: limits::READ_SHARE_BYTES, unwritten: None }
    }

    /// Ready if HTTP/2 has little of this call, or the budget has room for more.
    pub fn poll_room(&self, context: &Context<'_>) -> Poll<()> {
        let Some(unwritten) = self.unwritten.as_ref().filter(|it| it.is_much()) else {
            return Poll::Ready(());
        };
        if self.budget.has_room(Part::Ahead, limits::ANSWER_PIECE_BYTES) {
            return Poll::Ready(());
        }
        unwritten.waker.register(context.waker());
        if unwritten.is_much() { Poll::Pending } else { Poll::Ready(()) }
    }

    /// Returns the same bytes, which count until they are dropped.
    pub fn count(&mut self, bytes: Bytes) -> Bytes {
        if let Some(left) = self.unobserved_bytes.checked_sub(bytes.len()) {
            self.unobserved_bytes = left;
            return bytes;
        }
        let of_call = Arc::clone(self.unwritten.get_or_insert_default());
        let share = of_call.is_much().then(|| self.budget.charge(Part::Ahead, bytes.len()));
        of_call.bytes.fetch_add(bytes.len(), Ordering::AcqRel);
        Bytes::from_owner(Piece { bytes, of_call, _share: share })
    }
}

impl Unwritten {
    fn is_much(&self) -> bool {
        self.bytes.load(Ordering::Acquire) > limits::SMALL_PAGE_BYTES_MAX
    }
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.of_call.bytes.fetch_sub(self.bytes.len(), Ordering::AcqRel);
        self.of_call.waker.wake();
    }
}

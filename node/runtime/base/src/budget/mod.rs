//! The bytes that a node spends on its clients. Each open read, page, answer and large request holds a [`Share`] of them.
//!
//! While the budget is short, pages are small, and nothing is read ahead. A reader of a large event waits for its turn, and
//! calls whose clients do not read are ended, which frees their shares. [`Holder`] applies these rules to one call.

mod holder;
mod ledger;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Weak};
use std::time::Duration;

pub use holder::{Fitted, Holder, Room};
use ledger::Ledger;
pub use ledger::Part;
use ledger::Place;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

use crate::limits;

/// The budget of one node. Clones share it.
#[derive(Debug, Clone)]
pub struct Budget(Arc<Mutex<Accounts>>);

/// Bytes of the budget. Dropping the share gives them back.
#[derive(Debug)]
#[must_use]
pub struct Share {
    budget: Budget,
    id: u64,
    part: Part,
    bytes: usize,
}

/// The answer of a call, which holds shares until its client has received it.
pub trait Call: Debug + Send + Sync {
    /// Whether the client has received a large message.
    fn has_received_much(&self) -> bool;

    /// Ends the call if its client has received nothing for so long.
    fn end_if_stalled(&self, patience: Duration);
}

type Waiter = (oneshot::Sender<()>, Option<Weak<dyn Call>>);

#[derive(Debug)]
struct Accounts {
    ledger: Ledger<Waiter>,
    last_id: u64,
    /// By the ids of their shares.
    calls: BTreeMap<u64, (Part, Weak<dyn Call>)>,
    examined_at: Option<Instant>,
    /// The bytes that were read or received since `much_used` was last notified.
    turnover: usize,
    much_used: Arc<Notify>,
}

impl Budget {
    pub fn new(bytes: u64) -> Self {
        let ledger = Ledger::new(usize::try_from(bytes).unwrap_or(usize::MAX));
        let accounts = Accounts {
            ledger,
            last_id: 0,
            calls: BTreeMap::new(),
            examined_at: None,
            turnover: 0,
            much_used: Arc::default(),
        };
        Self(Arc::new(Mutex::new(accounts)))
    }

    pub fn capacity(&self, part: Part) -> usize {
        self.0.lock().ledger.capacity(part)
    }

    pub fn used_bytes(&self) -> usize {
        self.0.lock().ledger.used_in_total()
    }

    pub fn used_by(&self, part: Part) -> usize {
        self.0.lock().ledger.used(part)
    }

    pub fn has_room(&self, part: Part, bytes: usize) -> bool {
        self.0.lock().ledger.has_room(part, bytes)
    }

    pub fn try_take(&self, part: Part, bytes: usize) -> Option<Share> {
        self.take_if(part, bytes, None, |ledger| ledger.has_room(part, bytes))
    }

    /// Counts bytes that are in use already, also beyond the capacity of their part.
    pub fn charge(&self, part: Part, bytes: usize) -> Share {
        self.take_if(part, bytes, None, |_| true).expect("the condition holds")
    }

    /// Counts bytes that were read, and take no share.
    pub fn count_turnover(&self, bytes: usize) {
        self.0.lock().count_turnover(bytes);
    }

    /// Returns after clients have used many bytes. The allocator keeps freed memory for seconds, which no share covers.
    pub async fn wait_for_turnover(&self) {
        let much_used = Arc::clone(&self.0.lock().much_used);
        much_used.notified().await;
    }

    fn take_if(
        &self,
        part: Part,
        bytes: usize,
        call: Option<&Weak<dyn Call>>,
        condition: impl FnOnce(&Ledger<Waiter>) -> bool,
    ) -> Option<Share> {
        let mut accounts = self.0.lock();
        if !matches!(part, Part::Streams | Part::Reads) {
            accounts.count_turnover(bytes);
        }
        if !condition(&accounts.ledger) {
            return None;
        }
        accounts.ledger.take(part, bytes);
        accounts.last_id += 1;
        let id = accounts.last_id;
        accounts.calls.extend(call.map(|call| (id, (part, Weak::clone(call)))));
        Some(Share { budget: self.clone(), id, part, bytes })
    }

    async fn wait_in_line(
        &self,
        bytes: usize,
        place: Place,
        call: Option<Weak<dyn Call>>,
    ) -> Share {
        let (serve, mut served) = oneshot::channel();
        let share = {
            let mut accounts = self.0.lock();
            accounts.last_id += 1;
            let id = accounts.last_id;
            accounts.ledger.join(place, id, bytes, (serve, call));
            accounts.serve_line();
            Share { budget: self.clone(), id, part: Part::Pages, bytes }
        };
        while timeout(limits::STALL_SEARCH_INTERVAL, &mut served).await.is_err() {
            self.end_stalled_calls();
        }
        share
    }

    /// Call this when a part is full. The holders of [`Part::Ahead`] always get more time, because a page of many events takes a slow client longer.
    pub fn end_stalled_calls(&self) {
        let calls: Vec<_> = {
            let mut accounts = self.0.lock();
            let is_recent = |at: Instant| at.elapsed() < limits::STALL_SEARCH_INTERVAL;
            if accounts.examined_at.is_some_and(is_recent) {
                return;
            }
            accounts.examined_at = Some(Instant::now());
            let has_line = accounts.ledger.has_line();
            let with_patience = |(part, call): &(Part, Weak<dyn Call>)| match part {
                Part::Pages if has_line => (Weak::clone(call), limits::STALL_BESIDE_LINE_MAX),
                _ => (Weak::clone(call), limits::READ_STALL_MAX),
            };
            accounts.calls.values().map(with_patience).collect()
        };
        // Without the lock, because an ended call drops its shares.
        for (call, patience) in calls {
            if let Some(call) = call.upgrade() {
                call.end_if_stalled(patience);
            }
        }
    }
}

impl Accounts {
    fn count_turnover(&mut self, bytes: usize) {
        self.turnover = self.turnover.saturating_add(bytes);
        if self.turnover >= self.ledger.capacity(Part::Ahead).max(limits::TURNOVER_BYTES_MIN) {
            self.turnover = 0;
            self.much_used.notify_one();
        }
    }

    fn serve_line(&mut self) {
        while let Some((id, (serve, call))) = self.ledger.serve_next() {
            self.calls.extend(call.map(|call| (id, (Part::Pages, call))));
            // A waiter that has given up drops its share next.
            let _ = serve.send(());
        }
    }
}

impl Share {
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size, also beyond the capacity of its part. Not for pages.
    pub fn resize(&mut self, bytes: usize) {
        self.resize_if(bytes, |_| true);
    }

    /// Like [`Self::resize`], and returns whether the part had room for it. A share that is alone always has.
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        let part = self.part;
        let shrinks = bytes <= self.bytes;
        self.resize_if(bytes, |others| shrinks || others.has_room(part, bytes))
    }

    fn resize_if(&mut self, bytes: usize, condition: impl FnOnce(&Ledger<Waiter>) -> bool) -> bool {
        if bytes != self.bytes {
            let ledger = &mut self.budget.0.lock().ledger;
            ledger.give_back(self.part, self.bytes);
            if condition(ledger) {
                self.bytes = bytes;
            }
            ledger.take(self.part, self.bytes);
        }
        bytes == self.bytes
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut accounts = self.budget.0.lock();
        let is_page = matches!(self.part, Part::Ahead | Part::Pages);
        if !(is_page && accounts.ledger.leave(self.id)) {
            accounts.ledger.give_back(self.part, self.bytes);
        }
        accounts.calls.remove(&self.id);
        if is_page {
            accounts.serve_line();
        }
    }
}

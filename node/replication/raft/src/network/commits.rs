//! The commits that a leader announces to its followers.
//!
//! openraft announces each commit in a request of its own, which doubles the messages of a group. While entries follow
//! each other closely, that request is held back, and the next entries replace it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{Stream, StreamExt as _};
use openraft::raft::AppendEntriesRequest;
use reckon_base::limits;
use reckon_log::types::TypeConfig;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

type Request = AppendEntriesRequest<TypeConfig>;

/// The commit indexes that other members know or wait for.
#[derive(Debug, Default)]
pub struct Commits {
    announced: AtomicU64,
    /// The last read index of each member.
    readers: watch::Sender<BTreeMap<u64, u64>>,
}

impl Commits {
    /// The highest commit index that this member has sent. A follower may apply it before the leader's log knows it.
    pub fn announced(&self) -> u64 {
        self.announced.load(Ordering::SeqCst)
    }

    /// Must be called before the request is sent.
    pub(super) fn announce(&self, request: &Request) {
        self.announced.fetch_max(commit_index(request), Ordering::SeqCst);
    }

    /// Records the read index of a member. The member then receives this commit and the next one without a delay.
    pub fn record_reader(&self, member: u64, index: u64) {
        self.readers.send_if_modified(|readers| readers.insert(member, index) != Some(index));
    }
}

/// The requests for one follower, without those that a later one replaces.
pub(super) struct Outgoing<S> {
    input: futures::stream::Fuse<S>,
    commits: Arc<Commits>,
    follower: u64,
    sent_commit: u64,
    /// When the last commit had to be sent.
    due: Option<Instant>,
    /// Whether entries have followed the last commit before it was due.
    is_busy: bool,
}

impl<S: Stream<Item = Request> + Unpin> Outgoing<S> {
    pub fn new(input: S, commits: Arc<Commits>, follower: u64) -> Self {
        Self { input: input.fuse(), commits, follower, sent_commit: 0, due: None, is_busy: false }
    }

    pub async fn next(&mut self) -> Option<Request> {
        let mut request = self.input.next().await?;
        if request.entries.is_empty() {
            let due = *self.due.insert(Instant::now() + limits::COMMIT_DELAY_MAX);
            while self.is_busy
                && request.entries.is_empty()
                && let Some(next) = self.next_before(due).await
            {
                request = next;
            }
        }
        if !request.entries.is_empty()
            && let Some(due) = self.due.take()
        {
            self.is_busy = Instant::now() < due;
        }
        self.sent_commit = commit_index(&request);
        self.commits.announce(&request);
        Some(request)
    }

    /// The next request, unless the follower needs the commit earlier.
    async fn next_before(&mut self, due: Instant) -> Option<Request> {
        let (follower, sent) = (self.follower, self.sent_commit);
        let mut readers = self.commits.readers.subscribe();
        tokio::select! {
            biased;
            next = self.input.next() => next,
            _ = readers.wait_for(|readers| readers.get(&follower) >= Some(&sent)) => None,
            () = sleep_until(due) => None,
        }
    }
}

fn commit_index(request: &Request) -> u64 {
    request.leader_commit.map_or(0, |committed| committed.index)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;
    use futures::channel::mpsc::{UnboundedReceiver, unbounded};
    use reckon_engine::storage::LogPosition;
    use reckon_log::types::{Entry, Payload, Vote};

    use super::*;
    use crate::snapshot::log_id;

    const FOLLOWER: u64 = 2;

    /// A leader whose first commit was followed by an entry at once, and a function that sends a commit with entries.
    fn busy_leader() -> (Outgoing<UnboundedReceiver<Request>>, impl Fn(u64, u64)) {
        let (requests, input) = unbounded();
        let send = move |commit: u64, entries: u64| {
            let at = |index| log_id(LogPosition { term: 1, index });
            let entry = |number| Entry { log_id: at(commit + number), payload: Payload::Blank };
            let (vote, last) = (Vote::new_committed(1, 1), Some(at(commit)));
            let entries = (1..=entries).map(entry).collect();
            let request = Request { vote, prev_log_id: last, leader_commit: last, entries };
            requests.unbounded_send(request).unwrap();
        };
        let mut outgoing = Outgoing::new(input, Arc::default(), FOLLOWER);
        for entries in [0, 1] {
            send(1, entries);
            assert!(outgoing.next().now_or_never().is_some(), "an idle leader holds nothing back");
        }
        (outgoing, send)
    }

    #[tokio::test(start_paused = true)]
    async fn held_commit_leaves_with_entries_or_later() {
        let (mut outgoing, send) = busy_leader();
        send(2, 0);
        send(2, 1);
        assert_eq!(outgoing.next().await.unwrap().entries.len(), 1);
        send(3, 0);
        assert_eq!(commit_index(&outgoing.next().await.unwrap()), 3);
        assert_eq!(outgoing.commits.announced(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn read_of_follower_releases_its_commit() {
        let (mut outgoing, send) = busy_leader();
        let commits = Arc::clone(&outgoing.commits);
        send(2, 0);
        let mut next = pin!(outgoing.next());
        commits.record_reader(FOLLOWER + 1, 2);
        assert!(futures::poll!(&mut next).is_pending());
        commits.record_reader(FOLLOWER, 2);
        assert!(futures::poll!(&mut next).is_ready());
    }
}

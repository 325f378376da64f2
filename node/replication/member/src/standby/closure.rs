//! The source's part of a promotion: its leader finds the promotion at the location, and closes the store. The
//! continuous backup then uploads the closed state.
//!
//! In a planned switch the standby waits for that upload. So the leader first uploads an ordinary seal as a rehearsal,
//! and serves until that succeeds.
//!
//! There is no lease. But after its start and after a pause, each node polls once before it serves, so a source that
//! returns accepts no append.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use reckon_backup::{BackupError, Folder, Replacement, Stage};
use reckon_base::limits;
use reckon_engine::engine::{Command, FeatureLevel};
use reckon_engine::storage::blocking;
use reckon_raft::proposer::ProposeError;
use reckon_raft::{Member, checkpointer};
use tokio::time::{Instant, sleep, timeout};

use super::task::note_error;
use crate::node::Node;

impl Node {
    /// Whether the store of this node is closed, because a standby has replaced it.
    pub fn is_replaced(&self) -> bool {
        self.shared.member.borrow().as_ref().is_some_and(|member| member.is_replaced())
    }

    /// The cluster id of the store that replaces this one, once this node has read it from the location.
    pub fn successor(&self) -> Option<String> {
        self.shared.standby.successor.lock().clone()
    }

    /// Whether the process has stood still for so long that a standby may have been promoted meanwhile.
    pub(crate) fn was_paused(&self) -> bool {
        self.shared
            .awake_at
            .lock()
            .is_some_and(|at| at.elapsed() > limits::PROMOTION_POLL_INTERVAL_MAX)
    }

    pub async fn wait_until_replaced(&self) {
        if let Some(mut replaced) = self.member().map(|member| member.watch_replaced())
            && replaced.wait_for(|is_replaced| *is_replaced).await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }
}

/// Never returns.
pub(super) async fn run(node: Node, url: String) {
    loop {
        // The answer to a poll from before a pause would be outdated.
        tokio::select! {
            biased;
            () = wait_for_pause(&node) => node.shared.may_be_replaced.store(true, Ordering::SeqCst),
            never = Watcher::new(&node, &url).poll_regularly() => match never {},
        }
    }
}

async fn wait_for_pause(node: &Node) {
    loop {
        *node.shared.awake_at.lock() = Some(Instant::now());
        sleep(limits::INCREMENT_LOOK_INTERVAL).await;
        if node.was_paused() {
            return;
        }
    }
}

/// Polls the location of one node for a promotion.
#[derive(Debug)]
struct Watcher<'a> {
    node: &'a Node,
    url: &'a str,
    folder: Option<Folder>,
    found: Option<Found>,
}

/// A promotion that the store has not executed yet.
#[derive(Debug)]
struct Found {
    replacement: Replacement,
    since: Instant,
    /// The seal whose upload shows that the last one will succeed too, with the term of its leader.
    rehearsal: Option<(u64, Option<u64>)>,
}

impl Found {
    /// Whether the store is about to close. Otherwise its uploads fail, and no successor serves.
    fn is_urgent(&self) -> bool {
        self.replacement.promotion.stage > Stage::Planned
            || self.since.elapsed() < limits::PROMOTION_REHEARSAL_WAIT
    }
}

impl<'a> Watcher<'a> {
    const fn new(node: &'a Node, url: &'a str) -> Self {
        Self { node, url, folder: None, found: None }
    }

    async fn poll_regularly(mut self) -> Infallible {
        let node = self.node;
        let interval = node.options().member.checkpointer.backup_interval.unwrap_or_default();
        let interval = interval.min(limits::PROMOTION_POLL_INTERVAL_MAX);
        let mut poll_at = Instant::now();
        let mut logged = None;
        loop {
            if let Some(member) = self.member_to_poll_for().filter(|_| Instant::now() >= poll_at) {
                let began = Instant::now();
                let error = self.poll(&member).await.err();
                note_error(
                    &mut logged,
                    error,
                    "the store would not notice the promotion of a standby",
                );
                poll_at = began
                    + if self.is_urgent() { limits::INCREMENT_RETRY_DELAY_MIN } else { interval };
            }
            sleep(limits::INCREMENT_LOOK_INTERVAL).await;
        }
    }

    fn member_to_poll_for(&mut self) -> Option<Arc<Member>> {
        let shared = &self.node.shared;
        let member = self.node.member();
        if member.as_ref().is_none_or(|it| it.is_replaced()) {
            self.found = None;
            shared.may_be_replaced.store(false, Ordering::SeqCst);
            return member.filter(|_| self.node.successor().is_none());
        }
        let member =
            member.filter(|it| it.leads() || shared.may_be_replaced.load(Ordering::SeqCst));
        if member.is_none() {
            // It would be outdated after a take-over.
            *shared.standby.successor.lock() = None;
        }
        member
    }

    fn is_urgent(&self) -> bool {
        self.found.as_ref().is_some_and(Found::is_urgent)
    }

    async fn poll(&mut self, member: &Member) -> Result<(), String> {
        let may_be_replaced = &self.node.shared.may_be_replaced;
        let was_urgent = self.is_urgent();
        // A take-over may open the store during the read, and must not be undone with its result.
        let was_open = !member.is_replaced();
        let read = {
            let mut reading = pin!(self.read(member));
            if let Ok(read) = timeout(limits::PROMOTION_FIRST_POLL_TIMEOUT, &mut reading).await {
                read
            } else {
                may_be_replaced.fetch_and(was_urgent, Ordering::SeqCst);
                reading.await
            }
        };
        let noted = read.map(|replacement| self.note(replacement));
        may_be_replaced.fetch_and(self.is_urgent(), Ordering::SeqCst);
        noted.map_err(|it| it.to_string())?;
        if was_open && member.leads() {
            self.close_if_due(member).await.map_err(|it| it.to_string())?;
        }
        Ok(())
    }

    async fn read(&mut self, member: &Member) -> Result<Option<Replacement>, BackupError> {
        if blocking::read(member.engine()).level() < FeatureLevel::INCREMENTS {
            return Ok(None);
        }
        let folder = if let Some(folder) = &self.folder {
            folder
        } else {
            let node = self.node.clone();
            let url = self.url.to_owned();
            let repository = member.offload().run(move || node.open_location(&url)).await?;
            self.folder.insert(repository.folder(&member.identity().cluster_id))
        };
        folder.replacement().await
    }

    fn note(&mut self, replacement: Option<Replacement>) {
        *self.node.shared.standby.successor.lock() =
            replacement.as_ref().map(|it| it.promotion.cluster_id.clone());
        if self.found.as_ref().map(|it| &it.replacement) != replacement.as_ref() {
            self.found = replacement.map(|replacement| Found {
                replacement,
                since: Instant::now(),
                rehearsal: None,
            });
        }
    }

    async fn close_if_due(&mut self, member: &Member) -> Result<(), ProposeError> {
        let Some(found) = &mut self.found else { return Ok(()) };
        let Replacement { generation, promotion } = found.replacement.clone();
        let successor = promotion.cluster_id;
        if promotion.stage == Stage::Planned {
            let term = member.leading_term();
            let Some((seal, _)) = found.rehearsal.filter(|it| it.1 == term) else {
                tracing::info!(
                    successor,
                    "a standby waits: the store closes once an upload succeeds"
                );
                found.rehearsal = Some((seal_anew(member).await?, term));
                return Ok(());
            };
            let uploads = self.node.continuous_backup().borrow().clone();
            if !uploads.is_some_and(|it| it.seal >= seal && it.error.is_empty()) {
                return Ok(());
            }
        }
        member.proposer().propose_regardless(Command::Close { generation }.encode()).await?;
        tracing::warn!(
            successor,
            "a standby replaces this store, which is closed; `reckon backup take-over` would open it again"
        );
        checkpointer::seal(member.proposer()).await.map(drop)
    }
}

/// Returns a new seal. An idle store needs a command for that, so this proposes one without an effect.
async fn seal_anew(member: &Member) -> Result<u64, ProposeError> {
    let reached = Command::RaiseLevel(FeatureLevel::INCREMENTS);
    member.proposer().propose_regardless(reached.encode()).await?;
    checkpointer::seal(member.proposer()).await
}

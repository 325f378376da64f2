//! The proposer: collects commands into groups and keeps several groups in flight.
//!
//! A group is encoded and checksummed once; the same bytes go to disk, to peers and to apply. The proposer also limits
//! the load: apply never waits, so commands that exceed a limit are refused here.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use reckon_base::environment::Clock;
use reckon_base::gathering::Gathering;
use reckon_base::undecided::Undecided;
use reckon_base::{limits, task};
use reckon_engine::engine::{
    Command, FeatureLevel, Outcome, SubscriptionCommand, encode_group, level_needed,
};
use reckon_log::types::{self, TypeConfig};
use tokio::sync::{Mutex, MutexGuard, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use super::RaftCore;
use super::intake::{Admitted, Full, Intake};
use super::prefetcher::Prefetcher;

/// The limits of groups.
#[derive(Debug, Clone)]
pub struct Options {
    pub group_bytes_max: usize,
    pub group_commands_max: usize,
    pub groups_in_flight_max: usize,
}

/// Why a command has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Not appended: the caller must send it to the leader.
    #[error("this node is not the leader")]
    NotLeader,
    /// Not appended: memory or disks are full.
    #[error(transparent)]
    Full(#[from] Full),
    /// Not appended: members that do not support the command would end when they apply it.
    #[error(
        "this needs feature level {needed}, but the store has level {current}: the level rises once all members are upgraded"
    )]
    Level { needed: FeatureLevel, current: FeatureLevel },
    /// Not appended: the proposer's queue is full.
    #[error("too many appends are waiting")]
    TooManyRequests,
    /// Not appended: too few voters answer to confirm the leadership of this node.
    #[error("too few voters answer")]
    NoQuorum,
    /// Possibly appended: the answer was lost when the leadership or the process ended.
    #[error("the answer was lost: it is unknown whether the command took effect")]
    Unknown,
}

/// Commands that arrived together and are applied in one group.
struct Proposal {
    commands: Vec<Bytes>,
    bytes: usize,
    /// The only term in which the commands may be appended.
    term: Option<u64>,
    /// Released when the proposal is answered or dropped.
    reservation: Reservation,
    answer: oneshot::Sender<Result<Vec<Outcome>, ProposeError>>,
}

/// On which condition the commands of a proposal are appended.
enum Admission {
    /// Appends, with their reservation of memory and disk.
    Append(Admitted),
    AnyTerm,
    InTerm(u64),
}

/// The resources that a proposal reserves while it is queued or in flight.
struct Reservation {
    /// Its share of the bytes that may be queued.
    _queued: OwnedSemaphorePermit,
    /// An append's reservation of memory and disk.
    _admitted: Option<Admitted>,
}

/// A handle to the proposer. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Proposer {
    queue: mpsc::Sender<Proposal>,
    /// Served before `queue`: a seal frees memory that the queued appends need.
    urgent: mpsc::Sender<Proposal>,
    raft: RaftCore,
    intake: Arc<Intake>,
    /// The bytes that may still be queued.
    queue_space: Arc<Semaphore>,
    gathering: Arc<Gathering>,
    pause: Arc<Mutex<()>>,
    undecided: Undecided,
}

impl Proposer {
    /// Starts the proposer's task on the current runtime; it ends when the last handle is dropped.
    pub fn start(
        raft: RaftCore,
        intake: Arc<Intake>,
        prefetcher: Prefetcher,
        options: Options,
        clock: Clock,
    ) -> Self {
        let (queue, queued) = mpsc::channel(limits::PROPOSALS_QUEUED_MAX);
        let (urgent, first) = mpsc::channel(limits::PROPOSALS_QUEUED_MAX);
        let gathering = Arc::default();
        let proposals =
            Proposals { first, queued, left_over: None, gathering: Arc::clone(&gathering) };
        let (pause, undecided) = (Arc::default(), Undecided::default());
        task::spawn(run(
            raft.clone(),
            prefetcher,
            options,
            clock,
            proposals,
            Arc::clone(&pause),
            undecided.clone(),
        ));
        let queue_space = Arc::new(Semaphore::new(limits::PROPOSALS_BYTES_MAX));
        Self { queue, urgent, raft, intake, queue_space, gathering, pause, undecided }
    }

    /// Proposes one encoded append and waits for its outcome.
    pub async fn propose(&self, command: Bytes) -> Result<Outcome, ProposeError> {
        single_outcome(self.propose_all(vec![command]).await)
    }

    /// Proposes at least one append in one group, and waits for the outcome of each. Together they may not exceed the
    /// size of one command, or [`limits::APPEND_CHUNK_BYTES_MAX`].
    pub async fn propose_all(&self, commands: Vec<Bytes>) -> Result<Vec<Outcome>, ProposeError> {
        let bytes = commands.iter().map(|command| command.len() as u64).sum();
        self.intake.wait_for_turn(bytes, || self.voters()).await?;
        let admitted = self.intake.admit(bytes, || self.voters())?;
        self.queue(commands, Admission::Append(admitted)).await
    }

    /// Like [`Proposer::propose`], for commands that free space or need none: removals and consumers' progress. They
    /// are accepted while appends are refused, until the space that appends leave is used up.
    pub async fn propose_removal(&self, command: Bytes) -> Result<Outcome, ProposeError> {
        self.intake.admit_removal(|| self.voters())?;
        single_outcome(self.queue(vec![command], Admission::AnyTerm).await)
    }

    /// Like [`Proposer::propose_removal`], for a command that is valid only in one term. A queued command can outlast
    /// its term, and the same node can lead the next one.
    pub async fn propose_in_term(
        &self,
        command: Bytes,
        term: u64,
    ) -> Result<Outcome, ProposeError> {
        self.intake.admit_removal(|| self.voters())?;
        single_outcome(self.queue(vec![command], Admission::InTerm(term)).await)
    }

    /// Waits until the commands in flight are applied, also those of earlier leaders and of callers that have given
    /// up. Returns the term in which this node leads.
    pub async fn wait_for_earlier_commands(&self) -> Result<u64, ProposeError> {
        let term = self.raft.as_leader().map_err(|_other| ProposeError::NotLeader)?.term();
        let nothing = Command::Subscription(SubscriptionCommand::Advance { advances: Vec::new() });
        self.propose_in_term(nothing.encode(), term).await?;
        self.undecided.wait().await;
        Ok(term)
    }

    /// Like [`Proposer::propose`], but regardless of free space: for seals, which free it, and for the few commands
    /// that form a store.
    pub async fn propose_regardless(&self, command: Bytes) -> Result<Outcome, ProposeError> {
        check_level(std::slice::from_ref(&command), || self.intake.level())?;
        single_outcome(self.send(&self.urgent, vec![command], Admission::AnyTerm).await)
    }

    /// Proposes to raise the feature level. The caller has checked that every member supports the command.
    pub async fn propose_level(&self, command: Bytes) -> Result<Outcome, ProposeError> {
        single_outcome(self.send(&self.urgent, vec![command], Admission::AnyTerm).await)
    }

    /// Why this node refuses every append at the moment; `None`: it does not.
    pub fn refusal(&self) -> Option<Full> {
        self.intake.refusal(|| self.voters())
    }

    /// Keeps new commands in the queue until the guard is dropped.
    pub(crate) async fn pause(&self) -> MutexGuard<'_, ()> {
        self.pause.lock().await
    }

    fn voters(&self) -> BTreeSet<u64> {
        let metrics = self.raft.metrics();
        metrics.borrow_watched().membership_config.voter_ids().collect()
    }

    async fn queue(
        &self,
        commands: Vec<Bytes>,
        admission: Admission,
    ) -> Result<Vec<Outcome>, ProposeError> {
        check_level(&commands, || self.intake.level())?;
        self.send(&self.queue, commands, admission).await
    }

    async fn send(
        &self,
        queue: &mpsc::Sender<Proposal>,
        commands: Vec<Bytes>,
        admission: Admission,
    ) -> Result<Vec<Outcome>, ProposeError> {
        let bytes = commands.iter().map(Bytes::len).sum();
        let share = u32::try_from(bytes).unwrap_or(u32::MAX);
        let queued = Arc::clone(&self.queue_space)
            .try_acquire_many_owned(share)
            .map_err(|_full| ProposeError::TooManyRequests)?;
        let (admitted, term) = match admission {
            Admission::Append(admitted) => (Some(admitted), None),
            Admission::AnyTerm => (None, None),
            Admission::InTerm(term) => (None, Some(term)),
        };
        let may_wait =
            admitted.is_some() && commands.len() == 1 && bytes <= limits::SMALL_APPEND_BYTES_MAX;
        let reservation = Reservation { _queued: queued, _admitted: admitted };
        let (answer, decided) = oneshot::channel();
        let proposal = Proposal { commands, bytes, term, reservation, answer };
        if may_wait {
            self.gathering.add();
        } else {
            self.gathering.complete();
        }
        queue.try_send(proposal).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::TooManyRequests,
            mpsc::error::TrySendError::Closed(_) => ProposeError::NotLeader,
        })?;
        decided.await.unwrap_or(Err(ProposeError::Unknown))
    }
}

/// Refuses commands that need a higher feature level than the store has. `level` returns the store's level. It may wait
/// for apply, so it is called only for commands that not every store supports.
fn check_level(
    commands: &[Bytes],
    level: impl FnOnce() -> FeatureLevel,
) -> Result<(), ProposeError> {
    let needed = commands.iter().map(|command| level_needed(command)).max();
    if let Some(needed) = needed.filter(|needed| *needed > FeatureLevel::FIRST) {
        let current = level();
        if needed > current {
            return Err(ProposeError::Level { needed, current });
        }
    }
    Ok(())
}

fn single_outcome(decided: Result<Vec<Outcome>, ProposeError>) -> Result<Outcome, ProposeError> {
    decided.map(|mut outcomes| outcomes.pop().expect("each command has an outcome"))
}

async fn run(
    raft: RaftCore,
    prefetcher: Prefetcher,
    options: Options,
    clock: Clock,
    mut proposals: Proposals,
    pause: Arc<Mutex<()>>,
    undecided: Undecided,
) {
    let in_flight = Arc::new(Semaphore::new(options.groups_in_flight_max));
    for number in 0_u64.. {
        let Ok(permit) = Arc::clone(&in_flight).acquire_owned().await else { return };
        let Some(first) = proposals.next().await else { return };
        if first.answer.is_closed() {
            // The caller has given up, and the command was never proposed.
            continue;
        }
        // The answers of the last group leave first, and more commands can join this one.
        tokio::task::yield_now().await;
        proposals.gathering.wait().await;
        drop(pause.lock().await);
        let mut group = Group::starting_with(first);
        while group.commands.len() < options.group_commands_max {
            let Some(next) = proposals.next_ready() else { break };
            if next.answer.is_closed() {
                continue;
            }
            if !group.can_add(&next, &options) {
                proposals.left_over = Some(next);
                break;
            }
            group.add(next);
        }

        let Group { commands, term, answers, reservations, .. } = group;
        let bytes = encode_group(clock(), &commands);
        prefetcher.offer(&bytes);
        // The first attempt is made here, in order. Only a group that an election delays is retried in its own task.
        let attempt = submit(&raft, bytes.clone(), term).await;
        let entry = undecided.enter(number);
        let raft = raft.clone();
        task::spawn(async move {
            let decided = submit_until_decided(&raft, bytes, term, attempt).await;
            drop((permit, reservations, entry));
            answer_all(answers, decided);
        });
    }
}

/// The proposals that wait for a group.
struct Proposals {
    first: mpsc::Receiver<Proposal>,
    queued: mpsc::Receiver<Proposal>,
    /// A proposal that did not fit into the last group. It comes before all queued ones.
    left_over: Option<Proposal>,
    gathering: Arc<Gathering>,
}

impl Proposals {
    /// The next proposal; `None` once every [`Proposer`] is dropped.
    async fn next(&mut self) -> Option<Proposal> {
        if let Some(next) = self.next_ready() {
            return Some(next);
        }
        tokio::select! {
            biased;
            next = self.first.recv() => next,
            next = self.queued.recv() => next,
        }
    }

    fn next_ready(&mut self) -> Option<Proposal> {
        let left_over = self.left_over.take();
        left_over.or_else(|| self.first.try_recv().ok()).or_else(|| self.queued.try_recv().ok())
    }
}

/// Proposals that are collected for one log entry.
#[derive(Default)]
struct Group {
    commands: Vec<Bytes>,
    bytes: usize,
    /// The only term in which the group may be appended. In another one, its callers try again.
    term: Option<u64>,
    /// The number of commands and the answer channel of each proposal, in the order of the commands.
    answers: Vec<(usize, Answer)>,
    reservations: Vec<Reservation>,
}

type Answer = oneshot::Sender<Result<Vec<Outcome>, ProposeError>>;

impl Group {
    fn starting_with(first: Proposal) -> Self {
        let mut group = Self::default();
        group.add(first);
        group
    }

    fn can_add(&self, next: &Proposal, options: &Options) -> bool {
        self.bytes + next.bytes <= options.group_bytes_max
            && self.commands.len() + next.commands.len() <= options.group_commands_max
            && self.term.zip(next.term).is_none_or(|(own, other)| own == other)
    }

    fn add(&mut self, proposal: Proposal) {
        let Proposal { commands, bytes, term, reservation, answer } = proposal;
        self.term = self.term.or(term);
        self.bytes += bytes;
        self.answers.push((commands.len(), answer));
        self.reservations.push(reservation);
        if self.commands.is_empty() {
            self.commands = commands;
        } else {
            self.commands.extend(commands);
        }
    }
}

type Submitted = Result<OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>, ProposeError>;

/// Passes a group to Raft, for the term in which this node is the leader. That must be `term`, if it is given.
async fn submit(raft: &RaftCore, bytes: Bytes, term: Option<u64>) -> Submitted {
    let Ok(leader) = raft.as_leader() else { return Err(ProposeError::NotLeader) };
    if term.is_some_and(|term| term != leader.term()) {
        return Err(ProposeError::NotLeader);
    }
    let (responder, complete) = ProgressResponder::complete_only();
    raft.write(types::Group(bytes))
        .with_leader(leader.to_committed_leader_id())
        .responder(responder)
        .await
        .map_err(|_fatal| ProposeError::Unknown)?;
    Ok(complete)
}

/// Waits for the outcomes. Raft refuses a group without appending it while an election's lease or a leadership transfer
/// is in progress. Then it is retried for up to a second.
async fn submit_until_decided(
    raft: &RaftCore,
    bytes: Bytes,
    term: Option<u64>,
    first: Submitted,
) -> Result<Vec<Outcome>, ProposeError> {
    let hold_until = Instant::now() + limits::PROPOSAL_HOLD;
    let mut attempt = first;
    loop {
        let complete = attempt?;
        match complete.await {
            Err(_dropped) => return Err(ProposeError::Unknown),
            Ok(Ok(response)) => return Ok(response.data.0),
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                let passing = matches!(
                    forward.reason,
                    ForwardReason::LeaseExpired | ForwardReason::LeadershipTransfer
                );
                if !passing {
                    return Err(ProposeError::NotLeader);
                }
                if Instant::now() >= hold_until {
                    let isolated = forward.reason == ForwardReason::LeaseExpired;
                    return Err(if isolated {
                        ProposeError::NoQuorum
                    } else {
                        ProposeError::NotLeader
                    });
                }
                tokio::time::sleep(HOLD_POLL).await;
                attempt = submit(raft, bytes.clone(), term).await;
            }
            Ok(Err(_discarded_or_refused)) => return Err(ProposeError::Unknown),
        }
    }
}

/// The delay between two attempts to propose a group that Raft has refused.
const HOLD_POLL: Duration = Duration::from_millis(5);

fn answer_all(answers: Vec<(usize, Answer)>, decided: Result<Vec<Outcome>, ProposeError>) {
    match decided {
        Ok(outcomes) => {
            let commands: usize = answers.iter().map(|(commands, _)| commands).sum();
            debug_assert_eq!(outcomes.len(), commands, "each command has an outcome");
            let mut outcomes = outcomes.into_iter();
            for (commands, answer) in answers {
                // The caller may have given up.
                let _ = answer.send(Ok(outcomes.by_ref().take(commands).collect()));
            }
        }
        Err(error) => {
            for (_, answer) in answers {
                let _ = answer.send(Err(error.clone()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Outcomes = oneshot::Receiver<Result<Vec<Outcome>, ProposeError>>;

    fn waiting(commands: usize) -> ((usize, Answer), Outcomes) {
        let (answer, decided) = oneshot::channel();
        ((commands, answer), decided)
    }

    #[test]
    fn command_above_the_feature_level_is_refused() {
        let (first, needed) = (FeatureLevel::FIRST, FeatureLevel::LEVELS);
        let commands = [Command::Seal.encode(), Command::RaiseLevel(needed).encode()];
        let refused = ProposeError::Level { needed, current: first };
        assert_eq!(check_level(&commands, || first), Err(refused));
        assert_eq!(check_level(&commands, || needed), Ok(()));
        assert_eq!(check_level(&commands[..1], || first), Ok(()));
    }

    #[test]
    fn proposal_receives_outcomes_of_its_commands() {
        let sealed = |seal| Outcome::Sealed { seal, position: 0 };
        let (first, mut first_outcomes) = waiting(2);
        let (second, mut second_outcomes) = waiting(1);
        answer_all(vec![first, second], Ok(vec![sealed(1), sealed(2), sealed(3)]));
        assert_eq!(first_outcomes.try_recv().unwrap().unwrap(), [sealed(1), sealed(2)]);
        assert_eq!(second_outcomes.try_recv().unwrap().unwrap(), [sealed(3)]);
    }

    #[test]
    fn error_of_group_reaches_all_its_proposals() {
        let (first, mut first_outcomes) = waiting(2);
        let (second, mut second_outcomes) = waiting(1);
        answer_all(vec![first, second], Err(ProposeError::Unknown));
        assert_eq!(first_outcomes.try_recv().unwrap(), Err(ProposeError::Unknown));
        assert_eq!(second_outcomes.try_recv().unwrap(), Err(ProposeError::Unknown));
    }
}

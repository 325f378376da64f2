//! Prepares the commands of clients on the leader, and proposes them.
//!
//! The leader validates the plain events, encrypts them, and stamps the append with the revision of the schemas. If
//! schemas or keys change before the command is applied, apply refuses it as outdated, and the leader prepares it again.
//! The same happens if apply cannot compare an append condition with removed events.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reckon_api::Reason;
use reckon_base::metrics::Metrics;
use reckon_data::schemas::{Registry, Rejected, Validation};
use reckon_engine::engine::schemas::Schemas;
use reckon_engine::engine::{Command, Outcome, Refusal, with_schema_revision};
use reckon_engine::event::RecordView;
use reckon_member::keys::LocalKeys;
use reckon_member::node::Node;
use reckon_raft::Member;
use reckon_raft::proposer::ProposeError;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use crate::admission::read_state;
use crate::condition::{self, Conditions};
use crate::encrypt::Encrypter;
use crate::forward::deadline_exceeded;
use crate::stall::{self, GaveUp};
use crate::turn::Turn;
use crate::wire::schema::violation_status;
use crate::{consistency, not_decided, outcome_or_status};

/// The pause before outdated commands are prepared again.
const OUTDATED_PAUSE: Duration = Duration::from_millis(5);

/// A value or a refusal for each command.
pub type Results<T> = Vec<Result<T, Status>>;

/// Prepares the commands of one node.
#[derive(Debug)]
pub struct Preparer {
    node: Node,
    metrics: Metrics,
    conditions: Conditions,
    encrypter: Encrypter,
    schemas: Registry,
    /// The schemas that were read last. Appends use them, and so do not need the engine's lock.
    last_schemas: Mutex<Schemas>,
    /// Whether the revision of `last_schemas` is above 0.
    needs_stamps: AtomicBool,
    /// Whether the store had schemas at the last look. Unlike `needs_stamps`, it is also current on a follower.
    has_schemas: AtomicBool,
    /// The last term in which this node, as the leader, was ready to prepare appends.
    prepared_term: AtomicU64,
}

impl Preparer {
    /// `condition_work_max`: how many index entries and records the check of one append condition may read.
    pub fn new(node: Node, metrics: Metrics, schemas: Registry, condition_work_max: usize) -> Self {
        Self {
            encrypter: Encrypter::new(node.clone()),
            node,
            metrics,
            conditions: Conditions::new(condition_work_max),
            schemas,
            last_schemas: Mutex::default(),
            needs_stamps: AtomicBool::default(),
            has_schemas: AtomicBool::default(),
            prepared_term: AtomicU64::default(),
        }
    }

    /// The compiled schemas.
    pub const fn registry(&self) -> &Registry {
        &self.schemas
    }

    pub const fn encrypter(&self) -> &Encrypter {
        &self.encrypter
    }

    /// Whether the leader validates or encrypts appends, which can take long. Does not wait for apply.
    pub fn has_work(&self, member: &Member) -> bool {
        if let Some(engine) = member.engine().try_read() {
            self.has_schemas.store(engine.schemas().revision() > 0, Ordering::Relaxed);
        }
        self.has_schemas.load(Ordering::Relaxed) || self.node.keys().recent(member).has_rules()
    }

    /// Prepares plain commands and proposes them in one group. `turn` is that of a chunk, whose append conditions must
    /// be cheap. After an error with the reason `NOT_LEADER`, no command was executed.
    pub async fn prepare_and_propose(
        &self,
        member: &Member,
        plain: &[Bytes],
        turn: Option<&mut Turn>,
        deadline: Instant,
    ) -> Result<Results<Outcome>, Status> {
        let mut results = self.propose_once(member, plain, turn, deadline).await?;
        while results.iter().any(is_outdated) {
            let mut again = Vec::new();
            for (command, result) in plain.iter().zip(&results) {
                if is_outdated(result) {
                    again.push(command.clone());
                }
            }
            tokio::time::sleep(OUTDATED_PAUSE).await;
            self.refresh_schemas_and_keys(member);
            let repeated = if Instant::now() < deadline {
                // The turn has passed, and the conditions may not be cheap any more.
                Box::pin(self.propose_once(member, &again, None, deadline)).await
            } else {
                Err(deadline_exceeded())
            };
            let repeated = repeated.unwrap_or_else(|status| vec![Err(status); again.len()]);
            for (result, new) in
                results.iter_mut().filter(|result| is_outdated(result)).zip(repeated)
            {
                *result = new;
            }
        }
        for (command, result) in plain.iter().zip(&mut results) {
            if may_be_retry(self.node.keys(), member, result)
                && let Some(first) =
                    Box::pin(first_result(member, command, deadline)).await.transpose()
            {
                *result = first;
            }
        }
        Ok(results.into_iter().map(|result| outcome_or_status(Ok(result?))).collect())
    }

    /// Validates plain records, and counts the violations. Returns the first rejected event of each record.
    pub async fn validate(
        &self,
        member: &Member,
        schemas: &Schemas,
        records: &[RecordView],
        deadline: Instant,
    ) -> Result<Vec<Rejected>, Status> {
        if schemas.revision() == 0 {
            return Ok(Vec::new());
        }
        let validation = Validation::begin(&self.schemas, schemas, records);
        self.finish_validation(member, schemas, validation, deadline).await
    }

    async fn finish_validation(
        &self,
        member: &Member,
        schemas: &Schemas,
        mut validation: Validation,
        deadline: Instant,
    ) -> Result<Vec<Rejected>, Status> {
        let metrics = self.metrics.schemas();
        if !validation.is_finished() {
            let finishing = Box::pin(validation.finish(&self.schemas, schemas, member.offload()));
            validation =
                timeout_at(deadline, finishing).await.map_err(|_elapsed| deadline_exceeded())?;
            metrics.count_violations(validation.warned, validation.rejected.len());
        }
        metrics.count_validations(validation.events);
        Ok(validation.rejected)
    }

    /// Reads the schemas that appends are prepared with. Waits for the engine's lock.
    pub fn refresh_schemas(&self, member: &Member) -> Schemas {
        // The lock is held to the end, so that older schemas never replace newer ones.
        let engine = member.engine().read();
        let schemas = engine.schemas().clone();
        self.last_schemas.lock().clone_from(&schemas);
        self.needs_stamps.store(schemas.revision() > 0, Ordering::Release);
        schemas
    }

    fn refresh_schemas_and_keys(&self, member: &Member) {
        self.refresh_schemas(member);
        drop(self.node.keys().current(member));
    }

    /// Reads the schemas and keys once in each term. A new leader with master keys first applies all earlier commands:
    /// if it missed a rule, it would write plain data to the log.
    async fn catch_up(&self, member: &Member, deadline: Instant) -> Result<(), Status> {
        let term = member.leading_term().ok_or_else(|| not_decided(&ProposeError::NotLeader))?;
        if self.prepared_term.load(Ordering::Acquire) != term {
            if self.node.environment().keyring.master_keys().current().is_some() {
                Box::pin(consistency::ensure(member, None, deadline)).await?;
            }
            self.refresh_schemas_and_keys(member);
            self.prepared_term.store(term, Ordering::Release);
        }
        Ok(())
    }

    async fn propose_once(
        &self,
        member: &Member,
        plain: &[Bytes],
        mut turn: Option<&mut Turn>,
        deadline: Instant,
    ) -> Result<Results<Outcome>, Status> {
        self.catch_up(member, deadline).await?;
        let is_cheap = |command: &Bytes| condition::is_cheap(member, command);
        let checks_conditions = turn.is_none() && !plain.iter().all(is_cheap);
        let is_plain = self.is_plain();
        if is_plain && !checks_conditions {
            let outcomes = propose_prepared(member, plain.to_vec(), turn, deadline).await?;
            return Ok(outcomes.into_iter().map(Ok).collect());
        }
        let mut prepared = if is_plain {
            plain.iter().cloned().map(Ok).collect()
        } else {
            Box::pin(self.prepare_and_confirm(member, plain, turn.as_deref_mut(), deadline)).await?
        };
        for result in &mut prepared {
            if checks_conditions && let Ok(command) = result {
                let checking = self.conditions.checked(member, std::mem::take(command), deadline);
                *result = Box::pin(checking).await;
            }
        }
        let commands = prepared.iter_mut().flatten().map(std::mem::take).collect();
        let mut outcomes = propose_prepared(member, commands, turn, deadline).await?.into_iter();
        let results = prepared.into_iter().map(|command| {
            command.map(|_proposed| outcomes.next().expect("each command has an outcome"))
        });
        Ok(results.collect())
    }

    /// Whether commands need no validation, no stamp and no encryption.
    fn is_plain(&self) -> bool {
        !self.needs_stamps.load(Ordering::Acquire) && !self.node.keys().has_seen_rule()
    }

    /// Apply never sees the refusals of a preparation, so they must be based on the state of a confirmed leader.
    async fn prepare_and_confirm(
        &self,
        member: &Member,
        plain: &[Bytes],
        mut turn: Option<&mut Turn>,
        deadline: Instant,
    ) -> Result<Results<Bytes>, Status> {
        let schemas = self.last_schemas.lock().clone();
        let prepared = self.prepare(member, &schemas, plain, turn.as_deref_mut(), deadline).await?;
        if prepared.iter().any(Result::is_err) {
            Box::pin(consistency::ensure(member, None, deadline)).await?;
            let current = self.refresh_schemas(member);
            if current.revision() != schemas.revision() || prepared.iter().any(is_key_erased) {
                return self.prepare(member, &current, plain, turn, deadline).await;
            }
        }
        Ok(prepared)
    }

    async fn prepare(
        &self,
        member: &Member,
        schemas: &Schemas,
        plain: &[Bytes],
        turn: Option<&mut Turn>,
        deadline: Instant,
    ) -> Result<Results<Bytes>, Status> {
        let mut prepared: Results<Bytes> = plain.iter().cloned().map(Ok).collect();
        // For each record: the index of its command, and its index in that command.
        let mut origins = Vec::new();
        if schemas.revision() > 0 {
            let mut records = Vec::with_capacity(plain.len());
            for (index, command) in plain.iter().enumerate() {
                let Ok(Command::Append { appends, .. }) = Command::decode_checked(command) else {
                    continue;
                };
                origins.extend((0..appends.len()).map(|stream| (index, stream)));
                records.extend(appends.into_iter().map(|append| append.record));
            }
            let validation = Validation::begin(&self.schemas, schemas, &records);
            if !validation.is_finished()
                && let Some(turn) = turn
            {
                // Otherwise the chunks of one stream could fill the queue of costly validations.
                turn.wait().await;
            }
            let violations = self.finish_validation(member, schemas, validation, deadline).await?;
            // In reverse, so that the first violation of a command remains.
            for rejected in violations.iter().rev() {
                let (index, stream) = origins[rejected.record];
                let field = format!("appends[{stream}].events[{}]", rejected.event);
                prepared[index] = Err(violation_status(&field, rejected));
            }
        }
        self.encrypter.encrypt(member, &mut prepared, deadline).await;
        for (index, stream) in origins {
            if let (0, Ok(command)) = (stream, &mut prepared[index]) {
                *command = with_schema_revision(command, schemas.revision());
            }
        }
        Ok(prepared)
    }
}

async fn propose_prepared(
    member: &Member,
    commands: Vec<Bytes>,
    turn: Option<&mut Turn>,
    deadline: Instant,
) -> Result<Vec<Outcome>, Status> {
    if let Some(turn) = turn {
        turn.pass().await;
    }
    if commands.is_empty() {
        return Ok(Vec::new());
    }
    stall::wait(member, deadline, member.proposer().propose_all(commands))
        .await
        .map_err(GaveUp::after_proposal)?
        .map_err(|error| not_decided(&error))
}

fn is_outdated(result: &Result<Outcome, Status>) -> bool {
    matches!(result, Ok(Outcome::Refused(Refusal::Outdated)))
}

fn is_key_erased(result: &Result<Bytes, Status>) -> bool {
    result.as_ref().is_err_and(|status| Reason::of(status) == Some(Reason::KeyErased))
}

/// Whether a retry of an acknowledged append gets this result after a change of schemas, keys or versions.
fn may_be_retry(keys: &LocalKeys, member: &Member, result: &Result<Outcome, Status>) -> bool {
    match result {
        Ok(Outcome::Refused(Refusal::EventIdReused { .. })) => keys.recent(member).revision() > 0,
        Ok(_) => false,
        Err(status) => {
            matches!(Reason::of(status), Some(Reason::SchemaViolation | Reason::KeyErased))
        }
    }
}

/// The outcome of the first attempt, if a plain command is the retry of an append.
async fn first_result(
    member: &Member,
    plain: &Bytes,
    deadline: Instant,
) -> Result<Option<Outcome>, Status> {
    let Ok(Command::Append { appends, .. }) = Command::decode(plain) else { return Ok(None) };
    let first = read_state(member, deadline, move |reader| reader.first_result(&appends)).await?;
    Ok(first.map(Outcome::Appended))
}

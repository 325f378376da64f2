//! Decides when the store is sealed. The leader proposes a seal when the overlay is large, when events have been
//! unsealed for long, or when appends are refused and a seal frees space. A seal is a log entry, so every member seals
//! at the same position.
//!
//! A seal writes the overlay, the part of the state in memory, to immutable files.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use reckon_base::limits;
use reckon_engine::engine::{Command, Engine, Outcome};
use tokio::sync::watch;
use tokio::time::Instant;

use super::intake::Intake;
use super::proposer::{ProposeError, Proposer};
use super::state_machine::{Applied, SharedEngine};
use super::{RaftCore, engine_summary};

/// When the leader proposes seals.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The leader seals when the active overlay takes more memory than this, in bytes.
    pub seal_bytes: u64,
    /// The longest time that an applied event stays unsealed.
    pub interval: Duration,
    /// The configured time between two increments of a continuous backup, each of which needs a seal.
    pub backup_interval: Option<Duration>,
}

impl Options {
    /// The longest time between a change and its seal, with a small state of this size.
    pub fn interval_for(&self, state_bytes: u64) -> Duration {
        let of_backup = self.backup_interval.map(|it| limits::increment_interval(it, state_bytes));
        of_backup.map_or(self.interval, |it| it.min(self.interval))
    }
}

/// The part of the state that is not sealed yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Unsealed {
    /// Memory that a seal would freeze, in bytes.
    active_bytes: u64,
    /// Whether this member is still writing an earlier seal.
    is_sealing: bool,
    /// Whether anything has changed since the last seal.
    has_changed: bool,
}

impl Unsealed {
    fn of(engine: &Engine) -> Self {
        let active_bytes = engine.active_bytes();
        let is_sealing = engine.overlay_bytes() > active_bytes;
        Self { active_bytes, is_sealing, has_changed: engine.has_changed() }
    }

    /// Whether a seal frees space for appends that are refused. It frees memory and the log before it. The space of
    /// removed events can be reclaimed only after their removal is sealed.
    fn frees_space(self, since_last: Duration) -> bool {
        let pause = if self.active_bytes > 0 {
            limits::REFUSED_SEAL_INTERVAL
        } else {
            limits::ROOM_SEAL_INTERVAL_IDLE
        };
        self.has_changed && !self.is_sealing && since_last >= pause
    }
}

/// Proposes seals while this member is the leader. Ends when apply has ended.
pub async fn run(
    raft: RaftCore,
    engine: SharedEngine,
    proposer: Proposer,
    intake: Arc<Intake>,
    mut applied: watch::Receiver<Applied>,
    options: Options,
) {
    let interval = || options.interval_for(intake.state_bytes());
    let mut sealed_at = Instant::now();
    let mut due = sealed_at + interval();
    let mut look_at = due;
    // Whether an append was refused since the last seal.
    let mut refused = false;
    loop {
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            () = intake.wait_for_refusal() => refused = true,
            () = tokio::time::sleep_until(look_at) => {}
        }
        let Some(unsealed) = engine_summary::read_briefly(&engine, Unsealed::of) else {
            look_at = Instant::now() + limits::SEAL_LOOK_INTERVAL;
            continue;
        };
        let leads = raft.metrics().borrow_watched().state == ServerState::Leader;
        let now = Instant::now();
        let full = unsealed.active_bytes > intake.seal_threshold_bytes(options.seal_bytes);
        // With a disk that needs longer for a seal than the interval, seals would pile up.
        let waited = now >= due && unsealed.has_changed && !unsealed.is_sealing;
        if now >= due {
            due = now + interval();
        }
        refused &= leads && unsealed.has_changed;
        let needs_space = refused || (leads && proposer.refusal().is_some());
        look_at = due;
        if needs_space && unsealed.has_changed {
            look_at = due.min(now + limits::REFUSED_SEAL_INTERVAL);
        }
        if leads && (full || waited || (needs_space && unsealed.frees_space(now - sealed_at))) {
            match seal(&proposer).await {
                Ok(seal) => {
                    tracing::debug!(seal, ?unsealed, "a seal is committed");
                    sealed_at = Instant::now();
                    due = sealed_at + interval();
                    refused = false;
                }
                Err(error) => {
                    tracing::debug!(%error, "a seal was not committed");
                    look_at = due.min(Instant::now() + limits::REFUSED_SEAL_INTERVAL);
                }
            }
        }
        tokio::time::sleep(limits::SEAL_LOOK_INTERVAL).await;
    }
}

/// Seals the store. Returns the number of the seal.
pub async fn seal(proposer: &Proposer) -> Result<u64, ProposeError> {
    match proposer.propose_regardless(Command::Seal.encode()).await? {
        Outcome::Sealed { seal, .. } => Ok(seal),
        other => {
            tracing::error!(?other, "a seal has an unexpected outcome");
            Err(ProposeError::Unknown)
        }
    }
}

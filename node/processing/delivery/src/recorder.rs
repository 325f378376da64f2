//! The recorder writes the progress of all subscriptions to the log. One command contains the reports of many
//! subscriptions.

use std::sync::Arc;

use reckon_base::metrics::Metrics;
use reckon_base::supervise::supervise;
use reckon_base::{limits, task};
use reckon_engine::engine::{Advance, Command, SubscriptionCommand};
use reckon_raft::proposer::{ProposeError, Proposer};
use tokio::sync::{Mutex, mpsc, oneshot};

/// A report, and the channel for its result.
type Report = (Advance, oneshot::Sender<Result<(), ProposeError>>);

/// Handle to the recorder. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Recorder {
    reports: mpsc::Sender<Report>,
}

impl Recorder {
    /// Starts the recorder on the current runtime. It stops when the last handle is dropped.
    pub fn start(proposer: Proposer, metrics: Metrics) -> Self {
        let (reports, waiting) = mpsc::channel(limits::SUBSCRIPTION_REPORTS_MAX);
        let waiting = Arc::new(Mutex::new(waiting));
        task::spawn(supervise("recorder", metrics, move || {
            run(proposer.clone(), Arc::clone(&waiting))
        }));
        Self { reports }
    }

    /// Writes a report. Returns when it is committed and applied.
    pub async fn write(&self, advance: Advance) -> Result<(), ProposeError> {
        let (answer, written) = oneshot::channel();
        if self.reports.send((advance, answer)).await.is_err() {
            return Err(ProposeError::NotLeader);
        }
        written.await.unwrap_or(Err(ProposeError::Unknown))
    }
}

async fn run(proposer: Proposer, waiting: Arc<Mutex<mpsc::Receiver<Report>>>) {
    let mut waiting = waiting.lock().await;
    while let Some(first) = waiting.recv().await {
        let (mut advances, mut answers) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some((advance, answer)) = next.take() {
            bytes += advance.size();
            advances.push(advance);
            answers.push(answer);
            if advances.len() < limits::SUBSCRIPTION_REPORTS_MAX
                && bytes < limits::SUBSCRIPTION_REPORTS_BYTES
            {
                next = waiting.try_recv().ok();
            }
        }
        let command = Command::Subscription(SubscriptionCommand::Advance { advances });
        let encoded = command.encode();
        let result = match Command::decode(&encoded) {
            Ok(_) => proposer.propose_removal(encoded).await.map(drop),
            // A log entry that cannot be decoded would stop every member.
            Err(error) => {
                tracing::error!(%error, "the progress of subscriptions is not written: its command cannot be decoded");
                Err(ProposeError::Unknown)
            }
        };
        for answer in answers {
            // The emitter that sent the report may have stopped.
            let _ = answer.send(result.clone());
        }
    }
}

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
    let mut left_over = None;
    loop {
        let first = if left_over.is_some() { left_over.take() } else { waiting.recv().await };
        let Some(first) = first else { return };
        let term = first.0.term;
        let batch;
        (batch, left_over) = collect_batch(first, &mut waiting);
        let (advances, answers): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let command = Command::Subscription(SubscriptionCommand::Advance { advances });
        let encoded = command.encode();
        let result = match Command::decode(&encoded) {
            // The emitter of a later term starts from the applied progress, and would not know of this report.
            Ok(_) => proposer.propose_in_term(encoded, term).await.map(drop),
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

/// The waiting reports that fit into one command with the first one, and the first report of another term.
fn collect_batch(
    first: Report,
    waiting: &mut mpsc::Receiver<Report>,
) -> (Vec<Report>, Option<Report>) {
    let term = first.0.term;
    let mut bytes = first.0.size();
    let mut batch = vec![first];
    while batch.len() < limits::SUBSCRIPTION_REPORTS_MAX
        && bytes < limits::SUBSCRIPTION_REPORTS_BYTES
        && let Ok(next) = waiting.try_recv()
    {
        if next.0.term != term {
            return (batch, Some(next));
        }
        bytes += next.0.size();
        batch.push(next);
    }
    (batch, None)
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::SubscriptionTarget;

    use super::*;

    fn report(term: u64) -> Report {
        let advance = Advance {
            target: SubscriptionTarget { name: "billing".to_owned(), id: 1 },
            generation: 0,
            term,
            progress: None,
            parked: Vec::new(),
            dropped: Vec::new(),
            replayed: [].into(),
        };
        (advance, oneshot::channel().0)
    }

    #[test]
    fn command_has_reports_of_one_term() {
        let (reports, mut waiting) = mpsc::channel(4);
        for term in [2, 4, 4] {
            reports.try_send(report(term)).unwrap();
        }
        let (batch, left_over) = collect_batch(report(2), &mut waiting);
        assert_eq!(batch.iter().map(|(it, _)| it.term).collect::<Vec<_>>(), [2, 2]);
        assert_eq!(left_over.unwrap().0.term, 4);
        assert_eq!(waiting.len(), 1);
    }
}

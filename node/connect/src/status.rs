//! The state of a sink, for its log, its metrics and the health of its subscription.
//!
//! A stopped sink must keep applying erasures, so it does not exit. It reports its problem to the store instead.

use std::cell::RefCell;
use std::collections::BTreeMap;

use prometheus::{IntCounter, IntGaugeVec, Opts, Registry};
use reckon_api::{Client, Reason, client, v1};
use reckon_program::process::consumer_name;

use crate::backlog::Checkpoint;
use crate::limits::{REPORT_INTERVAL, REPORTED_PROBLEMS_MAX};
use crate::notices::{Notice, Notices};
use crate::problem::{Cause, Problem};

/// The parts of a sink that can have a problem. The first problem is the reason of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The running write is late. Its end resolves no other problem.
    SlowEvents,
    Events,
    Erasures,
    Statistics,
    SlowSwitch,
    RebuildRequest,
    Rebuild,
    OldTables,
    Views,
    Policies,
    Setup,
}

#[derive(Debug)]
pub struct Status {
    /// `None` until the sink has written once, or is on standby.
    saved: RefCell<Option<Checkpoint>>,
    /// The checkpoint of the eraser up to which all erasures are complete.
    erased: RefCell<String>,
    problems: RefCell<BTreeMap<Part, Problem>>,
    delivered: IntCounter,
    problem_gauges: IntGaugeVec,
    notices: Notices,
}

impl Status {
    pub fn new(registry: &Registry, notices: Notices) -> prometheus::Result<Self> {
        let delivered =
            IntCounter::new("reckon_sink_delivered_total", "Events that the sink accepted.")?;
        let problems =
            Opts::new("reckon_sink_problem", "1 for each current problem of the sink, by reason.");
        let problem_gauges = IntGaugeVec::new(problems, &["reason"])?;
        registry.register(Box::new(delivered.clone()))?;
        registry.register(Box::new(problem_gauges.clone()))?;
        Ok(Self {
            saved: RefCell::default(),
            erased: RefCell::default(),
            problems: RefCell::default(),
            delivered,
            problem_gauges,
            notices,
        })
    }

    /// Records that the table has advanced, by this number of events of this sink.
    pub fn note_progress(&self, events: usize) {
        self.delivered.inc_by(events as u64);
        self.saved.borrow_mut().get_or_insert_default();
        self.set_problem(Part::Events, None);
    }

    /// The store releases what precedes this checkpoint.
    pub fn note_durable(&self, checkpoint: Checkpoint) {
        self.saved.replace(Some(checkpoint));
    }

    pub fn confirm_erasures(&self, checkpoint: String) {
        self.erased.replace(checkpoint);
    }

    pub fn knows(&self, checkpoint: &Checkpoint) -> bool {
        self.saved.borrow().as_ref().is_some_and(|it| it.text == checkpoint.text)
    }

    pub fn set_problem(&self, part: Part, problem: Option<Problem>) {
        let mut problems = self.problems.borrow_mut();
        match problem {
            _ if problems.get(&part) == problem.as_ref() => return,
            Some(problem) => {
                if problem.cause == Cause::Rebuilding {
                    tracing::info!("{}", problem.message);
                } else if !problems.values().any(|known| *known == problem) {
                    tracing::warn!(reason = ?problem.cause, "{}", problem.message);
                }
                problems.insert(part, problem);
            }
            None => {
                if let Some(Problem { cause, .. }) = problems.remove(&part)
                    && cause != Cause::Rebuilding
                {
                    tracing::info!(reason = ?cause, ?part, "the problem is resolved");
                }
            }
        }
        self.problem_gauges.reset();
        for Problem { cause, .. } in problems.values() {
            self.problem_gauges.with_label_values(&[format!("{cause:?}")]).set(1);
        }
    }

    /// Returns when the store refuses the sink permanently: then it delivers no erasures either.
    pub async fn keep_reporting(&self, store: &Client, subscription: &str) -> Problem {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            match self.report(store, subscription).await {
                // The file of the token can be replaced late, and the level rises at the end of an upgrade.
                Err(error)
                    if !error.retryable()
                        && !matches!(
                            error.reason(),
                            Some(Reason::Expired | Reason::FeatureLevel)
                        ) =>
                {
                    return error.into();
                }
                Ok(()) | Err(_) => {}
            }
        }
    }

    pub async fn report(&self, store: &Client, subscription: &str) -> Result<(), client::Error> {
        let mut problems: Vec<Problem> = self.problems.borrow().values().cloned().collect();
        problems.dedup_by_key(|problem| problem.cause);
        problems.truncate(REPORTED_PROBLEMS_MAX);
        let problem = problems.split_first().map(|(problem, others)| v1::ReaderProblem {
            reason: format!("{:?}", problem.cause),
            message: others
                .iter()
                .fold(problem.message.clone(), |text, other| format!("{text}. Also {other}")),
            is_warning: problem.cause.is_warning(),
        });
        let saved = self.saved.borrow().clone();
        if saved.is_none() && problem.as_ref().is_none_or(|it| it.is_warning) {
            return Ok(());
        }
        let Checkpoint { text: checkpoint, caught_up, .. } = saved.unwrap_or_default();
        let (subscription, reader) = (Some(subscription.into()), consumer_name());
        let erasure_checkpoint = Some(self.erased.borrow().clone());
        let answer = store
            .report_reader(v1::ReportReaderRequest {
                subscription,
                reader,
                checkpoint,
                caught_up,
                problem,
                erasure_checkpoint,
            })
            .await?;
        if answer.shared {
            self.notices.give(
                Notice::SharedSubscription,
                "another copy reads this subscription, so one can miss removed events or erasures; give each its own subscription",
            );
        }
        Ok(())
    }
}

//! The keeper applies the retention rules in the background while this node is the leader. It also removes old notices
//! about streams, old events of link streams, and events that the metadata of their stream hides. It limits
//! and reports the holds of removed events.
//!
//! Each pass looks at the heads of all streams. So it needs no memory of earlier passes: a new leader, changed rules
//! and events that a subscription no longer holds back are covered by the next pass.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reckon_base::environment::Clock;
use reckon_base::limits;
use reckon_base::metrics::{ScavengeCause, ScavengeMetrics, Tally};
use reckon_engine::engine::links::LINK_STREAM_PREFIX;
use reckon_engine::engine::{FeatureLevel, NOTICES_STREAM};
use reckon_raft::Member;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::clock::{
    CheckedTime, ClockWatch, clocks_of_other_voters, last_trusted_write_us, microseconds,
};
use super::cut::Kept;
use super::job::{Holding, Job, Recent, Streams};
use super::page::{Page, ScavengeError, Scavenger};
use super::release::Releaser;
use super::retention::{Retention, RetentionError, link_job_at, notices_job_at};
use crate::archive::Archiver;

/// Applies the retention rules. Clones share their report.
#[derive(Clone)]
pub struct Keeper {
    pub member: Arc<Member>,
    pub archiver: Archiver,
    pub clock: Clock,
    pub metrics: ScavengeMetrics,
    /// The time between two passes.
    pub interval: Duration,
    pub shared: Arc<Shared>,
}

/// The state that a keeper shares with the service.
#[derive(Debug, Default)]
pub struct Shared {
    report: Mutex<Report>,
    changed: Notify,
    /// All holds that began below this position have ended.
    oldest_hold: Mutex<u64>,
}

/// What the last complete pass has removed. Empty until the current leader has completed one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// In microseconds since 1970 UTC.
    pub finished_at_us: u64,
    pub tally: Tally,
    /// The oldest event that remains only because a subscription has still to deliver it.
    pub held: Option<Held>,
    /// Number of streams of which events remain because clients may still retry their appends.
    pub streams_with_recent_events: u64,
    /// The links from a backup whose limits are not applied.
    pub suspended_links: Vec<String>,
    /// Why ages were not counted by the clock of this node, or why some events do not age.
    pub clock_problem: Option<String>,
    /// Why the last pass failed; the other values are those of the pass before, unless only archiving failed.
    pub error: Option<String>,
}

/// An event that a subscription holds back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Held {
    /// When the event was stored, in microseconds since 1970 UTC.
    pub since_us: u64,
    pub subscription: Arc<str>,
    /// When the subscription last made progress, in microseconds since 1970 UTC.
    pub progress_at_us: u64,
}

/// How far a pass has come. If each window began with the first stream, a long pass would never reach the last one.
#[derive(Debug, Default)]
struct PassProgress {
    /// The encoded rules of the pass.
    definition: Bytes,
    /// The pass continues after this stream; `None`: with the first one.
    after: Option<String>,
    /// Only the limits in the metadata of streams remain.
    has_applied_rules: bool,
    report: Report,
}

impl PassProgress {
    /// Begins again with the first stream if the pass had other rules.
    fn use_rules(&mut self, definition: &Bytes) {
        if self.definition != *definition {
            *self = Self { definition: definition.clone(), ..Self::default() };
        }
    }
}

/// How a pass ended without an error.
#[derive(Debug)]
enum PassEnd {
    Complete(Report),
    /// The pass continues later. Outside of a window, this is the time until the next one.
    Postponed(Option<Duration>),
}

/// Why a pass failed.
#[derive(Debug, thiserror::Error)]
enum PassError {
    #[error(transparent)]
    Retention(#[from] RetentionError),
    #[error(transparent)]
    Scavenge(#[from] ScavengeError),
    #[error("a batch of streams took longer than {} s", limits::RETENTION_PAGE_TIMEOUT.as_secs())]
    Timeout,
    #[error("no majority of the voters has reported its clock")]
    NoClocks,
}

impl Shared {
    /// What the last complete pass has removed.
    pub fn report(&self) -> Report {
        self.report.lock().clone()
    }

    /// Begins the next pass now, because the rules have changed.
    pub fn begin_now(&self) {
        self.changed.notify_one();
    }
}

impl Keeper {
    /// Applies the rules at each interval. Never returns.
    pub async fn run(self) {
        let mut progress = PassProgress::default();
        let mut wait = self.interval;
        let mut watch = self.clock_watch().await;
        loop {
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                () = self.shared.changed.notified() => {}
            }
            wait = self.interval;
            // Followers watch their clocks too, for the time when they lead.
            let time = watch.check((self.clock)(), Instant::now());
            let end = self.member.reader().next_position();
            let old_position = watch.position_older_than(self.retries(), end, Instant::now());
            if !self.member.leads_open_store()
                || self.member.levels().current() < FeatureLevel::SCAVENGES
            {
                *self.shared.report.lock() = Report::default();
                self.metrics.set_held_back(Duration::ZERO);
                progress = PassProgress::default();
                continue;
            }
            if self.pauses_for_memory() {
                continue;
            }
            match self.pass(&mut progress, time, old_position).await {
                Ok(PassEnd::Complete(report)) => self.publish(report),
                // A window may be shorter than the interval.
                Ok(PassEnd::Postponed(Some(until_open))) => wait = wait.min(until_open),
                Ok(PassEnd::Postponed(None))
                | Err(PassError::Scavenge(ScavengeError::RulesChanged)) => {}
                Err(error) => {
                    tracing::warn!(%error, "the retention rules are not applied");
                    self.metrics.count_failed_pass();
                    // A page that always fails must not block the streams before it.
                    progress = PassProgress::default();
                    self.shared.report.lock().error = Some(error.to_string());
                }
            }
        }
    }

    async fn clock_watch(&self) -> ClockWatch {
        if self.member.membership().members.iter().filter(|it| !it.read_replica).count() > 1 {
            return ClockWatch::default();
        }
        let (reader, now_us) = (self.member.reader(), (self.clock)());
        let written_us = self.member.offload().run(move || last_trusted_write_us(&reader, now_us));
        ClockWatch::since_last_write(written_us.await, Instant::now())
    }

    /// How long the rules keep every event.
    fn retries(&self) -> Duration {
        self.interval.min(limits::RETENTION_RETRIES)
    }

    /// Applies all rules once, or continues an interrupted pass. The events below `old_position` are not recent.
    async fn pass(
        &self,
        progress: &mut PassProgress,
        time: CheckedTime,
        old_position: u64,
    ) -> Result<PassEnd, PassError> {
        let definition = self.member.reader().retention();
        progress.use_rules(&definition);
        let retention = Retention::decode(definition)?;
        let agreed = time.agreed_with(&clocks_of_other_voters(&self.member).await);
        let Some(CheckedTime { now_us, problem }) = agreed else {
            // Without rules, only the limits of links wait for the next pass.
            let postponed = retention.is_empty().then_some(PassEnd::Postponed(None));
            return postponed.ok_or(PassError::NoClocks);
        };
        let since_us = now_us.saturating_sub(microseconds(self.retries()));
        let recent = Some(Recent { since_us, position: old_position });
        let job = Arc::new(retention.job_at(now_us, recent));
        self.remove_old_notices(now_us, job.holding).await?;
        let (link_jobs, suspended_links) = self.link_jobs(now_us, &retention, &job);
        progress.report.suspended_links = suspended_links;
        if !retention.is_empty() || !link_jobs.is_empty() {
            progress.report.clock_problem = problem.or_else(|| self.describe_future_events());
        }
        let mut scavenger = self.scavenger();
        if progress.after.is_none() && !progress.has_applied_rules {
            for link_job in link_jobs {
                if let Some(postponed) = self.postponed(&retention) {
                    return Ok(postponed);
                }
                let page = self.next_page(&mut scavenger, &Arc::new(link_job), None).await?;
                self.add(&mut progress.report, &page);
            }
        }
        if !retention.is_empty() && !progress.has_applied_rules {
            let postponed = self.apply(&mut scavenger, &job, &retention, progress).await?;
            if let Some(postponed) = postponed {
                return Ok(postponed);
            }
        }
        progress.has_applied_rules = true;
        // A store may have been restored for the events that its metadata hides, and a removal would end an import.
        let reader = self.member.reader();
        if (!retention.is_empty() || reader.succession().branched_us == 0)
            && !reader.accepts_preserved()
        {
            let streams = Streams::WithMetadata { now_us };
            let job = Arc::new(Job { streams, ..retention.job_at(now_us, recent) });
            let postponed = self.apply(&mut scavenger, &job, &retention, progress).await?;
            if let Some(postponed) = postponed {
                return Ok(postponed);
            }
        }
        let mut report = std::mem::take(progress).report;
        let mut oldest_hold = *self.shared.oldest_hold.lock();
        let rest = Releaser::new(Arc::clone(&self.member), scavenger.into_needs())
            .release_all(&mut oldest_hold, job.holding)
            .await?;
        *self.shared.oldest_hold.lock() = oldest_hold;
        report.tally.streams_held += rest.held_streams;
        if let Some((since_us, holder)) = rest.oldest {
            self.add_holder(&mut report, since_us, &holder);
        }
        Ok(PassEnd::Complete(Report { finished_at_us: (self.clock)(), ..report }))
    }

    /// Executes the remaining pages of a job. Returns the end of the pass if it is postponed.
    async fn apply(
        &self,
        scavenger: &mut Scavenger,
        job: &Arc<Job>,
        retention: &Retention,
        progress: &mut PassProgress,
    ) -> Result<Option<PassEnd>, PassError> {
        loop {
            let begun = Instant::now();
            if let Some(postponed) = self.postponed(retention) {
                return Ok(Some(postponed));
            }
            let page = match self.next_page(scavenger, job, progress.after.as_deref()).await {
                // A failed object store must not stop the rules without archives.
                Err(PassError::Scavenge(ScavengeError::Archive(error))) => {
                    tracing::warn!(%error, "the retention rules with archives are not applied");
                    self.metrics.count_failed_pass();
                    progress.report.error = Some(error.to_string());
                    scavenger.skip_archives();
                    continue;
                }
                page => page?,
            };
            self.add(&mut progress.report, &page);
            progress.after = page.next_after;
            if progress.after.is_none() {
                return Ok(None);
            }
            tokio::time::sleep(begun.elapsed() * limits::RETENTION_PAUSE_PARTS).await;
        }
    }

    /// The end of a pass that must not continue now.
    fn postponed(&self, retention: &Retention) -> Option<PassEnd> {
        let now_us = (self.clock)();
        (!self.member.leads_open_store()
            || self.pauses_for_memory()
            || !retention.is_open_at(now_us))
        .then(|| PassEnd::Postponed(retention.time_until_open(now_us)))
    }

    /// The jobs of the links with limits, and the names of those whose limits are suspended.
    fn link_jobs(
        &self,
        now_us: u64,
        retention: &Retention,
        of_rules: &Job,
    ) -> (Vec<Job>, Vec<String>) {
        let (reader, mut jobs, mut suspended) = (self.member.reader(), Vec::new(), Vec::new());
        for (name, link) in reader.links().iter() {
            let Some(job) = link_job_at(now_us, name, link, of_rules) else { continue };
            if retention.suspends(link, reader.succession().branched_us) {
                suspended.push(name.to_owned());
            } else {
                jobs.push(job);
            }
        }
        (jobs, suspended)
    }

    /// A message if the newest events have times in the future, because a clock was ahead.
    fn describe_future_events(&self) -> Option<String> {
        let ahead_us = self.member.reader().epoch_us().saturating_sub((self.clock)());
        let ahead = Duration::from_micros(ahead_us);
        (ahead > limits::RETENTION_CLOCK_ERROR_MAX).then(|| {
            format!(
                "new events are dated {} s ahead of the clock of the leader: they reach an age that much later",
                ahead.as_secs()
            )
        })
    }

    /// When a subscription or a link last made progress; `None`: it does not exist.
    fn progress_at_us(&self, holder: &str) -> Option<u64> {
        let reader = self.member.reader();
        let Some(state) = reader.subscription(holder) else {
            return Some(reader.link(holder.strip_prefix(LINK_STREAM_PREFIX)?)?.progress_at_us);
        };
        Some(state.progress.as_ref().map_or(0, |progress| progress.at_us).max(state.created_at_us))
    }

    fn pauses_for_memory(&self) -> bool {
        self.member.intake().memory().pauses_background()
    }

    /// Removes old notices about streams, if there are many. Reads what subscriptions need only then.
    async fn remove_old_notices(&self, now_us: u64, holding: Holding) -> Result<(), PassError> {
        let reader = self.member.reader();
        let reading = self.member.offload().run(move || reader.stream(NOTICES_STREAM));
        let notices = reading.await.map_err(ScavengeError::from)?;
        if let Some(job) = notices.summary().and_then(|it| notices_job_at(now_us, it, holding)) {
            self.next_page(&mut self.scavenger(), &Arc::new(job), None).await?;
        }
        Ok(())
    }

    fn scavenger(&self) -> Scavenger {
        Scavenger::new(Arc::clone(&self.member), self.archiver.clone(), None).extending_uploads()
    }

    async fn next_page(
        &self,
        scavenger: &mut Scavenger,
        job: &Arc<Job>,
        after: Option<&str>,
    ) -> Result<Page, PassError> {
        let mut longest = limits::RETENTION_PAGE_TIMEOUT;
        let page = scavenger.next_page(job, after, Instant::now() + longest);
        if self.archiver.check_configured().is_ok() {
            longest += limits::object_transfer_time(2 * limits::ARCHIVE_FRAME_BYTES_MAX);
        }
        let page = timeout(longest, page).await.map_err(|_elapsed| PassError::Timeout)??;
        let mut tally = Tally::default();
        page.add_to(&mut tally);
        self.metrics.count(ScavengeCause::Retention, &tally);
        Ok(page)
    }

    /// Adds a page to the report.
    fn add(&self, report: &mut Report, page: &Page) {
        page.add_to(&mut report.tally);
        for stream in &page.streams {
            report.streams_with_recent_events += u64::from(stream.cut.kept == Some(Kept::Recent));
            let Some(Kept::Subscription(subscription)) = &stream.cut.kept else { continue };
            self.add_holder(report, stream.remains_since_us.unwrap_or_default(), subscription);
        }
    }

    fn add_holder(&self, report: &mut Report, since_us: u64, subscription: &Arc<str>) {
        // A subscription that was deleted meanwhile holds nothing back.
        if report.held.as_ref().is_none_or(|held| since_us < held.since_us)
            && let Some(progress_at_us) = self.progress_at_us(subscription)
        {
            report.held =
                Some(Held { since_us, subscription: Arc::clone(subscription), progress_at_us });
        }
    }

    fn publish(&self, report: Report) {
        let idle = |held: &Held| report.finished_at_us.saturating_sub(held.progress_at_us);
        let idle = Duration::from_micros(report.held.as_ref().map_or(0, idle));
        self.metrics.set_held_back(idle);
        if let Some(held) = report.held.as_ref().filter(|_| idle >= limits::RETENTION_IDLE_MAX) {
            tracing::warn!(
                subscription = &*held.subscription,
                idle_seconds = idle.as_secs(),
                held_since_us = held.since_us,
                "a subscription without progress holds back events that are removed, or due for removal"
            );
        }
        if let Some(problem) = &report.clock_problem {
            tracing::warn!(problem, "a clock delays the retention rules");
        }
        let Tally { events, streams, .. } = report.tally;
        if events > 0 {
            tracing::info!(events, streams, "the retention rules have removed events");
        }
        *self.shared.report.lock() = report;
    }
}

impl std::fmt::Debug for Keeper {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Keeper").field("interval", &self.interval).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_pass_continues_only_with_same_rules() {
        let mut progress = PassProgress::default();
        progress.use_rules(&Bytes::from_static(b"old"));
        progress.after = Some("orders-7".to_owned());
        progress.use_rules(&Bytes::from_static(b"old"));
        assert_eq!(progress.after.as_deref(), Some("orders-7"));
        progress.use_rules(&Bytes::from_static(b"new"));
        assert_eq!(progress.after, None);
    }
}

//! Scheduled backups: when a store is backed up, and by which node.
//!
//! The schedule counts from the last backup, so only one backup follows after several missed ones. A store can serve
//! without backups, so they do not affect its `Ready` condition.

use cronexpr::{FallbackTimezoneOption, MakeTimestamp, ParseOptions, parse_crontab_with};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use reckon_crds::{
    BackupFailure, BackupMade, BackupStatus, Consistency, ContinuousBackupStatus, parse_duration,
};

use super::verdict::{Finding, reason};
use super::whole_seconds;
use super::{
    Action, BackupOutcome, BackupWanted, Ended, Job, JobKind, ManagementMode, Observed, Plan,
    PodView,
};
use super::{continuous_backup, restart};

/// The backoff after the first failure. It doubles with each further failure.
pub const BACKOFF_MIN: SignedDuration = SignedDuration::from_mins(1);
/// The maximum backoff.
pub const BACKOFF_MAX: SignedDuration = SignedDuration::from_mins(30);

/// How long after its due time a backup that has not started is reported as overdue.
pub const OVERDUE_AFTER: SignedDuration = SignedDuration::from_mins(10);

/// The state of a store's backups, for its status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backups {
    pub finding: Finding,
    /// The time of the next backup; absent if none is scheduled, and before the first one.
    pub next_at: Option<Timestamp>,
    pub continuous: Option<ContinuousBackupStatus>,
}

/// Adds the next backup action to a plan, and sets the state of the backups.
pub fn plan(observed: &Observed, plan: &mut Plan) {
    let may_act = observed.desired.mode != ManagementMode::Paused;
    let Some(wanted) = &observed.desired.backup else {
        let has_obsolete_job = observed.job.as_ref().is_some_and(|job| is_obsolete(observed, job));
        plan.actions.extend(has_obsolete_job.then_some(Action::ForgetJob).filter(|_| may_act));
        return;
    };
    let status = observed.status.backup.clone().unwrap_or_default();
    let planner = BackupPlanner { observed, wanted, status: clear_if_url_changed(wanted, status) };
    plan.backup = Some(planner.backups());
    if may_act {
        plan.actions.extend(planner.next_action(plan));
    }
}

/// The backoff after this many consecutive failures.
pub fn backoff(attempts: u32) -> SignedDuration {
    let doublings = attempts.saturating_sub(1).min(10);
    BACKOFF_MIN.saturating_mul(1 << doublings).min(BACKOFF_MAX)
}

/// The beginning of a schedule with an interval, such as `@every 6h`, which a `CronJob` accepts too.
const EVERY: &str = "@every ";

/// The shortest interval of such a schedule, as short as that of five fields.
const EVERY_MIN: SignedDuration = SignedDuration::from_mins(1);

/// The first time of a schedule after `moment`; `Err` says why the schedule is invalid.
pub fn next_scheduled_time(schedule: &str, moment: Timestamp) -> Result<Timestamp, String> {
    if let Some(interval) = schedule.trim().strip_prefix(EVERY) {
        return moment.checked_add(parse_interval(interval.trim())?).map_err(|it| it.to_string());
    }
    let schedule = reckon_api::cron_fields(schedule);
    if schedule.split_whitespace().count() != 5 {
        return Err("it must have five fields, or be a name such as @daily or @every 6h".to_owned());
    }
    let mut options = ParseOptions::default();
    options.fallback_timezone_option = FallbackTimezoneOption::UTC;
    let parsed = parse_crontab_with(&schedule, options).map_err(|error| one_line(&error))?;
    // `k8s-openapi` and `cronexpr` have the times of different versions of `jiff`.
    let next = MakeTimestamp::from_second(moment.as_second()).and_then(|it| parsed.find_next(it));
    let next = next.map_err(|error| one_line(&error))?.timestamp();
    Timestamp::from_second(next.as_second()).map_err(|error| error.to_string())
}

/// The interval of an `@every` schedule.
fn parse_interval(text: &str) -> Result<SignedDuration, String> {
    let interval = parse_duration(text)?;
    let interval = SignedDuration::try_from(std::time::Duration::from(interval));
    let interval = interval.map_err(|error| error.to_string())?;
    if interval < EVERY_MIN {
        return Err(format!("`{text}` is too short: the interval must be at least 1m"));
    }
    Ok(interval)
}

/// The text of an error on one line; the original may have several.
fn one_line(error: &cronexpr::Error) -> String {
    error.to_string().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The status, or an empty one if it describes backups at another URL than the specified one.
fn clear_if_url_changed(wanted: &BackupWanted, status: BackupStatus) -> BackupStatus {
    let failed_at = status.last_failure.as_ref().map(|failure| &failure.url);
    match status.url.as_ref().or(failed_at) {
        Some(url) if *url != wanted.url => BackupStatus::default(),
        _ => status,
    }
}

/// Whether the result of a job is not needed.
fn is_obsolete(observed: &Observed, job: &Job) -> bool {
    match job.kind {
        JobKind::Restore => observed.status.cluster_id.is_some(),
        JobKind::LookUp | JobKind::BackUp => {
            observed.desired.backup.as_ref().is_none_or(|wanted| wanted.url != job.url)
        }
    }
}

struct BackupPlanner<'a> {
    observed: &'a Observed,
    wanted: &'a BackupWanted,
    /// The status of the backups at the specified URL.
    status: BackupStatus,
}

impl BackupPlanner<'_> {
    /// The next action, or `None` if no backup is due or possible.
    fn next_action(&self, plan: &Plan) -> Option<Action> {
        let observed = self.observed;
        if let Some(job) = &observed.job {
            return match &job.ended {
                _ if is_obsolete(observed, job) => Some(Action::ForgetJob),
                _ if job.kind == JobKind::Restore => None,
                // The end of its pod is no fault of the backups. The next pod finds out what the job has achieved.
                Some(Ended { outcome: Err(_), .. })
                    if observed.pod(&job.pod).is_none_or(|pod| pod.deleting) =>
                {
                    Some(Action::ForgetJob)
                }
                Some(ended) => Some(self.record_result(job, ended)),
                None => None,
            };
        }
        let split = observed.checked.as_ref();
        let split = split.is_some_and(|checked| checked.result == Consistency::SplitBrain);
        let is_incomplete =
            self.wanted.missing_secret.is_some() || self.wanted.missing_claim.is_some();
        // The leader has the lock of the location then.
        let is_taken = continuous_backup::reported(observed).is_some_and(|it| it.makes_backup);
        let is_blocked = self.is_suspended() || is_incomplete || is_taken;
        if is_blocked || split || observed.desired.mode != ManagementMode::Full {
            return None;
        }
        let due_at = self.due_at().ok()?;
        if due_at.is_some_and(|due_at| due_at > observed.now) && !self.needs_lookup() {
            return None;
        }
        let failed_at = self.status.last_failure.as_ref().and(due_at);
        if failed_at.is_some_and(|due_at| due_at > observed.now) && !self.has_new_pod() {
            return None;
        }
        let pod = self.pick_pod(plan)?.name.clone();
        let url = self.wanted.url.clone();
        Some(if self.needs_lookup() {
            Action::LookUpBackups { pod, url }
        } else {
            Action::BackUp { pod, url, keep: self.wanted.keep.clone(), window: self.wanted.window }
        })
    }

    /// The request for which no backup is complete.
    fn open_request(&self) -> Option<&String> {
        self.wanted.request.as_ref().filter(|request| self.status.request.as_ref() != Some(request))
    }

    fn is_suspended(&self) -> bool {
        self.wanted.suspend && self.open_request().is_none()
    }

    /// The last failure, unless a new request has followed it.
    fn last_failure(&self) -> Option<&BackupFailure> {
        let failure = self.status.last_failure.as_ref();
        failure
            .filter(|it| self.open_request().is_none_or(|open| it.request.as_ref() == Some(open)))
    }

    /// Whether the existing backups must be listed first: they never were, a backup was running that this process
    /// did not start, or the keys may have changed.
    fn needs_lookup(&self) -> bool {
        self.status.url.is_none() || self.status.running.is_some() || self.has_new_pod()
    }

    /// Whether the pod that has last tried the location was replaced.
    fn has_new_pod(&self) -> bool {
        let pods = &self.observed.pods;
        self.status.pod_uid.as_ref().is_some_and(|uid| pods.iter().all(|pod| pod.uid != *uid))
    }

    /// When the next backup is due. `None`: immediately, because there is none yet or one is requested. After a failure: after the backoff,
    /// or at the next scheduled time if that is earlier.
    fn due_at(&self) -> Result<Option<Timestamp>, String> {
        let schedule = &self.wanted.schedule;
        Ok(match (self.last_failure(), &self.status.last_success) {
            (Some(failure), _) => {
                let attempts = u32::try_from(failure.attempts).unwrap_or(1);
                let again_at = failure.time.0.saturating_add(backoff(attempts));
                let again_at = again_at.unwrap_or(Timestamp::MAX);
                Some(again_at.min(next_scheduled_time(schedule, failure.time.0)?))
            }
            (None, Some(made)) if self.open_request().is_none() => {
                Some(next_scheduled_time(schedule, made.time.0)?)
            }
            (None, _) => next_scheduled_time(schedule, self.observed.now).map(|_| None)?,
        })
    }

    /// The pod that makes the backup: a follower that is up, another one after each failure. The leader, if there is no
    /// such follower.
    fn pick_pod(&self, plan: &Plan) -> Option<&PodView> {
        let observed = self.observed;
        let membership = observed.membership.as_ref()?;
        let changing = plan.operation.as_ref().and_then(|operation| operation.pod.as_deref());
        // A restart that does not happen must not stop the backups of a sole voter.
        let is_stuck = plan.operation.as_ref().is_some_and(|it| it.deadline.0 < observed.now);
        let is_restarting = |pod: &PodView| {
            let mut actions = plan.actions.iter();
            let is_planned = changing == Some(pod.name.as_str())
                || actions
                    .any(|it| matches!(it, Action::RestartPod { uid, .. } if *uid == pod.uid));
            is_planned && !is_stuck
        };
        let able = membership.voters().filter(|member| observed.is_up(membership, member));
        let able = able.filter_map(|member| Some((member, observed.pod_of(member.node_id)?)));
        let mut able: Vec<_> = able.filter(|(_, pod)| !is_restarting(pod)).collect();
        // An outdated pod may have old keys. But a kept one can do more than its replacement.
        let is_fit = |pod: &PodView| pod.obstacle.is_some() || !restart::is_outdated(observed, pod);
        if able.iter().any(|(_, pod)| is_fit(pod)) {
            able.retain(|(_, pod)| is_fit(pod));
        }
        let (leaders, followers): (Vec<_>, Vec<_>) =
            able.into_iter().partition(|(member, _)| member.node_id == membership.leader_id);
        let failures = self.status.last_failure.as_ref().map_or(0, |failure| failure.attempts);
        let turn = usize::try_from(failures).unwrap_or(0);
        let follower = followers.get(turn.checked_rem(followers.len()).unwrap_or(0));
        follower.or(leaders.first()).map(|(_, pod)| *pod)
    }

    /// Records the result of a job.
    fn record_result(&self, job: &Job, ended: &Ended) -> Action {
        let before = &self.status;
        let request = match job.kind {
            JobKind::BackUp => before.running.as_ref().and_then(|running| running.request.clone()),
            JobKind::LookUp | JobKind::Restore => self.wanted.request.clone(),
        };
        let failed = |message: &str| BackupFailure {
            time: whole_seconds(ended.at),
            url: self.wanted.url.clone(),
            message: message.to_owned(),
            attempts: before.last_failure.as_ref().map_or(0, |it| it.attempts).saturating_add(1),
            request: request.clone(),
        };
        let (mut status, outcome) = match (&ended.outcome, job.kind) {
            (Ok(newest), kind) => {
                let begun = kind == JobKind::BackUp;
                let mut made = newest.clone();
                if let Some(made) = made.as_mut().filter(|_| begun) {
                    // The schedule uses the operator's clock. With the time of a node whose clock is behind, the backup
                    // would be due again.
                    made.time = whole_seconds(made.time.0.max(job.started_at));
                }
                let status = BackupStatus {
                    url: Some(self.wanted.url.clone()),
                    last_success: made,
                    // A backup that was only found may have begun before the request.
                    request: if begun { request.clone() } else { before.request.clone() },
                    continuous: before.continuous.clone(),
                    ..BackupStatus::default()
                };
                (status, if begun { BackupOutcome::Made } else { BackupOutcome::Found })
            }
            (Err(failure), kind) => {
                let mut status = before.clone();
                if kind == JobKind::BackUp {
                    status.running = None;
                }
                status.last_failure = Some(failed(&failure.message));
                (status, BackupOutcome::Failed)
            }
        };
        status.pod_uid = self.observed.pod(&job.pod).map(|pod| pod.uid.clone());
        Action::RecordBackup { status, outcome }
    }

    fn backups(&self) -> Backups {
        let due_at = self.due_at();
        let next_at = due_at.clone().ok().flatten().filter(|_| !self.is_suspended());
        let mut backups = Backups { finding: self.finding(&due_at), next_at, continuous: None };
        if self.wanted.window.is_some() {
            backups.continuous =
                continuous_backup::status(self.observed, self.status.continuous.clone());
            let problem = continuous_backup::problem(self.observed, backups.continuous.is_some());
            if let Some(problem) = problem.filter(|_| backups.finding.status != Some(false)) {
                backups.finding = problem;
            }
        }
        backups
    }

    fn finding(&self, due_at: &Result<Option<Timestamp>, String>) -> Finding {
        let found = |status: Option<bool>, reason: &'static str, message: String| Finding {
            status,
            reason,
            message,
        };
        if let Err(why) = due_at {
            let message = format!("spec.backup.schedule is invalid: {why}.");
            return found(Some(false), reason::SCHEDULE_INVALID, message);
        }
        if self.is_suspended() {
            let message = "spec.backup.suspend is set: only a request starts a backup.".to_owned();
            return found(None, reason::BACKUPS_SUSPENDED, message);
        }
        if let Some(secret) = &self.wanted.missing_secret {
            let message = format!(
                "Secret {secret}, named in spec.backup.credentials, does not exist: no backup is \
                 started. When it exists, the pods are replaced one by one."
            );
            return found(Some(false), reason::CREDENTIALS_MISSING, message);
        }
        if let Some(claim) = &self.wanted.missing_claim {
            let message = format!(
                "PersistentVolumeClaim {claim}, named in spec.backup.volume, does not exist or is \
                 being deleted: no backup is started, and pods start without it. When it exists, \
                 these pods are replaced one by one."
            );
            return found(Some(false), reason::BACKUP_VOLUME_MISSING, message);
        }
        if let Some(failure) = self.last_failure() {
            let tries = match failure.attempts {
                1 => "The last backup attempt".to_owned(),
                attempts => format!("The last {attempts} backup attempts"),
            };
            let message = format!("{tries} failed: {}", failure.message);
            return found(Some(false), reason::BACKUP_FAILED, message);
        }
        // A hibernated store does not change, and makes no backups.
        let is_missed = self.observed.job.is_none()
            && !self.wanted.suspend
            && self.observed.desired.mode != ManagementMode::Hibernation;
        if let Some(BackupMade { id, time, .. }) = &self.status.last_success
            && is_missed
            && let Ok(scheduled) = next_scheduled_time(&self.wanted.schedule, time.0)
            && self.observed.now.duration_since(scheduled) > OVERDUE_AFTER
        {
            let message = format!(
                "A backup is overdue: no node could make it. The newest backup is {id} of {}.",
                time.0
            );
            return found(Some(false), reason::BACKUP_OVERDUE, message);
        }
        if let Some(request) = self.open_request() {
            let when = match self.observed.desired.mode {
                ManagementMode::Full => "is not complete yet",
                ManagementMode::Paused | ManagementMode::Hibernation => {
                    "waits until the store resumes"
                }
            };
            return found(
                None,
                reason::BACKUP_REQUESTED,
                format!("The backup for request {request} {when}."),
            );
        }
        let Some(made) = &self.status.last_success else {
            let message = "No backup has been made yet.".to_owned();
            return found(None, reason::NO_BACKUP_YET, message);
        };
        let BackupMade { id, time, position, pruning_failure, .. } = made;
        let mut message =
            format!("Backup {id} of {} contains all events before position {position}.", time.0);
        if let Some(why) = pruning_failure {
            message.push_str(" Expired backups could not be deleted: ");
            message.push_str(why);
        }
        found(Some(true), reason::BACKED_UP, message)
    }
}

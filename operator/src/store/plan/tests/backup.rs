//! Tests of the planner: scheduled backups, and stores that are restored from a backup.

use reckon_crds::{BackupFailure, BackupMade, BackupRunning, BackupStatus, RestoreFrom};

use super::*;
use crate::store::plan::backup::{backoff, next_scheduled_time};

const URL: &str = "s3://backups/orders";

fn moment(text: &str) -> Timestamp {
    text.parse().expect("a moment")
}

/// A store of three voters at noon, with hourly backups.
fn hourly() -> Observed {
    let mut observed = formed(3, 3);
    observed.now = moment("2026-11-28T12:00:30Z");
    observed.desired.backup = Some(BackupWanted {
        url: URL.to_owned(),
        schedule: "0 * * * *".to_owned(),
        keep: None,
        window: None,
        suspend: false,
        request: None,
        missing_secret: None,
        missing_claim: None,
    });
    observed.status.backup =
        Some(BackupStatus { url: Some(URL.to_owned()), ..BackupStatus::default() });
    observed
}

fn status(observed: &mut Observed) -> &mut BackupStatus {
    observed.status.backup.as_mut().expect("a status")
}

fn succeeded(observed: &mut Observed, at: &str) {
    status(observed).last_success = Some(backup("b", at));
}

fn backup(id: &str, at: &str) -> BackupMade {
    BackupMade {
        id: id.to_owned(),
        time: Time(moment(at)),
        position: 7,
        size_bytes: 70,
        pruning_failure: None,
    }
}

fn failed(observed: &mut Observed, at: &str, attempts: i32) {
    let (time, message, url) = (Time(moment(at)), "no".to_owned(), URL.to_owned());
    status(observed).last_failure =
        Some(BackupFailure { time, url, message, attempts, request: None });
}

fn job(kind: JobKind, ended: Option<Result<Option<BackupMade>, Failure>>) -> Job {
    Job {
        kind,
        url: URL.to_owned(),
        pod: name(1),
        volume_id: None,
        started_at: moment("2026-11-28T12:00:10Z"),
        progress: String::new(),
        attempts: 1,
        ended: ended.map(|outcome| Ended { at: moment("2026-11-28T12:00:20Z"), outcome }),
    }
}

/// Checks the planned actions, the reason of `BackedUp` and when the next backup is due.
#[track_caller]
fn check(observed: &Observed, actions: &[&str], reason: &str, next_at: Option<&str>) -> Plan {
    let plan = plan(observed);
    let names: Vec<&str> = plan.actions.iter().map(Action::name).collect();
    assert_eq!(names, actions, "{plan:#?}");
    let backups = plan.backup.clone().expect("backups are wanted");
    assert_eq!(backups.finding.reason, reason, "{plan:#?}");
    assert_eq!(backups.next_at, next_at.map(moment), "{plan:#?}");
    plan
}

#[track_caller]
fn pod_of(plan: &Plan) -> &str {
    match plan.actions.last() {
        Some(Action::BackUp { pod, .. } | Action::LookUpBackups { pod, .. }) => pod,
        other => panic!("{other:?}"),
    }
}

#[test]
fn schedule_has_five_fields_in_utc() {
    let noon = moment("2026-11-28T12:00:00Z");
    for (schedule, next) in [
        ("* * * * *", "2026-11-28T12:01:00Z"),
        ("0 3 * * *", "2026-11-29T03:00:00Z"),
        ("*/15 * * * *", "2026-11-28T12:15:00Z"),
        ("0 0 1 * *", "2026-12-01T00:00:00Z"),
        ("30 2 * * MON", "2026-11-30T02:30:00Z"),
        ("0 0 29 2 *", "2028-02-29T00:00:00Z"),
        ("@daily", "2026-11-29T00:00:00Z"),
        ("@weekly", "2026-11-29T00:00:00Z"),
        ("@hourly", "2026-11-28T13:00:00Z"),
        // A `CronJob` accepts these too.
        ("@every 6h", "2026-11-28T18:00:00Z"),
        ("@every 1h30m", "2026-11-28T13:30:00Z"),
        ("0 3 ? * MON", "2026-11-30T03:00:00Z"),
    ] {
        assert_eq!(next_scheduled_time(schedule, noon), Ok(moment(next)), "{schedule}");
    }
    for schedule in [
        "",
        "* * * *",
        "* * * * * UTC",
        "60 * * * *",
        "* 24 * * *",
        "0 0 30 2 *",
        "@every",
        "@every 30s",
        "@every night",
        "H * * * *",
    ] {
        assert!(next_scheduled_time(schedule, noon).is_err(), "{schedule}");
    }
}

#[test]
fn backoff_doubles_up_to_its_maximum() {
    let waits: Vec<i64> = (1..8).map(|attempts| backoff(attempts).as_secs() / 60).collect();
    assert_eq!(waits, [1, 2, 4, 8, 16, 30, 30]);
    assert_eq!(backoff(u32::MAX), backoff(8));
}

#[test]
fn existing_backups_are_listed_first() {
    let mut observed = hourly();
    observed.status.backup = None;
    check(&observed, &["LookUpBackups"], "NoBackupYet", None);
    // The status of backups at another URL is ignored.
    let mut observed = hourly();
    succeeded(&mut observed, "2026-11-28T12:00:10Z");
    status(&mut observed).url = Some("s3://elsewhere".to_owned());
    check(&observed, &["LookUpBackups"], "NoBackupYet", None);
    // This also holds if the only entry is a failed listing.
    let mut observed = hourly();
    failed(&mut observed, "2026-11-28T12:00:10Z", 5);
    status(&mut observed).url = None;
    check(&observed, &[], "BackupFailed", Some("2026-11-28T12:16:10Z"));
    observed.desired.backup.as_mut().unwrap().url = "s3://elsewhere".to_owned();
    check(&observed, &["LookUpBackups"], "NoBackupYet", None);
    // A backup was running whose job this operator process does not have.
    let mut observed = hourly();
    let started_at = Time(observed.now);
    status(&mut observed).running = Some(BackupRunning { pod: name(1), started_at, request: None });
    check(&observed, &["LookUpBackups"], "NoBackupYet", None);
    failed(&mut observed, "2026-11-28T12:00:10Z", 1);
    check(&observed, &[], "BackupFailed", Some("2026-11-28T12:01:10Z"));
}

#[test]
fn several_missed_backups_cause_one_backup() {
    check(&hourly(), &["BackUp"], "NoBackupYet", None);
    let mut observed = hourly();
    succeeded(&mut observed, "2026-11-28T12:00:10Z");
    check(&observed, &[], "RecentBackup", Some("2026-11-28T13:00:00Z"));
    succeeded(&mut observed, "2026-11-28T11:00:10Z");
    check(&observed, &["BackUp"], "RecentBackup", Some("2026-11-28T12:00:00Z"));
    succeeded(&mut observed, "2026-11-20T11:00:10Z");
    check(&observed, &["BackUp"], "BackupOverdue", Some("2026-11-20T12:00:00Z"));
    observed.desired.backup.as_mut().unwrap().request = Some("release-7".to_owned());
    check(&observed, &["BackUp"], "BackupOverdue", None);
    observed.desired.backup.as_mut().unwrap().suspend = true;
    check(&observed, &["BackUp"], reason::BACKUP_REQUESTED, None);
}

#[test]
fn new_pod_tries_the_location_at_once() {
    let mut observed = hourly();
    succeeded(&mut observed, "2026-11-28T12:00:10Z");
    status(&mut observed).pod_uid = Some("pod-1".to_owned());
    check(&observed, &[], "RecentBackup", Some("2026-11-28T13:00:00Z"));
    observed.pods[1].uid = "replaced".to_owned();
    check(&observed, &["LookUpBackups"], "RecentBackup", Some("2026-11-28T13:00:00Z"));
    failed(&mut observed, "2026-11-28T12:00:20Z", 1);
    check(&observed, &["LookUpBackups"], "BackupFailed", Some("2026-11-28T12:01:20Z"));
}

#[test]
fn end_of_its_pod_fails_no_backup() {
    let mut observed = hourly();
    let outcome = Err(Failure { message: "the node is stopping".to_owned(), retryable: true });
    observed.job = Some(Job {
        kind: JobKind::BackUp,
        url: URL.to_owned(),
        pod: name(1),
        volume_id: None,
        started_at: observed.now,
        progress: String::new(),
        attempts: 1,
        ended: Some(Ended { at: observed.now, outcome }),
    });
    assert_eq!(plan(&observed).actions.last().unwrap().name(), "RecordBackup");
    observed.pods[1].deleting = true;
    assert_eq!(plan(&observed).actions.last(), Some(&Action::ForgetJob));
}

#[test]
fn failed_backup_is_retried_after_backoff_or_schedule() {
    let mut observed = hourly();
    succeeded(&mut observed, "2026-11-28T11:00:10Z");
    failed(&mut observed, "2026-11-28T12:00:10Z", 1);
    check(&observed, &[], "BackupFailed", Some("2026-11-28T12:01:10Z"));
    observed.now = moment("2026-11-28T12:01:10Z");
    check(&observed, &["BackUp"], "BackupFailed", Some("2026-11-28T12:01:10Z"));
    failed(&mut observed, "2026-11-28T11:50:00Z", 9);
    check(&observed, &["BackUp"], "BackupFailed", Some("2026-11-28T12:00:00Z"));
}

#[test]
fn ready_follower_makes_the_backup() {
    let mut observed = hourly();
    assert_eq!(pod_of(&plan(&observed)), name(1));
    failed(&mut observed, "2026-11-28T11:00:00Z", 1);
    assert_eq!(pod_of(&plan(&observed)), name(2), "another follower after a failure");
    down(&mut observed, 2);
    assert_eq!(pod_of(&plan(&observed)), name(1));
    down(&mut observed, 1);
    // The planner relies on the leader's report, not on a quorum.
    assert_eq!(pod_of(&plan(&observed)), name(0));
    observed.membership = None;
    check(&observed, &[], "BackupFailed", Some("2026-11-28T11:01:00Z"));
}

#[test]
fn no_backup_starts_while_running_or_blocked() {
    let mut observed = hourly();
    observed.job = Some(job(JobKind::BackUp, None));
    check(&observed, &[], "NoBackupYet", None);
    let mut observed = hourly();
    observed.desired.backup.as_mut().unwrap().suspend = true;
    check(&observed, &[], "BackupsSuspended", None);
    let mut observed = hourly();
    observed.desired.backup.as_mut().unwrap().missing_claim = Some("backups".to_owned());
    check(&observed, &[], "BackupVolumeMissing", None);
    let mut observed = hourly();
    observed.desired.mode = ManagementMode::Paused;
    check(&observed, &[], "NoBackupYet", None);
    let mut observed = hourly();
    let message = String::new();
    let result = Consistency::SplitBrain;
    observed.checked = Some(Checked { result, message, diverged: Vec::new() });
    check(&observed, &[], "NoBackupYet", None);
    let mut observed = hourly();
    observed.desired.backup.as_mut().unwrap().schedule = "0 0 30 2 *".to_owned();
    check(&observed, &[], "ScheduleInvalid", None);
}

#[test]
fn results_are_recorded_and_obsolete_jobs_stopped() {
    let made = backup("c", "2026-11-28T11:59:59Z");
    let mut observed = hourly();
    failed(&mut observed, "2026-11-28T11:00:00Z", 2);
    observed.job = Some(job(JobKind::BackUp, Some(Ok(Some(made.clone())))));
    let recorded = |plan: &Plan| match plan.actions.last() {
        Some(Action::RecordBackup { status, outcome }) => (status.clone(), *outcome),
        other => panic!("{other:?}"),
    };
    let (status, outcome) = recorded(&plan(&observed));
    assert_eq!((status.last_failure, outcome), (None, BackupOutcome::Made));
    // The node's clock is behind. The same backup must not become due again.
    let time = status.last_success.unwrap().time;
    assert_eq!(time.0, moment("2026-11-28T12:00:10Z"));

    observed.job = Some(job(JobKind::LookUp, Some(Ok(Some(made.clone())))));
    let (status, outcome) = recorded(&plan(&observed));
    assert_eq!((status.last_success, outcome), (Some(made), BackupOutcome::Found));

    let failure = Failure { message: "no".to_owned(), retryable: true };
    observed.job = Some(job(JobKind::BackUp, Some(Err(failure))));
    let (status, outcome) = recorded(&plan(&observed));
    assert_eq!((status.last_failure.unwrap().attempts, outcome), (3, BackupOutcome::Failed));

    observed.job.as_mut().unwrap().url = "s3://elsewhere".to_owned();
    assert_eq!(plan(&observed).actions, [Action::ForgetJob]);
    observed.desired.backup = None;
    let plan = plan(&observed);
    assert_eq!((plan.actions, plan.backup), (vec![Action::ForgetJob], None));
}

#[test]
fn backup_is_recent_although_pruning_failed() {
    let mut observed = hourly();
    succeeded(&mut observed, "2026-11-28T12:00:00Z");
    let made = status(&mut observed).last_success.as_mut().unwrap();
    made.pruning_failure = Some("denied (BACKUP_FAILED)".to_owned());
    let finding = plan(&observed).backup.unwrap().finding;
    assert_eq!((finding.status, finding.reason), (Some(true), "RecentBackup"));
    assert!(
        finding.message.ends_with("could not be deleted: denied (BACKUP_FAILED)"),
        "{finding:?}"
    );
}

fn from() -> RestoreFrom {
    serde_json::from_value(serde_json::json!({ "url": URL })).expect("a restore")
}

/// A store with `restoreFrom` and a recorded initialisation intent.
fn restoring() -> Observed {
    let mut observed = created(3);
    observed.desired.restore_from = Some(from());
    for pod in &mut observed.pods {
        pod.role_label = Some("none".to_owned());
    }
    let plan = super::check(&observed, &["RecordIntent"], reason::RESTORING);
    let Some(Action::RecordIntent(intent)) = plan.actions.first() else { panic!("{plan:?}") };
    assert_eq!(intent.restore_from, Some(from()));
    observed.status.initialisation = Some(intent.clone());
    observed
}

fn restore_job(ended: Option<Result<Option<BackupMade>, Failure>>) -> Job {
    Job { pod: name(0), volume_id: Some("volume-0".to_owned()), ..job(JobKind::Restore, ended) }
}

#[test]
fn store_with_restore_from_never_starts_empty() {
    let mut observed = restoring();
    let plan = super::check(&observed, &["Restore"], reason::RESTORING);
    let expect = Action::Restore {
        pod: name(0),
        cluster_id: UID.to_owned(),
        volume_id: "volume-0".to_owned(),
        from: Box::new(from()),
    };
    assert_eq!(plan.actions, [expect]);
    observed.job = Some(restore_job(None));
    super::check(&observed, &[], reason::RESTORING);
    observed.pods[0].node = Some(NodeView { activated: false, ..member_node(0, 1) });
    super::check(&observed, &["Latch"], reason::INITIALISING);
    // An intent without the backup is replaced.
    let mut observed = restoring();
    observed.status.initialisation.as_mut().unwrap().restore_from = None;
    super::check(&observed, &["RecordIntent"], reason::RESTORING);
    // A job for a volume that was replaced is stopped first.
    let mut observed = restoring();
    observed.job = Some(Job { volume_id: Some("gone".to_owned()), ..restore_job(None) });
    super::check(&observed, &["ForgetJob"], reason::RESTORING);
}

#[test]
fn failed_restore_is_retried_after_backoff() {
    for (retryable, expect) in [(true, reason::RESTORING), (false, reason::RESTORE_FAILED)] {
        let mut observed = restoring();
        let failure = Failure { message: "no".to_owned(), retryable };
        observed.job = Some(restore_job(Some(Err(failure))));
        observed.now = moment("2026-11-28T12:01:19Z");
        super::check(&observed, &[], expect);
        observed.now = moment("2026-11-28T12:01:20Z");
        super::check(&observed, &["Restore"], expect);
    }
}

#[test]
fn existing_store_is_not_restored() {
    let mut observed = formed(3, 3);
    observed.desired.restore_from = Some(from());
    super::check(&observed, &[], reason::READY);
    observed.job = Some(restore_job(Some(Ok(None))));
    super::check(&observed, &["ForgetJob"], reason::READY);
}

/// Lets the leader report a continuous backup with an interval of 5 s.
fn report_continuous(observed: &mut Observed, position: u64, lag_ms: u64, makes_backup: bool) {
    let leader = observed.pods.iter_mut().filter_map(|pod| pod.node.as_mut()).find(|it| it.leader);
    leader.unwrap().continuous_backup = Some(reckon_api::v1::ContinuousBackupStatus {
        interval_ms: 5_000,
        seal: position,
        position,
        lag_ms,
        makes_backup,
        ..Default::default()
    });
}

#[test]
fn continuous_backup_counts_while_it_is_recent() {
    let (mut observed, next) = (hourly(), Some("2026-11-28T13:00:00Z"));
    observed.desired.backup.as_mut().unwrap().window = Some(std::time::Duration::from_hours(1));
    report_continuous(&mut observed, 0, 0, true);
    check(&observed, &[], reason::CONTINUOUS_BACKUP_PENDING, None);
    succeeded(&mut observed, "2026-11-28T12:00:10Z");
    // The position and the lag of the leader, the seconds since the last report, and the position in the status.
    for (position, lag_ms, seconds, reason, shown) in [
        (7, 60_000, 0, reason::BACKED_UP, 7),
        (9, 0, 9, reason::BACKED_UP, 7),
        (9, 0, 1, reason::BACKED_UP, 9),
        (0, 60_001, 70, reason::CONTINUOUS_BACKUP_LAGS, 9),
    ] {
        report_continuous(&mut observed, position, lag_ms, false);
        observed.now += SignedDuration::from_secs(seconds);
        let continuous = check(&observed, &[], reason, next).backup.unwrap().continuous;
        assert_eq!(continuous.as_ref().map(|it| it.position), Some(shown));
        status(&mut observed).continuous = continuous;
    }
}

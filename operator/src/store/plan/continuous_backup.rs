//! The status of a continuous backup. The leader makes it, and the operator only reports it.

use k8s_openapi::jiff::SignedDuration;
use reckon_api::v1;
use reckon_crds::ContinuousBackupStatus;

use super::verdict::{Finding, reason};
use super::{Observed, event_time, whole_seconds};

/// The lag at which the store no longer counts as backed up. The alert of the chart has the same number.
const LAG_INTERVALS_MAX: u64 = 12;

/// The shortest time between two updates of the status, which changes with every increment.
pub const UPDATE_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

/// The report of the leader.
pub fn reported(observed: &Observed) -> Option<&v1::ContinuousBackupStatus> {
    observed.leader()?.node.as_ref()?.continuous_backup.as_ref()
}

/// The last known points. A new leader knows none until it has reached the location.
pub fn status(
    observed: &Observed,
    before: Option<ContinuousBackupStatus>,
) -> Option<ContinuousBackupStatus> {
    let Some(report) = reported(observed) else { return before };
    let (lag_seconds, seen_at) = (report.lag_ms / 1_000, whole_seconds(observed.now));
    let next = if report.seal == 0 {
        ContinuousBackupStatus { lag_seconds, seen_at, ..before.clone()? }
    } else {
        let (oldest, newest) = (event_time(report.oldest_us), event_time(report.newest_us));
        ContinuousBackupStatus { oldest, newest, position: report.position, lag_seconds, seen_at }
    };
    let stays = |before: &ContinuousBackupStatus| {
        observed.now.duration_since(before.seen_at.0) < UPDATE_INTERVAL
            || *before == ContinuousBackupStatus { seen_at: before.seen_at.clone(), ..next.clone() }
    };
    before.filter(stays).or(Some(next))
}

/// Why the continuous backup does not protect the store. `has_point`: it has ever had a point.
pub fn problem(observed: &Observed, has_point: bool) -> Option<Finding> {
    let report = reported(observed);
    let cause = match report {
        None => "the leader runs without it: its pod must be replaced, with version 0.2.4 or newer",
        Some(report) if report.makes_backup => "the leader makes a backup first",
        Some(report) if report.error.is_empty() => "the leader is uploading",
        Some(report) => &report.error,
    };
    if let Some(report) = report.filter(|it| it.lag_ms > it.interval_ms * LAG_INTERVALS_MAX) {
        let seconds = report.interval_ms * LAG_INTERVALS_MAX / 1_000;
        let message =
            format!("The continuous backup lacks the changes of more than {seconds} s: {cause}.");
        return Some(Finding {
            status: Some(false),
            reason: reason::CONTINUOUS_BACKUP_LAGS,
            message,
        });
    }
    (!has_point && observed.leader().is_some()).then(|| Finding {
        status: None,
        reason: reason::CONTINUOUS_BACKUP_PENDING,
        message: format!("The continuous backup has no point yet: {cause}."),
    })
}

//! Metrics of backups, and of a standby.

use std::time::Duration;

use prometheus::{Gauge, IntCounter, Registry};
use reckon_api::v1;
use tonic::Status;

use super::definition::Definition;
use super::{CounterFamily, reason};

const BACKUP_LAST_SUCCESS: Definition = Definition::gauge(
    "reckon_backup_last_success_timestamp_seconds",
    &[],
    "Start time of the last successful backup that this node made, in seconds since 1970-01-01 UTC; 0 until the \
     process has made one",
);
const BACKUP_DURATION: Definition = Definition::gauge(
    "reckon_backup_last_duration_seconds",
    &[],
    "Duration of the last successful backup that this node made; 0 until the process has made one",
);
const BACKUP_BYTES: Definition = Definition::counter(
    "reckon_backup_bytes_total",
    &[],
    "Bytes that successful backups uploaded to repositories",
);
const BACKUP_LAG: Definition = Definition::gauge(
    "reckon_backup_lag_seconds",
    &[],
    "Age of the oldest change that the continuous backup lacks; 0 on followers, unless their leader lacks the setting",
);
const BACKUP_INTERVAL: Definition = Definition::gauge(
    "reckon_backup_interval_seconds",
    &[],
    "Time between two increments of the continuous backup; 0 on nodes that report no lag",
);
const INCREMENT_BYTES: Definition = Definition::counter(
    "reckon_backup_increment_bytes_total",
    &[],
    "Bytes of the increments that this node uploaded",
);
const BACKUP_FAILURES: Definition = Definition::counter(
    "reckon_backup_failures_total",
    &["reason"],
    "Failed backups, by reason code; OTHER is an error without a reason code",
);
const STANDBY_LAG: Definition = Definition::gauge(
    "reckon_standby_lag_seconds",
    &[],
    "Time since this standby last had the newest point of the backup location; 0 on other nodes",
);
const SOURCE_SILENCE: Definition = Definition::gauge(
    "reckon_standby_source_silence_seconds",
    &[],
    "Time since the source of this standby last wrote to the location, as far as the standby knows; 0 on other nodes",
);
const STANDBY_FAILS: Definition = Definition::gauge(
    "reckon_standby_fails",
    &[],
    "1 while this standby does not advance, or cannot be promoted",
);

/// These metrics in the order of the reference.
pub(super) const ALL: [&Definition; 10] = [
    &BACKUP_LAST_SUCCESS,
    &BACKUP_DURATION,
    &BACKUP_BYTES,
    &BACKUP_FAILURES,
    &BACKUP_LAG,
    &BACKUP_INTERVAL,
    &INCREMENT_BYTES,
    &STANDBY_LAG,
    &SOURCE_SILENCE,
    &STANDBY_FAILS,
];

/// Metrics of backups.
#[derive(Debug)]
pub struct BackupMetrics {
    last_success: Gauge,
    duration: Gauge,
    bytes: IntCounter,
    failures: CounterFamily<1>,
    lag: Gauge,
    interval: Gauge,
    increment_bytes: IntCounter,
    standby_lag: Gauge,
    source_silence: Gauge,
    standby_fails: Gauge,
}

impl BackupMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            last_success: BACKUP_LAST_SUCCESS.register(registry),
            duration: BACKUP_DURATION.register(registry),
            bytes: BACKUP_BYTES.register(registry),
            failures: BACKUP_FAILURES.register(registry),
            lag: BACKUP_LAG.register(registry),
            interval: BACKUP_INTERVAL.register(registry),
            increment_bytes: INCREMENT_BYTES.register(registry),
            standby_lag: STANDBY_LAG.register(registry),
            source_silence: SOURCE_SILENCE.register(registry),
            standby_fails: STANDBY_FAILS.register(registry),
        }
    }

    /// Records a successful backup. `begun_us` is its start time in microseconds since 1970 UTC.
    pub fn record(&self, begun_us: u64, uploaded_bytes: u64, took: Duration) {
        self.last_success.set(Duration::from_micros(begun_us).as_secs_f64());
        self.duration.set(took.as_secs_f64());
        self.bytes.inc_by(uploaded_bytes);
    }

    /// Records the state of the continuous backup.
    pub fn set_lag(&self, lag: Duration, interval: Duration) {
        self.lag.set(lag.as_secs_f64());
        self.interval.set(interval.as_secs_f64());
    }

    pub fn count_increment(&self, bytes: u64) {
        self.increment_bytes.inc_by(bytes);
    }

    /// Counts a failed backup.
    pub fn count_failure(&self, status: &Status) {
        self.failures.with([reason(status)]).inc();
    }

    /// Records the state of a standby. `now_us`: the time in microseconds since 1970 UTC.
    pub fn set_standby(&self, status: &v1::StandbyStatus, now_us: u64) {
        let seen_us = Some(status.source_seen_us).filter(|seen_us| *seen_us > 0).unwrap_or(now_us);
        self.standby_lag.set(Duration::from_millis(status.lag_ms).as_secs_f64());
        self.source_silence
            .set(Duration::from_micros(now_us.saturating_sub(seen_us)).as_secs_f64());
        self.standby_fails.set(f64::from(!status.error.is_empty()));
    }
}

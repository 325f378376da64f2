//! Backups of a store, and restoring a store from a backup.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use kube::core::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{duration, schema};

/// The path at which pods mount the claim for backups.
pub const BACKUPS_FOLDER: &str = "/backups";

/// The path at which pods mount the claim that a store is restored from.
pub const RESTORE_FOLDER: &str = "/restore";

/// The URL names a bucket or a folder, without credentials or query.
pub(crate) const URL_IS_LOCATION: &str =
    "self.url.matches('^((s3|gs|az)://[^/?#@: ]+(/[^?#]*)?|file:///[^?#]+)$')";

/// `volume` is set if and only if the URL is a `file:` URL.
pub(crate) const VOLUME_MATCHES_URL: &str = "self.url.startsWith('file:') == has(self.volume)";

/// Five cron fields, a name such as `@daily`, or an interval such as `@every 6h`. This is a rough check; the operator
/// parses the schedule exactly. The numbers of an interval are too short for an overflow.
const SCHEDULE_IS_CRON: &str = "self.schedule.matches('^ *([-0-9*/,]+( +[-0-9A-Za-z*/,#?]+){4}|@(yearly|annually|monthly|weekly|daily|midnight|hourly|every +([0-9]{1,5}[smhd])+)) *$')";

/// When to back up a store, where to, and which backups to keep.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new(URL_IS_LOCATION)
        .message("backup.url must be s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///backups/folder, without credentials or query"),
    validation = Rule::new(SCHEDULE_IS_CRON)
        .message("backup.schedule must be five fields of cron in UTC, such as `0 3 * * *` for 03:00 every day, or @hourly, @daily, @weekly, @monthly, @yearly or an interval such as @every 6h"),
    validation = Rule::new(VOLUME_MATCHES_URL)
        .message("backup.volume names the claim of a file: URL: it is required with a file: URL and not allowed with others"),
    validation = Rule::new("!has(self.volume) || (self.url.matches('^file:///backups(/|$)') && !self.url.contains('/..'))")
        .message("backup.url must be within file:///backups, where backup.volume is mounted")
)]
pub struct BackupSpec {
    /// Where to store the backups: `s3://bucket/prefix`, `gs://bucket/prefix`, `az://container/prefix`, or
    /// `file:///backups/folder` on the claim in `volume`.
    #[schemars(length(min = 6, max = 1024))]
    pub url: String,

    /// When to make backups: five cron fields in UTC (minute, hour, day of month, month, day of week), `@hourly`,
    /// `@daily`, `@weekly`, `@monthly` or `@yearly`, or an interval such as `@every 6h`. The first backup is made as soon
    /// as the store runs.
    #[schemars(schema_with = "schema::schedule")]
    pub schedule: String,

    /// Which backups to keep when a new one is made. Absent: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<Keep>,

    /// A Secret in the same namespace. Its keys become environment variables of the nodes, such as `AWS_ACCESS_KEY_ID`.
    /// When it changes, the operator replaces the pods. Absent: the nodes use the identity that their cloud gives them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials: Option<String>,

    /// The `PersistentVolumeClaim` for a `file:` URL, in the same namespace. Every pod of the store mounts it at
    /// `/backups`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub volume: Option<String>,

    /// If true, no scheduled backups are started. A continuous backup goes on.
    #[serde(default)]
    pub suspend: bool,

    /// Makes a backup whenever this text changes, also with `suspend`. `status.backup.request` repeats it when that
    /// backup is complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub request: Option<String>,

    /// Also uploads the changes between the backups, so that a disaster loses only seconds. Absent: it loses all
    /// changes since the last backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousBackup>,
}

/// The increments between the backups. Each is a point that can be restored.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
pub struct ContinuousBackup {
    /// The time between two increments while the store changes; from 1 second to 1 minute. A change replaces the pods.
    #[serde(default = "interval_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::between("1s", "1m"))
            .message("backup.continuous.interval must be from 1s to 1m, such as 5s")
    )]
    pub interval: Duration,

    /// How long each point is kept, with the backup before it, whatever `keep` says; at least 1 minute.
    #[serde(default = "window_default", deserialize_with = "duration::deserialize")]
    #[schemars(schema_with = "schema::duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1m"))
            .message("backup.continuous.window must be at least 1m, such as 12h or 7d")
    )]
    pub window: Duration,
}

fn interval_default() -> Duration {
    std::time::Duration::from_secs(5).into()
}

fn window_default() -> Duration {
    std::time::Duration::from_hours(7 * 24).into()
}

/// Which backups to keep: those that match `last` or `within`. The newest backup is always kept.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new("has(self.last) || has(self.within)")
        .message("backup.keep must have last, within, or both")
)]
pub struct Keep {
    /// Keep this many of the newest backups.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "some_number")]
    #[schemars(range(min = 1, max = 100_000))]
    pub last: Option<i32>,

    /// Keep backups that are not older than this, such as `12h` or `30d`; at least 1 minute.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "some_duration")]
    #[schemars(schema_with = "schema::nullable_duration")]
    #[x_kube(
        validation = Rule::new(duration::at_least("1m"))
            .message("backup.keep.within must be at least 1m, such as 12h or 30d")
    )]
    pub within: Option<Duration>,
}

/// Refuses null, which would remove the backups that the field is meant to keep. Validation rules take null as absent.
fn some_number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i32>, D::Error> {
    i32::deserialize(deserializer).map(Some)
}

/// Like [`some_number`].
fn some_duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    duration::deserialize(deserializer).map(Some)
}

/// The backup or increment that a new store starts from: the newest one, unless `position`, `time` or `backupID`
/// selects another. Set at most one of these.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "cel", x_kube(cel))]
#[x_kube(
    validation = Rule::new(URL_IS_LOCATION)
        .message("restoreFrom.url must be s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///restore/folder, without credentials or query"),
    validation = Rule::new(VOLUME_MATCHES_URL)
        .message("restoreFrom.volume names the claim of a file: URL: it is required with a file: URL and not allowed with others"),
    validation = Rule::new("!has(self.volume) || (self.url.matches('^file:///restore(/|$)') && !self.url.contains('/..'))")
        .message("restoreFrom.url must be within file:///restore, where restoreFrom.volume is mounted"),
    validation = Rule::new("[has(self.position), has(self.time), has(self.backupID)].filter(given, given).size() <= 1")
        .message("restoreFrom must have at most one of position, time and backupID; without them the newest backup is used")
)]
pub struct RestoreFrom {
    /// Where the backups are: as in `backup.url`, but with `file:///restore/folder` on the claim in `volume`.
    #[schemars(length(min = 6, max = 1024))]
    pub url: String,

    /// The cluster id of the store that was backed up. Absent: the only store that has backups there.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    pub cluster_id: Option<String>,

    /// Use the newest point that has only positions below this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::position")]
    pub position: Option<u64>,

    /// Use the newest point that has no change later than this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub time: Option<Time>,

    /// Use the backup or increment with this id.
    #[serde(default, rename = "backupID", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    pub backup_id: Option<String>,

    /// If true, a point is restored although it may lack requested events, as for a `time` between two backups, or
    /// although its master key is missing. `status.restored.notices` says what it lacks. Otherwise such a restore fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_incomplete: Option<bool>,

    /// A Secret in the same namespace. Its keys become environment variables of the nodes. For this `url`, they replace
    /// those of `backup.credentials`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub credentials: Option<String>,

    /// The `PersistentVolumeClaim` for a `file:` URL, in the same namespace. Every pod of the store mounts it at
    /// `/restore`: read-only, except in a standby.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub volume: Option<String>,
}

/// The backup or increment with which a store began.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RestoredPoint {
    /// The cluster id of the store that was backed up.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// The id of the backup or increment.
    #[serde(rename = "backupID")]
    pub backup_id: String,
    /// It has every position below this one.
    #[schemars(schema_with = "schema::position")]
    pub position: u64,
    /// The time of its last event. Absent: it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub last_event: Option<Time>,
    /// How it differs from the requested state, for example by missing events before `restoreFrom.time`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<String>,
}

/// The Secrets whose keys become the environment of a store's nodes, without duplicates. If two Secrets have the same
/// key, the later one has precedence.
pub fn credentials<'a>(
    backup: Option<&'a BackupSpec>,
    restore_from: Option<&'a RestoreFrom>,
) -> Vec<&'a str> {
    let of_backup = backup.and_then(|backup| backup.credentials.as_deref());
    let of_restore = restore_from.and_then(|restore| restore.credentials.as_deref());
    let of_restore = of_restore.filter(|secret| of_backup != Some(*secret));
    of_restore.into_iter().chain(of_backup).collect()
}

/// The state of the backups at `url`.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// The location that this status describes. Absent until its backups were listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The newest backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<BackupMade>,
    /// The value of `spec.backup.request` with which the newest backup began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The last failed attempt. Absent if a later backup succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<BackupFailure>,
    /// When the next backup is due, by the schedule or as a retry. Absent: none is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub next_at: Option<Time>,
    /// The backup that is being made. The operator writes this before it starts the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<BackupRunning>,
    /// The pod that has last tried the location. When it is replaced, a new pod tries: it may have other keys.
    #[serde(default, rename = "podUID", skip_serializing_if = "Option::is_none")]
    pub pod_uid: Option<String>,
    /// The points of the continuous backup. It is updated every few seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuous: Option<ContinuousBackupStatus>,
}

/// The points of a continuous backup that can be restored.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ContinuousBackupStatus {
    /// The time of the last event in the oldest point of this epoch. Absent: that point has no events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub oldest: Option<Time>,
    /// The same for the newest point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub newest: Option<Time>,
    /// The newest point has every position below this one.
    #[schemars(schema_with = "schema::position")]
    pub position: u64,
    /// The age of the oldest change that the location lacks.
    #[schemars(schema_with = "schema::position")]
    pub lag_seconds: u64,
    /// When these values last changed.
    #[schemars(schema_with = "schema::time")]
    pub seen_at: Time,
}

/// A backup that was made and verified.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupMade {
    /// The id of the backup.
    pub id: String,
    /// When the backup was started.
    #[schemars(schema_with = "schema::time")]
    pub time: Time,
    /// The backup has every position below this one.
    #[schemars(schema_with = "schema::position")]
    pub position: u64,
    /// The size of all files of the backup, in bytes. Files that it shares with other backups are included.
    #[schemars(schema_with = "schema::position")]
    pub size_bytes: u64,
    /// Why old backups could not be removed after this one. The operator tries again after the next backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruning_failure: Option<String>,
}

/// A backup attempt that failed.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupFailure {
    /// When the attempt failed.
    #[schemars(schema_with = "schema::time")]
    pub time: Time,
    /// Where the backup should have been stored.
    pub url: String,
    /// Why the attempt failed.
    pub message: String,
    /// The number of failed attempts since the last success.
    pub attempts: i32,
    /// The value of `spec.backup.request` with which the attempt began. Another one ends the backoff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
}

/// A backup that is being made.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupRunning {
    /// The pod that makes the backup.
    pub pod: String,
    /// When the backup was started.
    #[schemars(schema_with = "schema::time")]
    pub started_at: Time,
    /// The value of `spec.backup.request` at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
}

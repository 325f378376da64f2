//! Limits of backups.

use std::time::Duration;

/// Bytes of a file that are read, sent and fetched at once. Object stores require parts of at least 5 MiB and
/// of equal size.
pub const BACKUP_PART_BYTES: u64 = 8 * 1024 * 1024;
/// Parts of one file that are sent at once. Each part is held in memory.
pub const BACKUP_PARTS_IN_FLIGHT_MAX: usize = 2;
/// Most parts of one file; object stores accept 10000. Larger files have larger parts.
pub const BACKUP_PARTS_MAX: u64 = 9_000;
/// Retries of a request to an object store.
pub const BACKUP_CALL_RETRIES_MAX: usize = 5;
/// Time after which such a request is no longer retried.
pub const BACKUP_CALL_TIMEOUT: Duration = Duration::from_mins(1);
/// Longest wait for the answer of an object store, and for each further piece of it.
pub const OBJECT_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time without progress after which a read, or a write for an increment, is also sent on a new connection.
pub const OBJECT_HEDGE_DELAY: Duration = Duration::from_secs(2);
/// Such repetitions of one request.
pub const OBJECT_HEDGES_MAX: u32 = 2;
/// Time for which a slow link keeps its longer delay.
pub const OBJECT_HEDGE_RESET: Duration = Duration::from_mins(15);
/// The slowest transfer of one object or part that timeouts permit.
pub const OBJECT_BYTES_PER_SECOND_MIN: u64 = 32 * 1024;
/// Files of a backup whose first byte is read at once.
pub const BACKUP_PROBES_IN_FLIGHT_MAX: usize = 16;
/// Deletions of an object that stays. A write that was in flight may create it again.
pub const OBJECT_DELETIONS_MAX: usize = 3;
/// Longest URL of a backup repository, in bytes.
pub const BACKUP_URL_BYTES_MAX: usize = 2_048;
/// How often the holder of the repository lock renews it.
pub const BACKUP_LOCK_RENEWAL: Duration = Duration::from_secs(5);
/// Time without a renewal after which another node may take the lock. It is well above the timeout of a
/// request.
pub const BACKUP_LOCK_STALE: Duration = Duration::from_mins(3);
/// The same time if both nodes make a backup. The holder deletes no files, and withdraws a manifest that arrives late.
pub const BACKUP_LOCK_STALE_BETWEEN_BACKUPS: Duration = Duration::from_secs(20);
/// Time that a node waits after it took the lock in a repository without conditional writes. Another node may
/// have written the lock at the same moment; the last writer holds it.
pub const BACKUP_LOCK_SETTLE: Duration = Duration::from_secs(5);
/// Time that a member waits for the seal that it backs up.
pub const BACKUP_SEAL_TIMEOUT: Duration = Duration::from_mins(1);
/// Backup jobs that one node runs at once.
pub const BACKUP_JOBS_MAX: usize = 1;

/// Seals whose digests a member remembers, so that it can continue the increments after an outage: almost six hours.
pub const SEALS_REMEMBERED: usize = 4_096;
/// Seals whose own files the leader keeps while it uploads an earlier one. Later seals may be sent in merged files.
pub const INCREMENTS_QUEUED_MAX: usize = 8;
/// Increments whose beginnings are fetched at once.
pub const INCREMENTS_IN_FLIGHT_MAX: usize = 32;
/// Bytes of such a beginning. Most increments are smaller.
pub const INCREMENT_FIRST_BYTES: u64 = 1024 * 1024;
/// How often a member checks whether it leads, and measures the lag of its increments.
pub const INCREMENT_LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a failed increment. It doubles with each further failure, up to the maximum.
pub const INCREMENT_RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
pub const INCREMENT_RETRY_DELAY_MAX: Duration = Duration::from_secs(8);
/// How often an idle leader checks that it owns the location, and that the backup before its increments exists.
pub const INCREMENT_OWNER_CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// The time within which backups read all files that they reuse.
pub const BACKUP_CHECK_CYCLE: Duration = Duration::from_hours(7 * 24);
/// Each of them reads up to this much in any case, so a small store is checked whole.
pub const BACKUP_CHECK_BYTES_MIN: u64 = 64 * 1024 * 1024;
/// A smaller object counts as this large there, which limits the number of requests.
pub const BACKUP_CHECK_REQUEST_BYTES: u64 = 256 * 1024;
/// How often the leader lists the increments since the last backup, and reads a share of the objects of the newest point.
/// If one is missing or damaged, it makes a backup.
pub const INCREMENT_CHAIN_CHECK_INTERVAL: Duration = Duration::from_hours(1);
/// The pause before the leader makes another backup, if it could not continue its last one.
pub const INCREMENT_BACKUP_PAUSE: Duration = Duration::from_mins(5);
/// Time that a stopping leader waits for the upload of its last seal.
pub const LAST_INCREMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// How often an idle leader writes its sign of life to the location.
pub const SIGN_OF_LIFE_INTERVAL: Duration = Duration::from_mins(1);

/// How often a standby lists the next increments.
pub const STANDBY_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The same while it waits for its source to close.
pub const PROMOTING_STANDBY_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The longest pause of a standby if the location does not answer.
pub const STANDBY_REQUEST_RETRY_DELAY_MAX: Duration = Duration::from_secs(8);
/// The same after other errors, which may repeat a download.
pub const STANDBY_DOWNLOAD_RETRY_DELAY_MAX: Duration = Duration::from_mins(1);
/// One in so many polls also finds new backups and lineages, and reads the source's sign of life.
pub const STANDBY_POLLS_PER_SURVEY: u64 = 8;
/// Time without a new point after which a standby polls less often. Object stores charge a listing like a write.
pub const STANDBY_IDLE_AFTER: Duration = Duration::from_mins(1);
/// The time between its polls then. One in so many of them finds new backups.
pub const IDLE_STANDBY_POLL_INTERVAL: Duration = Duration::from_secs(15);
pub const IDLE_STANDBY_POLLS_PER_SURVEY: u64 = 4;
/// How often a standby checks that its master keys open the key table, and that it may write.
pub const STANDBY_KEY_CHECK_INTERVAL: Duration = Duration::from_hours(1);
/// The longest time between two polls of the leader for a promotion. After a longer pause, each node polls first.
pub const PROMOTION_POLL_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// Time for which a starting node refuses clients, if the location does not tell whether there is a promotion.
pub const PROMOTION_FIRST_POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that a request for a promotion waits for a new check of the standby.
pub const PROMOTION_CHECK_WAIT: Duration = Duration::from_secs(3);
/// Time that a promotion with a loss waits for the revocations at the location, which may be lost too.
pub const PROMOTION_REVOCATIONS_TIMEOUT: Duration = Duration::from_secs(5);
/// Time that a standby has for the file that closes its source.
pub const PROMOTION_WRITE_TIMEOUT: Duration = Duration::from_secs(12);
/// Time for which a promotion by hand lasts without a further call, until the source is told to close.
pub const PROMOTION_REQUEST_LIFETIME: Duration = Duration::from_secs(3);
/// Time between the announcement of an approved loss and the founding. A source that still serves closes meanwhile.
pub const PROMOTION_CLOSING_TIME: Duration =
    PROMOTION_POLL_INTERVAL_MAX.saturating_add(Duration::from_secs(1));
/// Time for which a starting node refuses clients, while its leader tests the uploads for a planned switch.
pub const PROMOTION_REHEARSAL_WAIT: Duration = Duration::from_secs(10);
/// An increment with more seals counts as a gap between the points: a minute at the default interval.
pub const INCREMENT_GAP_SEALS: u64 = 12;
/// So does one with several seals, if its last event is this much later than that of the point before it.
pub const INCREMENT_GAP_TIME: Duration = Duration::from_mins(1);
/// The number of such gaps that a list has for each backup.
pub const LISTED_GAPS_MAX: usize = 100;
/// Time without a new point after which a promotion offers to continue with a loss.
pub const PROMOTION_QUIET_TIME: Duration = Duration::from_secs(15);

/// The time between two increments. Each seal writes the whole small state, so it has five seconds for each MiB.
pub fn increment_interval(configured: Duration, state_bytes: u64) -> Duration {
    configured.max(Duration::from_millis((state_bytes * 5_000) >> 20))
}

/// The time that a timeout adds for a transfer to or from an object store.
pub const fn object_transfer_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes / OBJECT_BYTES_PER_SECOND_MIN)
}

const _: () = {
    assert!(BACKUP_PART_BYTES >= 5 * 1024 * 1024);
    assert!(BACKUP_LOCK_STALE.as_secs() > 2 * BACKUP_CALL_TIMEOUT.as_secs());
    assert!(PROMOTION_WRITE_TIMEOUT.as_secs() > 2 * BACKUP_LOCK_SETTLE.as_secs());
    assert!(PROMOTION_QUIET_TIME.as_secs() > 2 * PROMOTION_POLL_INTERVAL_MAX.as_secs());
    assert!(BACKUP_LOCK_STALE_BETWEEN_BACKUPS.as_secs() > 3 * BACKUP_LOCK_RENEWAL.as_secs());
    assert!(BACKUP_LOCK_RENEWAL.as_secs() < BACKUP_CALL_TIMEOUT.as_secs());
};

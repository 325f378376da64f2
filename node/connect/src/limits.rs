//! The limits and intervals of a sink.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Memory for changes that are received ahead, and the same again for those of the next transaction.
pub const BACKLOG_BYTES_MAX: usize = 8 << 20;
/// Memory of a change in addition to its encoded size.
pub const CHANGE_OVERHEAD_BYTES: usize = 500;

/// Changes that a transaction writes at a time, as far as atomic appends allow it.
pub const TRANSACTION_CHANGES: RangeInclusive<usize> = 8..=10_000;
/// Intended time for these changes. A trigger that updates one row slows down with each update in a transaction.
pub const TRANSACTION_TIME: RangeInclusive<Duration> =
    Duration::from_millis(150)..=Duration::from_millis(500);
/// Within that range, a transaction takes this many times as long as its begin and commit.
pub const TRANSACTION_OVERHEAD_FACTOR: u32 = 20;
/// Without triggers, a younger transaction takes further changes from a backlog of at least this size.
pub const TRANSACTION_EXTENSION_TIME: Duration = Duration::from_millis(200);
pub const LONG_BACKLOG_BYTES: usize = BACKLOG_BYTES_MAX / 4;
/// Behind a backlog, one commit in this time waits for the disk and the standbys of PostgreSQL.
pub const DURABLE_COMMIT_INTERVAL: Duration = Duration::from_secs(2);
/// Bytes of one message of `COPY`. The server must be busy with it while the sink decodes a batch of the store.
pub const COPY_CHUNK_BYTES: usize = 256 << 10;
/// If events and removals alternate after fewer changes on average, each change gets its own statement.
pub const RUN_CHANGES_MIN: usize = 32;
/// Such statements in one round trip. After an error, the server logs the failure of each further one.
pub const PIPELINED_STATEMENTS_MAX: usize = 128;
/// A statement with fewer streams needs no prefetch of the index.
pub const PREFETCH_STREAMS_MIN: usize = 12;
/// A prefetch of at most this many streams cannot get ahead of the writer. It begins at the end, to read other pages.
pub const PREFETCH_BACKWARD_STREAMS_MAX: usize = 256;
/// Time for a prefetch, and for which its connection waits for the next one.
pub const PREFETCH_TIME_MAX: Duration = Duration::from_secs(3);
/// Time without prefetches after any connection has failed.
pub const PREFETCH_PAUSE: Duration = Duration::from_secs(30);

/// Time after which a connection attempt, a prefetch or the examination of a session has failed.
pub const DATABASE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which the sink also tries the next host of the URL.
pub const NEXT_HOST_DELAY: Duration = Duration::from_millis(250);
/// Wait of an erasure and of a rebuild for the lock of the schema. Then they overtake the writer.
pub const ERASER_TURN_TIMEOUT: Duration = Duration::from_secs(1);
pub const REBUILD_TURN_TIMEOUT: Duration = Duration::from_secs(10);
/// A writer then requests the lock again. The server notices a closed connection only after the wait.
pub const WRITER_TURN_TIMEOUT: Duration = Duration::from_mins(1);
/// Shorter than the default of `deadlock_timeout`.
pub const CHECKPOINT_LOCK_TIMEOUT: Duration = Duration::from_millis(500);
/// A second sink takes over when the checkpoint has not changed for this time.
pub const STANDBY_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a failure. It doubles with each further one.
pub const RETRY_PAUSE: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(3);
/// Failed statements without a commit, after which the search for the failing event ends.
pub const HALVINGS_MAX: u32 = 64;
/// Time without an answer after which the sink examines its session, and between two examinations.
pub const WATCHDOG_INTERVAL: Duration = Duration::from_secs(2);
/// The transaction of another connection is rolled back if examinations find it silent for this time.
pub const HOLDER_SILENCE_MAX: Duration = Duration::from_secs(4);
/// Time for the transfer of one message of a statement. Then its connection is lost.
pub const TRANSFER_TIME_MAX: Duration = Duration::from_secs(15);
/// Time for statements whose session cannot be examined. It doubles with each expiry, until an examination succeeds.
pub const UNSEEN_TIME_FIRST: Duration = Duration::from_secs(30);
/// Time after which a running write or erasure is reported as a problem.
pub const SLOW_AFTER: Duration = Duration::from_secs(10);
/// Time between two reports to the store.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Longest message of a problem, and the problems in one report. The store accepts 4,096 bytes.
pub const MESSAGE_BYTES_MAX: usize = 980;
pub const REPORTED_PROBLEMS_MAX: usize = 4;
/// Time between two notices of one kind in the log.
pub const NOTICE_INTERVAL: Duration = Duration::from_mins(1);

/// Time between two requests for erasures.
pub const ERASURE_INTERVAL: Duration = Duration::from_millis(500);
/// Time for the update triggers of new erasures, and further time after each row. Then rows are cleared without them.
pub const ERASURE_TIME_MAX: Duration = Duration::from_secs(2);
pub const ERASURE_TIME_PER_ROW: Duration = Duration::from_millis(1);
/// Time for an erasure beside a slow transaction of a writer. Then that transaction is rolled back.
pub const ERASURE_BESIDE_TIME_MAX: Duration = Duration::from_millis(500);
/// Wait of an erasure for a row or table. Autovacuum gives way after `deadlock_timeout`, by default a second.
pub const ERASURE_LOCK_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A key is left to a retry if another transaction still locks one of its rows after this time.
pub const LOCKED_ROW_PAUSE: Duration = Duration::from_millis(300);
/// A shorter `statement_timeout` could also cancel the rollback.
pub const STATEMENT_TIMEOUT_MIN: Duration = Duration::from_millis(100);
/// Rows of one update with triggers, and of one in a retry.
pub const ERASURE_ROWS_MAX: usize = 1_000;
pub const ERASURE_RETRY_ROWS_MAX: usize = 100;
/// Time for the retry of such an update. Events wait meanwhile, so it is only twice the duration of the last retry.
pub const ERASURE_RETRY_TIMEOUT: RangeInclusive<Duration> =
    Duration::from_secs(4)..=Duration::from_mins(1);
/// Erased keys whose failed triggers are retried in one transaction. More than 64 savepoints slow the server down.
pub const ERASURE_RETRIES_MAX: usize = 60;

/// Shorter than the default of `deadlock_timeout`: frequent erasures must not keep cancelling autovacuum.
pub const ANALYZE_LOCK_TIMEOUT: Duration = Duration::from_millis(300);
/// Once in this time, a refresh of the statistics waits long enough to cancel autovacuum.
pub const AUTOVACUUM_CANCEL_INTERVAL: Duration = Duration::from_hours(1);
/// Pause after a refresh of the statistics. The store reports an erasure that is not confirmed within 5 s.
pub const ANALYZE_PAUSE: Duration = Duration::from_secs(2);

/// Time for a step of a rebuild with several changes, and for a single append, the setup or the switch.
pub const REPLAY_TIMEOUT: RangeInclusive<Duration> =
    Duration::from_secs(2)..=Duration::from_mins(1);
/// Wait of a switch for running queries. New queries wait behind it.
pub const SWITCH_LOCK_TIME_MAX: Duration = Duration::from_millis(300);
/// Time between a switch and the drop of the old objects.
pub const OLD_TABLES_TIME: Duration = Duration::from_secs(1);

/// Longest name in PostgreSQL. It would cut a longer one off.
pub const NAME_BYTES_MAX: usize = 63;
/// Deepest JSON that is stored as `jsonb`. The server's own limit depends on `max_stack_depth`.
pub const JSON_DEPTH_MAX: usize = 1_000;
/// Most digits of a `numeric` before and after the decimal point.
pub const NUMERIC_DIGITS_MAX: (i64, i64) = (131_072, 16_383);

/// The time between the look at the end of a table and the look at its writers. In it, a writer that has drawn a position
/// before its transaction can begin that transaction. It is also the pause between the rounds of `--follow`.
pub const ROUND_DELAY: Duration = Duration::from_secs(1);
/// After a round of at most this length, `--follow` has caught up.
pub const CAUGHT_UP_ROUND_MAX: Duration = Duration::from_secs(10);
/// The pause of `--follow` after the database or the store was unavailable.
pub const MOVE_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The pause between two looks at the open transactions of writers.
pub const WRITERS_POLL_PAUSE: Duration = Duration::from_millis(50);
/// The wait for such a transaction after which the user is told.
pub const WRITERS_NOTICE_AFTER: Duration = Duration::from_secs(5);
/// An import looks for rows that were committed late among this many of the last rows, also after a restart.
pub const RECHECKED_ROWS: u64 = 100_000;
/// After a restart, it reads no more than this of their data.
pub const RECHECKED_BYTES: usize = 256 << 20;
/// The most ranges of positions without a row that it reads again.
pub const HOLES_MAX: usize = 20_000;
/// The time between two lines of progress.
pub const PROGRESS_INTERVAL_ON_TERMINAL: Duration = Duration::from_secs(2);
pub const PROGRESS_INTERVAL_IN_LOG: Duration = Duration::from_secs(10);
/// The rows in which a move looks for the numbers of large objects.
pub const SAMPLED_ROWS: usize = 100;

//! Reads what the server does for the sinks of a schema.

use tokio_postgres::Row;

use super::database::Database;
use super::lock::{ID_LOCK_CLASS, LOCK_CLASS, MEMBER_LOCK_CLASS, REBUILD_LOCK_CLASS};
use crate::problem::{Cause, Problem};

#[derive(Debug)]
pub struct Session {
    pub pid: i32,
    pub activity: Activity,
}

/// A `mark` changes whenever the session advances.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Activity {
    /// The session awaits a statement, or does not exist.
    Idle { mark: String },
    /// The session waits for the network within a statement.
    Transferring { mark: String },
    /// The session waits for its turn after another sink, which reports its own delay.
    Queued,
    /// With the ids and names of the processes.
    Blocked { holders: String },
    /// A commit waits for a synchronous standby.
    Replicating,
    /// The session computes, sleeps or waits for its disk.
    Running,
}

const SESSIONS: &str = "pg_stat_activity LEFT JOIN pg_stat_progress_copy USING (pid, datname)";
const MARK: &str = "concat(extract(epoch FROM state_change), ' ', bytes_processed)";

impl Activity {
    pub fn describe_delay(&self) -> Option<String> {
        Some(match self {
            Self::Queued => return None,
            Self::Blocked { holders } => {
                format!("it waits for a lock of the PostgreSQL process {holders}")
            }
            Self::Replicating => "it waits for a synchronous standby".to_owned(),
            Self::Idle { .. } | Self::Transferring { .. } | Self::Running => {
                "a trigger, the disk or the network is slow for its number of rows".to_owned()
            }
        })
    }
}

impl Session {
    /// Rolls the transaction of a silent session back, unless it has advanced. Without one, a pooler may reuse it.
    pub async fn end(&self, database: &Database) -> Result<(), Problem> {
        let (Activity::Idle { mark } | Activity::Transferring { mark }) = &self.activity else {
            return Ok(());
        };
        let statement = format!(
            "SELECT pg_terminate_backend(pid) FROM {SESSIONS}
             WHERE pid = {} AND {MARK} = '{mark}' AND state <> 'idle' AND usename = session_user",
            self.pid
        );
        if !database.query_as_login(&statement).await?.is_empty() {
            tracing::info!(
                pid = self.pid,
                "a transaction of a sink was rolled back, because its connection is silent"
            );
        }
        Ok(())
    }

    fn from_row(row: &Row) -> Result<Self, Problem> {
        let state: Option<&str> = row.try_get("state")?;
        let mark = row.try_get("mark")?;
        let activity = match (state, row.try_get("wait_event")?, row.try_get("holders")?) {
            (_, _, Some(_)) if row.try_get("is_queued")? => Activity::Queued,
            (_, _, Some(holders)) => Activity::Blocked { holders },
            (_, Some("SyncRep"), _) => Activity::Replicating,
            // The URL names another role by now, or `track_activities` is off.
            (None | Some("disabled"), ..) => {
                return Err(Cause::DatabaseUnavailable
                    .with("pg_stat_activity hides the state of a slow session"));
            }
            (Some("active"), Some("ClientRead" | "ClientWrite"), _) => {
                Activity::Transferring { mark }
            }
            (_, Some("ClientRead" | "ClientWrite"), _) => Activity::Idle { mark },
            _ => Activity::Running,
        };
        Ok(Self { pid: row.try_get("pid")?, activity })
    }
}

/// Returns the session of the connection `id`, and the other transactions of the sinks of the schema.
pub(crate) async fn read(database: &Database, id: u32) -> Result<(Session, Vec<Session>), Problem> {
    // A pooler leaves the name of a connection in all sessions that it has used, so the newest one counts.
    let statement = format!(
        "WITH locks AS (SELECT * FROM pg_locks WHERE locktype = 'advisory'),
         sinks AS (
           SELECT pid, granted FROM locks JOIN pg_stat_activity USING (pid)
           WHERE classid IN ({LOCK_CLASS}, {MEMBER_LOCK_CLASS}, {REBUILD_LOCK_CLASS}) AND objid = hashtext('{}')::oid
             AND datname = current_database() AND usename = session_user AND state <> 'disabled'),
         own AS (
           SELECT pid FROM pg_stat_activity WHERE application_name LIKE '% {id:08x}%'
               OR pid IN (SELECT pid FROM locks WHERE classid = {ID_LOCK_CLASS} AND objid = {id})
           ORDER BY state = 'idle', state_change DESC LIMIT 1)
         SELECT pid, state, wait_event, {MARK} AS mark, pid IN (TABLE own) AS is_own,
                (pid, false) IN (TABLE sinks) AND blocking <@ ARRAY(SELECT pid FROM sinks) AS is_queued,
                (SELECT string_agg(concat(pid, ' (' || nullif(application_name, '') || ')'), ', ' ORDER BY pid)
                 FROM pg_stat_activity WHERE pid = ANY(blocking)) AS holders
         FROM {SESSIONS}, pg_blocking_pids(pid) AS blocking WHERE pid = ANY(ARRAY(TABLE own UNION SELECT pid FROM sinks))",
        database.schema
    );
    let mut own = Session { pid: 0, activity: Activity::Idle { mark: String::new() } };
    let mut others = Vec::new();
    for row in database.query_as_login(&statement).await? {
        if row.try_get("is_own")? {
            own = Session::from_row(&row)?;
        } else {
            others.push(Session::from_row(&row)?);
        }
    }
    Ok((own, others))
}

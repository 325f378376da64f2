//! Reads what the server does for a connection of the sink.

use super::database::Database;
use super::lock::ID_LOCK_CLASS;
use crate::problem::{Cause, Problem};

/// A `mark` changes whenever the session advances.
#[derive(Debug, PartialEq, Eq)]
pub enum Activity {
    /// The session awaits a statement, or does not exist.
    Idle { mark: String },
    /// The session waits for the network within a statement.
    Transferring { mark: String },
    /// With the ids and names of the processes.
    Blocked { holders: String },
    /// A commit waits for a synchronous standby.
    Replicating,
    /// The session computes, sleeps or waits for its disk.
    Running,
}

impl Activity {
    pub fn describe_delay(&self) -> String {
        match self {
            Self::Blocked { holders } => {
                format!("it waits for a lock of the PostgreSQL process {holders}")
            }
            Self::Replicating => "it waits for a synchronous standby".to_owned(),
            Self::Idle { .. } | Self::Transferring { .. } | Self::Running => {
                "a trigger, the disk or the network is slow for its number of rows".to_owned()
            }
        }
    }
}

/// `id` is that of another connection. A pooler leaves its name in all sessions that it has used.
pub async fn read(database: &Database, id: u32) -> Result<Activity, Problem> {
    let statement = format!(
        "SELECT state, wait_event, concat(state_change, ' ', bytes_processed),
                (SELECT string_agg(concat(pid, ' (' || nullif(application_name, '') || ')'), ', ' ORDER BY pid)
                 FROM pg_stat_activity WHERE pid = ANY(blocking))
         FROM pg_stat_activity LEFT JOIN pg_stat_progress_copy USING (pid), pg_blocking_pids(pid) AS blocking
         WHERE application_name LIKE '% {id:08x}%'
            OR pid IN (SELECT pid FROM pg_locks WHERE classid = {ID_LOCK_CLASS} AND objid = {id})
         ORDER BY state = 'idle', state_change DESC LIMIT 1"
    );
    let Some(row) = database.query_as_login(&statement).await?.pop() else {
        return Ok(Activity::Idle { mark: String::new() });
    };
    let (state, wait, mark): (Option<&str>, _, _) =
        (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
    match (state, wait, row.try_get(3)?) {
        (_, _, Some(holders)) => Ok(Activity::Blocked { holders }),
        (_, Some("SyncRep"), _) => Ok(Activity::Replicating),
        // The URL names another role by now, or `track_activities` is off.
        (None | Some("disabled"), ..) => {
            Err(Cause::DatabaseUnavailable
                .with("pg_stat_activity hides the state of a slow session"))
        }
        (Some("active"), Some("ClientRead" | "ClientWrite"), _) => {
            Ok(Activity::Transferring { mark })
        }
        (_, Some("ClientRead" | "ClientWrite"), _) => Ok(Activity::Idle { mark }),
        _ => Ok(Activity::Running),
    }
}

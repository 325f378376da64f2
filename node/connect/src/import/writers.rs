//! Waits for the transactions that may still commit a row below a position.
//!
//! A transaction locks a sequence before it draws a number, and a table before it inserts. It keeps both locks until its
//! rows are visible, and every role may read `pg_locks`. So once the transactions that have such a lock now have ended,
//! no further row appears below a position that is visible now. A number that was drawn in an earlier transaction or
//! cached by a session is the exception: see `cursor`.

use std::time::Instant;

use tokio_postgres::Error;
use tokio_postgres::types::Type;

use super::output::print_notice;
use super::session::Session;
use crate::limits::{WRITERS_NOTICE_AFTER, WRITERS_POLL_PAUSE};

/// A prepared transaction has no process, and may have another virtual id than before.
const WRITERS: &str = "\
    SELECT DISTINCT virtualtransaction, pid FROM pg_locks \
    WHERE locktype = 'relation' AND mode = 'RowExclusiveLock' AND granted AND relation = ANY ($1) \
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) \
    AND ($2::text[] IS NULL OR virtualtransaction = ANY ($2) OR pid IS NULL)";

/// Returns when the transactions that now write to the relations have ended.
pub async fn wait_for_writers(session: &Session, relations: &[u32]) -> Result<(), Error> {
    let mut notice_at = Instant::now() + WRITERS_NOTICE_AFTER;
    let mut awaited: Option<Vec<String>> = None;
    loop {
        let values = [(&relations as _, Type::OID_ARRAY), (&awaited as _, Type::TEXT_ARRAY)];
        let writers = session.query(WRITERS, &values).await?;
        let Some(first) = writers.first() else { return Ok(()) };
        if Instant::now() >= notice_at {
            notice_at += 12 * WRITERS_NOTICE_AFTER;
            let writer = match first.try_get::<_, Option<i32>>(1)? {
                Some(pid) => format!("the open transaction of process {pid}"),
                None => "a prepared transaction".to_owned(),
            };
            print_notice(&format!("waiting for {writer} in PostgreSQL, which writes to the table"));
        }
        awaited = Some(writers.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?);
        tokio::time::sleep(WRITERS_POLL_PAUSE).await;
    }
}

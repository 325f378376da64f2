//! Reads the table `reckon_state`, which all sinks of a schema share.

use super::database::Database;
use crate::limits::OLD_TABLES_TIME;
use crate::problem::Problem;

#[derive(Debug)]
pub struct SchemaState {
    pub setup_digest: String,
    pub phase: RebuildPhase,
    pub rebuild_digest: Option<String>,
    pub rebuild_failure: Option<String>,
    /// The numbers of the first and the last change that the rebuild has yet to repeat.
    pub pending: Option<(i64, i64)>,
    /// The state of the erasures, if the statistics are older.
    pub unanalyzed: Option<String>,
    pub abandoned_tables: Option<String>,
    /// The tables whose policies can hide rows from the triggers.
    pub restricted_tables: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RebuildPhase {
    None,
    Replaying,
    /// The new tables are verified, and follow the old ones until the switch.
    Complete,
    /// Running queries may still use the old functions and types.
    Switched,
    /// The schemas of a rebuild are of no further use: it has ended, or a restore has replaced its source.
    Obsolete,
}

/// Without the limit, the planner expects many rows and spends a second on JIT compilation.
const READ: &str = "
    SELECT setup_digest, rebuild_digest, rebuild_failure, rebuild_readers IS NOT NULL AS is_complete,
      (SELECT count(*) FROM pg_namespace WHERE nspname IN ('{next}', '{work}')) AS schemas,
      rebuild_source IS NOT DISTINCT FROM to_regclass('{schema}.events')::oid AS has_source,
      abs(extract(epoch FROM clock_timestamp() - switched_at))::float8 AS switched_s,
      (SELECT min(turn) FROM {schema}.reckon_pending) AS first_turn,
      (SELECT max(turn) FROM {schema}.reckon_pending) AS last_turn,
      (SELECT nullif(concat_ws(' ', erasures, c.tableoid, count(*), sum(has_data::int)), analyzed)
       FROM {schema}.erased_keys WHERE failure IS NOT NULL HAVING EXISTS (TABLE {schema}.erased_keys)) AS unanalyzed,
      (SELECT string_agg(name, ', ') FROM unnest(abandoned_tables) AS name WHERE EXISTS (
         SELECT FROM pg_class WHERE format('%s.%I', relnamespace::regnamespace, relname) = name)) AS abandoned,
      EXISTS (SELECT FROM pg_class WHERE relrowsecurity AND relnamespace = to_regnamespace('{schema}')
              AND row_security_active(oid)) AS has_policies
    FROM {schema}.checkpoint c, {schema}.reckon_state LIMIT 1";

/// A trigger needs all rows for `SELECT`, `UPDATE` and `DELETE`.
const RESTRICTED_TABLES: &str = "
    WITH t AS MATERIALIZED (SELECT oid, relname FROM pg_class WHERE relrowsecurity AND row_security_active(oid))
    SELECT string_agg(quote_ident(relname), ', ' ORDER BY relname) FROM t WHERE {is_filled} AND EXISTS (
      SELECT FROM unnest(ARRAY['r', 'w', 'd']) AS command WHERE (
        SELECT bool_or(polpermissive AND is_open) AND bool_and(polpermissive OR is_open)
        FROM pg_policy, LATERAL (SELECT pg_get_expr(polqual, polrelid) = 'true' AS is_open) AS condition
        WHERE polrelid = t.oid AND polcmd::text IN ('*', command)
          AND EXISTS (SELECT FROM unnest(polroles) AS id WHERE id = 0 OR pg_has_role(id, 'USAGE'))) IS NOT TRUE)";

impl SchemaState {
    pub async fn read(database: &Database) -> Result<Self, Problem> {
        let row = database.client.query_typed_one(&database.expand(READ), &[]).await?;
        let rebuild_digest: Option<String> = row.try_get("rebuild_digest")?;
        let schemas: i64 = row.try_get("schemas")?;
        let has_source: bool = row.try_get("has_source")?;
        let switched_s: Option<f64> = row.try_get("switched_s")?;
        let phase = match (&rebuild_digest, schemas) {
            (None, 0) => RebuildPhase::None,
            (None, _) if switched_s.is_some_and(|it| it < OLD_TABLES_TIME.as_secs_f64()) => {
                RebuildPhase::Switched
            }
            (Some(_), 2) if has_source && row.try_get("is_complete")? => RebuildPhase::Complete,
            (Some(_), 2) if has_source => RebuildPhase::Replaying,
            _ => RebuildPhase::Obsolete,
        };
        let restricted_tables = if row.try_get("has_policies")? {
            database
                .client
                .query_typed_one(&database.expand(RESTRICTED_TABLES), &[])
                .await?
                .try_get(0)?
        } else {
            None
        };
        Ok(Self {
            setup_digest: row.try_get("setup_digest")?,
            phase,
            rebuild_digest,
            rebuild_failure: row.try_get("rebuild_failure")?,
            pending: Option::zip(row.try_get("first_turn")?, row.try_get("last_turn")?),
            unanalyzed: row.try_get("unanalyzed")?,
            abandoned_tables: row.try_get("abandoned")?,
            restricted_tables,
        })
    }

    /// `None`: no writer has created the table yet.
    pub async fn find(database: &Database) -> Result<Option<Self>, Problem> {
        if database.has_table("reckon_state").await? {
            Self::read(database).await.map(Some)
        } else {
            Ok(None)
        }
    }
}

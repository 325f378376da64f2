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
    /// The materialized views that have had no refresh since an erasure. An older one may be the source of a newer one.
    pub outdated_views: Option<String>,
    /// A materialized view was refreshed, and `reckon_changed` has no record of it yet.
    pub has_new_refreshes: bool,
    pub is_loaded_twice: bool,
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
/// It locks `reckon_state` first, as `DROP SCHEMA` does.
const READ: &str = "
    SELECT setup_digest, rebuild_digest, rebuild_failure, rebuild_readers IS NOT NULL AS is_complete,
      is_loaded_twice, outdated_views, EXISTS (SELECT FROM {schema}.reckon_versions_to_note()) AS has_new_refreshes,
      (SELECT count(*) FROM pg_namespace WHERE nspname IN ('{next}', '{work}')) AS schemas,
      rebuild_source IS NOT DISTINCT FROM to_regclass('{schema}.events')::oid AS has_source,
      abs(extract(epoch FROM clock_timestamp() - switched_at))::float8 AS switched_s,
      (SELECT min(turn) FROM {schema}.reckon_pending) AS first_turn,
      (SELECT max(turn) FROM {schema}.reckon_pending) AS last_turn,
      (SELECT nullif(concat_ws(' ', erasures, c.tableoid, count(*), sum(has_data::int), outdated_views), analyzed)
       FROM {schema}.erased_keys WHERE failure IS NOT NULL HAVING EXISTS (TABLE {schema}.erased_keys)) AS unanalyzed,
      (SELECT string_agg(name, ', ') FROM unnest(abandoned_tables) AS name WHERE EXISTS (
         SELECT FROM pg_class WHERE format('%s.%I', relnamespace::regnamespace, relname) = name)) AS abandoned,
      EXISTS (SELECT FROM pg_class WHERE relrowsecurity AND relnamespace = to_regnamespace('{schema}')
              AND row_security_active(oid)) AS has_policies
    FROM {schema}.reckon_state, {schema}.checkpoint c,
      (SELECT string_agg(name, ', ' ORDER BY id) AS outdated_views FROM {schema}.reckon_copies()
       WHERE is_view AND (is_outdated OR keeps_samples)) AS views
    LIMIT 1";

const RESTRICTED_TABLES: &str = "
    WITH t AS MATERIALIZED (
      SELECT oid FROM pg_class WHERE relkind IN ('r', 'p') AND relnamespace = to_regnamespace('{schema}'))
    SELECT nullif(array_to_string({schema}.reckon_hidden(array_agg(oid), array_agg(oid), true), ', '), '')
    FROM t WHERE {is_filled}";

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
            outdated_views: row.try_get("outdated_views")?,
            has_new_refreshes: row.try_get("has_new_refreshes")?,
            is_loaded_twice: row.try_get("is_loaded_twice")?,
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

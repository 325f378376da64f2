//! Fills in the placeholders of the scripts in `sql/`.

use tokio_postgres::Error;
use uuid::Uuid;

use super::clearing::{CLEAR, IS_READABLE, KEEPS_METADATA};
use super::database::Database;
use super::encoder::COLUMNS;
use super::errors::REFUSAL;
use crate::limits::SWITCH_LOCK_TIME_MAX;

/// Whether the row `t` of `pg_class` belongs to the read model; the schema may also have tables of an application.
/// Without a record of its creation, only the text of the functions shows that they write to a table.
const IS_FILLED: &str = "EXISTS (
    SELECT FROM pg_class root
    WHERE root.oid = coalesce(pg_partition_root(t.oid), t.oid) AND root.relnamespace = to_regnamespace('{schema}')
      AND (root.relname = 'events'
        OR format('table %I', root.relname) = ANY((SELECT setup_objects FROM {schema}.reckon_state LIMIT 1)::text[])
        OR pg_has_role(root.relowner, 'USAGE') AND lower(root.relname) = ANY(ARRAY(
          SELECT lower((regexp_matches(prosrc, '{written_table}', 'gi'))[2]) FROM pg_proc
          WHERE pronamespace = to_regnamespace('{schema}') AND NOT proname ^@ 'reckon_'))))";
/// Finds the schema and the name of a table that a function writes to.
const WRITTEN_TABLE: &str = r#"\m(?:(?:INSERT|MERGE)\s+INTO|UPDATE)\s+(?:"?(\w+)"?\.)?"?(\w+)"#;

impl Database {
    pub async fn run_script(&self, script: &str) -> Result<(), Error> {
        self.client.batch_execute(&self.expand(script)).await
    }

    /// `{schema}` is the sink's schema, and `{name}` the same without quotes. A rebuild fills the schema `{next}`.
    /// `{work}` has its functions, and after the switch the old tables.
    pub fn expand(&self, script: &str) -> String {
        let name = self.schema.trim_matches('"');
        // The name itself may have the greatest length already.
        let hash = Uuid::new_v5(&Uuid::nil(), name.as_bytes()).as_u64_pair().0;
        let replayed: Vec<&str> = COLUMNS.split(", ").map(replay_column).collect();
        script
            .replace("{replayed_columns}", &replayed.join(", "))
            .replace("{columns}", COLUMNS)
            .replace("{is_filled}", IS_FILLED)
            .replace("{written_table}", WRITTEN_TABLE)
            .replace("{refusal}", REFUSAL)
            .replace("{clear}", &CLEAR)
            .replace("{keeps_metadata}", &KEEPS_METADATA)
            .replace("{is_readable}", IS_READABLE)
            .replace("{switch_lock_ms}", &SWITCH_LOCK_TIME_MAX.as_millis().to_string())
            .replace("{next}", &format!("reckon_next_{hash:016x}"))
            .replace("{work}", &format!("reckon_work_{hash:016x}"))
            .replace("{schema}", &self.schema)
            .replace("{name}", name)
    }
}

/// A constraint of the old table may have kept the data of an erased key.
fn replay_column(column: &str) -> &str {
    match column {
        "erased" => "reckon.is_gone",
        "data" => {
            "CASE WHEN NOT reckon.is_gone THEN coalesce(data, {work}.reckon_repair(data_bytes, data_content_type)) END"
        }
        "data_bytes" => "CASE WHEN NOT reckon.is_gone THEN data_bytes END",
        "metadata" => {
            "CASE WHEN NOT reckon.is_gone OR {keeps_metadata}
             THEN coalesce(metadata, {work}.reckon_repair(metadata_bytes, metadata_content_type)) END"
        }
        "metadata_bytes" => {
            "CASE WHEN NOT reckon.is_gone OR {keeps_metadata} THEN metadata_bytes END"
        }
        other => other,
    }
}

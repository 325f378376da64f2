//! Verifies the rows of a transaction before its commit. Triggers and rules can skip or undo any statement.

use reckon_api::v1::change_item::Kind;
use tokio_postgres::types::Type;

use super::database::Database;
use super::encoder::to_bigint;
use super::errors::without_data;
use crate::problem::{Cause, Problem};

/// Unlike joins, the subqueries look each row up in an index.
const VERIFY: &str = "
    WITH removal AS (SELECT * FROM unnest($5, $6) AS removal (stream, first_version))
    SELECT 'a trigger or rule keeps a removed row' FROM removal WHERE (
      SELECT version FROM {schema}.events e WHERE e.stream = removal.stream ORDER BY version LIMIT 1) < first_version
    UNION ALL
    SELECT 'a trigger or rule deletes the inserted row, or changes its position, stream, version or key_id'
    FROM unnest($1, $2, $3, $4) AS new (position, stream, version, key_id)
    WHERE (SELECT (e.stream, e.version, coalesce(e.key_id, '')) = (new.stream, new.version, new.key_id)
           FROM {schema}.events e WHERE e.position = new.position) IS NOT TRUE
      AND NOT EXISTS (SELECT FROM removal WHERE removal.stream = new.stream AND new.version < first_version)
    LIMIT 1";

/// The changes of a transaction, by column.
#[derive(Debug, Default)]
pub struct Effects {
    positions: Vec<i64>,
    streams: Vec<String>,
    versions: Vec<i64>,
    key_ids: Vec<String>,
    removed_streams: Vec<String>,
    first_versions: Vec<i64>,
}

impl Effects {
    pub fn add(&mut self, changes: &[Kind]) {
        for change in changes {
            match change {
                Kind::Event(event) => {
                    self.positions.push(to_bigint(event.position));
                    self.streams.push(event.stream_id.replace('\0', "\u{fffd}"));
                    self.versions.push(to_bigint(event.version));
                    self.key_ids.push(event.key_id.clone());
                }
                Kind::Removal(removal) => {
                    self.removed_streams.push(removal.stream_id.clone());
                    self.first_versions.push(to_bigint(removal.first_version));
                }
                Kind::ErasedKeyId(_) => {}
            }
        }
    }

    pub async fn verify(&self, database: &Database) -> Result<(), Problem> {
        if self.positions.is_empty() && self.removed_streams.is_empty() {
            return Ok(());
        }
        let statement = VERIFY.replace("{schema}", &database.schema);
        let parameters = [
            (&self.positions as _, Type::INT8_ARRAY),
            (&self.streams as _, Type::TEXT_ARRAY),
            (&self.versions as _, Type::INT8_ARRAY),
            (&self.key_ids as _, Type::TEXT_ARRAY),
            (&self.removed_streams as _, Type::TEXT_ARRAY),
            (&self.first_versions as _, Type::INT8_ARRAY),
        ];
        // Deferred triggers run first.
        let prepare =
            "SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED; SET LOCAL jit = off";
        let (prepared, found) = futures::join!(
            database.client.batch_execute(prepare),
            database.client.query_typed_opt(&statement, &parameters)
        );
        prepared.map_err(without_data)?;
        match found? {
            Some(row) => Err(Cause::TriggerFailed.with(row.try_get::<_, &str>(0)?)),
            None => Ok(()),
        }
    }
}

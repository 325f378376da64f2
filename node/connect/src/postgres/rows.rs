//! Inserts and deletes the rows of events.

use std::cell::Cell;
use std::collections::HashSet;
use std::mem::{discriminant, take};
use std::pin::pin;

use bytes::{BufMut as _, Bytes};
use futures::{FutureExt as _, SinkExt as _};
use reckon_api::v1::{self, change_item::Kind};
use tokio_postgres::types::Type;
use tokio_postgres::{Error, Statement};

use super::database::Database;
use super::effects::Effects;
use super::encoder::{COLUMN_COUNT, COLUMNS, COPY_HEADER, Encoder, to_bigint};
use super::errors::{check_count, without_data};
use crate::limits::{COPY_CHUNK_BYTES, PIPELINED_STATEMENTS_MAX, RUN_CHANGES_MIN};
use crate::notices::{Notice, Notices};
use crate::problem::Problem;

/// The table `events` within one transaction.
pub struct Rows<'a> {
    database: &'a Database,
    notices: &'a Notices,
    copy: Statement,
    /// They apply to `INSERT`, but not to `COPY`.
    has_rules: bool,
    /// `None`: the table has neither triggers nor rules, so each statement has its effect.
    effects: Option<Effects>,
    has_removals: bool,
    /// A deleted row had an encryption key, so a later erasure can concern what was derived from it.
    has_deleted_keys: Cell<bool>,
}

impl<'a> Rows<'a> {
    /// Takes one round trip. The caller has locked the table, so it gets no further triggers.
    pub async fn open(database: &'a Database, notices: &'a Notices) -> Result<Self, Error> {
        let Database { client, schema, .. } = database;
        let copy = format!("COPY {schema}.events ({COLUMNS}) FROM STDIN (FORMAT binary)");
        let additions = format!(
            "SELECT relhastriggers, relhasrules FROM pg_class WHERE oid = '{schema}.events'::regclass"
        );
        let (copy, additions) =
            futures::join!(client.prepare(&copy), client.query_typed_one(&additions, &[]));
        let copy = copy?;
        let additions = additions?;
        let has_triggers: bool = additions.try_get(0)?;
        let has_rules: bool = additions.try_get(1)?;
        Ok(Self {
            database,
            notices,
            copy,
            has_rules,
            effects: (has_triggers || has_rules).then(Effects::default),
            has_removals: false,
            has_deleted_keys: Cell::new(false),
        })
    }

    /// Rules count as triggers.
    pub const fn has_triggers(&self) -> bool {
        self.effects.is_some()
    }

    /// Verifies the changes. Must precede the commit, after which a pooler may use a session without the statement.
    pub async fn close(self) -> Result<(), Problem> {
        if let Some(effects) = &self.effects {
            effects.verify(self.database).await?;
        }
        if self.has_removals {
            let has_keys = self.has_deleted_keys.get();
            let verify = format!("SELECT {{schema}}.reckon_verify(false, {has_keys})");
            self.database.run_script(&verify).await.map_err(without_data)?;
        }
        Ok(())
    }

    /// Applies changes in their order. The caller has the lock. Returns the number of events.
    ///
    /// `meanwhile` runs while the server inserts rows. Work between two statements would leave the server idle.
    pub async fn apply(
        &mut self,
        mut changes: Vec<Kind>,
        keeps_removed: bool,
        mut meanwhile: impl FnMut(),
    ) -> Result<usize, Problem> {
        changes.retain(|it| !keeps_removed || matches!(it, Kind::Event(_)));
        if let Some(effects) = &mut self.effects {
            effects.add(&changes);
        }
        mark_erased(self.database, &mut changes).await?;
        let count = changes.iter().filter(|it| matches!(it, Kind::Event(_))).count();
        self.has_removals |= count < changes.len();
        let runs = changes.chunk_by(|one, next| discriminant(one) == discriminant(next)).count();
        // A session looks idle to the watchdog while it receives large parameters.
        if !self.has_rules
            && runs > 2 + changes.len() / RUN_CHANGES_MIN
            && changes.iter().all(|it| it.encoded_len() <= COPY_CHUNK_BYTES)
        {
            return self.apply_singly(&changes).await.map(|()| count);
        }
        let (mut events, mut removals) = (Vec::with_capacity(count), Vec::new());
        for change in changes {
            match change {
                Kind::Event(event) => {
                    self.delete(take(&mut removals)).await.map_err(without_data)?;
                    events.push(event);
                }
                Kind::Removal(removal) => {
                    self.insert(take(&mut events), &mut meanwhile).await?;
                    removals.push(removal);
                }
                Kind::ErasedKeyId(_) => {}
            }
        }
        self.insert(events, meanwhile).await?;
        self.delete(removals).await.map(|()| count).map_err(without_data)
    }

    /// For events and removals that alternate. Unlike a `COPY`, these statements need not wait for each other's answer.
    async fn apply_singly(&self, changes: &[Kind]) -> Result<(), Problem> {
        let Database { client, schema, .. } = self.database;
        let values: Vec<String> = (1..=COLUMN_COUNT).map(|number| format!("${number}")).collect();
        let insert = client
            .prepare(&format!(
                "INSERT INTO {schema}.events ({COLUMNS}) VALUES ({})",
                values.join(", ")
            ))
            .await?;
        let apply_one = async |change: &Kind| match change {
            Kind::Event(event) => {
                let mut encoder = Encoder(Vec::new());
                self.encode(&mut encoder, event);
                check_count(client.execute_raw(&insert, encoder.fields()).await, 1, "events")
            }
            Kind::Removal(removal) => {
                self.delete(vec![removal.clone()]).await.map_err(without_data)
            }
            Kind::ErasedKeyId(_) => Ok(()),
        };
        for window in changes.chunks(PIPELINED_STATEMENTS_MAX) {
            let mut answers = Vec::with_capacity(window.len());
            for change in window {
                // The first poll sends the statement.
                let mut answer = Box::pin(apply_one(change));
                match answer.as_mut().now_or_never() {
                    Some(applied) => applied?,
                    None => answers.push(answer),
                }
            }
            for answer in answers {
                answer.await?;
            }
        }
        Ok(())
    }

    async fn insert(
        &self,
        events: Vec<v1::Event>,
        meanwhile: impl FnOnce(),
    ) -> Result<(), Problem> {
        if events.is_empty() {
            return Ok(());
        }
        let mut copy = pin!(self.database.client.copy_in::<_, Bytes>(&self.copy).await?);
        let mut encoder = Encoder(COPY_HEADER.to_vec());
        let count = events.len();
        for event in events {
            self.encode(&mut encoder, &event);
            if encoder.0.len() >= COPY_CHUNK_BYTES {
                copy.send(
                    std::mem::replace(&mut encoder.0, Vec::with_capacity(2 * COPY_CHUNK_BYTES))
                        .into(),
                )
                .await?;
                // The task of the connection must transmit it before this thread encodes the next one.
                tokio::task::yield_now().await;
            }
        }
        encoder.0.put_i16(-1);
        copy.feed(encoder.0.into()).await?;
        meanwhile();
        check_count(copy.finish().await, count, "events")
    }

    fn encode(&self, encoder: &mut Encoder, event: &v1::Event) {
        for (notice, column) in encoder.put_row(event).into_iter().zip(["data", "metadata"]) {
            let Some(notice) = notice else { continue };
            let outcome = if notice == Notice::JsonRepaired {
                r"has U+FFFD instead of \u0000 or a lone surrogate"
            } else {
                "is null, because jsonb refuses the value"
            };
            let position = event.position;
            self.notices.give(
                notice,
                format_args!(
                    "{column} at position {position} {outcome}; {column}_bytes has the original"
                ),
            );
        }
    }

    async fn delete(&self, removals: Vec<v1::Removal>) -> Result<(), Error> {
        if removals.is_empty() {
            return Ok(());
        }
        let (streams, versions): (Vec<&str>, Vec<i64>) =
            removals.iter().map(|it| (it.stream_id.as_str(), to_bigint(it.first_version))).unzip();
        let Database { client, schema, .. } = self.database;
        let listed = "unnest($1, $2) AS removal (stream, first_version)";
        let is_removed =
            "events.stream = removal.stream AND events.version < removal.first_version";
        // Only triggers can observe the order.
        let statement = if self.has_triggers() {
            format!(
                "SELECT has_keys, {schema}.reckon_delete('{schema}.events', positions) FROM {listed}, LATERAL (
                   SELECT count(key_id) > 0 AS has_keys, coalesce(array_agg(position), '{{}}') AS positions
                   FROM {schema}.events WHERE {is_removed}) AS found"
            )
        } else {
            format!(
                "WITH deleted AS (DELETE FROM {schema}.events USING {listed} WHERE {is_removed} RETURNING key_id)
                 SELECT count(key_id) > 0 AS has_keys FROM deleted"
            )
        };
        let parameters = [(&streams as _, Type::TEXT_ARRAY), (&versions as _, Type::INT8_ARRAY)];
        for row in client.query_typed(&statement, &parameters).await? {
            if row.try_get("has_keys")? {
                self.has_deleted_keys.set(true);
            }
        }
        Ok(())
    }
}

/// Marks the events whose keys were erased after the store had sent them.
async fn mark_erased(database: &Database, changes: &mut [Kind]) -> Result<(), Error> {
    let encrypted = changes.iter_mut().filter_map(|change| match change {
        Kind::Event(event) if !event.key_id.is_empty() => Some(event),
        _ => None,
    });
    let events: Vec<_> = encrypted.collect();
    if events.is_empty() {
        return Ok(());
    }
    let keys: HashSet<&String> = events.iter().map(|it| &it.key_id).collect();
    let keys: Vec<String> = keys.into_iter().cloned().collect();
    let statement =
        format!("SELECT key_id FROM {}.erased_keys WHERE key_id = ANY($1)", database.schema);
    let erased: HashSet<String> = database.for_keys(&statement, &keys).await?.into_iter().collect();
    for event in events {
        event.erased |= erased.contains(&event.key_id);
    }
    Ok(())
}

//! Inserts and deletes the rows of events.

use std::collections::HashSet;
use std::mem::{discriminant, take};
use std::pin::pin;

use bytes::{BufMut as _, Bytes};
use futures::{FutureExt as _, SinkExt as _};
use reckon_api::v1::{self, change_item::Kind};
use tokio_postgres::types::Type;
use tokio_postgres::{Error, Statement};

use super::database::Database;
use super::encoder::{COLUMN_COUNT, COLUMNS, COPY_HEADER, Encoder, to_bigint};
use super::errors::without_data;
use crate::limits::{COPY_CHUNK_BYTES, PIPELINED_STATEMENTS_MAX, RUN_CHANGES_MIN};
use crate::problem::{Cause, Problem};

pub async fn prepare_copy(database: &Database) -> Result<Statement, Error> {
    let Database { client, schema, .. } = database;
    client.prepare(&format!("COPY {schema}.events ({COLUMNS}) FROM STDIN (FORMAT binary)")).await
}

/// Applies changes in their order. The caller has the lock. Returns the number of events.
///
/// `meanwhile` runs while the server inserts rows. Work between two statements would leave the server idle.
pub async fn apply(
    database: &Database,
    copy: &Statement,
    mut changes: Vec<Kind>,
    keeps_removed: bool,
    mut meanwhile: impl FnMut(),
) -> Result<usize, Problem> {
    changes.retain(|it| !keeps_removed || matches!(it, Kind::Event(_)));
    mark_erased(database, &mut changes).await?;
    let count = changes.iter().filter(|it| matches!(it, Kind::Event(_))).count();
    let runs = changes.chunk_by(|one, next| discriminant(one) == discriminant(next)).count();
    // A session looks idle to the watchdog while it receives large parameters.
    if runs > 2 + changes.len() / RUN_CHANGES_MIN
        && changes.iter().all(|it| it.encoded_len() <= COPY_CHUNK_BYTES)
    {
        return apply_singly(database, &changes).await.map(|()| count);
    }
    let (mut events, mut removals) = (Vec::with_capacity(count), Vec::new());
    for change in changes {
        match change {
            Kind::Event(event) => {
                delete(database, take(&mut removals)).await.map_err(without_data)?;
                events.push(event);
            }
            Kind::Removal(removal) => {
                insert(database, copy, take(&mut events), &mut meanwhile).await?;
                removals.push(removal);
            }
            Kind::ErasedKeyId(_) => {}
        }
    }
    insert(database, copy, events, meanwhile).await?;
    delete(database, removals).await.map(|()| count).map_err(without_data)
}

/// For events and removals that alternate. Unlike a `COPY`, these statements need not wait for each other's answer.
async fn apply_singly(database: &Database, changes: &[Kind]) -> Result<(), Problem> {
    let Database { client, schema, .. } = database;
    let values: Vec<String> = (1..=COLUMN_COUNT).map(|number| format!("${number}")).collect();
    let insert = client
        .prepare(&format!("INSERT INTO {schema}.events ({COLUMNS}) VALUES ({})", values.join(", ")))
        .await?;
    let apply_one = async |change: &Kind| match change {
        Kind::Event(event) => {
            let mut encoder = Encoder(Vec::new());
            encoder.put_row(event);
            check_inserted(client.execute_raw(&insert, encoder.fields()).await, 1)
        }
        Kind::Removal(removal) => {
            delete(database, vec![removal.clone()]).await.map_err(without_data)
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
    database: &Database,
    copy: &Statement,
    events: Vec<v1::Event>,
    meanwhile: impl FnOnce(),
) -> Result<(), Problem> {
    if events.is_empty() {
        return Ok(());
    }
    let mut copy = pin!(database.client.copy_in::<_, Bytes>(copy).await?);
    let mut encoder = Encoder(COPY_HEADER.to_vec());
    let count = events.len() as u64;
    for event in events {
        encoder.put_row(&event);
        if encoder.0.len() >= COPY_CHUNK_BYTES {
            copy.send(
                std::mem::replace(&mut encoder.0, Vec::with_capacity(2 * COPY_CHUNK_BYTES)).into(),
            )
            .await?;
        }
    }
    encoder.0.put_i16(-1);
    copy.feed(encoder.0.into()).await?;
    meanwhile();
    check_inserted(copy.finish().await, count)
}

fn check_inserted(inserted: Result<u64, Error>, count: u64) -> Result<(), Problem> {
    if inserted.map_err(without_data)? < count {
        return Err(
            Cause::TriggerFailed.with("a BEFORE trigger skips its row, and must return NEW")
        );
    }
    Ok(())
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

async fn delete(database: &Database, removals: Vec<v1::Removal>) -> Result<(), Error> {
    if removals.is_empty() {
        return Ok(());
    }
    let (streams, versions): (Vec<&str>, Vec<i64>) =
        removals.iter().map(|it| (it.stream_id.as_str(), to_bigint(it.first_version))).unzip();
    let statement = format!(
        "DELETE FROM {}.events USING unnest($1, $2) AS removal (stream, first_version)
         WHERE events.stream = removal.stream AND events.version < removal.first_version",
        database.schema
    );
    database
        .client
        .execute_typed(&statement, &[(&streams, Type::TEXT_ARRAY), (&versions, Type::INT8_ARRAY)])
        .await
        .map(drop)
}

//! A dump of the schema is restored while a sink runs.

use reckon_testkit::eventually;

use super::{Fixture, PROCEED, SLEEPING, WAIT, assert_fails, note_old_data};

#[tokio::test]
async fn sink_repeats_erasure_only_after_the_restore() {
    let Some(fixture) = Fixture::start(1, &note_old_data()).await else { return };
    let database = &fixture.database;
    fixture.reckon("append user-1 --type A --data 7");
    fixture.catch_up("all").await.unwrap();
    let dump = database.dump();
    fixture.reckon("erase --stream user-1 --yes");
    fixture.reckon("append order-1 --type A --data 1");

    // Before the trigger is dropped, before the events are loaded, and before the trigger is back.
    let mut rest = dump.as_str();
    for next in ["DROP TRIGGER", "INSERT INTO model.events", "CREATE TRIGGER"] {
        let part;
        (part, rest) = rest.split_at(rest.find(next).unwrap());
        // Each part has its own session, without the settings of the dump.
        database.query(&format!("SET check_function_bodies = off; {part}")).await;
        assert_fails(fixture.catch_up("all").await, &["finish the restore"]);
    }
    database.query(rest).await;
    let other_job = format!("SET application_name = pg_restore; DO $$ BEGIN {WAIT}; END $$");
    let waiting = async {
        database.wait_for(SLEEPING, "1").await;
        let _sink = fixture.start_sink();
        fixture.wait_for_health("the sink waits", |it| it.reason.contains("pg_restore")).await;
        database.query(PROCEED).await;
        database.wait_for("SELECT (TABLE model.seen), count(*) FROM model.events", "7|2").await;
    };
    tokio::join!(database.query(&other_job), waiting);

    // The restore of another schema stops nothing.
    database.query("DELETE FROM model.proceed").await;
    let working = async {
        database.wait_for(SLEEPING, "1").await;
        fixture.catch_up("all").await.unwrap();
        database.query(PROCEED).await;
    };
    tokio::join!(database.query(&other_job), working);
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn load_by_psql_is_awaited_or_reported() {
    // A dump has its foreign keys in the order of their names.
    let setup = "CREATE TABLE proceed (); CREATE TABLE users (position bigint REFERENCES events ON DELETE CASCADE)";
    let Some(fixture) = Fixture::start(1, setup).await else { return };
    let database = &fixture.database;
    fixture.reckon("append order-1 --type A");
    fixture.catch_up("all").await.unwrap();
    database.query("INSERT INTO model.users SELECT position FROM model.events").await;
    let dump = database.dump();
    fixture.reckon("stream delete order-1 --yes");

    let (start, foreign_key) = dump.split_at(dump.rfind("ALTER TABLE ONLY model.users").unwrap());
    let truncate = "SET search_path = model; CREATE TEMP TABLE saved AS TABLE checkpoint; TRUNCATE checkpoint, proceed;
        COMMIT; INSERT INTO checkpoint TABLE saved";
    for (start, end, awaited) in [(start, foreign_key, "on users"), (truncate, "", "the rows")] {
        database.query(start).await;
        let rest = format!("DO $$ BEGIN {WAIT}; END $$; {end}");
        let waiting = async {
            database.wait_for(SLEEPING, "1").await;
            assert_fails(fixture.catch_up("all").await, &["until psql", awaited]);
            database.query(PROCEED).await;
        };
        tokio::join!(database.query(&rest), waiting);
        // The session of a `psql` can outlast its process.
        eventually("the sink continues", || async { fixture.catch_up("all").await.ok() }).await;
    }
    assert_eq!(database.query("TABLE model.users").await, "");

    // As if the sink had created the schema before the dump could. `psql` continues after errors.
    for insert in dump.lines().filter(|it| it.starts_with("INSERT INTO")) {
        let _ = database.try_query(insert).await;
    }
    assert_fails(fixture.catch_up("all").await, &["TablesMixed"]);
}

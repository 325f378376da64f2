//! A changed setup is rebuilt from the table `events`.

use std::cell::Cell;

use super::crashes::change_streams;
use super::{Fixture, SLEEPING, append, assert_fails, event};

const REBUILD: &str = "all --rebuild";
const BEGUN: &str = "SELECT count(*) FROM pg_trigger WHERE tgname = 'reckon_note_removal'";
const SCHEMAS: &str = "SELECT count(*) FROM pg_namespace WHERE nspname ^@ 'reckon'";
const TOTALS: &str =
    "SELECT string_agg(stream || '=' || total, ' ' ORDER BY stream) FROM public.sums";
const VIEW: &str = "CREATE VIEW public.sums AS TABLE model.totals";

/// A setup that sums `n` times `factor` for each stream. `first` runs before each change.
fn totals(factor: u32, first: &str) -> String {
    format!(
        "CREATE TABLE totals (stream text PRIMARY KEY, total int, changes serial);
         CREATE FUNCTION fold() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$ BEGIN
           {first};
           INSERT INTO totals VALUES (coalesce(NEW.stream, OLD.stream),
             {factor} * (coalesce((NEW.data->>'n')::int, 0) - coalesce((OLD.data->>'n')::int, 0)))
           ON CONFLICT (stream) DO UPDATE SET total = totals.total + excluded.total;
           RETURN NULL;
         END $$;
         CREATE TRIGGER fold AFTER INSERT OR UPDATE OR DELETE ON events FOR EACH ROW EXECUTE FUNCTION fold();"
    )
}

/// The streams `order-1` and `user-1` have the total 1, which the view `public.sums` shows.
async fn start_filled(more_setup: &str) -> Option<Fixture> {
    let fixture = Fixture::start(1, &(totals(1, "NULL") + more_setup)).await?;
    append(&fixture.store.connect(), &["order-1", "user-1"], &[event(r#"{"n":1}"#)]).await;
    fixture.catch_up("all").await.unwrap();
    fixture.database.query(VIEW).await;
    Some(fixture)
}

#[tokio::test]
async fn rebuild_under_load_and_kills_equals_fresh_fold() {
    let Some(fixture) = start_filled("").await else { return };
    let database = &fixture.database;
    let client = fixture.store.connect();
    // The replay waits at the append with this number, so each kill meets a partial rebuild.
    database.query("CREATE TABLE gate AS SELECT 0 AS append").await;
    let wait =
        "WHILE NEW.correlation_id::int >= (TABLE gate) LOOP PERFORM pg_sleep(0.02); END LOOP";
    let mut sinks = vec![fixture.start_sink()];
    let appends = Cell::new(21);
    let is_done = Cell::new(false);
    let rebuilding = async {
        database.wait_for("SELECT count(*) > 20 FROM model.events", "t").await;
        fixture.write("setup.sql", &totals(100, wait));
        sinks.push(fixture.start_sink_with(REBUILD));
        for victim in [1, 0, 1, 0] {
            database.wait_for(&format!("{SLEEPING} AND query LIKE '%reckon_replay%'"), "1").await;
            let gate = appends.get();
            database
                .wait_for(
                    &format!("SELECT max(correlation_id::int) > {gate} + 8 FROM model.events"),
                    "t",
                )
                .await;
            sinks[victim] = fixture.start_sink_with(["all", REBUILD][victim]);
            database.query(&format!("UPDATE gate SET append = {gate}")).await;
        }
        database.query("UPDATE gate SET append = NULL").await;
        database.wait_for(SCHEMAS, "0").await;
        is_done.set(true);
        database.query("DELETE FROM gate").await;
    };
    // Each answer is that of one whole projection.
    let querying = "DO $$ BEGIN WHILE EXISTS (TABLE gate) LOOP
        ASSERT (SELECT sum(total) FROM sums) IN (SELECT unnest(ARRAY[1, 100]) * count(data) FROM model.events);
        COMMIT; PERFORM pg_sleep(0.005);
        END LOOP; END $$";
    tokio::join!(
        change_streams(&client, 77, &appends, &is_done),
        rebuilding,
        database.query(querying)
    );
    fixture.catch_up("all").await.unwrap();
    fixture.assert_equals_export(&fixture.store).await;
    let sums = "SELECT stream, total FROM model.totals WHERE total <> 0 ORDER BY stream";
    let rebuilt = database.query(sums).await;
    for mut sink in sinks {
        sink.kill().await.unwrap();
    }
    database.query("DROP SCHEMA model CASCADE").await;
    fixture.catch_up("all --accept-incomplete").await.unwrap();
    assert_eq!(rebuilt, database.query(sums).await);
}

#[tokio::test]
async fn any_sink_repeats_changes_of_replayed_rows() {
    let copy = "CREATE MATERIALIZED VIEW copied AS TABLE totals";
    let Some(fixture) = start_filled("").await else { return };
    let database = &fixture.database;
    database.query("CREATE SEQUENCE released").await;
    // Its snapshot lacks the new tables, so the switch must wait although it has no lock.
    let reading = format!(
        "BEGIN ISOLATION LEVEL REPEATABLE READ;
         DO $$ BEGIN WHILE NOT (SELECT is_called FROM released) LOOP PERFORM pg_sleep(0.05); END LOOP; END $$; {TOTALS}"
    );
    let rebuilding = async {
        database.wait_for(SLEEPING, "1").await;
        fixture.write("setup.sql", &(totals(100, "NULL") + copy));
        let mut sink = fixture.start_sink_with(REBUILD);
        let health = fixture.wait_for_health("the switch waits", |it| {
            it.reader_problem.as_ref().is_some_and(|it| it.message.contains("end of a transaction"))
        });
        assert!(!health.await.stalled);
        sink.kill().await.unwrap();
        fixture.reckon("erase --stream user-1 --yes");
        fixture.reckon("stream delete order-1 --yes");
        fixture.reckon(r#"append order-1 --type A --data {"n":2}"#);
        let _sink = fixture.start_sink();
        let next =
            database.query("SELECT nspname FROM pg_namespace WHERE nspname ^@ 'reckon_next'").await;
        database
            .wait_for(
                &TOTALS.replace("public.sums", &format!("{next}.totals")),
                "order-1=200 user-1=0",
            )
            .await;
        database.query("SELECT nextval('released')").await;
        database.wait_for(TOTALS, "order-1=200 user-1=0").await;
        fixture
            .wait_for_health("the view is named", |it| {
                it.reader_problem.as_ref().is_some_and(|it| it.message.contains("model.copied"))
            })
            .await;
    };
    assert_eq!(tokio::join!(database.query(&reading), rebuilding).0, "order-1=1 user-1=1");
}

#[tokio::test]
async fn rebuild_keeps_rows_views_rights_and_extensions() {
    let more = "CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('good'); DROP TABLE IF EXISTS parts;
        ALTER TABLE totals ADD mail citext, ADD mood mood; CREATE INDEX ON events (type);
        CREATE TABLE parts (id int GENERATED ALWAYS AS IDENTITY, position bigint REFERENCES events) PARTITION BY LIST (id);
        CREATE TABLE part PARTITION OF parts DEFAULT; CREATE STATISTICS pairs ON stream, type FROM events;
        CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM events;";
    let Some(fixture) = start_filled(&format!("{more} CREATE TABLE obsolete ()")).await else {
        return;
    };
    let database = &fixture.database;
    database.query(
        "CREATE TABLE model.notes AS SELECT 7; CREATE VIEW outer_sums WITH (security_barrier) AS SELECT total FROM sums;
         GRANT SELECT ON sums, model.events TO pg_monitor; GRANT SELECT (total) ON model.totals TO pg_monitor;
         REVOKE ALL ON FUNCTION model.fold FROM PUBLIC;
         ALTER DEFAULT PRIVILEGES IN SCHEMA model GRANT SELECT ON TABLES TO pg_monitor",
    ).await;
    fixture.reckon("stream delete order-1 --yes");
    fixture.write("setup.sql", &format!("{} {more} CREATE TABLE added ()", totals(100, "NULL")));
    fixture.catch_up("all --rebuild --keep-removed").await.unwrap();
    assert_eq!(database.query(TOTALS).await, "order-1=100 user-1=100");
    let kept = "SELECT (TABLE model.notes), (TABLE model.counted), to_regclass('model.obsolete'), reloptions,
        has_column_privilege('pg_monitor', 'model.totals', 'total', 'SELECT'),
        has_function_privilege('pg_monitor', 'model.fold()', 'EXECUTE'),
        ARRAY(SELECT has_table_privilege('pg_monitor', unnest('{sums,model.events,model.added,model.totals}'::text[]), 'SELECT'))
        FROM pg_class WHERE relname = 'outer_sums'";
    assert_eq!(database.query(kept).await, "7|2||{security_barrier=true}|t|f|{t,t,t,f}");
    assert_eq!(database.query(SCHEMAS).await, "0");
    fixture.reckon("erase --stream user-1 --yes");
    fixture.catch_up("all --rebuild --keep-removed").await.unwrap();
    assert_eq!(database.query("SELECT sum(total) FROM outer_sums").await, "100");
}

#[tokio::test]
async fn failed_rebuild_names_cause_and_changes_nothing() {
    let Some(fixture) = start_filled("CREATE FUNCTION one() RETURNS int RETURN 1").await else {
        return;
    };
    let database = &fixture.database;
    let valid = totals(100, "NULL");
    for (by_hand, setup, cause) in [
        ("", "SELECT 1;\nCREATE TABEL a ()".to_owned(), "in line 2"),
        ("", totals(100, "RAISE 'secret'"), "the append at position"),
        ("", valid.replace("AFTER", "BEFORE"), "skips or deletes an inserted row"),
        ("", totals(100, "DELETE FROM model.totals"), "model.totals outside the rebuild"),
        (
            "",
            valid.replace("ON events", "ON model.checkpoint"),
            "model.checkpoint outside the rebuild",
        ),
        ("", format!("{valid} DROP FUNCTION model.one"), "changes the function model.one"),
        ("", totals(100, "PERFORM model.one()"), "only the old setup creates"),
        ("", valid.replace(", changes serial", ""), "the view public.sums"),
        ("CREATE MATERIALIZED VIEW copied AS TABLE model.totals", valid.clone(), "public.copied"),
        (
            "CREATE POLICY mine ON model.totals USING (false)",
            valid.clone(),
            "policy mine on totals",
        ),
    ] {
        database.query(by_hand).await;
        fixture.write("setup.sql", &setup);
        assert_fails(fixture.catch_up(REBUILD).await, &["RebuildFailed", cause]);
        assert_eq!(
            database.query(&format!("SELECT ({TOTALS}), ({SCHEMAS})")).await,
            "order-1=1 user-1=1|0"
        );
    }
}

#[tokio::test]
async fn rebuild_refuses_to_lose_added_partitions() {
    let setup = |factor, more: &str| {
        let create = "CREATE TABLE IF NOT EXISTS by_trigger PARTITION OF parts FOR VALUES IN (1)";
        format!(
            "{} CREATE TABLE parts (id int) PARTITION BY LIST (id); CREATE TABLE rest PARTITION OF parts DEFAULT; {more}",
            totals(factor, create)
        )
    };
    let inherited = "ALTER TABLE parts ADD PRIMARY KEY (id), ADD CHECK (id > 0), ADD at bigint DEFAULT 1 REFERENCES events;
        CREATE INDEX ON parts (at); CREATE TRIGGER unused AFTER DELETE ON parts FOR EACH ROW EXECUTE FUNCTION fold()";
    let Some(fixture) = Fixture::start(1, &setup(1, inherited)).await else { return };
    fixture.reckon("append order-1 --type A");
    fixture.catch_up("all").await.unwrap();
    let by_hand =
        "CREATE TABLE added PARTITION OF parts FOR VALUES IN (2); CREATE INDEX mine ON rest (id)";
    let elsewhere = "CREATE TABLE public.far PARTITION OF parts FOR VALUES IN (3)";
    fixture.database.query(&format!("SET search_path = model; {by_hand}; {elsewhere}")).await;
    fixture.write("setup.sql", &setup(100, ""));
    let lost = "lack index mine, partition table added, partition table public.far, which";
    assert_fails(fixture.catch_up(REBUILD).await, &[lost]);
    fixture.database.query("DROP TABLE public.far").await;
    fixture.write("setup.sql", &setup(100, by_hand));
    fixture.catch_up(REBUILD).await.unwrap();
}

#[tokio::test]
async fn rebuild_without_record_of_setup_loses_nothing() {
    let Some(fixture) = start_filled("").await else { return };
    let by_hand = "ALTER TABLE totals ADD note text, ADD CONSTRAINT positive CHECK (total > 0);
        ALTER TABLE totals ALTER note SET DEFAULT 1, ALTER total SET NOT NULL, REPLICA IDENTITY FULL, SET (fillfactor = 70);
        CREATE INDEX mine ON events (type); CREATE TRIGGER audit AFTER TRUNCATE ON totals EXECUTE FUNCTION fold()";
    let forget = "SET search_path = model; UPDATE reckon_state SET setup_objects = NULL";
    fixture.database.query(&format!("{forget}; {by_hand}")).await;
    fixture.write("setup.sql", &totals(100, "NULL"));
    assert_fails(
        fixture.catch_up(REBUILD).await,
        &[
            "totals.note",
            "constraint positive",
            "index mine",
            "trigger audit",
            "default value for totals.note",
            "NOT NULL of table column totals.total",
            "replica identity",
            "fillfactor=70",
        ],
    );
    fixture.write("setup.sql", &(totals(100, "NULL") + by_hand));
    fixture.catch_up(REBUILD).await.unwrap();
}

#[tokio::test]
async fn rebuild_mends_stopped_sink_of_first_version() {
    let more = "CREATE TABLE obsolete (); CREATE EXTENSION citext SCHEMA model;
        ALTER TABLE events ADD CHECK (stream <> 'user-1' OR data IS NOT NULL), ADD CHECK (type <> 'Refused')";
    let Some(fixture) = start_filled(more).await else { return };
    let database = &fixture.database;
    fixture
        .reckon(r#"append order-1 --type A --data {"n":2,"a":"\\u0000\u0000\ud83d\ude00\ude00"}"#);
    fixture.catch_up("all").await.unwrap();
    let repaired = "SELECT data FROM model.events WHERE data_bytes IS NOT NULL";
    let expected = database.query(repaired).await;
    // A dump would lose the ids of the transactions, so this takes back what the later versions add.
    database.query(
        "SET search_path = model; DROP TABLE reckon_state, reckon_pending, reckon_changed;
         DROP TRIGGER reckon_note_load ON checkpoint;
         DO $$ BEGIN EXECUTE (SELECT 'DROP FUNCTION wait_for_append, ' || string_agg(proname, ',') FROM pg_proc
                              WHERE proname ^@ 'reckon'); END $$;
         UPDATE events SET data = NULL WHERE data_bytes IS NOT NULL; CREATE TABLE notes (n int);
         CREATE OR REPLACE FUNCTION fold() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO notes VALUES (1); RETURN NULL; END'",
    ).await;
    fixture.write(
        "setup.sql",
        &(totals(100, "NULL") + "CREATE EXTENSION citext; CREATE TABLE mails (mail citext)"),
    );
    assert!(fixture.read_log("all").await.contains("SetupChanged"));
    assert_eq!(database.query(TOTALS).await, "order-1=1 user-1=1");

    fixture.reckon(r#"append order-1 --type Refused --data {"n":4}"#);
    fixture.reckon("erase --stream user-1 --yes");
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed"]);
    assert!(fixture.read_log(REBUILD).await.contains("an earlier setup has filled model.notes"));
    assert_eq!(database.query(TOTALS).await, "order-1=700 user-1=0");
    assert_eq!(database.query(repaired).await, expected);
    assert_eq!(database.query("SELECT to_regclass('model.obsolete')").await, "");
}

#[tokio::test]
async fn obstacle_of_the_switch_is_named_first() {
    let Some(fixture) = start_filled("").await else { return };
    fixture.database.query("CREATE POLICY mine ON model.totals USING (false)").await;
    fixture.write("setup.sql", &totals(100, "NULL"));
    assert_fails(fixture.catch_up(REBUILD).await, &["RebuildFailed", "policy mine on totals"]);
    assert_eq!(fixture.database.query(BEGUN).await, "0", "the rebuild has not begun");
}

#[tokio::test]
async fn published_tables_are_not_rebuilt() {
    let Some(fixture) = start_filled("").await else { return };
    fixture.database.query("CREATE PUBLICATION reports FOR TABLE model.totals").await;
    let published = totals(100, "NULL") + "ALTER PUBLICATION reports ADD TABLE totals";
    fixture.write("setup.sql", &published);
    assert_fails(fixture.catch_up(REBUILD).await, &["RebuildFailed", "publication reports"]);
    assert_eq!(fixture.database.query(TOTALS).await, "order-1=1 user-1=1");
    assert_eq!(fixture.database.query(SCHEMAS).await, "0");
    assert_eq!(fixture.database.query(BEGUN).await, "0", "the rebuild has not begun");

    fixture.database.query("ALTER PUBLICATION reports DROP TABLE model.totals").await;
    fixture.catch_up(REBUILD).await.unwrap();
    assert_eq!(fixture.database.query(TOTALS).await, "order-1=100 user-1=100");
}

//! Removals and erasures reach the derived tables and views, or the sink says that they have not.

use super::{Fixture, PROCEED, SLEEPING, WAIT, append, assert_fails, event, trigger};

const NAMES: &str = "SELECT string_agg(stream, ' ' ORDER BY stream) FROM public.names";
const SAMPLED: &str = "SELECT string_agg(DISTINCT tablename, ' ') FROM pg_stats s WHERE schemaname = 'public' AND s::text ~ 'is Ada'";

/// The table `public.names` has a row for each of `user-1` to `user-3`. Only dynamic SQL changes it.
async fn start_filled() -> Option<Fixture> {
    let clear =
        "EXECUTE format('DELETE FROM %s WHERE stream = $1', 'public.names') USING OLD.stream";
    let fixture = Fixture::start(1, &trigger("clear", "UPDATE OR DELETE", clear)).await?;
    append(&fixture.store.connect(), &["user-1", "user-2", "user-3"], &[event("1")]).await;
    fixture.catch_up("all").await.unwrap();
    let fill = "CREATE TABLE public.names (stream, name) AS VALUES ('user-1', 'is Ada'), ('user-2', 'is Bob'), ('user-3', 'is Eve')";
    fixture.database.query(fill).await;
    Some(fixture)
}

#[tokio::test]
async fn hidden_rows_fail_erasure_and_removal() {
    let Some(fixture) = start_filled().await else { return };
    let database = &fixture.database;
    let cause = "row security of public.names";
    database.query("ALTER TABLE names ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY").await;
    fixture.reckon("erase --stream user-1 --yes");
    assert_fails(fixture.catch_up("all").await, &["ErasureIncomplete", cause]);
    assert_eq!(database.query("SELECT count(data) FROM model.events").await, "2");
    fixture.reckon("stream delete user-2 --yes");
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed", cause]);
    database.query("CREATE POLICY sink ON names TO app USING (true)").await;
    fixture.catch_up("all").await.unwrap();
    assert_eq!(database.query(NAMES).await, "user-3");
}

#[tokio::test]
async fn copies_elsewhere_are_analyzed_or_named() {
    let Some(fixture) = start_filled().await else { return };
    let database = &fixture.database;
    database
        .query(
            "CREATE VIEW shown AS TABLE names; CREATE MATERIALIZED VIEW copied AS TABLE shown;
         CREATE UNIQUE INDEX ON copied (stream); ANALYZE names, copied",
        )
        .await;
    fixture.reckon("stream delete user-1 --yes");
    assert!(!fixture.read_log("all").await.contains("ViewOutdated"));
    assert_eq!(database.query(SAMPLED).await, "copied names");
    for (stream, right, manner) in [("user-1", "SELECT", "CONCURRENTLY"), ("user-2", "ALL", "")] {
        fixture.reckon(&format!("erase --stream {stream} --yes"));
        assert!(fixture.read_log("all").await.contains("may still be in public.copied"));
        database.query(&format!("GRANT {right} ON copied TO PUBLIC")).await;
        assert!(fixture.read_log("all").await.contains("may still be in public.copied"));
        database.query("VACUUM FULL copied").await;
        assert!(fixture.read_log("all").await.contains("may still be in public.copied"));
        database.query(&format!("REFRESH MATERIALIZED VIEW {manner} copied")).await;
        assert!(!fixture.read_log("all").await.contains("ViewOutdated"));
        assert_eq!(database.query(SAMPLED).await, "");
    }
    fixture.write("setup.sql", "SELECT 1");
    assert!(fixture.read_log("all --rebuild").await.contains("has filled public.names"));
}

#[tokio::test]
async fn refresh_counts_only_after_that_of_its_sources() {
    let Some(fixture) = start_filled().await else { return };
    let database = &fixture.database;
    let refresh = async |views: &str| {
        for transaction in views.split(", ") {
            let statements =
                transaction.split(' ').map(|it| format!("REFRESH MATERIALIZED VIEW {it};"));
            database.query(&statements.collect::<String>()).await;
        }
        let log = fixture.read_log("all").await;
        let named = log.rsplit_once("may still be in ").and_then(|it| it.1.split_once(';'));
        named.map_or("", |it| it.0).replace("public.", "")
    };
    database
        .query(
            "CREATE MATERIALIZED VIEW a AS TABLE names; CREATE VIEW shown AS TABLE a;
             CREATE MATERIALIZED VIEW b AS TABLE shown; CREATE MATERIALIZED VIEW c AS TABLE b",
        )
        .await;
    fixture.reckon("erase --stream user-1 --yes");
    fixture.catch_up("all").await.unwrap();
    assert_eq!(refresh("b, a, c").await, "b, c");
    assert_eq!(refresh("c b").await, "c");
    database.query("CREATE MATERIALIZED VIEW d AS TABLE c").await;
    assert_eq!(refresh("c").await, "d");
    assert_eq!(refresh("d").await, "");
    assert_eq!(refresh("a").await, "");
    assert_eq!(database.query("SELECT count(*) FROM d").await, "2");

    fixture.reckon("erase --stream user-2 --yes");
    fixture.catch_up("all").await.unwrap();
    assert_eq!(refresh("b, a").await, "b, c, d");
    fixture.reckon("stream delete user-1 --yes");
    assert_eq!(refresh("a").await, "b, c, d");
    assert_eq!(refresh("b c d").await, "");
}

#[tokio::test]
async fn views_behind_functions_and_first_fills_are_named() {
    let Some(fixture) = start_filled().await else { return };
    let database = &fixture.database;
    database
        .query(&format!(
            "CREATE FUNCTION parsed() RETURNS text RETURN (SELECT min(name) FROM names);
             CREATE FUNCTION quoted() RETURNS text LANGUAGE sql AS 'SELECT public.parsed()';
             CREATE SCHEMA other; CREATE TABLE other.names (name text);
             CREATE FUNCTION unrelated() RETURNS text LANGUAGE sql AS 'SELECT min(name) FROM other.names';
             CREATE TABLE model.proceed (); CREATE FUNCTION wait() RETURNS int LANGUAGE plpgsql AS $$ BEGIN {WAIT}; RETURN 1; END $$;
             CREATE MATERIALIZED VIEW a AS SELECT quoted(); CREATE MATERIALIZED VIEW b AS SELECT unrelated();
             CREATE MATERIALIZED VIEW c AS SELECT *, wait() FROM names WITH NO DATA;
             CREATE MATERIALIZED VIEW d AS TABLE names WITH NO DATA"
        ))
        .await;
    let erasing = async {
        database.wait_for(SLEEPING, "2").await;
        fixture.reckon("erase --stream user-1 --yes");
        fixture.catch_up("all").await.unwrap();
        database.query(PROCEED).await;
    };
    let creating = database.query("CREATE MATERIALIZED VIEW e AS SELECT *, wait() FROM names");
    tokio::join!(database.query("REFRESH MATERIALIZED VIEW c"), creating, erasing);
    let log = fixture.read_log("all").await;
    assert!(log.contains("may still be in public.a, public.c, public.e;"), "{log}");
    database.query("REFRESH MATERIALIZED VIEW e").await;
    assert!(fixture.read_log("all").await.contains("may still be in public.a, public.c;"));
}

#[tokio::test]
async fn refresh_beside_its_source_is_too_early() {
    let Some(fixture) = start_filled().await else { return };
    let database = &fixture.database;
    database
        .query(&format!(
            "CREATE TABLE model.proceed AS SELECT; CREATE FUNCTION wait() RETURNS int LANGUAGE plpgsql AS $$ BEGIN {WAIT}; RETURN 1; END $$;
             CREATE MATERIALIZED VIEW a AS TABLE names; CREATE UNIQUE INDEX ON a (stream);
             CREATE MATERIALIZED VIEW b AS SELECT *, wait() FROM a; DELETE FROM model.proceed"
        ))
        .await;
    fixture.reckon("erase --stream user-1 --yes");
    fixture.catch_up("all").await.unwrap();
    let sink = fixture.start_sink();
    let others = async {
        database.wait_for(SLEEPING, "1").await;
        let is_noted = "SELECT c.xmax::text = ANY(versions) FROM model.reckon_changed, pg_class c
            WHERE name = 'public.b' AND c.oid = 'b'::regclass";
        database.wait_for(is_noted, "t").await;
        database.query("REFRESH MATERIALIZED VIEW CONCURRENTLY a").await;
        let is_cleared = "SELECT versions FROM model.reckon_changed WHERE name = 'public.a'";
        database.wait_for(is_cleared, "{}").await;
        database.query(PROCEED).await;
    };
    tokio::join!(database.query("REFRESH MATERIALIZED VIEW b"), others);
    drop(sink);
    assert!(fixture.read_log("all").await.contains("may still be in public.b;"));
}

#[tokio::test]
async fn data_is_kept_while_triggers_can_read() {
    let Some(fixture) = Fixture::start(1, "SELECT 1").await else { return };
    fixture.catch_up("all").await.unwrap();
    let database = &fixture.database;
    database
        .query(
            "ALTER TABLE model.events ADD tenant text, ADD name text GENERATED ALWAYS AS (data->>'name') STORED;
             CREATE FUNCTION model.look_up() RETURNS text RETURN (SELECT min(name) FROM model.events)",
        )
        .await;
    let after = |body| trigger("t", "UPDATE", body);
    let before = |body| after(body).replace("AFTER", "BEFORE");
    let rule =
        |action| format!("CREATE OR REPLACE RULE r AS ON UPDATE TO model.events DO {action}");
    let built_in = "CREATE TRIGGER t BEFORE UPDATE ON model.events FOR EACH ROW
        EXECUTE FUNCTION suppress_redundant_updates_trigger()";
    for (create, may_read) in [
        (after("PERFORM OLD.stream, old . \"position\", OLD.tenant, NEW; RETURN OLD"), "f"),
        (after("-- not OLD.data\nPERFORM model.look_up()"), "f"),
        (before("PERFORM lower(NEW.stream)"), "f"),
        (after("PERFORM '--' || OLD.data_bytes"), "t"),
        (after("PERFORM to_jsonb(OLD)"), "t"),
        (after("PERFORM OLD.name"), "t"),
        (before("PERFORM data FROM model.events"), "t"),
        (before("PERFORM model.look_up()"), "t"),
        (after("/* -- */ PERFORM OLD.data"), "t"),
        (built_in.to_owned(), "t"),
        (rule("INSTEAD NOTHING"), "f"),
        (rule("ALSO SELECT data FROM model.events WHERE position = OLD.position"), "t"),
    ] {
        database.query(&format!("DROP TRIGGER IF EXISTS t ON model.events; {create}")).await;
        assert_eq!(
            database.query("SELECT model.reckon_reads_old_data()").await,
            may_read,
            "{create}"
        );
    }
}

#[tokio::test]
async fn removal_without_keys_outdates_no_view() {
    let Some(fixture) = start_filled().await else { return };
    append(&fixture.store.connect(), &["plain"], &[event("1")]).await;
    fixture.reckon("subscription create plain --stream plain");
    fixture.database.query("DROP SCHEMA model CASCADE").await;
    fixture.catch_up("plain").await.unwrap();
    fixture.database.query("CREATE MATERIALIZED VIEW copied AS TABLE names").await;
    fixture.reckon("stream delete plain --yes");
    fixture.catch_up("plain").await.unwrap();
    fixture.reckon("erase --stream user-1 --yes");
    assert!(!fixture.read_log("plain").await.contains("ViewOutdated"));
}

#[tokio::test]
async fn cascade_passes_row_security() {
    let Some(fixture) = start_filled().await else { return };
    let database = &fixture.database;
    database
        .query(
            "ALTER TABLE names ADD PRIMARY KEY (stream);
             CREATE TABLE notes (stream text REFERENCES names ON DELETE CASCADE);
             INSERT INTO notes SELECT stream FROM names;
             ALTER TABLE notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
        )
        .await;
    fixture.reckon("stream delete user-2 --yes");
    fixture.catch_up("all").await.unwrap();
    database.query("ALTER TABLE notes DISABLE ROW LEVEL SECURITY").await;
    assert_eq!(database.query("SELECT count(*) FROM notes").await, "2");
}

#[tokio::test]
async fn table_of_both_setups_is_not_abandoned() {
    let clear = "UPDATE public.names SET name = NULL";
    let setup = trigger("clear", "UPDATE", clear).replace("model.", "");
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    fixture.database.query("CREATE TABLE public.names (name text)").await;
    fixture.catch_up("all").await.unwrap();
    fixture.write("setup.sql", &format!("{setup} -- changed"));
    assert!(!fixture.read_log("all --rebuild").await.contains("TableAbandoned"));
}

#[tokio::test]
async fn retry_keeps_the_data_that_its_trigger_reads() {
    let clear = "DELETE FROM public.names WHERE name = OLD.data->>'name'";
    let Some(fixture) = Fixture::start(1, &trigger("clear", "UPDATE", clear)).await else { return };
    append(&fixture.store.connect(), &["user-1"], &[event(r#"{"name":"Ada"}"#)]).await;
    fixture.catch_up("all").await.unwrap();
    fixture.reckon("erase --stream user-1 --yes");
    assert_fails(fixture.catch_up("all").await, &["ErasureIncomplete", "still have their data"]);
    let fill =
        "CREATE TABLE public.names (stream, name) AS VALUES ('user-1', 'Ada'), ('user-2', 'Bob')";
    fixture.database.query(fill).await;
    fixture.catch_up("all").await.unwrap();
    assert_eq!(fixture.database.query(NAMES).await, "user-2");
}

#[tokio::test]
async fn disabled_trigger_fails_erasure_and_removal() {
    let Some(fixture) = start_filled().await else { return };
    let database = &fixture.database;
    let cause = "the trigger clear is disabled";
    database.query("ALTER TABLE model.events DISABLE TRIGGER clear").await;
    fixture.reckon("erase --stream user-1 --yes");
    assert_fails(fixture.catch_up("all").await, &["ErasureIncomplete", cause]);
    fixture.reckon("stream delete user-2 --yes");
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed", cause]);
    database.query("ALTER TABLE model.events ENABLE TRIGGER clear").await;
    fixture.catch_up("all").await.unwrap();
    assert_eq!(database.query(NAMES).await, "user-3");
}

//! Removals and erasures reach the derived tables and views, or the sink says that they have not.

use super::{Fixture, append, assert_fails, event, trigger};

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
        database.query(&format!("REFRESH MATERIALIZED VIEW {manner} copied")).await;
        assert!(!fixture.read_log("all").await.contains("ViewOutdated"));
        assert_eq!(database.query(SAMPLED).await, "");
    }
    fixture.write("setup.sql", "SELECT 1");
    assert!(fixture.read_log("all --rebuild").await.contains("has filled public.names"));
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

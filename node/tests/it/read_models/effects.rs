//! A change counts only if the rows and their statistics show it.

use rustix::process::{Pid, Signal, kill_process};

use super::{Fixture, PROCEED, SLEEPING, WAIT, append, assert_fails, at_commit, event, trigger};

#[tokio::test]
async fn skipped_or_undone_change_stops_the_sink() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    let database = &fixture.database;
    let skip = |when| trigger("resist", when, "NULL").replace("AFTER", "BEFORE");
    let undo = |when, body| at_commit("model.events", &trigger("resist", when, body));
    let rule = |on| format!("CREATE RULE resist AS ON {on} TO model.events DO INSTEAD NOTHING");
    let policy = "ALTER TABLE model.events ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY";
    let cases = [
        ("stream delete user-0 --yes", skip("DELETE"), "keeps a removed row"),
        ("stream delete user-1 --yes", rule("DELETE"), "keeps a removed row"),
        (
            "stream delete user-2 --yes",
            undo("DELETE", "INSERT INTO events SELECT OLD.*"),
            "keeps a removed row",
        ),
        ("append a --type A", undo("INSERT", "DELETE FROM events"), "deletes the inserted row"),
        (
            "append a --type A",
            skip("UPDATE").replace(".events", ".checkpoint"),
            "row of checkpoint",
        ),
        ("erase --stream user-3 --yes", rule("UPDATE"), "are cleared, but"),
        (
            "erase --stream user-4 --yes",
            skip("INSERT").replace(".events", ".erased_keys"),
            "row of erased_keys",
        ),
        ("erase --stream user-5 --yes", policy.to_owned(), "row security"),
    ];
    let streams = ["user-0", "user-1", "user-2", "user-3", "user-4", "user-5"];
    append(&fixture.store.connect(), &streams, &[event("1")]).await;
    fixture.catch_up("all").await.unwrap();
    for (command, obstacle, cause) in cases {
        database.query(&obstacle).await;
        fixture.reckon(command);
        assert_fails(fixture.catch_up("all").await, &[cause]);
        database.query(
            "DROP FUNCTION IF EXISTS model.resist CASCADE; DROP RULE IF EXISTS resist ON model.events;
             ALTER TABLE model.events NO FORCE ROW LEVEL SECURITY",
        ).await;
        fixture.catch_up("all").await.unwrap();
    }
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn delete_triggers_run_in_order_of_store() {
    let note = "ASSERT current_setting('enable_seqscan') = 'on'; INSERT INTO seen VALUES (OLD.stream || OLD.version)";
    let setup =
        format!("CREATE TABLE seen (name text, turn serial); {}", trigger("note", "DELETE", note));
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    append(&fixture.store.connect(), &["a", "b"], &[event("1"), event("2")]).await;
    fixture.catch_up("all").await.unwrap();
    fixture
        .database
        .query("UPDATE model.events SET type = type WHERE version = 0; ANALYZE model.events")
        .await;
    fixture.reckon("stream delete b --yes");
    fixture.reckon("stream delete a --yes");
    fixture.catch_up("all").await.unwrap();
    assert_eq!(
        fixture.database.query("SELECT name FROM model.seen ORDER BY turn").await,
        "b0\nb1\na0\na1"
    );
}

#[tokio::test]
async fn statistics_lose_erased_values() {
    let copy = "DELETE FROM names WHERE position = OLD.position;
        INSERT INTO names SELECT NEW.position, NEW.data WHERE NEW.data IS NOT NULL";
    let setup = format!(
        "CREATE TABLE names (position bigint NOT NULL REFERENCES events ON DELETE CASCADE, name text);
         CREATE VIEW shown AS SELECT data, name FROM events, names; CREATE INDEX whole ON events ((data->>0));
         CREATE INDEX partial ON events ((data->>0)) WHERE stream = 'user-Ada' AND NOT erased;
         CREATE STATISTICS pairs ON stream, (data->>0) FROM events; {}",
        trigger("copy", "INSERT OR UPDATE", copy)
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    let database = &fixture.database;
    let count = |name| {
        format!(
            "SELECT count(*) FROM (SELECT s::text FROM pg_stats s WHERE schemaname = 'model' UNION ALL
             SELECT s::text FROM pg_stats_ext s UNION ALL SELECT s::text FROM pg_stats_ext_exprs s) a WHERE s ~ 'is {name}'"
        )
    };
    for name in ["Ada", "Bob"] {
        append(
            &fixture.store.connect(),
            &[&format!("user-{name}")],
            &vec![event(format!(r#"["is {name}"]"#)); 3],
        )
        .await;
    }
    fixture.catch_up("all").await.unwrap();
    database.query("ANALYZE model.events, model.names; ALTER TABLE model.events ALTER data SET STATISTICS 0").await;
    assert_eq!(database.query(&count("Ada")).await, "6");
    let mut sink = fixture.start_sink();
    fixture.reckon("erase --stream user-Ada --yes");
    database.wait_for(&count("Ada"), "0").await;
    sink.kill().await.unwrap();

    fixture.reckon("stream delete user-Ada --yes");
    fixture.reckon("stream delete user-Bob --yes");
    fixture.catch_up("all").await.unwrap();
    fixture.reckon("erase --stream user-Bob --yes");
    fixture.catch_up("all").await.unwrap();
    assert_eq!(database.query(&count("Bob")).await, "0");
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn statistics_of_later_tables_lose_erased_values() {
    let setup = "CREATE TABLE names (name text) PARTITION BY LIST (name)";
    let Some(fixture) = Fixture::start(1, setup).await else { return };
    let database = &fixture.database;
    fixture.reckon("append user-1 --type A --data 1");
    fixture.catch_up("all").await.unwrap();
    let clear =
        trigger("clear", "UPDATE", "UPDATE names SET name = NULL; UPDATE later SET name = NULL");
    // Autovacuum analyzes only the partitions, too.
    database.query(&format!(
        "SET search_path = model; CREATE TABLE part PARTITION OF names DEFAULT; INSERT INTO names VALUES ('Ada'), ('Ada');
         CREATE TABLE later AS TABLE names; CREATE TABLE unrelated AS TABLE names; ANALYZE part, later, unrelated;
         UPDATE unrelated SET name = NULL; {clear}"
    )).await;
    fixture.reckon("erase --stream user-1 --yes");
    fixture.catch_up("all").await.unwrap();
    let sampled = "SELECT tablename FROM pg_stats WHERE most_common_vals::text = '{Ada}'";
    assert_eq!(database.query(sampled).await, "unrelated");
}

#[tokio::test]
async fn statistics_of_emptied_partitions_lose_values() {
    let setup = "CREATE TABLE kinds (id int PRIMARY KEY); INSERT INTO kinds VALUES (7);
        CREATE TABLE names (name text, kind int NOT NULL REFERENCES kinds, age int NOT NULL CHECK (age > 0)) PARTITION BY HASH (name, age);
        DO $$ BEGIN FOR n IN 0..4 LOOP
          EXECUTE format('CREATE TABLE part%s PARTITION OF names FOR VALUES WITH (MODULUS 5, REMAINDER %1$s)', n);
        END LOOP; END $$;
        CREATE TABLE pairs (name text, age int) PARTITION BY RANGE (name, age);
        CREATE TABLE low PARTITION OF pairs FOR VALUES FROM ('Ada1', 5) TO ('Ada2', 0); CREATE TABLE rest PARTITION OF pairs DEFAULT;
        INSERT INTO pairs VALUES ('Ada1', 5), ('Ada2', 1); ANALYZE pairs; DELETE FROM pairs;
        INSERT INTO names SELECT 'Ada' || n, 7, 99 - n FROM generate_series(1, 60) AS n; ANALYZE names; DELETE FROM names";
    let Some(fixture) = Fixture::start(1, setup).await else { return };
    append(&fixture.store.connect(), &["user-1", "user-2"], &[event("1")]).await;
    fixture.catch_up("all").await.unwrap();
    let sampled = "SELECT count(*), (SELECT count(*) FROM model.names) FROM pg_stats s WHERE schemaname = 'model' AND s::text ~ 'Ada'";
    assert_eq!(fixture.database.query(sampled).await, "7|0");
    for stream in ["user-1", "user-2"] {
        fixture.reckon(&format!("erase --stream {stream} --yes"));
        fixture.catch_up("all").await.unwrap();
        assert_eq!(fixture.database.query(sampled).await, "0|0");
    }
}

#[tokio::test]
async fn erasure_is_owed_while_analyze_waits() {
    let setup = format!(
        "CREATE TABLE proceed (); CREATE TABLE names AS SELECT 1 AS id;
         CREATE FUNCTION wait() RETURNS int LANGUAGE plpgsql AS $$ BEGIN {WAIT}; RETURN 1; END $$;
         CREATE FUNCTION slow(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN model.wait(); END'"
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    let database = &fixture.database;
    fixture.reckon("append user-1 --type A --data 1");
    let _sink = fixture.start_sink_with("all --slow-after-seconds 2");
    fixture
        .wait_for_health("the sink has reported", |it| it.consumers == 1 && it.lag_events == 0)
        .await;
    database.wait_for("SELECT count(*) FROM model.events", "1").await;
    let erasing = async {
        database.wait_for(SLEEPING, "1").await;
        fixture.reckon("erase --stream user-1 --yes");
        let health = fixture.wait_for_health("the erasure is owed", |it| {
            it.reason.contains("statistics of model.names") && it.reason.contains("not confirmed")
        });
        assert!(health.await.stalled);
        database.query(PROCEED).await;
        fixture
            .wait_for_health("the erasure is complete", |it| {
                it.reason.is_empty() && it.reader_problem.is_none()
            })
            .await;
    };
    tokio::join!(database.query("CREATE INDEX ON model.names (model.slow(id))"), erasing);
}

#[tokio::test]
async fn policy_that_hides_derived_rows_is_reported() {
    let setup = format!(
        "CREATE TABLE names (tenant text); CREATE POLICY tenant ON names USING (tenant = 'a'); {}",
        trigger("clear", "INSERT", "DELETE FROM names")
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    fixture.catch_up("all").await.unwrap();
    for (change, is_reported) in [
        ("ALTER TABLE model.names ENABLE ROW LEVEL SECURITY", false),
        ("ALTER TABLE model.names FORCE ROW LEVEL SECURITY", true),
        ("CREATE POLICY other ON model.names TO pg_monitor USING (true)", true),
        ("CREATE POLICY sink ON model.names TO app USING (true)", false),
        ("CREATE POLICY kept ON model.names AS RESTRICTIVE FOR DELETE USING (false)", true),
    ] {
        fixture.database.query(change).await;
        assert_eq!(fixture.read_log("all").await.contains("RowsHidden"), is_reported, "{change}");
    }
}

#[tokio::test]
async fn interrupted_catch_up_fails() {
    let setup = format!("CREATE TABLE proceed (); {}", trigger("wait", "INSERT", WAIT));
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    fixture.reckon("append a --type A");
    let mut sink = fixture.start_sink_with("all --until-caught-up");
    fixture.database.wait_for(SLEEPING, "1").await;
    kill_process(Pid::from_raw(sink.id().unwrap().cast_signed()).unwrap(), Signal::TERM).unwrap();
    assert_eq!(sink.wait().await.unwrap().code(), Some(1));
}

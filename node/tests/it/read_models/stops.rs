//! A stopped sink names the cause, skips nothing, and still erases.

use reckon_api::v1;

use super::{Fixture, PROCEED, SLEEPING, append, assert_fails, event, trigger};

const ROWS: &str =
    "SELECT string_agg(stream || '=' || coalesce(data::text, erased::text), ' ' ORDER BY position)
    FROM model.events WHERE stream !~ 'user-[a-z]'";

#[tokio::test]
async fn failing_triggers_stop_events_but_no_erasure() {
    let setup = format!(
        "CREATE TABLE copies (stream text, value int NOT NULL); {} {}",
        trigger("copy", "INSERT", "INSERT INTO copies VALUES (NEW.stream, NEW.data::text::int)"),
        trigger(
            "clear",
            "UPDATE",
            "UPDATE copies SET value = NULL WHERE stream = NEW.stream AND NOT OLD.erased"
        )
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    let (client, database) = (fixture.store.connect(), &fixture.database);
    append(&client, &["user-1"], &[event("1")]).await;
    let mut events = vec![event("2"); 50];
    events[37] = event(r#""secret""#);
    append(&client, &["order-1"], &events).await;
    let _sink = fixture.start_sink();
    let health =
        fixture.wait_for_health("the sink stops", |it| it.reason.contains("TriggerFailed")).await;
    let position = database.query("SELECT position + 38 FROM model.events").await;
    assert!(health.stalled && !health.reason.contains("secret"), "{health:?}");
    assert_fails(
        Err(health.reason),
        &["TriggerFailed", &format!("position {position}:"), "22P02", "copy()"],
    );

    fixture.reckon("erase --stream user-1 --yes");
    database.wait_for(ROWS, "user-1=true").await;
    database.query("DROP TRIGGER copy ON model.events").await;
    fixture
        .wait_for_health("only the update fails", |it| it.reason.starts_with("ErasureIncomplete"))
        .await;
    database.query("ALTER TABLE model.copies ALTER value DROP NOT NULL").await;
    database.wait_for("TABLE model.copies", "user-1|").await;
    let health =
        fixture.wait_for_health("the sink works", |it| !it.stalled && it.lag_events == 0).await;
    assert_eq!((health.mode(), health.consumers), (v1::SubscriptionMode::Live, 1));
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn erasure_overtakes_hanging_transaction_and_received_events() {
    let wait = "WHILE NEW.stream = 'slow' AND NOT EXISTS (TABLE proceed) LOOP PERFORM pg_sleep(0.05); END LOOP";
    let lock = "IF NEW.stream IN ('slow', 'user-1') THEN LOCK shared; END IF";
    let setup = format!(
        "CREATE TABLE proceed (); CREATE TABLE shared (); {}",
        trigger("wait", "INSERT OR UPDATE", &format!("{lock}; {wait}"))
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    let (client, database) = (fixture.store.connect(), &fixture.database);
    let _sink = fixture.start_sink();
    let spare = ["user-a", "user-b", "user-c", "user-d"];
    append(&client, &spare, &[event("0")]).await;
    append(&client, &["user-1"], &[event("1")]).await;
    database.wait_for(ROWS, "user-1=1").await;
    append(&client, &["slow", "user-2"], &[event("2")]).await;
    database.wait_for(SLEEPING, "1").await;
    // These rows do not need the writer's lock. On a busy machine, a single erasure can still end its transaction.
    let mut writers = Vec::new();
    for stream in spare {
        fixture.reckon(&format!("erase --stream {stream} --yes"));
        database
            .wait_for(&format!("SELECT erased FROM model.events WHERE stream = '{stream}'"), "t")
            .await;
        database.wait_for(SLEEPING, "1").await;
        writers
            .push(database.query("SELECT pid FROM pg_stat_activity WHERE query ^@ 'COPY'").await);
    }
    assert!(writers.windows(2).any(|pair| pair[0] == pair[1]), "{writers:?}");
    fixture.reckon("erase --stream user-1 --yes");
    database.wait_for(ROWS, "user-1=true").await;

    // One row of this key is in the open transaction, and one waits in the sink.
    database.wait_for(SLEEPING, "1").await;
    append(&client, &["user-2"], &[event("3")]).await;
    fixture.reckon("erase --stream user-2 --yes");
    fixture.reckon("key renew user-2");
    append(&client, &["user-2"], &[event("4")]).await;
    database.wait_for("SELECT count(*) FROM pg_locks WHERE NOT granted", "1").await;
    database.query(PROCEED).await;
    database.wait_for(ROWS, "user-1=true slow=2 user-2=true user-2=true user-2=4").await;
}

#[tokio::test]
async fn key_that_resists_holds_up_no_other() {
    let wait = "WHILE NEW.stream = 'user-2' AND NOT EXISTS (TABLE proceed) LOOP PERFORM pg_sleep(0.05); END LOOP";
    let setup = format!(
        "CREATE TABLE proceed (); ALTER TABLE events ADD CONSTRAINT kept CHECK (stream <> 'user-1' OR data IS NOT NULL); {}",
        trigger("wait", "UPDATE", wait)
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    let _sink = fixture.start_sink();
    append(&fixture.store.connect(), &["user-1", "user-2", "user-3"], &[event("1")]).await;
    fixture.database.wait_for(ROWS, "user-1=1 user-2=1 user-3=1").await;
    for number in 1..=3 {
        fixture.reckon(&format!("erase --stream user-{number} --yes"));
    }
    fixture.database.wait_for(ROWS, "user-1=1 user-2=true user-3=true").await;
    fixture
        .wait_for_health("the constraint is named", |it| {
            it.reason.contains("still have their data") && it.reason.contains("constraint kept")
        })
        .await;
    // The retry of the hanging trigger ends, and lets events pass.
    fixture.database.wait_for(SLEEPING, "1").await;
    fixture.reckon("append order-1 --type A --data 2");
    fixture.database.wait_for(ROWS, "user-1=1 user-2=true user-3=true order-1=2").await;
    fixture.database.query(PROCEED).await;
    fixture.database.query("ALTER TABLE model.events DROP CONSTRAINT kept").await;
    fixture.catch_up("all").await.unwrap();
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn other_keys_wait_for_one_hanging_retry_only() {
    let hang = "IF NEW.stream = 'user-0' THEN
                  PERFORM nextval('retries') FROM erased_keys WHERE key_id = NEW.key_id AND failure IS NOT NULL;
                  PERFORM pg_sleep(600);
                END IF;
                INSERT INTO cleared SELECT last_value FROM retries";
    let setup = format!(
        "CREATE SEQUENCE retries; CREATE TABLE cleared (retries int); {}",
        trigger("hang", "UPDATE", hang)
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    let (client, streams) = (fixture.store.connect(), (0..20).map(|it| format!("user-{it}")));
    for stream in streams.clone() {
        append(&client, &[&stream], &[event("1")]).await;
    }
    fixture.catch_up("all").await.unwrap();
    for target in streams.map(v1::erase_request::Target::Key) {
        client
            .erase(v1::EraseRequest { target: Some(target), accept_uncovered: false })
            .await
            .unwrap();
    }
    let _sink = fixture.start_sink();
    fixture.database.wait_for("SELECT count(*), max(retries) FROM model.cleared", "19|1").await;
}

#[tokio::test]
async fn large_key_gives_no_statement_more_time() {
    let note = "INSERT INTO timeouts VALUES (NEW.position, current_setting('statement_timeout')::interval)";
    let setup = format!(
        "CREATE TABLE timeouts (position int UNIQUE, timeout interval); {}",
        trigger("note", "UPDATE", note)
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    for _ in 0..5 {
        append(&fixture.store.connect(), &["user-1"], &vec![event("1"); 700]).await;
    }
    fixture.catch_up("all").await.unwrap();
    fixture.reckon("erase --stream user-1 --yes");
    fixture.catch_up("all").await.unwrap();
    // On a busy machine, the timeout is that of a retry.
    let limited = "SELECT count(*) FROM model.timeouts WHERE timeout BETWEEN '1 ms' AND '2 s' OR timeout IN ('4 s', '1 min')";
    assert_eq!(fixture.database.query(limited).await, "3500");
}

#[tokio::test]
async fn failing_trigger_on_erased_keys_keeps_no_data() {
    let setup =
        trigger("refuse", "INSERT", "RAISE 'secret'").replace("model.events", "erased_keys");
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    fixture.reckon("append user-1 --type A --data 1");
    let _sink = fixture.start_sink();
    fixture.database.wait_for(ROWS, "user-1=1").await;
    fixture.reckon("erase --stream user-1 --yes");
    fixture.database.wait_for(ROWS, "user-1=true").await;
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed", "refuse()"]);
    fixture.database.query("DROP FUNCTION model.refuse CASCADE").await;
    fixture.database.wait_for("SELECT count(*) FROM model.erased_keys", "1").await;
}

#[tokio::test]
async fn refused_checkpoint_commits_no_row() {
    let refuse = "IF EXISTS (TABLE events) THEN RAISE 'secret'; END IF";
    let setup = trigger("refuse", "UPDATE", refuse).replace("model.events", "checkpoint");
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    fixture.reckon("append order-1 --type A --data 1");
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed", "refuse()"]);
    assert_eq!(fixture.database.query(ROWS).await, "");
}

#[tokio::test]
async fn dropped_schema_is_filled_again_without_deadlock() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    fixture.reckon("append order-1 --type A --data 1");
    // The eraser has then made its first commit.
    fixture.catch_up("all").await.unwrap();
    let _sink = fixture.start_sink();
    let dropping = "DO $$ BEGIN
        LOCK model.events;
        WHILE NOT EXISTS (SELECT FROM pg_locks WHERE relation = 'model.events'::regclass AND NOT granted) LOOP
          PERFORM pg_sleep(0.05);
        END LOOP;
        ASSERT NOT EXISTS (SELECT FROM pg_locks held JOIN pg_locks awaited USING (pid)
                           WHERE held.relation = 'model.checkpoint'::regclass AND NOT awaited.granted);
        DROP SCHEMA model CASCADE;
        END $$";
    let (client, mut dropped) =
        (fixture.store.connect(), std::pin::pin!(fixture.database.query(dropping)));
    let mut events = 1;
    while futures::poll!(&mut dropped).is_pending() {
        append(&client, &["order-1"], &[event("1")]).await;
        events += 1;
    }
    fixture.database.wait_for("SELECT count(*) FROM model.events", &events.to_string()).await;
}

#[tokio::test]
async fn wrong_settings_name_their_cause() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    let (url, ca) = (fixture.database.url(), fixture.database.ca_file());
    let with_ca = format!("{url}?sslrootcert={}", ca.display());
    for (url, setup, expected) in [
        (
            url.replace("secret", "secret2"),
            ";",
            ["DatabaseRefused", "password authentication failed"],
        ),
        (
            format!("{url}s").replace("/apps", ",%2Fabsent/apps"),
            ";",
            ["DatabaseRefused", "PostgreSQL at /absent"],
        ),
        (format!("{url}s"), ";", ["DatabaseRefused", "\"apps\" does not exist"]),
        (format!("{url}?dbname=postgres"), ";", ["MissingRight", "database postgres"]),
        (format!("{url}?sslmode=verify-full"), ";", ["UnknownIssuer", "--postgres-ca-file"]),
        (with_ca.clone(), ";", ["DatabaseUnavailable", "not valid for name"]),
        (url.replace(":secret", ""), ";", ["InvalidSetting", "password missing"]),
        (
            format!("{url}?options=--default_transaction_read_only%3Don"),
            ";",
            ["DatabaseUnavailable", "does not allow writes"],
        ),
        (String::new(), ";", ["InvalidSetting", "must have the form"]),
        (url.clone(), "", ["InvalidSetting", "is empty"]),
        (url.clone(), "CREATE TABLE a ();\nCREATE TABEL b ()", ["SetupFailed", "in line 2"]),
        (
            url.clone(),
            "ALTER TABLE events ALTER data SET NOT NULL",
            ["SetupFailed", "must allow null"],
        ),
        (url.clone(), "CREATE TABLE a (); COMMIT", ["SetupFailed", "remove BEGIN and COMMIT"]),
    ] {
        fixture.write("url", &url);
        fixture.write("setup.sql", setup);
        assert_fails(fixture.catch_up("all").await, &expected);
    }
    fixture.write("url", &format!("\u{feff}{}\r\n", with_ca.replace("127.0.0.1", "localhost")));
    fixture.write("setup.sql", "\u{feff}CREATE TABLE a ();\r\n");
    assert_fails(fixture.catch_up("misspelt").await, &["StoreRefused", "misspelt"]);
    assert_eq!(fixture.database.query("SELECT to_regnamespace('model')").await, "");
    fixture.catch_up("all").await.unwrap();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let hosts = url.replace('@', &format!("@{},", silent.local_addr().unwrap()));
    fixture.write("url", &format!("{hosts}s?connect_timeout=1"));
    assert_fails(fixture.catch_up("all").await, &["not answered within 2 s"]);
    fixture.write("url", &format!("{hosts}?target_session_attrs=primary"));
    fixture.catch_up("all").await.unwrap();
    fixture.reckon("append a --type A");
    fixture.database.query(&trigger("skip", "INSERT", "NULL").replace("AFTER", "BEFORE")).await;
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed", "must return NEW"]);
    fixture.database.query("REVOKE INSERT ON model.events FROM app").await;
    assert_fails(fixture.catch_up("all").await, &["MissingRight", "for table events"]);
    fixture.reckon("subscription create other --event-type Other");
    assert_fails(fixture.catch_up("other").await, &["SelectorChanged"]);
}

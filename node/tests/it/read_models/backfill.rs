//! What the sink does only behind a backlog.

use reckon_api::v1;

use super::{Fixture, PROCEED, SLEEPING, append, assert_fails, at_commit, event, trigger};

/// Appends one event to each of 2,000 streams, 100 at a time.
async fn append_backlog(fixture: &Fixture) {
    let (client, names): (_, Vec<_>) =
        (fixture.store.connect(), (0..2_000).map(|it| format!("order-{it}")).collect());
    for streams in names.iter().map(String::as_str).collect::<Vec<_>>().chunks(100) {
        append(&client, streams, &[event("1")]).await;
    }
}

#[tokio::test]
async fn store_learns_only_of_durable_commits() {
    // A deferred trigger sees the setting of the commit. The first asynchronous one is the last before the crash.
    let note = "WHILE EXISTS (SELECT FROM commits WHERE NOT is_durable) AND NOT EXISTS (TABLE proceed) LOOP
                  PERFORM pg_sleep(0.05);
                END LOOP;
                INSERT INTO commits SELECT count(*), current_setting('synchronous_commit') = 'on' FROM events";
    let note = at_commit("checkpoint", &trigger("note", "UPDATE OF changes", note));
    let setup = format!(
        "CREATE TABLE proceed (); CREATE TABLE commits (events int, is_durable boolean); {note}"
    );
    let Some(mut fixture) = Fixture::start(1, &setup).await else { return };
    append_backlog(&fixture).await;
    let sink = fixture.start_sink();
    fixture.database.wait_for(SLEEPING, "1").await;
    let rest = fixture
        .database
        .query("SELECT 2000 - max(events) FROM model.commits WHERE is_durable")
        .await;
    fixture
        .wait_for_health("the lag includes the last commit", |it| {
            it.consumers == 1 && it.lag_events.to_string() == rest
        })
        .await;

    drop(sink);
    fixture.database.restart().await;
    fixture.database.query(PROCEED).await;
    fixture.catch_up("all").await.unwrap();
    assert_eq!(
        fixture.database.query("SELECT max(events) FROM model.commits WHERE is_durable").await,
        "2000"
    );
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn stopped_sink_acknowledges_all_that_the_table_has() {
    let setup = "ALTER TABLE events ADD CHECK (stream <> 'order-100')";
    let Some(fixture) = Fixture::start(1, setup).await else { return };
    append_backlog(&fixture).await;
    fixture.reckon("subscription create other --all");
    fixture.catch_up("other").await.unwrap_err();
    // This sink writes no event, and its subscription has no acknowledgement yet.
    let _sink = fixture.start_sink();
    fixture
        .wait_for_health("the first append is acknowledged", |it| {
            it.reader_problem.is_some() && it.lag_events == 1_900
        })
        .await;
}

#[tokio::test]
async fn refused_event_in_long_backlog_is_located() {
    let setup = "ALTER TABLE events ADD CONSTRAINT small CHECK (version <> 7050)";
    let Some(fixture) = Fixture::start(1, setup).await else { return };
    let client = fixture.store.connect();
    let events = vec![event(format!("{:?}", "x".repeat(2_000))); 100];
    for _ in 0..100 {
        append(&client, &["order-1"], &events).await;
    }
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed", "at position 7051:"]);
    assert_eq!(fixture.database.query("SELECT count(*) FROM model.events").await, "7000");
    fixture.database.query("ALTER TABLE model.events DROP CONSTRAINT small").await;
    fixture.catch_up("all").await.unwrap();
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn second_connection_reads_the_index_and_ends_afterwards() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    append_backlog(&fixture).await;
    let _sink = fixture.start_sink();
    let is_read = "SELECT idx_scan >= 64 FROM pg_stat_user_indexes WHERE indexrelname = 'events_stream_version_key'";
    fixture.database.wait_for(is_read, "t").await;
    let connections =
        "SELECT count(*) FROM pg_stat_activity WHERE application_name ^@ 'reckon-connect'";
    fixture.database.wait_for(connections, "2").await;
}

#[tokio::test]
async fn alternating_events_and_removals_keep_their_order() {
    let note = "INSERT INTO seen VALUES (left(TG_OP, 1) || coalesce(NEW.data, OLD.data), current_query() ^@ 'INSERT')";
    let setup = format!(
        "CREATE TABLE seen (change text CONSTRAINT refusal CHECK (change <> 'I40'), is_single boolean, turn serial); {}",
        trigger("note", "INSERT OR DELETE", note)
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    fixture.catch_up("all").await.unwrap();
    let (client, mut expected) = (fixture.store.connect(), Vec::new());
    for number in 0..100 {
        append(&client, &["user-1", "cart"], &[event(number.to_string())]).await;
        client
            .delete(v1::DeleteRequest { stream_id: "cart".to_owned(), ..Default::default() })
            .await
            .unwrap();
        expected.push(format!("I{number} I{number} D{number}"));
    }
    let seen = "SELECT string_agg(change, ' ' ORDER BY turn), bool_or(is_single) FROM model.seen";
    assert_fails(fixture.catch_up("all").await, &["TriggerFailed", "constraint refusal"]);
    assert_eq!(fixture.database.query(seen).await, expected[..40].join(" ") + "|t");
    fixture.database.query("ALTER TABLE model.seen DROP CONSTRAINT refusal").await;
    fixture.catch_up("all").await.unwrap();
    assert_eq!(fixture.database.query(seen).await, expected.join(" ") + "|t");
    fixture.assert_equals_export(&fixture.store).await;
}

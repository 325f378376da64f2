//! Tables that change during a move.

use reckon_testkit::{DEADLINE, reckon};

use super::Fixture;

const TABLE: &str = "CREATE TABLE log (position bigserial PRIMARY KEY, stream text, type text); CREATE TABLE proceed ()";
const SOURCE: [&str; 2] = ["--query", "TABLE log"];
const FINISH: [&str; 3] = ["--query", "TABLE log", "--finish"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_transaction_keeps_its_place() {
    let Some(fixture) = Fixture::start(TABLE).await else { return };
    let database = &fixture.database;
    // It has drawn a position, and has neither a row nor a transaction id.
    let slow = "DO $$ DECLARE drawn bigint := nextval('log_position_seq'); BEGIN
        WHILE NOT EXISTS (TABLE proceed) LOOP PERFORM pg_sleep(0.05); END LOOP;
        INSERT INTO log VALUES (drawn, 'a', 'First'); END $$";
    let moving = async {
        database
            .wait_for("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1")
            .await;
        database.query("INSERT INTO log (stream, type) VALUES ('a', 'Second')").await;
        let mover = fixture.follow(&SOURCE);
        // The transaction ends only after the move has looked for writers more than once.
        let waits = "SELECT count(*) FROM pg_stat_activity WHERE application_name ^@ 'reckon' AND state = 'idle'
            AND state_change > backend_start + interval '2 s'";
        database.wait_for(waits, "1").await;
        assert_eq!(fixture.outline().await, "");
        database.query("INSERT INTO proceed DEFAULT VALUES").await;
        fixture.wait_for_events(2).await;
        drop(mover);
    };
    tokio::join!(database.query(slow), moving);
    assert_eq!(fixture.outline().await, "a@0:First a@1:Second");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn position_drawn_earlier_is_not_missed() {
    let Some(fixture) = Fixture::start(TABLE).await else { return };
    fixture.database.query("INSERT INTO log VALUES (3, 'c', 'T')").await;
    let mut mover = fixture.follow(&SOURCE);
    fixture.wait_for_events(1).await;
    fixture.database.query("INSERT INTO log VALUES (1, 'a', 'T')").await;
    fixture.wait_for_events(2).await;
    mover.kill().await.unwrap();

    fixture.database.query("INSERT INTO log VALUES (2, 'b', 'T')").await;
    fixture.run(&FINISH).await.check(0, &["1 imported", "committed late", "every stream equals"]);
    assert_eq!(fixture.outline().await, "c@0:T a@0:T b@0:T");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_row_in_its_stream_fails_comparison() {
    let Some(fixture) = Fixture::start(TABLE).await else { return };
    fixture.database.query("INSERT INTO log VALUES (2, 'a', 'Second')").await;
    fixture.run(&SOURCE).await.check(0, &["1 imported"]);
    fixture.database.query("INSERT INTO log VALUES (1, 'a', 'First')").await;
    fixture.run(&FINISH).await.check(1, &["stream `a`: version 0 in the store and position 1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_survives_restarts_and_a_subscription() {
    let Some(mut fixture) = Fixture::start(TABLE).await else { return };
    let insert = "INSERT INTO log (stream, type) VALUES ('a', 'T')";
    fixture.database.query(insert).await;
    let _mover = fixture.follow(&SOURCE);
    fixture.wait_for_events(1).await;
    reckon(&fixture.store.nodes[0], &["subscription", "create", "model", "--all"]);
    fixture.database.restart().await;
    fixture.store.nodes[0].kill();
    fixture.database.query(insert).await;
    fixture.store.nodes[0].start();
    fixture.store.ready().await;
    fixture.wait_for_events(2).await;
    fixture.run(&FINISH).await.check(0, &["2 events compared"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn foreign_events_and_deleted_rows_are_noticed() {
    let rows = "INSERT INTO log (stream, type) VALUES ('a', 'T'), ('b', 'T'), ('c', 'T')";
    let Some(fixture) = Fixture::start(&format!("{TABLE}; {rows}")).await else { return };
    fixture.run(&SOURCE).await.check(0, &["3 imported"]);
    let other = ["--query", "SELECT position, 'x' || stream AS stream, type FROM log", "--finish"];
    fixture.run(&other).await.check(1, &["`c` is in the store, but not in the table"]);

    fixture.database.query("DELETE FROM log WHERE stream = 'a'").await;
    fixture.run(&FINISH).await.check(1, &["stream `a`: the source lacks version 0"]);
    assert_eq!(fixture.events().await.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_store_ends_a_following_move() {
    let Some(mut fixture) = Fixture::start(TABLE).await else { return };
    let insert = "INSERT INTO log (stream, type) VALUES ('a', 'T')";
    fixture.database.query(insert).await;
    let mut mover = fixture.follow(&SOURCE);
    fixture.wait_for_events(1).await;
    // With the second event, the first round is certainly complete.
    fixture.database.query(insert).await;
    fixture.wait_for_events(2).await;
    let node = &mut fixture.store.nodes[0];
    node.kill();
    std::fs::remove_dir_all(&node.data).unwrap();
    node.start();
    let ended = tokio::time::timeout(DEADLINE, mover.wait()).await.unwrap().unwrap();
    assert_eq!(ended.code(), Some(1));
}

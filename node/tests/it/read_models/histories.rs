//! Restores of the store and of the database.

use reckon_testkit::{Store, copy_folder};

use super::{Fixture, assert_fails, run};

async fn restore(location: &str, cluster_id: &str) -> Store {
    let store = Store::start_with_master_key(1, &["formation.mode=operator"]);
    run(
        &store.nodes[0],
        &format!("restore --from {location} --cluster-id {cluster_id} --activate --timeout 1m"),
    );
    store.at_newest_level().await;
    store
}

#[tokio::test]
async fn restore_stops_sink_only_after_a_loss() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    let location = format!("file://{}/backups", fixture.folder.path().display());
    fixture.reckon("subscription create orders --event-type Ordered");
    fixture.reckon("append user-1 --type Ordered --data 1");
    fixture.reckon("append user-2 --type Ordered --data 2");
    fixture.reckon(&format!("backup create --to {location}"));
    fixture.reckon("append other --type Other");
    fixture.reckon("stream delete other --yes");
    fixture.catch_up("orders").await.unwrap();

    // The new event has a position that the sink has passed.
    let second = restore(&location, "second").await;
    run(&second.nodes[0], "append user-3 --type Ordered --data 3");
    run(&second.nodes[0], "erase --stream user-1 --yes --accept-uncovered");
    fixture.catch_up_with(&second, "orders").await.unwrap();
    fixture.assert_equals_export(&second).await;
    assert_fails(fixture.catch_up("orders").await, &["HistoryChanged"]);

    run(&second.nodes[0], &format!("backup create --to {location}-2"));
    run(&second.nodes[0], "stream delete user-2 --yes");
    fixture.catch_up_with(&second, "orders").await.unwrap();
    // Another removal takes the position of the lost one.
    let third = restore(&format!("{location}-2"), "third").await;
    run(&third.nodes[0], "stream delete user-1 --yes");
    run(&third.nodes[0], "erase --stream user-3 --yes --accept-uncovered");
    assert_fails(fixture.catch_up_with(&third, "orders").await, &["HistoryChanged"]);
    assert_eq!(
        fixture.database.query("SELECT count(*), count(data) FROM model.events").await,
        "2|0"
    );
}

#[tokio::test]
async fn rolled_back_volume_hides_no_erasure() {
    let Some(mut fixture) = Fixture::start(1, "").await else { return };
    let (data, saved) = (fixture.store.nodes[0].data.clone(), fixture.folder.path().join("saved"));
    let create_keys = |fixture: &Fixture| {
        for number in 2..6 {
            fixture.reckon(&format!("append user-{number} --type A --data 1"));
        }
    };
    fixture.reckon("append user-1 --type A --data 1");
    assert!(fixture.store.nodes[0].terminate());
    copy_folder(&data, &saved);
    fixture.store.nodes[0].start();
    fixture.store.ready().await;
    create_keys(&fixture);
    fixture.catch_up("all").await.unwrap();

    fixture.store.nodes[0].kill();
    std::fs::remove_dir_all(&data).unwrap();
    copy_folder(&saved, &data);
    fixture.store.nodes[0].start();
    fixture.store.ready().await;
    // The erasure gets a revision of the keys that the sink has passed.
    fixture.reckon("erase --stream user-1 --yes");
    create_keys(&fixture);
    assert_fails(fixture.catch_up("all").await, &["HistoryChanged"]);
    assert_eq!(
        fixture.database.query("SELECT stream FROM model.events WHERE erased").await,
        "user-1"
    );
}

#[tokio::test]
async fn restored_database_stops_if_events_are_gone() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    let restore = "SET search_path = model; TRUNCATE events, checkpoint, erased_keys;
        INSERT INTO events TABLE old_events; INSERT INTO checkpoint TABLE old_checkpoint";
    fixture.reckon("append user-1 --type A --data 1");
    fixture.catch_up("all").await.unwrap();
    fixture.database.query("SET search_path = model; CREATE TABLE old_events AS TABLE events; CREATE TABLE old_checkpoint AS TABLE checkpoint").await;
    fixture.reckon("append order-1 --type A");
    fixture.reckon("erase --stream user-1 --yes");
    fixture.catch_up("all").await.unwrap();
    fixture.database.query(restore).await;
    let mut sink = fixture.start_sink();
    fixture
        .database
        .wait_for("SELECT count(*), count(*) FILTER (WHERE erased) FROM model.events", "2|1")
        .await;
    fixture.wait_for_health("the events are acknowledged", |it| it.lag_events == 0).await;
    sink.kill().await.unwrap();

    fixture.reckon("stream truncate order-1 --before 1 --ignore-subscriptions --yes");
    for statements in [restore, "DROP SCHEMA model CASCADE"] {
        fixture.database.query(statements).await;
        assert_fails(fixture.catch_up("all").await, &["EventsMissing"]);
        fixture.catch_up("all --accept-incomplete").await.unwrap();
        fixture.catch_up("all").await.unwrap();
        fixture.assert_equals_export(&fixture.store).await;
    }
}

#[tokio::test]
async fn wait_succeeds_only_in_history_of_append() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    let database = &fixture.database;
    let append = |store: &Store, kind: &str| {
        let answer: serde_json::Value =
            run(&store.nodes[0], &format!("append a --type {kind} -o json")).parse().unwrap();
        format!("{}, {}", answer["last_position"], answer["epoch_us"])
    };
    let wait = async |append: &str, timeout: &str| {
        database
            .try_query(&format!("SELECT model.wait_for_append({append}, '{timeout}')"))
            .await
            .map(drop)
    };
    let location = format!("file://{}/backups", fixture.folder.path().display());
    fixture.reckon("subscription create orders --event-type Ordered");
    let kept = append(&fixture.store, "Ordered");
    fixture.reckon(&format!("backup create --to {location}"));
    fixture.catch_up("orders").await.unwrap();
    let unselected = [(); 5].map(|()| append(&fixture.store, "Other"));
    assert_fails(wait(&unselected[4], "20 ms").await, &["lacks the append"]);
    assert_fails(wait("NULL, 1", "0").await, &["last_position is NULL"]);
    tokio::try_join!(wait(&unselected[4], "1 min"), fixture.catch_up("orders")).unwrap();
    let lost = append(&fixture.store, "Ordered");

    // The checkpoint is beyond this position, and no sink has seen the restore.
    let second = restore(&location, "second").await;
    let new = append(&second, "Ordered");
    assert_fails(wait(&new, "20 ms").await, &["lacks the append"]);
    fixture.catch_up_with(&second, "orders").await.unwrap();
    wait(&kept, "0").await.unwrap();
    wait(&new, "0").await.unwrap();
    assert_fails(wait(&lost, "1 min").await, &["HistoryChanged"]);

    assert_fails(fixture.catch_up("orders").await, &["HistoryChanged"]);
    assert_eq!(
        database.query("SELECT next_position, caught_up FROM model.checkpoint").await,
        "0|f"
    );
    fixture.catch_up_with(&second, "orders").await.unwrap();
    wait(&new, "0").await.unwrap();

    // No row of this schema contradicts the lost append.
    let third = restore(&location, "third").await;
    database.query("DROP SCHEMA model CASCADE").await;
    fixture.catch_up_with(&third, "orders").await.unwrap();
    let later = [(); 8].map(|()| append(&third, "Other"));
    fixture.catch_up_with(&third, "orders").await.unwrap();
    assert_fails(wait(&lost, "0").await, &["cannot be verified"]);
    wait(&kept, "0").await.unwrap();
    wait(&later[0], "0").await.unwrap();
}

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
    run(&second.nodes[0], "erase --stream user-1 --yes");
    fixture.catch_up_with(&second, "orders").await.unwrap();
    fixture.assert_equals_export(&second).await;
    assert_fails(fixture.catch_up("orders").await, &["HistoryChanged"]);

    run(&second.nodes[0], &format!("backup create --to {location}-2"));
    run(&second.nodes[0], "stream delete user-2 --yes");
    fixture.catch_up_with(&second, "orders").await.unwrap();
    // Another removal takes the position of the lost one.
    let third = restore(&format!("{location}-2"), "third").await;
    run(&third.nodes[0], "stream delete user-1 --yes");
    run(&third.nodes[0], "erase --stream user-3 --yes");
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

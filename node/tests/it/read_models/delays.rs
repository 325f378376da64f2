//! PostgreSQL answers late or never.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::{Fixture, PROCEED, SLEEPING, WAIT, append, at_commit, event, note_old_data, trigger};

/// The sink logs in with one role and works with another, as with short-lived credentials.
const OTHER_ROLE: &str = "options=--role%3Dpg_database_owner";

/// The arguments of a sink that reports delays early. Only the first test waits for the default.
const EARLY_REPORTS: &str = "all --slow-after-seconds 4";

#[tokio::test]
async fn hanging_commit_is_reported() {
    let wait = format!("SET LOCAL application_name = audit; {WAIT}");
    let setup = format!(
        "CREATE TABLE proceed (); {}",
        at_commit("events", &trigger("wait", "INSERT", &wait))
    );
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    fixture.reckon("append order-1 --type A --data 1");
    let _sink = fixture.start_sink();
    fixture
        .wait_for_health("the trigger is named", |it| it.reason.contains("10 s; a trigger"))
        .await;
    fixture.database.query(PROCEED).await;
    fixture.wait_for_health("the sink works", |it| !it.stalled && it.lag_events == 0).await;
}

#[tokio::test]
async fn sink_behind_a_slow_one_raises_no_alarm() {
    // Longer than the time until a report, and than the time for which a holder of the lock may be silent.
    let slow = trigger("slow", "INSERT", "PERFORM pg_sleep(7)");
    let Some(fixture) = Fixture::start(1, &slow).await else { return };
    fixture.reckon("append order-1 --type A --data 1");
    let _first = fixture.start_sink();
    // On a busy machine, the trigger can end between two queries.
    let has_begun = format!("SELECT ({SLEEPING}) > 0 OR EXISTS (TABLE model.events)");
    fixture.database.wait_for(&has_begun, "t").await;
    let second = fixture.command(&fixture.store, EARLY_REPORTS).arg("--until-caught-up").output();
    let second = tokio::time::timeout(reckon_testkit::DEADLINE, second).await.unwrap().unwrap();
    let log = String::from_utf8_lossy(&second.stderr);
    assert!(second.status.success() && !log.contains("WARN"), "{log}");
    fixture.assert_equals_export(&fixture.store).await;
}

#[tokio::test]
async fn erasure_names_the_holder_of_a_lock() {
    let Some(fixture) = Fixture::start(1, &note_old_data()).await else { return };
    let database = &fixture.database;
    fixture.reckon("append user-1 --type A --data 7");
    fixture.catch_up("all").await.unwrap();
    fixture.reckon("erase --stream user-1 --yes");
    let indexing = format!("CREATE INDEX ON model.events (type); DO $$ BEGIN {WAIT}; END $$");
    let erasing = async {
        database.wait_for(SLEEPING, "1").await;
        let holder =
            database.query("SELECT pid FROM pg_stat_activity WHERE query ^@ 'CREATE'").await;
        let _sink = fixture.start_sink_with(EARLY_REPORTS);
        let named = format!(
            "an erasure takes more than 4 s; it waits for a lock of the PostgreSQL process {holder} (psql)"
        );
        fixture.wait_for_health("the holder is named", |it| it.reason.contains(&named)).await;
        database.query(PROCEED).await;
        database.wait_for("TABLE model.seen", "7").await;
        fixture.wait_for_health("the sink works", |it| it.reader_problem.is_none()).await;
    };
    tokio::join!(database.query(&indexing), erasing);
}

#[tokio::test]
async fn locked_row_holds_up_only_its_own_key() {
    let Some(fixture) = Fixture::start(1, &note_old_data()).await else { return };
    let database = &fixture.database;
    append(&fixture.store.connect(), &["user-1", "user-2", "user-3"], &[event("7")]).await;
    fixture.catch_up("all").await.unwrap();
    for number in 1..=3 {
        fixture.reckon(&format!("erase --stream user-{number} --yes"));
    }
    let locking = format!(
        "SELECT FROM model.events WHERE stream = 'user-2' FOR SHARE; DO $$ BEGIN {WAIT}; END $$"
    );
    let erasing = async {
        database.wait_for(SLEEPING, "1").await;
        let _sink = fixture.start_sink();
        database.wait_for("TABLE model.seen", "7\n7").await;
        let failed =
            "SELECT stream FROM model.erased_keys JOIN model.events USING (key_id) WHERE has_data";
        assert_eq!(database.query(failed).await, "user-2");
        database.query(PROCEED).await;
        database.wait_for("SELECT count(*) FROM model.seen", "3").await;
    };
    tokio::join!(database.query(&locking), erasing);
}

#[tokio::test]
async fn connection_that_stops_transmitting_is_replaced() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    let database = &fixture.database;
    database.query("GRANT CREATE ON DATABASE app TO pg_database_owner").await;
    // The writer hangs while it has the lock, and the eraser outside a transaction.
    let traps = Arc::new(Mutex::new(vec!["SET changes", "the rows of the erased key"]));
    let proxy = start_proxy(database.address, Arc::clone(&traps)).await;
    let name = "%C3%A4".repeat(70);
    fixture.write(
        "url",
        &format!(
            "postgres://app:secret@{proxy}/app?sslmode=disable&application_name={name}&{OTHER_ROLE}"
        ),
    );
    fixture.reckon("append user-1 --type A --data 1");
    let _sink = fixture.start_sink();
    database.wait_for("SELECT data FROM model.events", "1").await;
    fixture.reckon("erase --stream user-1 --yes");
    database.wait_for("SELECT erased FROM model.events", "t").await;
    fixture.reckon("append user-2 --type A --data 2");
    fixture.reckon("erase --stream user-2 --yes");
    database.wait_for("SELECT count(*) FROM model.erased_keys", "2").await;
    assert!(traps.lock().unwrap().is_empty());
}

#[tokio::test]
async fn lost_eraser_releases_its_rows() {
    let wait = trigger("wait", "INSERT", &format!("IF NEW.stream = 'slow' THEN {WAIT}; END IF"));
    let Some(fixture) = Fixture::start(1, &format!("CREATE TABLE proceed (); {wait}")).await else {
        return;
    };
    let (database, traps) = (&fixture.database, Arc::new(Mutex::new(vec!["CLOSE slices"])));
    let proxy = start_proxy(database.address, Arc::clone(&traps)).await;
    fixture.write("url", &format!("postgres://app:secret@{proxy}/app?sslmode=disable"));
    fixture.reckon("append user-1 --type A --data 1");
    fixture.catch_up("all").await.unwrap();
    // Beside a slow writer, the eraser updates rows without the lock of the schema.
    fixture.reckon("append slow --type A");
    let _sink = fixture.start_sink();
    database.wait_for(SLEEPING, "1").await;
    fixture.reckon("erase --stream user-1 --yes");
    database.wait_for("SELECT erased FROM model.events", "t").await;
    assert!(traps.lock().unwrap().is_empty());
}

/// The first connection that sends one of the texts `traps` stays open at both ends, and forwards nothing further.
async fn start_proxy(server: SocketAddr, traps: Arc<Mutex<Vec<&'static str>>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, server, Arc::clone(&traps)));
        }
    });
    address
}

async fn forward(
    client: TcpStream,
    server: SocketAddr,
    traps: Arc<Mutex<Vec<&str>>>,
) -> std::io::Result<()> {
    let (mut requests, mut to_client) = client.into_split();
    let (mut answers, mut to_server) = TcpStream::connect(server).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut answers, &mut to_client).await });
    let mut bytes = vec![0; 1 << 16];
    while let length @ 1.. = requests.read(&mut bytes).await? {
        let text = String::from_utf8_lossy(&bytes[..length]);
        if traps.lock().unwrap().extract_if(.., |trap| text.contains(*trap)).count() > 0 {
            return std::future::pending().await;
        }
        to_server.write_all(&bytes[..length]).await?;
    }
    Ok(())
}

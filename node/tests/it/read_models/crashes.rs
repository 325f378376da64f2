//! Exactly once, while sinks, the leader and the database are killed.

use std::cell::Cell;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use reckon_api::{Client, v1};
use rustix::process::{Pid, Signal, kill_process};

use super::{Fixture, PROCEED, SLEEPING, WAIT, append, event, trigger};

#[tokio::test]
async fn counting_trigger_stays_exact_despite_kills() {
    run_with_kills(57, 1).await;
}

#[tokio::test]
#[ignore = "`.ci/run release` runs it"]
async fn counting_trigger_stays_exact_despite_many_kills() {
    run_with_kills(rand::random(), 10).await;
}

async fn run_with_kills(seed: u64, rounds: usize) {
    let record = "INSERT INTO seen VALUES (NEW.position, NEW.correlation_id, txid_current()); UPDATE total SET events = events + 1";
    let setup = format!(
        "CREATE TABLE total AS SELECT 0 AS events;
         CREATE TABLE seen (position bigint, append text, transaction bigint, turn serial); {}",
        trigger("record", "INSERT", record)
    );
    let Some(mut fixture) = Fixture::start(3, &setup).await else { return };
    let (client, mut sinks) =
        (fixture.store.connect(), [fixture.start_sink(), fixture.start_sink()]);
    let (appends, is_done) = (Cell::new(0), Cell::new(false));
    let killing = async {
        let mut victims = [0, 1, 2, 3, 0, 1, 3].repeat(rounds);
        victims.shuffle(&mut StdRng::seed_from_u64(seed));
        for victim in victims {
            let later =
                format!("SELECT bool_or(append::int > {}) FROM model.seen", appends.get() + 5);
            fixture.database.wait_for(&later, "t").await;
            match victim {
                0 | 1 => sinks[victim] = fixture.start_sink(),
                2 => {
                    let leader = fixture.store.ready().await;
                    fixture.store.nodes[leader].kill();
                    fixture.store.nodes[leader].start();
                }
                _ => fixture.database.restart().await,
            }
        }
        is_done.set(true);
    };
    let (events, ()) = tokio::join!(change_streams(&client, seed, &appends, &is_done), killing);
    fixture.store.ready().await;
    fixture.catch_up("all").await.unwrap();
    let counts = "SELECT (TABLE model.total), count(DISTINCT position), count(*) FILTER (WHERE position <= previous),
        count(DISTINCT (append, transaction)) FROM (SELECT *, lag(position) OVER (ORDER BY turn) AS previous FROM model.seen) s";
    assert_eq!(
        fixture.database.query(counts).await,
        format!("{events}|{events}|0|{}", appends.get()),
        "seed {seed}"
    );
    fixture.assert_equals_export(&fixture.store).await;
    assert_eq!(
        fixture
            .database
            .query(&format!("SELECT bool_or(erased), count(*) < {events} FROM model.events"))
            .await,
        "t|t"
    );
}

/// Returns the number of appended events.
pub async fn change_streams(
    client: &Client,
    seed: u64,
    appends: &Cell<usize>,
    is_done: &Cell<bool>,
) -> usize {
    let (mut random, mut events) = (StdRng::seed_from_u64(seed), 0);
    let mut pace = tokio::time::interval(std::time::Duration::from_millis(20));
    while !is_done.get() {
        pace.tick().await;
        let number = appends.replace(appends.get() + 1);
        let (user, order) =
            (format!("user-{}", number / 4), format!("order-{}", random.random_range(0..9)));
        // Some appends span several pages of the node.
        let size = if number % 400 == 20 { 1_100 } else { random.random_range(1..5) };
        let one = v1::NewEvent { correlation_id: Some(number.to_string()), ..event(r#"{"n":1}"#) };
        append(client, &[&user, &order], &vec![one; size]).await;
        events += 2 * size;
        // A failed call may have had its effect or not; the export decides.
        match number % 8 {
            1 => drop(
                client.delete(v1::DeleteRequest { stream_id: order, ..Default::default() }).await,
            ),
            2 => drop(
                client
                    .truncate(v1::TruncateRequest {
                        stream_id: user,
                        before_version: 2,
                        ..Default::default()
                    })
                    .await,
            ),
            7 => drop(
                client
                    .erase(v1::EraseRequest {
                        target: Some(v1::erase_request::Target::Key(user)),
                        accept_uncovered: false,
                    })
                    .await,
            ),
            _ => {}
        }
    }
    events
}

#[tokio::test]
async fn second_sink_replaces_one_frozen_in_transaction() {
    let setup = format!("CREATE TABLE proceed (); {}", trigger("wait", "INSERT", WAIT));
    let Some(fixture) = Fixture::start(1, &setup).await else { return };
    append(&fixture.store.connect(), &["a"], &[event("1")]).await;
    let frozen = fixture.start_sink();
    fixture.database.wait_for(SLEEPING, "1").await;
    kill_process(Pid::from_raw(frozen.id().unwrap().cast_signed()).unwrap(), Signal::STOP).unwrap();
    fixture.database.query(PROCEED).await;
    // This is shorter than the wait for the lock.
    fixture.write("url", &format!("{}?options=--statement_timeout%3D900", fixture.database.url()));
    let _second = fixture.start_sink();
    fixture.database.wait_for("SELECT count(*) FROM model.events", "1").await;
    fixture.assert_equals_export(&fixture.store).await;
}

//! A store with thousands of removals reports exactly those that a call selects.

use futures::TryStreamExt as _;
use reckon_api::v1;
use reckon_testkit::{Store, one_node, reckon};

use crate::client_calls::{append, event};
use crate::command_table::check_commands;

const LOST: &str = "error: lacks removed events, such as the one at position";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_are_exact_also_after_a_restart() {
    let mut store = Store::lived(1, &[]).await;
    reckon(
        &store.nodes[0],
        &["append", "course-1", "--type", "T", "--tag", "course", "--data", "{}"],
    );
    let selections = [
        ("--tag course", ""),
        ("--type T", ""),
        ("--prefix course", ""),
        ("--type deleted", ""),
        ("--prefix past-deleted", ""),
        ("--type T --tag past-scavenged-reclaimed-7", ""),
        ("--prefix course --type truncated", ""),
        ("--type truncated", LOST),
        ("--type scavenged --tag past-scavenged-reclaimed-7", LOST),
        ("--tag past-truncated-hidden-7", LOST),
        ("--prefix past-truncated-reclaimed-7", LOST),
        ("--type truncated --where event.data.n>0", "cannot tell"),
    ];
    for commands in [["read-all", "any"], ["count", "follow --until-caught-up"]] {
        for (selection, expected) in selections {
            for command in commands {
                check_commands(&store.nodes[0], &[(&format!("{command} {selection}"), expected)]);
            }
        }
        store.nodes[0].kill();
        store.nodes[0].start();
        store.ready().await;
    }
    check_commands(
        &store.nodes[0],
        &[
            ("cause correlated past-truncated-reclaimed-7", LOST),
            ("cause correlated past-scavenged-hidden-7", LOST),
            ("cause correlated past-deleted-reclaimed-7", ""),
            ("follow --until-caught-up --from 1 --tag past-deleted-reclaimed-7", LOST),
            ("follow --until-caught-up --from 1 --tag course", ""),
            ("stream delete past-truncated-reclaimed-7", ""),
            ("count --tag past-truncated-reclaimed-7", ""),
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limited_read_reports_only_what_it_passes() {
    const EVENTS: u64 = 2_000;
    let (store, client) = one_node(&[]).await;
    let fill = || crate::data::append(&client, "long", vec![event("T", "1"); EVENTS as usize]);
    fill().await;
    append(&client, &["cut"]).await;
    fill().await;
    reckon(&store.nodes[0], &["stream", "truncate", "cut", "--before", "1"]);
    for direction in [v1::Direction::Forward, v1::Direction::Backward] {
        for (limit, expected) in
            [(EVENTS, (None, false)), (EVENTS + 1, (None, true)), (0, (Some(EVENTS), false))]
        {
            let request =
                v1::ReadAllRequest { limit, direction: direction.into(), ..Default::default() };
            let mut reading = client.read_all(request).await.unwrap();
            while reading.try_next().await.unwrap().is_some() {}
            let in_header = reading.header().removed.and_then(|it| it.position);
            assert_eq!((in_header, reading.is_overtaken()), expected, "{direction:?} {limit}");
        }
    }
}

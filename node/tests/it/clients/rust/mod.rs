//! The Rust client against `service-cases.json`, which explains the steps.
//!
//! A step also gives a warning if the client reports its cause in a field or as `Progress`, or refuses a lossy state.

mod decisions;
mod handlers;
mod samples;
mod states;
mod steps;
mod times;
mod warnings;

use std::time::Duration;

use futures::future::join_all;
use reckon_api::client::{Client, Options};
use reckon_api::v1;
use reckon_testkit::Store;
use serde::Deserialize;
use steps::Steps;

#[derive(Deserialize)]
struct Shared {
    cases: Vec<Case>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    name: String,
    steps: Vec<String>,
}

#[tokio::test]
async fn package_passes_the_shared_cases() {
    let (store, client) = start_store().await;
    check_all(&client.without_multiplexing(), "case").await;
    assert_eq!(store.nodes[0].multiplexed_items().await, 0);
}

#[tokio::test]
async fn package_passes_the_shared_cases_multiplexed() {
    let (store, client) = start_store().await;
    let mut reads = 0;
    // They keep the client busy, also during the slow cases.
    let background = async {
        loop {
            let request = v1::ReadRequest { stream_id: "absent".to_owned(), ..Default::default() };
            reads += 1;
            client.read(request).await.unwrap_err();
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = check_all(&client, "item") => {}
        () = background => {}
    }
    assert!(store.nodes[0].multiplexed_items().await > reads + 100);
}

/// Each run needs a new prefix, because a process does not repeat its warnings about a stream.
async fn check_all(client: &Client, prefix: &str) {
    let text = include_str!("../../../../clients/service-cases.json");
    let Shared { cases } = serde_json::from_str(text).unwrap();
    // The cases with an ack timeout wait for it together, without the load of the others.
    let is_timed = |case: &Case| case.steps.iter().any(|step| step.contains("ackTimeoutMs"));
    for case in cases.iter().filter(|case| !is_timed(case)) {
        check(client, prefix, case).await;
    }
    join_all(cases.iter().filter(|case| is_timed(case)).map(|case| check(client, prefix, case)))
        .await;
}

/// The client waits for a slow answer, because a repeated call can return another one, such as `created: false`.
async fn start_store() -> (Store, Client) {
    const PATIENCE: Duration = Duration::from_mins(1);
    let store = Store::start_with_master_key(1, &[]);
    store.at_newest_level().await;
    let options = Options {
        deadline: PATIENCE,
        attempt_timeout: PATIENCE,
        keepalive_interval: PATIENCE,
        ..Options::new([store.nodes[0].endpoint()])
    };
    (store, Client::new(options).unwrap().accept_incomplete())
}

async fn check(client: &Client, prefix: &str, case: &Case) {
    let mut steps = Steps::new(client, &format!("{prefix}-{}", case.name.replace(' ', "-")));
    for step in &case.steps {
        let (given, expected) = step.split_once('>').unwrap();
        let actual = Box::pin(steps.run(given)).await;
        assert!(matches(expected.trim(), &actual), "{}: `{step}` gives `{actual}`", case.name);
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((literal, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(literal) else { return false };
    (0..=text.len()).filter_map(|start| text.get(start..)).any(|end| matches(rest, end))
}

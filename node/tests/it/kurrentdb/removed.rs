//! Catch-up subscriptions that resume before removed events.

use reckon_kurrentdb_api as api;
use reckon_kurrentdb_api::read_options::Extent;
use reckon_testkit::reckon;

use super::caller::{ANY, events, from, with_prefixes};
use super::one_node;
use crate::data::links::wait_for_metric;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_subscription_counts_only_selected_skips() {
    let (store, caller) = one_node(&["protocols.kurrentdb_accept_incomplete=true"]).await;
    let node = &store.nodes[0];
    for stream in ["kept", "complete", "lacking"] {
        caller.append(stream, ANY, events(3)).await;
    }
    reckon(node, &["stream", "truncate", "complete", "--before", "2", "--yes"]);
    reckon(node, &["stream", "delete", "lacking", "--yes"]);
    let filtered = |prefixes| with_prefixes(from("$all", 1), prefixes);
    let metric = |certainty| format!("reckon_kurrentdb_skips_total{{certainty=\"{certainty}\"");
    for options in [from("complete", 1), filtered("kept"), filtered("kept other")] {
        caller.subscribe(options).await;
    }
    wait_for_metric(node, &metric("possible"), |it| it == 1).await;
    wait_for_metric(node, &metric("certain"), |it| it == 0).await;
    for options in
        [from("lacking", 0), from("$all", 1), filtered("lack"), filtered("complete lack")]
    {
        caller.subscribe(options).await;
    }
    wait_for_metric(node, &metric("certain"), |it| it == 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_of_all_refuses_to_skip_events() {
    let (store, caller) = one_node(&[]).await;
    for stream in ["kept", "lacking"] {
        caller.append(stream, ANY, events(3)).await;
    }
    reckon(&store.nodes[0], &["stream", "delete", "lacking", "--yes"]);
    caller.subscribe(with_prefixes(from("$all", 1), "kept")).await;
    caller.subscribe(from("lacking", 0)).await;
    let extent = Some(Extent::Subscription(api::Empty {}));
    let refused = caller.open(api::ReadOptions { extent, ..from("$all", 1) }).await.unwrap_err();
    assert!(refused.message().contains("kurrentdb_accept_incomplete"), "{refused}");
}

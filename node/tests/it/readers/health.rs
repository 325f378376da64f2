//! The health of a subscription with a reader.

use futures::{StreamExt as _, stream};
use reckon_api::{Client, v1};
use reckon_testkit::{Store, eventually, reckon_notices};

use super::{Reader, run};

/// The subscriptions that are not healthy.
async fn find_unhealthy(client: &Client) -> Vec<v1::SubscriptionHealth> {
    let answer = client.subscription_health(v1::SubscriptionHealthRequest::default()).await;
    answer.unwrap().subscriptions.into_iter().filter(|it| !it.reason.is_empty()).collect()
}

#[tokio::test]
async fn owed_erasure_stalls_also_after_a_restart() {
    let mut store = Store::start_with_master_key(1, &[]);
    store.at_newest_level().await;
    let client = store.connect();
    let node = &mut store.nodes[0];
    run(node, "key encrypt --prefix user-");
    run(node, "append user-1 --type T --data 1");
    for name in ["consumed", "dead", "timely"] {
        run(node, &format!("subscription create {name} --all --ack-timeout 3s"));
    }
    run(node, "consume consumed --until-caught-up");
    let mut dead = Reader::new(&client, "dead");
    let mut timely = Reader::new(&client, "timely");
    for reader in [&mut dead, &mut timely] {
        reader.catch_up().await;
        reader.report(None).await;
    }
    run(node, "erase --stream user-1 --yes");
    assert_eq!(timely.catch_up().await, "erased");
    timely.report(None).await;
    assert!(node.terminate());
    node.start();

    let unhealthy = eventually("the erasure is overdue", || async {
        Some(find_unhealthy(&client).await).filter(|it| !it.is_empty())
    });
    let [health] = &unhealthy.await[..] else { panic!("only one reader owes the erasure") };
    assert!(health.name == "dead" && health.stalled && health.reason.contains("erasure"));

    let open = v1::OpenConsumer { subscription: Some("dead".into()), ..Default::default() };
    let open = v1::ConsumeRequest { message: Some(v1::consume_request::Message::Open(open)) };
    let requests = stream::iter([open]).chain(stream::pending());
    let mut consumer = node.subscriptions().consume(requests).await.unwrap().into_inner();
    consumer.message().await.unwrap();
    let health = &find_unhealthy(&client).await[0];
    assert!(!health.stalled && health.reason.contains("earlier reader"), "{health:?}");

    let stuck = v1::ReportReaderRequest {
        subscription: Some("dead".into()),
        erasure_checkpoint: Some(dead.request.checkpoint.clone()),
        problem: Some(v1::ReaderProblem::default()),
        ..Default::default()
    };
    assert_eq!(dead.catch_up().await, "erased");
    for (erasure_checkpoint, unhealthy) in [("", 1), (dead.request.checkpoint.as_str(), 0)] {
        dead.report(Some(erasure_checkpoint)).await;
        assert_eq!(find_unhealthy(&client).await.len(), unhealthy);
    }
    let before = node.status().await.unwrap().applied_index;
    for _ in 0..10 {
        client.report_reader(stuck.clone()).await.unwrap();
        dead.report(None).await;
    }
    let entries = node.status().await.unwrap().applied_index - before;
    assert!(entries < 10, "a stuck and a working reader have written {entries} entries");
    for (name, is_told) in [("timely", true), ("consumed", false)] {
        let notices = reckon_notices(node, &["subscription", "reset", name, "--to", "0", "--yes"]);
        assert_eq!(notices.contains("rebuilds nothing"), is_told, "{notices}");
    }
}

#[tokio::test]
async fn deletion_for_a_dead_reader_is_named() {
    let store = Store::start(1);
    store.at_newest_level().await;
    let client = store.connect();
    let node = &store.nodes[0];
    let mut readers = Vec::new();
    for name in ["kept", "deleted"] {
        run(node, &format!("append {name} --type T"));
        run(node, &format!("subscription create {name} --stream {name}"));
        let mut reader = Reader::new(&client, name);
        reader.catch_up().await;
        reader.report(None).await;
        readers.push(reader);
    }
    run(node, "subscription create timely --all");
    run(node, "stream delete deleted --yes");
    let mut timely = Reader::new(&client, "timely");
    timely.catch_up().await;
    timely.report(None).await;
    // This reader is the last to fall silent.
    readers[1].report(None).await;

    let unhealthy = eventually("the deletion is late", || async {
        Some(find_unhealthy(&client).await).filter(|it| !it.is_empty())
    });
    let [health] = &unhealthy.await[..] else { panic!("only one reader owes the deletion") };
    assert!(health.name == "deleted" && health.reason.contains("deletion"), "{health:?}");
}

#[tokio::test]
async fn second_copy_of_a_subscription_is_named() {
    let store = Store::start(1);
    store.at_newest_level().await;
    let client = store.connect();
    for command in
        ["append a --type T", "subscription create one --all", "subscription create two --all"]
    {
        run(&store.nodes[0], command);
    }
    let mut readers = ["one", "one", "two", "two"].map(|name| Reader::new(&client, name));
    readers[0].catch_up().await;
    // Two processes of one copy.
    readers[1].request = readers[0].request.clone();
    for reader in &mut readers {
        reader.catch_up().await;
    }
    let unhealthy = eventually("both copies and the health warn", || async {
        assert!(!readers[0].report(None).await && !readers[1].report(None).await);
        let are_told = [readers[2].report(None).await, readers[3].report(None).await];
        Some(find_unhealthy(&client).await).filter(|it| are_told == [true; 2] && !it.is_empty())
    });
    let [health] = &unhealthy.await[..] else { panic!("only one subscription has two copies") };
    assert!(health.name == "two" && health.reason.contains("several copies"), "{health:?}");
}

//! The health of a subscription with a reader.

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
    assert_eq!(dead.catch_up().await, "erased");
    for (erasure_checkpoint, unhealthy) in [("", 1), (dead.request.checkpoint.as_str(), 0)] {
        dead.report(Some(erasure_checkpoint)).await;
        assert_eq!(find_unhealthy(&client).await.len(), unhealthy);
    }
    for (name, is_told) in [("timely", true), ("consumed", false)] {
        let notices = reckon_notices(node, &["subscription", "reset", name, "--to", "0", "--yes"]);
        assert_eq!(notices.contains("rebuilds nothing"), is_told, "{notices}");
    }
}

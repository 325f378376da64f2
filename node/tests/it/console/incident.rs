//! The console of a follower names the causes of an incident.

use reckon_api::client::{Consumed, Expect};
use reckon_api::v1;
use reckon_testkit::{Ports, eventually, reckon, three_nodes};
use tokio::process::Command;

use super::{LOCAL, fetch, start_console};

#[tokio::test]
async fn overview_names_event_member_and_backup() {
    let (mut store, client) = three_nodes(&[]).await;
    let leader = store.ready().await;
    store.nodes.rotate_left(leader);
    let (follower, ports) = (&store.nodes[1], Ports::reserve());
    let _console = start_console(&follower.endpoint(), ports.numbers[0], "10s");
    let shows = async |page: &str, text: &str| {
        let request = format!("GET {page}");
        eventually(text, || async {
            fetch(ports.numbers[0], &request, LOCAL).await.contains(text).then_some(())
        })
        .await;
    };

    let event = v1::NewEvent { event_type: "OrderPlaced".to_owned(), ..Default::default() };
    client.append_to("orders-1", Expect::NoStream, vec![event]).await.unwrap();
    let create = ["subscription", "create", "billing", "--all"];
    reckon(follower, &[&create[..], &["--ack-timeout", "2s", "--max-retries", "1000"]].concat());
    // It keeps the settings that it does not name.
    reckon(follower, &create);
    let mut call = client
        .consume(v1::OpenConsumer { subscription: Some("billing".into()), ..Default::default() })
        .await
        .unwrap();
    tokio::spawn(async move {
        while let Ok(Some(consumed)) = call.next().await {
            let Consumed::Deliveries(all) = consumed else { continue };
            let retry = all.iter().map(|it| v1::Retry {
                id: it.id,
                reason: "<no total>".to_owned(),
                after_ms: Some(200),
                ..v1::Retry::default()
            });
            call.settle(v1::Settle { retry: retry.collect(), ..Default::default() });
        }
    });
    let mut backup = Command::new(reckon_testkit::command_line());
    backup.args([
        "-e",
        &follower.endpoint(),
        "backup",
        "create",
        "--to",
        "file:///dev/null/backups",
    ]);
    assert!(!backup.output().await.unwrap().status.success());
    let name = store.nodes[2].status().await.unwrap().pod_name;
    store.nodes[2].kill();

    for text in [
        &format!("<b>{name}</b> does not answer"),
        "The last backup failed",
        ">stalled<",
        "&lt;no total&gt;",
    ] {
        shows("/", text).await;
    }
    shows("/subscription?name=billing&wait_ms=5000", "&lt;no total&gt;").await;
}

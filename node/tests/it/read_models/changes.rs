//! The service `Changes`, in a store with a past.

use futures::StreamExt as _;
use reckon_api::client::Changed;
use reckon_api::v1::change_item::Kind;
use reckon_api::{Client, v1};
use reckon_testkit::Store;

use super::{append, event, run};

/// Returns the changes up to the end of the store, and advances the checkpoint.
async fn read(client: &Client, request: &mut v1::FollowChangesRequest) -> Vec<String> {
    let (mut call, mut found) = (client.follow_changes(request.clone()), Vec::new());
    loop {
        let (Changed::Opened(batch) | Changed::Batch(batch)) = call.next().await.unwrap().unwrap();
        assert!(!batch.doubt && !batch.incomplete);
        found.extend(batch.changes.into_iter().map(|change| match change.kind.unwrap() {
            Kind::Event(event) => format!("{}@{}", event.stream_id, event.version),
            Kind::Removal(removal) => format!("{}<{}", removal.stream_id, removal.first_version),
            Kind::ErasedKeyId(_) => "erased".to_owned(),
        }));
        if batch.caught_up {
            request.checkpoint = batch.checkpoint;
            return found;
        }
    }
}

#[tokio::test]
async fn reader_gets_only_its_own_removals() {
    let store = Store::lived(1, &[]).await;
    let (client, node) = (store.connect(), &store.nodes[0]);
    let mut readers = ["--stream=mine", "--stream-pattern=mi*", "--event-type=Mine", "--tag=mine"]
        .map(|selector| {
            let name = selector.trim_matches(['-', '*']);
            run(node, &format!("subscription create {name} {selector}"));
            v1::FollowChangesRequest {
                subscription: Some(name.into()),
                upcast: true,
                ..Default::default()
            }
        });
    let add = "append mine --type Mine --tag mine";
    for (commands, expected) in [
        (
            &[add, "stream delete mine --yes", add, add, add][..],
            &["mine@0", "mine<1", "mine@1", "mine@2", "mine@3"][..],
        ),
        (&["append salaries --type Other", "stream delete salaries --yes"], &[]),
        (
            &["scavenge mine --before 2 --without-snapshot --ignore-subscriptions --yes"],
            &["mine<2"],
        ),
        (&["stream truncate mine --before 3 --yes", add], &["mine<3", "mine@4"]),
        (&[], &[]),
    ] {
        for command in commands {
            run(node, command);
        }
        for reader in &mut readers {
            assert_eq!(read(&client, reader).await, expected, "{:?}", reader.subscription);
        }
    }
}

#[tokio::test]
async fn erasures_on_many_pages_arrive_once() {
    let store = Store::start_with_master_key(1, &[]);
    let (client, node) = (store.connect(), &store.nodes[store.at_newest_level().await]);
    run(node, "key encrypt --prefix user-");
    run(node, "subscription create none --event-type None");
    let names: Vec<String> = (0..11_100).map(|number| format!("user-{number}")).collect();
    for streams in names.chunks(100) {
        append(&client, &streams.iter().map(String::as_str).collect::<Vec<_>>(), &[event("1")])
            .await;
    }
    let mut reader =
        v1::FollowChangesRequest { subscription: Some("none".into()), ..Default::default() };
    assert!(read(&client, &mut reader).await.is_empty());
    for first in 0..2 {
        for name in names.iter().skip(first).step_by(1_000) {
            run(node, &format!("erase --key {name} --yes"));
        }
        // An erasure with the newest time of the store would repeat.
        run(node, "append other --type Other");
        assert_eq!(read(&client, &mut reader).await, ["erased"; 12]);
    }
}

#[tokio::test]
async fn imported_events_of_one_time_have_checkpoints() {
    let store = Store::start(1);
    let (client, node) = (store.connect(), &store.nodes[store.at_newest_level().await]);
    let imported = |version: u64| v1::Event {
        event_id: reckon_api::foreign_event_id(&version.to_string()).to_string(),
        stream_id: "old".to_owned(),
        version,
        event_type: "Old".to_owned(),
        epoch_us: 1,
        ..v1::Event::default()
    };
    for first in [0, 1_000, 2_000] {
        let events = (first..first + 1_000).map(imported).collect();
        client
            .import(v1::ImportRequest { events, preserve: true, ..Default::default() })
            .await
            .unwrap();
    }
    run(node, "subscription create model --all");
    let request =
        v1::FollowChangesRequest { subscription: Some("model".into()), ..Default::default() };
    let mut call = client.follow_changes(request);
    let first_checkpoint = loop {
        let (Changed::Opened(batch) | Changed::Batch(batch)) = call.next().await.unwrap().unwrap();
        if batch.next_position > 0 {
            break batch.next_position;
        }
    };
    assert!(first_checkpoint < 3_000, "{first_checkpoint}");
}

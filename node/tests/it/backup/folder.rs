//! Backups in a folder: back up a store with a history, restore it, continue, and prune old backups.

use std::collections::BTreeSet;
use std::fs;

use reckon_api::Reason;
use reckon_api::v1::{self, restore_request, selector, subscription_ref};
use reckon_testkit::{
    NodeProcess, Store, count_subscriptions, create_subscriptions_beyond_one_message, eventually,
    reckon, reckon_fails, sorted_entries,
};

use super::support::{
    BackupFolder, FREQUENT_SEALS, add_replicas, append, append_request, back_up, empty_nodes,
    expect_events_on_all_nodes, list, read_everything, restore, send, start_founder, verify,
};

#[allow(clippy::unnecessary_wraps, reason = "the field is an option")]
fn named(name: &str) -> Option<v1::SubscriptionRef> {
    Some(v1::SubscriptionRef { kind: Some(subscription_ref::Kind::Name(name.to_owned())) })
}

async fn subscribe(node: &NodeProcess, name: &str) {
    let definition = v1::SubscriptionDefinition {
        name: name.to_owned(),
        selector: Some(v1::Selector { kind: Some(selector::Kind::All(true)) }),
        ..v1::SubscriptionDefinition::default()
    };
    let request =
        v1::CreateSubscriptionRequest { definition: Some(definition), ..Default::default() };
    node.subscriptions().create(request).await.expect("a subscription");
}

/// Acknowledges up to a position, and waits until the subscription checkpoint includes it.
async fn acknowledge(node: &NodeProcess, name: &str, position: u64) {
    let upto = Some(v1::ack_request::Upto::Position(position));
    let request = v1::AckRequest { subscription: named(name), upto };
    node.subscriptions().ack(request).await.expect("an acknowledgement");
    eventually("the checkpoint includes the acknowledgement", || async {
        (next_position(node, name).await? > position).then_some(())
    })
    .await;
}

/// The next position of the subscription checkpoint.
async fn next_position(node: &NodeProcess, name: &str) -> Option<u64> {
    let request = v1::GetSubscriptionRequest { subscription: named(name) };
    let answer = node.subscriptions().get(request).await.ok()?.into_inner();
    Some(answer.subscription?.checkpoint?.next_position)
}

/// Creates a history with merged runs, with deleted, tombstoned and truncated streams, and with reclaimed events.
async fn create_history(store: &mut Store) -> v1::AppendRequest {
    let node = &mut store.nodes[0];
    // Each restart raises the term. Subscription checkpoints keep their term, and it must exceed the terms of the
    // restored store.
    for _ in 0..4 {
        node.kill();
        node.start();
        eventually("the node leads again", || async {
            let status = node.status().await.ok()?;
            (status.ready && status.leader_id == status.node_id).then_some(())
        })
        .await;
    }
    subscribe(node, "readers").await;
    let first = append_request("first", |number| format!("the first, {number}").into_bytes());
    send(node, first.clone()).await.expect("an append");
    for round in 0..9 {
        append(node, &format!("stream-{round}")).await;
        append(node, "shared").await;
        node.write_checkpoint().await;
    }
    let mut streams = node.streams();
    let request = v1::DeleteRequest { stream_id: "stream-1".to_owned(), expectation: None };
    streams.delete(request).await.expect("a deletion");
    let request = v1::TombstoneRequest { stream_id: "stream-2".to_owned(), expectation: None };
    streams.tombstone(request).await.expect("a tombstone");
    let request = v1::TruncateRequest {
        stream_id: "shared".to_owned(),
        before_version: 35,
        expectation: None,
    };
    streams.truncate(request).await.expect("a truncation");
    acknowledge(node, "readers", 30).await;
    node.write_checkpoint().await;
    eventually("runs are merged", || async {
        let merged = sorted_entries(&node.data.join("runs"));
        merged
            .iter()
            .any(|path| {
                path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("1-"))
            })
            .then_some(())
    })
    .await;
    first
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_store_has_all_events_and_continues() {
    let target = BackupFolder::new();
    let mut old = Store::prepare(1, 1, &FREQUENT_SEALS);
    old.nodes[0].start();
    old.ready().await;
    let first = create_history(&mut old).await;
    let before = read_everything(&old.nodes[0]).await.expect("a read");
    let made = back_up(&old.nodes[0], &target.url()).await.expect("a backup");
    let backup = made.backup.expect("its description");
    assert_eq!(made.uploaded_files, backup.files, "the first backup uploads every file");

    // The second backup uploads only new files.
    append(&old.nodes[0], "later").await;
    let earlier: BTreeSet<_> = target.files().into_iter().collect();
    let made = back_up(&old.nodes[0], &target.url()).await.expect("a second backup");
    let second = made.backup.clone().expect("its description");
    let added = target.files().len() - earlier.len();
    assert_eq!(made.uploaded_files, added as u64);
    // New are a record file, a run and the checkpoint, or merged files instead.
    assert!(made.uploaded_files < second.files && made.uploaded_bytes < second.bytes, "{made:?}");
    let listed = list(&old.nodes[0], &target.url()).await.expect("a list");
    assert_eq!(listed.backups, [backup.clone(), second.clone()]);
    let after = read_everything(&old.nodes[0]).await.expect("a read");
    let old_cluster_id = old.nodes[0].status().await.expect("a status").cluster_id;
    drop(old);

    let mut new = empty_nodes(&FREQUENT_SEALS);
    start_founder(&mut new).await;
    let point = Some(restore_request::Point::Position(second.position - 1));
    let restored = restore(&new.nodes[0], &target.url(), "successor", point.clone())
        .await
        .expect("the store is restored");
    assert_eq!(restored.backup_id, backup.id, "the newest backup up to this position");
    assert_eq!(restored.position, backup.position);
    assert_eq!(restored.from_cluster_id, old_cluster_id);
    let again = restore(&new.nodes[0], &target.url(), "successor", point).await.expect("the same");
    assert_eq!(again, restored, "a repeated request gets the same answer");
    let other =
        restore(&new.nodes[0], &target.url(), "successor", None).await.expect_err("another backup");
    assert!(other.message().contains(&format!("selects {}", second.id)), "{other}");
    let refused = restore(&new.nodes[0], &target.url(), "another", None)
        .await
        .expect_err("the node is initialised");
    assert_eq!(Reason::of(&refused), Some(Reason::AlreadyInitialised), "{refused}");

    add_replicas(&mut new).await;
    expect_events_on_all_nodes(&new, &before).await;
    let digests: BTreeSet<_> = {
        let mut digests = BTreeSet::new();
        for node in &new.nodes {
            digests.insert(node.status().await.expect("a status").digest);
        }
        digests
    };
    assert_eq!(digests.len(), 1, "all members have the same digest");

    // Every node recognises restored event ids, and new events continue the positions.
    let repeated = send(&new.nodes[1], first).await.expect("a retry");
    assert!(repeated.last_position < backup.position, "{repeated:?}");
    let appended = append(&new.nodes[2], "afterwards").await;
    assert_eq!(appended.first_position, backup.position);
    let ids: BTreeSet<_> = {
        let request = v1::MembersRequest {};
        let answer = new.nodes[0].cluster().members(request).await.expect("members").into_inner();
        answer.membership.expect("one").members.iter().map(|member| member.node_id).collect()
    };
    assert_eq!(ids, BTreeSet::from([1, 2, 3]));

    // Subscriptions keep their checkpoints, and accept acknowledgements although terms restart.
    assert_eq!(next_position(&new.nodes[0], "readers").await, Some(31));
    let leader = new.ready().await;
    acknowledge(&new.nodes[leader], "readers", 60).await;

    // All events survive a kill of every node.
    new.nodes.iter_mut().for_each(NodeProcess::kill);
    new.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = new.ready().await;
    let mut expected = before.clone();
    let now = read_everything(&new.nodes[leader]).await.expect("a read");
    expected.extend(now.iter().filter(|event| event.stream_id == "afterwards").cloned());
    expect_events_on_all_nodes(&new, &expected).await;
    drop(new);

    // The newest backup includes the later events.
    let mut new = empty_nodes(&FREQUENT_SEALS);
    start_founder(&mut new).await;
    let restored =
        restore(&new.nodes[0], &target.url(), "another", None).await.expect("the newest");
    assert_eq!(restored.backup_id, second.id);
    let founder = &new.nodes[0];
    let shown =
        eventually("the restored node serves", || async { read_everything(founder).await.ok() })
            .await;
    assert_eq!(shown, after);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_restore_activates_a_closed_store() {
    let (target, mut old, mut new) =
        (BackupFolder::new(), Store::prepare(1, 1, &[]), empty_nodes(&[]));
    // The commands wait until the nodes have started.
    old.nodes[0].start();
    reckon(&old.nodes[0], &["backup", "create", "--to", &target.url(), "--timeout", "1m"]);
    new.nodes[0].start();
    let restore = ["restore", "--from", &target.url(), "--cluster-id", "new", "--timeout", "1m"];
    for (activate, is_open) in [(&[][..], false), (&["--activate"], true)] {
        reckon(&new.nodes[0], &[&restore, activate].concat());
        assert_eq!(new.nodes[0].status().await.expect("a status").activated, is_open);
    }
    let unknown = reckon_fails(&new.nodes[0], &["stream", "show", "unknown"]);
    assert!(unknown.contains("STREAM_NOT_FOUND"), "{unknown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_larger_than_one_message_is_restored() {
    let target = BackupFolder::new();
    let store = Store::start_with(1, &FREQUENT_SEALS);
    store.ready().await;
    let subscriptions = create_subscriptions_beyond_one_message(&store.nodes[0]).await;
    append(&store.nodes[0], "stream").await;
    // The seal of a large state may exceed the request timeout, so the backup is retried.
    let made = eventually("a backup", || async {
        back_up(&store.nodes[0], &target.url()).await.ok()?.backup
    })
    .await;
    verify(&store.nodes[0], &target.url(), &made.id).await.expect("the backup is complete");
    let expected = read_everything(&store.nodes[0]).await.expect("the events");
    drop(store);

    let mut store = empty_nodes(&FREQUENT_SEALS);
    start_founder(&mut store).await;
    restore(&store.nodes[0], &target.url(), "new", None).await.expect("a restored store");
    add_replicas(&mut store).await;
    expect_events_on_all_nodes(&store, &expected).await;
    let leader = store.ready().await;
    assert_eq!(count_subscriptions(&store.nodes[leader]).await.expect("a list"), subscriptions);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_backup_includes_acknowledged_events() {
    let target = BackupFolder::new();
    let store = Store::start(3);
    let leader = store.ready().await;
    let follower = &store.nodes[(leader + 1) % 3];
    let appended = append(&store.nodes[leader], "s").await;
    let backup = back_up(follower, &target.url()).await.expect("a backup").backup.expect("one");
    assert!(backup.position > appended.last_position, "{backup:?}");
    assert_eq!(backup.node_id, follower.status().await.expect("a status").node_id);
    assert_eq!(backup.events, 20);
    verify(follower, &target.url(), &backup.id).await.expect("the backup is complete");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_keeps_files_of_remaining_backups() {
    let target = BackupFolder::new();
    let store = Store::start_with(1, &FREQUENT_SEALS);
    store.ready().await;
    let node = &store.nodes[0];
    let mut backups = Vec::new();
    for round in 0..3 {
        append(node, &format!("stream-{round}")).await;
        backups.push(back_up(node, &target.url()).await.expect("a backup").backup.expect("one"));
    }
    let request = v1::PruneBackupsRequest {
        url: target.url(),
        keep_last: 2,
        dry_run: true,
        ..v1::PruneBackupsRequest::default()
    };
    let files = target.files();
    let prune = async |request: &v1::PruneBackupsRequest| {
        node.backups().prune(request.clone()).await.expect("a prune").into_inner()
    };
    let planned = prune(&request).await;
    assert_eq!((planned.removed, planned.kept), (vec![backups[0].id.clone()], 2));
    assert_eq!(
        (target.files(), target.manifests().len()),
        (files, 3),
        "a dry run removes no files"
    );

    let request = v1::PruneBackupsRequest { dry_run: false, ..request };
    let newest = target
        .files()
        .into_iter()
        .max_by_key(|it| it.metadata().and_then(|it| it.modified()).ok())
        .expect("a file");
    let contents = fs::read(&newest).expect("a file");
    fs::remove_file(&newest).expect("a file");
    let refused =
        node.backups().prune(request.clone()).await.expect_err("the newest backup is damaged");
    assert_eq!((Reason::of(&refused), target.manifests().len()), (Some(Reason::BackupDamaged), 3));
    fs::write(&newest, contents).expect("a file");

    let pruned = prune(&request).await;
    assert_eq!(pruned.removed, [backups[0].id.clone()]);
    assert!(pruned.removed_files >= 1, "at least the checkpoint is removed: {pruned:?}");
    for backup in &backups[1..] {
        verify(node, &target.url(), &backup.id).await.expect("the kept backup is complete");
    }
    let gone =
        verify(node, &target.url(), &backups[0].id).await.expect_err("the backup is removed");
    assert_eq!(Reason::of(&gone), Some(Reason::BackupNotFound), "{gone}");

    let request = v1::DeleteBackupRequest { url: target.url(), backup_id: backups[1].id.clone() };
    node.backups().delete(request).await.expect("a deletion");
    let left = verify(node, &target.url(), "").await.expect("the newest backup is complete");
    assert_eq!(left, backups[2]);
    assert_eq!(
        target.files().len() as u64,
        left.files,
        "only files of the remaining backup are left"
    );
}

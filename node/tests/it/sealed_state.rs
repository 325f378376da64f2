//! Sealed state with real processes: members that lag behind the start of the log, new members, damaged files, full
//! memory and full disks.
//!
//! A *seal* writes the part of the state that is only in memory (the *overlay*) to immutable files.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rand::RngExt as _;
use reckon_api::client::{Client, Consumed, Options};
use reckon_api::{Reason, v1};
use reckon_testkit::{
    DEADLINE, NodeProcess, Store, create_subscriptions_beyond_one_message, eventually, read_all,
};
use uuid::Uuid;

/// Settings for frequent seals and no log below a seal, so that a lagging member needs a snapshot installation.
const FREQUENT_SEALS: [&str; 3] =
    ["storage.seal_bytes=65536", "log.retain_bytes=0", "storage.checkpoint_interval_ms=1000"];

/// The number of events in one append.
const EVENTS: u64 = 20;

/// Free disk space, in bytes, that is enough for consumers' progress and removals, but not for appends.
const FREE_FOR_PROGRESS: u64 = 80 << 20;

/// Appends until the node has made this number of further seals. Returns the number of appended events.
async fn append_until_sealed(node: &NodeProcess, stream: &str, seals: u64) -> u64 {
    let goal = node.status().await.expect("a status").seal + seals;
    let mut events = 0;
    while node.status().await.expect("a status").seal < goal {
        for _ in 0..10 {
            append(node, stream).await.expect("the append succeeds");
            events += EVENTS;
        }
    }
    events
}

async fn append(node: &NodeProcess, stream: &str) -> Result<v1::AppendResponse, tonic::Status> {
    append_events(node, stream, (0..EVENTS).map(|_| event(vec![b'x'; 200])).collect()).await
}

/// Appends an event with 1 MB of incompressible data.
async fn append_large(
    node: &NodeProcess,
    stream: &str,
) -> Result<v1::AppendResponse, tonic::Status> {
    let mut data = vec![0; 1_000_000];
    rand::rng().fill(&mut data[..]);
    append_events(node, stream, vec![event(data)]).await
}

fn event(data: Vec<u8>) -> v1::NewEvent {
    v1::NewEvent {
        event_id: Some(Uuid::now_v7().to_string()),
        event_type: "Filled".to_owned(),
        data: data.into(),
        data_content_type: "application/octet-stream".to_owned(),
        tags: vec!["filling".to_owned()],
        ..v1::NewEvent::default()
    }
}

async fn append_events(
    node: &NodeProcess,
    stream: &str,
    events: Vec<v1::NewEvent>,
) -> Result<v1::AppendResponse, tonic::Status> {
    let append = v1::StreamAppend { stream_id: stream.to_owned(), expectation: None, events };
    let request = v1::AppendRequest { appends: vec![append], condition: None, history: None };
    Ok(node.streams().append(request).await?.into_inner())
}

/// Waits until a node has applied and sealed as much as another one, and compares their digests.
async fn wait_until_equal(node: &NodeProcess, with: &NodeProcess) {
    let (own, other) = eventually("the member has caught up", || async {
        let (own, other) = (node.status().await.ok()?, with.status().await.ok()?);
        let same = own.applied_index >= other.applied_index && own.seal == other.seal;
        same.then_some((own, other))
    })
    .await;
    assert_eq!(own.digest, other.digest, "equal seals have equal digests");
}

/// Asserts that two nodes return the same events. Returns them.
async fn compare_events(one: &NodeProcess, other: &NodeProcess) -> Vec<v1::Event> {
    let events = read_all(one).await.expect("a read");
    let others = read_all(other).await.expect("a read");
    assert!(events == others, "{} and {} return different events", one.name, other.name);
    events
}

/// Whether a stale read on this node finds any event. It needs no leader.
async fn has_events_by_stale_read(node: &NodeProcess) -> Result<bool, tonic::Status> {
    let stale = v1::Consistency { kind: Some(v1::consistency::Kind::Stale(true)) };
    let request = v1::AnyRequest { consistency: Some(stale), ..v1::AnyRequest::default() };
    Ok(node.streams().any(request).await?.into_inner().any)
}

fn list_files(node: &NodeProcess, folder: &str) -> Vec<PathBuf> {
    let folder = fs::read_dir(node.data.join(folder)).expect("a folder of the volume");
    folder.map(|file| file.expect("an entry").path()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_member_gets_a_snapshot_installation() {
    let mut store = Store::start_with(3, &FREQUENT_SEALS);
    let leader = store.ready().await;
    let lagging = (leader + 1) % 3;
    let mut events = append_until_sealed(&store.nodes[leader], "before", 2).await;
    store.nodes[lagging].kill();
    events += append_until_sealed(&store.nodes[leader], "meanwhile", 4).await;
    store.nodes[lagging].start();
    // The store accepts appends while the member catches up.
    events += append_until_sealed(&store.nodes[leader], "afterwards", 1).await;
    wait_until_equal(&store.nodes[lagging], &store.nodes[leader]).await;
    let shown = compare_events(&store.nodes[lagging], &store.nodes[leader]).await;
    assert_eq!(shown.len() as u64, events);
    // After another crash, the member continues from the installed checkpoint.
    store.nodes[lagging].kill();
    store.nodes[lagging].start();
    store.ready().await;
    compare_events(&store.nodes[lagging], &store.nodes[leader]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_checkpoint_reaches_a_lagging_member() {
    let mut store = Store::start_with(3, &FREQUENT_SEALS);
    let leader = store.ready().await;
    let lagging = (leader + 1) % 3;
    store.nodes[lagging].kill();
    create_subscriptions_beyond_one_message(&store.nodes[leader]).await;
    let before = append_until_sealed(&store.nodes[leader], "meanwhile", 3).await;
    store.nodes[lagging].start();
    // Newer seals do not delete the files that the member fetches.
    let events = before + append_until_sealed(&store.nodes[leader], "afterwards", 3).await;
    wait_until_equal(&store.nodes[lagging], &store.nodes[leader]).await;
    let shown = compare_events(&store.nodes[lagging], &store.nodes[leader]).await;
    assert_eq!(shown.len() as u64, events);
    store.nodes[lagging].kill();
    store.nodes[lagging].start();
    store.ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_member_starts_from_the_checkpoint() {
    let mut store = Store::prepare(4, 3, &FREQUENT_SEALS);
    store.nodes[..3].iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;
    let events = append_until_sealed(&store.nodes[leader], "old", 4).await;
    store.nodes[3].start();
    eventually("the new member has all events", || async {
        let shown = read_all(&store.nodes[3]).await.ok()?;
        (shown.len() as u64 == events).then_some(())
    })
    .await;
    compare_events(&store.nodes[3], &store.nodes[leader]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_reclaim_to_equal_files() {
    let settings = [
        "storage.seal_bytes=65536",
        "storage.checkpoint_interval_ms=1000",
        "storage.reclaim_after_ms=2000",
    ];
    let store = Store::start_with(3, &settings);
    let leader = store.ready().await;
    let node = &store.nodes[leader];
    for stream in ["removed", "kept", "removed"] {
        append_until_sealed(node, stream, 3).await;
    }
    let before = read_all(node).await.expect("a read").len();
    let request = v1::DeleteRequest { stream_id: "removed".to_owned(), expectation: None };
    node.streams().delete(request).await.expect("a deletion");
    let kept = read_all(node).await.expect("a read");
    assert!(kept.len() < before);
    let sealed_files = |node: &NodeProcess| {
        let folders = ["records", "runs"].into_iter().flat_map(|folder| list_files(node, folder));
        let names = folders.map(|path| path.file_name().expect("a name").to_owned());
        names.collect::<BTreeSet<_>>()
    };
    let whole = sealed_files(node);
    eventually("all members have the same new files", || async {
        let files: Vec<_> = store.nodes.iter().map(sealed_files).collect();
        let are_equal = files.iter().all(|other| *other == files[0]);
        (are_equal && whole.iter().any(|file| !files[0].contains(file))).then_some(())
    })
    .await;
    for node in &store.nodes {
        assert!(read_all(node).await.expect("a read") == kept);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_replays_only_unsealed_entries() {
    let mut store = Store::start_with(1, &FREQUENT_SEALS);
    store.ready().await;
    let events = append_until_sealed(&store.nodes[0], "alone", 5).await;
    let before = read_all(&store.nodes[0]).await.expect("a read");
    assert_eq!(before.len() as u64, events);
    store.nodes[0].kill();
    store.nodes[0].start();
    store.ready().await;
    assert!(read_all(&store.nodes[0]).await.expect("a read") == before);
    let status = store.nodes[0].status().await.expect("a status");
    assert!(status.seal >= 5 && status.sealed_position > 0, "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_node_seals_before_exit() {
    let mut store = Store::start_with(1, &["storage.checkpoint_interval_ms=86400000"]);
    store.ready().await;
    let appended = append(&store.nodes[0], "alone").await.expect("the append succeeds");
    assert!(store.nodes[0].terminate(), "the node exits without an error");
    store.nodes[0].start();
    store.ready().await;
    let status = store.nodes[0].status().await.expect("a status");
    assert!(status.sealed_position > appended.last_position, "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_repairs_from_members_newer_than_checkpoint() {
    let mut store = Store::prepare(2, 1, &["storage.checkpoint_interval_ms=86400000"]);
    store.nodes[0].start();
    store.at_newest_level().await;
    append(&store.nodes[0], "old").await.expect("the append succeeds");
    let request = v1::CheckpointRequest { wait: true };
    store.nodes[0].cluster().checkpoint(request).await.expect("a checkpoint");
    store.nodes[1].start();
    eventually("the new member serves", || async { read_all(&store.nodes[1]).await.ok() }).await;
    // The replay of this append needs the index.
    append(&store.nodes[0], "old").await.expect("the append succeeds");
    store.nodes[0].kill();
    for file in list_files(&store.nodes[0], "runs") {
        fs::remove_file(file).expect("the index is removed");
    }
    store.nodes[0].start();
    let events =
        eventually("the founder serves", || async { read_all(&store.nodes[0]).await.ok() }).await;
    assert_eq!(events.len() as u64, 2 * EVENTS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_file_is_fetched_from_another_member() {
    // Only the test seals, so that the seals of all members stay equal during the repair.
    let mut store = Store::start_with(3, &["storage.checkpoint_interval_ms=86400000"]);
    let leader = store.ready().await;
    for _ in 0..50 {
        append(&store.nodes[leader], "fragile").await.expect("the append succeeds");
    }
    let request = v1::CheckpointRequest { wait: true };
    store.nodes[leader].cluster().checkpoint(request).await.expect("a checkpoint");
    let damaged = (leader + 1) % 3;
    wait_until_equal(&store.nodes[damaged], &store.nodes[leader]).await;
    let whole = read_all(&store.nodes[leader]).await.expect("a read");

    store.nodes[damaged].kill();
    for file in list_files(&store.nodes[damaged], "records") {
        damage_file(&file);
    }
    store.nodes[damaged].start();
    store.ready().await;
    let shown = eventually("the damaged member returns its events", || async {
        match read_all(&store.nodes[damaged]).await {
            Ok(events) => Some(events),
            // Before the repair, reads must fail with `DAMAGED` and never return wrong events.
            Err(status) => {
                assert_eq!(Reason::of(&status), Some(Reason::Damaged), "{status}");
                None
            }
        }
    })
    .await;
    assert!(shown == whole, "the repaired files have the same events");
    eventually("no file is fenced", || async {
        let status = store.nodes[damaged].status().await.ok()?;
        status.fenced_files.is_empty().then_some(())
    })
    .await;
}

/// Inverts 64 bytes in the middle of a file.
fn damage_file(path: &Path) {
    let file = OpenOptions::new().read(true).write(true).open(path).expect("a sealed file");
    let middle = file.metadata().expect("its size").len() / 2;
    let mut bytes = [0; 64];
    let length = file.read_at(&mut bytes, middle).expect("its bytes");
    bytes[..length].iter_mut().for_each(|byte| *byte = !*byte);
    file.write_all_at(&bytes[..length], middle).expect("damage");
}

/// A small separate disk for every node. Dropping the value unmounts them.
struct SmallDisks {
    mounted: Vec<PathBuf>,
}

impl SmallDisks {
    /// Returns `None` without the right to mount, which needs root. With `RECKON_E2E=require` the test then fails.
    fn mount(store: &Store, bytes: u64) -> Option<Self> {
        let mut disks = Self { mounted: Vec::new() };
        for node in &store.nodes {
            fs::create_dir_all(&node.data).expect("a folder");
            let size = format!("size={bytes}");
            let mounted = std::process::Command::new("mount")
                .args(["-t", "tmpfs", "-o", &size, "tmpfs"])
                .arg(&node.data)
                .status();
            if !mounted.is_ok_and(|status| status.success()) {
                reckon_testkit::report_skip("small disks cannot be mounted, which needs root");
                return None;
            }
            disks.mounted.push(node.data.clone());
        }
        Some(disks)
    }
}

impl Drop for SmallDisks {
    fn drop(&mut self) {
        for folder in &self.mounted {
            let _ = std::process::Command::new("umount").arg("--lazy").arg(folder).status();
        }
    }
}

/// Fills a disk with a file until `left` bytes are free. Returns the file's path.
fn fill_disk(node: &NodeProcess, left: u64) -> PathBuf {
    let path = node.data.join("ballast");
    let available = rustix::fs::statvfs(&node.data).expect("the free space of a disk");
    let bytes = (available.f_bavail * available.f_frsize).saturating_sub(left);
    let file = File::create(&path).expect("a file");
    rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes)
        .expect("free space");
    path
}

/// Creates a subscription to all events.
async fn subscribe(node: &NodeProcess, name: &str) {
    let definition = v1::SubscriptionDefinition {
        name: name.to_owned(),
        selector: Some(v1::Selector { kind: Some(v1::selector::Kind::All(true)) }),
        ..v1::SubscriptionDefinition::default()
    };
    let request =
        v1::CreateSubscriptionRequest { definition: Some(definition), ..Default::default() };
    node.subscriptions().create(request).await.expect("a subscription");
}

/// Consumes and acknowledges one event, and asserts that the subscription checkpoint then includes it.
async fn acknowledge_next(node: &NodeProcess, name: &str) {
    let address = node.endpoint();
    let client = Client::new(Options::new([address])).expect("an address");
    let subscription = Some(v1::SubscriptionRef::named(name));
    let open =
        v1::OpenConsumer { subscription: subscription.clone(), ..v1::OpenConsumer::default() };
    let mut consumption = client.consume(open).await.expect("a consumer");
    let position = loop {
        let Some(message) = consumption.next().await.expect("the consumer is open") else {
            panic!("the server ended the consumer");
        };
        if let Consumed::Deliveries(deliveries) = message {
            let ack = vec![deliveries[0].id];
            consumption.settle(v1::Settle { ack, ..v1::Settle::default() });
            break deliveries[0].event.as_ref().expect("an event").position;
        }
    };
    // The server ends the call when the acknowledgement is in the subscription checkpoint.
    consumption.finish();
    while consumption.next().await.expect("the consumer ends without an error").is_some() {}
    let request = v1::GetSubscriptionRequest { subscription };
    let found = client.get_subscription(request).await.expect("a subscription");
    let checkpoint = found.checkpoint.expect("a subscription checkpoint");
    let recorded = checkpoint.next_position > position && !checkpoint.pending.contains(&position);
    assert!(recorded, "{position} is not processed in {checkpoint:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_refuses_appends_but_serves_reads() {
    /// Enough for seals and votes only.
    const FREE_FOR_LOG: u64 = 30 << 20;

    let mut store = Store::prepare(3, 3, &FREQUENT_SEALS);
    let Some(_disks) = SmallDisks::mount(&store, 320 << 20) else { return };
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;
    append(&store.nodes[leader], "s").await.expect("the disk has free space");
    subscribe(&store.nodes[leader], "progress").await;

    for (followers_only, left) in [
        (false, FREE_FOR_PROGRESS),
        (true, FREE_FOR_PROGRESS),
        (false, FREE_FOR_LOG),
        (true, FREE_FOR_LOG),
    ] {
        let full: Vec<usize> = if followers_only {
            (0..3).filter(|index| *index != leader).collect()
        } else {
            // The leader would hand over if both followers had space.
            vec![(leader + 1) % 3, leader]
        };
        let ballast: Vec<PathBuf> =
            full.iter().map(|&index| fill_disk(&store.nodes[index], left)).collect();
        // An append that was admitted before the disk was full may wait for the full followers until its deadline.
        eventually("appends are refused with DISK_FULL", || async {
            let refused = append(&store.nodes[leader], "s").await.err()?;
            let reason = Reason::of(&refused);
            let waited = Some(Reason::DeadlineExceeded);
            assert!(reason == waited || reason == Some(Reason::DiskFull), "{refused}");
            (reason == Some(Reason::DiskFull)).then_some(())
        })
        .await;
        if left == FREE_FOR_PROGRESS {
            let acknowledged = acknowledge_next(&store.nodes[leader], "progress");
            tokio::time::timeout(DEADLINE, acknowledged).await.expect("it is recorded in time");
        }
        assert!(
            !read_all(&store.nodes[leader])
                .await
                .expect("full disks do not affect reads")
                .is_empty()
        );
        for node in &store.nodes {
            // A full follower may lack committed events, but returns those that it has applied.
            assert!(
                has_events_by_stale_read(node).await.expect("full disks do not affect reads"),
                "{} returns events",
                node.name
            );
        }
        for file in &ballast {
            fs::remove_file(file).expect("the space is freed");
        }
        eventually("appends succeed again", || async {
            append(&store.nodes[leader], "s").await.ok()
        })
        .await;
    }
    assert_eq!(store.ready().await, leader, "no node stops, and the leader does not change");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appends_resume_after_memory_pressure_and_restarts() {
    // Nodes seal only because of full memory.
    let settings =
        ["limits.unsealed_bytes_max=16777216", "storage.checkpoint_interval_ms=86400000"];
    let mut store = Store::start_with(3, &settings);
    for _ in 0..2 {
        let leader = store.ready().await;
        let node = &store.nodes[leader];
        eventually("concurrent appends exceed the memory limit", || async {
            // Three of these appends exceed the limit together.
            let events = || (0..7).map(|_| event(vec![b'x'; 1_000_000])).collect();
            let at_once = (0..20).map(|_| append_events(node, "large", events()));
            let answers = futures::future::join_all(at_once).await;
            let mut refused = answers.iter().filter_map(|answer| answer.as_ref().err());
            refused.any(|why| Reason::of(why) == Some(Reason::MemoryPressure)).then_some(())
        })
        .await;
        eventually("a large append succeeds again", || async {
            append_large(node, "large").await.ok()
        })
        .await;
        store.nodes.iter_mut().for_each(NodeProcess::kill);
        store.nodes.iter_mut().for_each(NodeProcess::start);
    }
    let leader = store.ready().await;
    append(&store.nodes[leader], "small").await.expect("an idle store accepts appends");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_leader_hands_over_and_stays_dispensable() {
    let mut store = Store::prepare(3, 3, &[]);
    let Some(_disks) = SmallDisks::mount(&store, 400 << 20) else { return };
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let full = store.ready().await;
    let full_id = store.nodes[full].status().await.unwrap().node_id;
    fill_disk(&store.nodes[full], FREE_FOR_PROGRESS);
    let leader_id = eventually("another voter leads, and has heard from the full one", || async {
        for node in &store.nodes {
            let status = node.status().await.ok()?;
            if status.append_room.is_some_and(|it| it.full_followers == [full_id]) {
                return Some(status.node_id);
            }
        }
        None
    })
    .await;
    let client = store.connect();
    client.append(reckon_testkit::append("s", &Uuid::new_v4().to_string(), "1")).await.unwrap();

    let node_id = (1..=3).find(|id| ![full_id, leader_id].contains(id)).unwrap();
    let removal = client.remove_member(v1::RemoveRequest { node_id, seen: None }).await;
    let transfer = client.transfer_leader(full_id).await;
    for refusal in [removal.unwrap_err(), transfer.unwrap_err()] {
        assert!(refusal.to_string().contains("no free disk space"), "{refusal}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_accepts_progress_truncation_and_tombstone() {
    let mut store = Store::prepare(1, 1, &FREQUENT_SEALS);
    let Some(_disks) = SmallDisks::mount(&store, 320 << 20) else { return };
    store.nodes[0].start();
    store.ready().await;
    let node = &store.nodes[0];
    append(node, "old").await.expect("the disk has free space");
    subscribe(node, "progress").await;
    fill_disk(node, FREE_FOR_PROGRESS);
    eventually("appends are refused with DISK_FULL", || async {
        let refused = append(node, "new").await.err()?;
        (Reason::of(&refused) == Some(Reason::DiskFull)).then_some(())
    })
    .await;

    let acknowledged = acknowledge_next(node, "progress");
    tokio::time::timeout(DEADLINE, acknowledged).await.expect("it is recorded in time");
    let request =
        v1::TruncateRequest { stream_id: "old".to_owned(), before_version: 5, expectation: None };
    node.streams().truncate(request).await.expect("a truncation succeeds on a full disk");
    let request = v1::TombstoneRequest { stream_id: "old".to_owned(), expectation: None };
    node.streams().tombstone(request).await.expect("a tombstone succeeds on a full disk");
    let refused = append(node, "new").await.expect_err("the disk is still full");
    assert_eq!(Reason::of(&refused), Some(Reason::DiskFull), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletion_frees_space_on_full_disks() {
    let mut store = Store::prepare(3, 3, &[]);
    let Some(_disks) = SmallDisks::mount(&store, 200 << 20) else { return };
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;
    let node = &store.nodes[leader];
    // A seal frees the space of the log, so the first refusals do not last.
    eventually("the store is degraded by disks full of sealed events", || async {
        let refused = append_large(node, "large").await.err()?;
        let status = node.status().await.ok()?;
        let is_full = Reason::of(&refused) == Some(Reason::DiskFull);
        (is_full && status.bytes["overlay"] < 1 << 20).then_some(())?;
        let checked = node.health().check_now(v1::CheckNowRequest::default()).await.ok()?;
        (checked.into_inner().report?.result() == v1::ConsistencyResult::Degraded).then_some(())
    })
    .await;

    let request = v1::DeleteRequest { stream_id: "large".to_owned(), expectation: None };
    node.streams().delete(request).await.expect("a deletion succeeds on full disks");
    // The space must be free long before the normal reclaim interval ends.
    for _ in 0..20 {
        eventually("the disk has free space again", || async {
            append_large(node, "next").await.ok()
        })
        .await;
    }
    assert_eq!(store.ready().await, leader, "the leader does not change");
}

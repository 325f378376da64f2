//! The scrubber finds damage that no client reads, and members repair it with each other's blocks.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rand::RngExt as _;
use reckon_api::{Reason, v1};
use reckon_node::limits;
use reckon_testkit::{
    NodeProcess, QUICK_RECLAIM, Store, append, envelope, eventually, read_all, reckon,
    reckon_fails, sorted_entries,
};
use uuid::Uuid;

pub const FREQUENT_SCRUBS: &str = "storage.scrub_interval_ms=1000";
/// Only the test seals.
const NO_SEALS: &str = "storage.checkpoint_interval_ms=86400000";

/// A record file that all nodes of a store have.
struct SealedFile {
    /// Its path in a data folder.
    name: String,
    contents: Vec<u8>,
}

impl SealedFile {
    /// Seals 100 kB in each of two streams. Each append has a block of its own.
    async fn create(store: &Store) -> Self {
        let node = &store.nodes[store.at_newest_level().await];
        for number in 0..20 {
            append_noise(node, ["kept", "other"][number % 2], 10_000).await;
        }
        node.write_checkpoint().await;
        let files = sorted_entries(&node.data.join("records"));
        let path = files.iter().max_by_key(|it| fs::metadata(it).unwrap().len()).unwrap();
        let name = path.strip_prefix(&node.data).unwrap().to_str().unwrap().to_owned();
        let seal = node.status().await.unwrap().seal;
        for node in &store.nodes {
            eventually("the node has sealed", || async {
                node.status().await.ok().filter(|status| status.seal >= seal)
            })
            .await;
        }
        Self { name, contents: fs::read(path).unwrap() }
    }

    /// Changes one bit at a part of the file's size. 100 % is in the footer.
    fn flip(&self, node: &NodeProcess, percent: usize) {
        flip(&node.data.join(&self.name), (self.contents.len() - 1) * percent / 100);
    }

    async fn wait_for_repair(&self, node: &NodeProcess) {
        wait_until_repaired(node).await;
        assert!(fs::read(node.data.join(&self.name)).unwrap() == self.contents, "{}", node.name);
    }
}

/// Changes one bit in place, as a disk does.
pub fn flip(path: &Path, offset: usize) {
    let changed = fs::read(path).unwrap()[offset] ^ 1;
    let file = OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(&[changed], offset as u64).unwrap();
}

/// Waits until the node has found damage, and has none left.
pub async fn wait_until_repaired(node: &NodeProcess) {
    eventually("the node has repaired its damage", || async {
        let status = node.status().await.ok()?;
        (status.scrub?.damage_us != 0 && status.fenced_files.is_empty()).then_some(())
    })
    .await;
}

async fn append_noise(node: &NodeProcess, stream: &str, bytes: usize) {
    let mut request = append(stream, &Uuid::now_v7().to_string(), "");
    let mut data = vec![0; bytes];
    rand::rng().fill(&mut data[..]);
    let event = &mut request.appends[0].events[0];
    event.data = data.into();
    "application/octet-stream".clone_into(&mut event.data_content_type);
    node.connect().append(request).await.unwrap();
}

async fn wait_for_scrub(
    node: &NodeProcess,
    is_wanted: impl Fn(&v1::ScrubStatus) -> bool,
) -> v1::ScrubStatus {
    eventually("the scrubber has the expected status", || async {
        node.status().await.ok()?.scrub.filter(&is_wanted)
    })
    .await
}

async fn read_events(node: &NodeProcess) -> Vec<v1::Event> {
    eventually("the node returns its events", || async { read_all(node).await.ok() }).await
}

fn has_logged(node: &NodeProcess, text: &str) -> bool {
    fs::read_to_string(node.data.with_extension("log")).unwrap().contains(text)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_and_replica_repair_unread_damage() {
    let mut store = Store::prepare(2, 1, &[FREQUENT_SCRUBS, NO_SEALS]);
    store.nodes[1].set("formation.mode=replica");
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let file = SealedFile::create(&store).await;
    // The blocks are in the caches of the nodes from here on.
    let events = read_events(&store.nodes[0]).await;
    assert!(read_events(&store.nodes[1]).await == events);
    let now_us = wait_for_scrub(&store.nodes[0], |it| it.completed_us != 0).await.completed_us;
    let intact = wait_for_scrub(&store.nodes[0], |it| it.completed_us > now_us).await;
    assert_eq!(intact.damage_us, 0);

    for (node, percent) in store.nodes.iter().zip([30, 70]) {
        file.flip(node, percent);
    }
    for node in &store.nodes {
        file.wait_for_repair(node).await;
        assert!(has_logged(node, "the scrubber has found a damaged file"));
        assert!(read_events(node).await == events);
    }
    let shown = reckon(&store.nodes[0], &["status", "--wait", "healthy", "--timeout", "60s"]);
    assert!(shown.contains(" ago") && shown.contains("has repaired damaged files"), "{shown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_block_on_each_member_loses_nothing() {
    let mut store = Store::start_with(3, &[NO_SEALS]);
    let file = SealedFile::create(&store).await;
    let events = read_events(&store.nodes[0]).await;
    store.nodes.iter_mut().for_each(NodeProcess::kill);
    for (node, percent) in store.nodes.iter().zip([0, 50, 100]) {
        file.flip(node, percent);
    }
    store.nodes.iter_mut().for_each(NodeProcess::start);
    for node in &store.nodes {
        file.wait_for_repair(node).await;
    }
    for node in &store.nodes {
        assert!(read_events(node).await == events);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starting_members_repair_each_other() {
    let mut store = Store::start_with(3, &[NO_SEALS]);
    let file = SealedFile::create(&store).await;
    let events = read_events(&store.nodes[0]).await;
    store.nodes.iter_mut().for_each(NodeProcess::kill);
    for (node, percent) in store.nodes.iter().zip([0, 50, 100]) {
        file.flip(node, percent);
        // As after a failed apply, so that the start waits for the file.
        let aside = node.data.join("damaged").join(file.name.replace('/', "."));
        fs::rename(node.data.join(&file.name), aside).unwrap();
    }

    store.nodes[0].start();
    eventually("the starting node refuses a probe", || async {
        let refusal = store.nodes[0].peers().probe(v1::ProbeRequest::default()).await.err()?;
        (Reason::of(&refusal) == Some(Reason::NotReady)).then_some(())
    })
    .await;
    store.nodes[1..].iter_mut().for_each(NodeProcess::start);
    store.ready().await;
    for node in &store.nodes {
        file.wait_for_repair(node).await;
        assert!(!has_logged(node, "the member starts with damaged files"), "{}", node.name);
        assert!(read_events(node).await == events);
    }
}

/// A release that sends no blocks leads to the same repair.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_that_others_have_rewritten_is_replaced() {
    let mut store = Store::prepare(3, 3, &[FREQUENT_SCRUBS, NO_SEALS]);
    store.nodes[1..].iter_mut().for_each(|node| node.set(QUICK_RECLAIM));
    store.nodes.iter_mut().for_each(NodeProcess::start);
    let file = SealedFile::create(&store).await;
    let (node, others) = store.nodes.split_first().unwrap();
    reckon(node, &["stream", "delete", "other", "--yes"]);
    node.write_checkpoint().await;
    eventually("the others have reclaimed the file", || async {
        others.iter().all(|other| !other.data.join(&file.name).exists()).then_some(())
    })
    .await;
    let events = read_events(node).await;

    file.flip(node, 50);
    wait_until_repaired(node).await;
    assert!(!has_logged(node, "a damaged file is rebuilt"));
    assert!(read_events(node).await == events);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_reports_damage_until_it_ends() {
    let mut store = Store::start_with(1, &[NO_SEALS]);
    let file = SealedFile::create(&store).await;
    store.nodes[0].kill();
    file.flip(&store.nodes[0], 50);
    store.nodes[0].start();
    // The end of the pass follows the record of the damage.
    wait_for_scrub(&store.nodes[0], |it| it.damage_us != 0 && it.completed_us > it.damage_us).await;

    store.nodes[0].kill();
    store.nodes[0].start();
    let node = &store.nodes[0];
    let first = eventually("the node answers", || async { node.status().await.ok() }).await;
    assert_eq!(first.fenced_files, std::slice::from_ref(&file.name));
    store.ready().await;
    assert!(reckon_fails(node, &["check"]).contains("the only member has damaged files"));
    assert!(reckon(node, &["status"]).contains(&file.name));
    eventually("a metric counts the file", || async {
        let metrics = node.metrics().await;
        let mut lines = metrics.lines();
        lines.any(|it| it.starts_with("reckon_damaged_files{") && it.ends_with(" 1")).then_some(())
    })
    .await;

    file.flip(node, 50);
    file.wait_for_repair(node).await;
    reckon(node, &["check"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pass_continues_after_a_crash() {
    /// At the lowest rate, this takes longer than the interval in which the cursor is saved.
    const BYTES_BEFORE_CRASH: u64 = 14 << 20;

    let mut store = Store::start_with(1, &[NO_SEALS]);
    store.at_newest_level().await;
    let node = &mut store.nodes[0];
    wait_for_scrub(node, |it| it.completed_us != 0).await;
    for _ in 0..24 {
        append_noise(node, "large", 1_000_000).await;
    }
    node.write_checkpoint().await;
    node.kill();
    node.start();
    let before = wait_for_scrub(node, |it| it.bytes_done >= BYTES_BEFORE_CRASH).await;
    node.kill();
    node.start();
    let continued = wait_for_scrub(node, |it| it.bytes_total != 0).await;
    assert!(continued.bytes_done >= limits::SCRUB_STEP_BYTES as u64 * 4, "{continued:?}");
    assert_eq!(continued.completed_us, before.completed_us);
    let complete = wait_for_scrub(node, |it| it.completed_us > before.completed_us).await;
    assert_eq!(complete.damage_us, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_for_blocks_are_refused() {
    let store = Store::start_with(1, &[NO_SEALS]);
    let file = SealedFile::create(&store).await;
    let node = &store.nodes[0];
    let own = node.status().await.unwrap();
    let valid = v1::ReadBlocksRequest {
        envelope: Some(envelope(own.node_id + 1, &own)),
        name: file.name.clone(),
        offset: 10,
        bytes: 100,
    };
    let answer = node.peers().read_blocks(valid.clone()).await.unwrap().into_inner();
    assert!(answer.chunk == file.contents[10..110]);
    for (request, reason) in [
        (v1::ReadBlocksRequest { envelope: None, ..valid.clone() }, Reason::UnknownMember),
        (
            v1::ReadBlocksRequest { name: "store.redb".to_owned(), ..valid.clone() },
            Reason::NotReady,
        ),
        (v1::ReadBlocksRequest { bytes: u64::MAX, ..valid }, Reason::InvalidArgument),
    ] {
        let refusal = node.peers().read_blocks(request).await.unwrap_err();
        assert_eq!(Reason::of(&refusal), Some(reason), "{refusal}");
    }
}

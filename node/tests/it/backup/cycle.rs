//! The cycle that each object store must pass: backup, archive, erasure, verification, prune and restore.

use futures::TryStreamExt as _;
use reckon_api::{Reason, v1};
use reckon_testkit::{NodeProcess, S3Server, Store, eventually, reckon, reckon_fails};

use super::support::{
    append, append_large_file, back_up, expect_events_on_all_nodes, list, read_everything, restore,
    start_founder, verify,
};

/// A location for backups and archives.
pub struct Location {
    pub url: String,
    pub variables: Vec<(&'static str, String)>,
    pub is_versioned: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Bucket {
    Plain,
    Versioned,
    Locked,
}

impl Location {
    pub fn in_minio(server: &S3Server, bucket: Bucket) -> Self {
        let mut variables = server.environment().to_vec();
        match bucket {
            Bucket::Plain => {}
            Bucket::Versioned => server.administer("version enable BUCKET"),
            Bucket::Locked => {
                server.administer("rb BUCKET");
                server.administer("mb --with-lock BUCKET");
                server.administer("retention set --default compliance 1d BUCKET");
                variables.push(("AWS_CHECKSUM_ALGORITHM", "sha256".to_owned()));
            }
        }
        Self { url: S3Server::url(), variables, is_versioned: bucket != Bucket::Plain }
    }

    /// Starts a store of one node, with the encrypted streams `user-1` and `user-2`.
    pub async fn start_store(&self) -> Store {
        let mut store = self.prepare_store();
        store.nodes[0].start();
        store.at_newest_level().await;
        reckon(&store.nodes[0], &["key", "encrypt", "--prefix", "user-"]);
        for stream in ["user-1", "user-2"] {
            append(&store.nodes[0], stream).await;
        }
        store
    }

    /// Restores the newest backup, and compares its events with those of a node.
    pub async fn restore_and_compare(&self, origin: &NodeProcess) -> Store {
        let mut new = self.prepare_store();
        new.nodes[0].set("formation.mode=operator");
        start_founder(&mut new).await;
        let restored = restore(&new.nodes[0], &self.url, "new", None).await.expect("a restore");
        new.ready().await;
        let mut expected = read_everything(origin).await.expect("a read");
        expected.retain(|event| event.position < restored.position);
        expect_events_on_all_nodes(&new, &expected).await;
        new
    }

    pub async fn run_cycle(&self) {
        let store = self.start_store().await;
        let (node, url) = (&store.nodes[0], self.url.as_str());
        append_large_file(node).await;
        assert!(back_up(node, url).await.expect("a backup").uploaded_bytes > 20 << 20);
        for stream in ["user-1", "user-2"] {
            reckon(node, &["scavenge", stream, "--before", "5", "--without-snapshot", "--archive"]);
        }
        let second = back_up(node, url).await.expect("a backup");
        assert!(second.uploaded_bytes < 1 << 20, "{second:?}");
        self.erase_first_user(&store).await;
        verify(node, url, "").await.expect("a verification");
        reckon(node, &["backup", "prune", "--to", url, "--keep-last", "1"]);
        assert_eq!(list(node, url).await.expect("a list").backups.len(), 1);

        let new = self.restore_and_compare(node).await;
        for (stream, erased) in [("user-1", 5), ("user-2", 0)] {
            let archived = reckon(node, &["archive", "read", stream]);
            assert_eq!(archived.matches("(erased)").count(), erased, "{archived}");
            assert_eq!(reckon(&new.nodes[0], &["archive", "read", stream]), archived);
        }
        reckon(node, &["archive", "delete", "user-1", "--all"]);
        let client = new.connect();
        eventually("the object of the archive is deleted", || async {
            let request =
                v1::ReadArchiveRequest { stream_id: "user-1".to_owned(), ..Default::default() };
            client.read_archive(request).try_next().await.err()
        })
        .await;
    }

    /// Checks the answers of an erasure, of its repetition, and of the status.
    pub async fn erase_first_user(&self, store: &Store) {
        let node = &store.nodes[0];
        let target = Some(v1::erase_request::Target::StreamId("user-1".to_owned()));
        let mut request = v1::EraseRequest { target, accept_uncovered: false };
        let mut erase = vec!["erase", "--stream", "user-1", "--yes"];
        if self.is_versioned {
            let refusal = node.streams().erase(request.clone()).await.expect_err("old versions");
            assert_eq!(Reason::of(&refusal), Some(Reason::DataUncovered), "{refusal}");
            let repeated = reckon_fails(node, &erase);
            assert!(repeated.contains(&format!("backup location {}", self.url)), "{repeated}");
            request.accept_uncovered = true;
            erase.push("--accept-uncovered");
        }
        let answer = store.connect().erase(request).await.expect("an erasure");
        assert_eq!(answer.changed, !self.is_versioned);
        assert_eq!(answer.backup_locations, u32::from(!self.is_versioned));
        assert_eq!(answer.versioned_locations.contains(&self.url), self.is_versioned);
        for command in [&erase[..], &["key", "status"]] {
            let shown = reckon(node, command);
            assert_eq!(shown.contains("old versions"), self.is_versioned, "{shown}");
        }
    }

    fn prepare_store(&self) -> Store {
        let archives = format!("archive.url={}", self.url);
        let settings =
            [&archives, "storage.checkpoint_interval_ms=86400000", "backup.soft_deletion=false"];
        let mut store = Store::prepare(1, 1, &settings);
        let node = &mut store.nodes[0];
        let keys = node.data.with_extension("master-keys");
        std::fs::create_dir_all(&keys).expect("a folder");
        std::fs::write(keys.join("key-1"), "1".repeat(64)).expect("a master key");
        node.set(&format!("encryption.master_keys_dir={}", keys.display()));
        for (name, value) in &self.variables {
            node.set_variable(name, value);
        }
        store
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_minio_bucket_passes_cycle() {
    let Some(server) = S3Server::start().await else { return };
    Location::in_minio(&server, Bucket::Plain).run_cycle().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn versioned_minio_bucket_passes_cycle() {
    let Some(server) = S3Server::start().await else { return };
    Location::in_minio(&server, Bucket::Versioned).run_cycle().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locked_minio_bucket_passes_cycle() {
    let Some(server) = S3Server::start().await else { return };
    Location::in_minio(&server, Bucket::Locked).run_cycle().await;
}

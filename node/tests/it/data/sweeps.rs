//! The deletion of archive objects at a location that fails.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use reckon_testkit::{NodeProcess, eventually, one_node, reckon};
use tempfile::TempDir;

fn objects(folder: &Path) -> Vec<PathBuf> {
    let paths =
        fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { objects(&path) } else { vec![path] }).collect()
}

fn archive(node: &NodeProcess, stream: &str) {
    reckon(node, &["append", stream, "--type", "T"]);
    reckon(node, &["scavenge", stream, "--before", "1", "--without-snapshot", "--archive"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_objects_are_deleted_later() {
    let root = TempDir::new().unwrap();
    let [location, unmounted, cold] =
        ["archives", "unmounted", "cold"].map(|name| root.path().join(name));
    let url = format!("archive.url=file://{}", location.display());
    let (store, _client) = one_node(&[&url, "storage.retention_interval_ms=1000"]).await;
    let node = &store.nodes[0];
    archive(node, "old");
    let unreadable = objects(&location).remove(0);
    archive(node, "new");
    fs::rename(&unreadable, &cold).unwrap();
    symlink(&unreadable, &unreadable).unwrap();

    fs::rename(&location, &unmounted).unwrap();
    for stream in ["old", "new"] {
        reckon(node, &["archive", "delete", stream, "--all"]);
    }
    eventually("a sweep misses the location", || async {
        fs::read_to_string(node.data.with_extension("log"))
            .ok()?
            .contains("has no archives")
            .then_some(())
    })
    .await;
    fs::rename(&unmounted, &location).unwrap();
    eventually("the readable object is deleted", || async {
        (objects(&location) == [unreadable.clone()]).then_some(())
    })
    .await;
    fs::rename(&cold, &unreadable).unwrap();
    eventually("the other object is deleted", || async {
        objects(&location).is_empty().then_some(())
    })
    .await;
}

//! The page about export and import.

use std::fs;

use reckon_testkit::{Store, read_all};

use super::page::{assert_contains, endpoint, open_with_store, wait_until_ready};

const PAGE: &str = "node/docs/export.md";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_commands_copy_the_events() {
    let target = Store::start(1);
    let (source, mut page) = open_with_store(PAGE).await;
    wait_until_ready(&target.nodes[0]).await;
    page.change("new-store:7430", &endpoint(&target.nodes[0]));
    let printed = page.run_until("python3").await;
    assert_contains(&printed, &page.blocks("text"));
    assert_eq!(
        read_all(&target.nodes[0]).await.unwrap(),
        read_all(&source.nodes[0]).await.unwrap()
    );
}

/// The folder `kurrentdbclient` replaces the package. Its answers were recorded with the real package, but from a
/// simulated server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kurrentdb_script_exports_and_resumes() {
    if std::process::Command::new("python3").arg("--version").output().is_err() {
        return reckon_testkit::report_skip("python3 is not installed");
    }
    let (store, mut page) = open_with_store(PAGE).await;
    fs::write(page.folder().join("kurrent_export.py"), page.blocks("python").concat()).unwrap();
    page.set_variable("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/manual"));
    page.set_variable("PYTHONDONTWRITEBYTECODE", "1");
    page.take_until("python3");
    for documented in ["old-store:2113", "empty-store:7430"] {
        page.change(documented, &endpoint(&store.nodes[0]));
    }
    let (export, file) = (page.take_line(), page.folder().join("kurrent.jsonl"));
    page.run(&export).await;
    let complete = fs::read_to_string(&file).unwrap();
    for cut in [20, complete.len() / 2, complete.len() - 9, complete.len()] {
        fs::write(&file, &complete[..cut]).unwrap();
        page.run(&export).await;
        assert_eq!(fs::read_to_string(&file).unwrap(), complete);
    }

    page.run_rest().await;
    let events = read_all(&store.nodes[0]).await.unwrap();
    let versions: Vec<_> = events.iter().map(|it| (it.stream_id.as_str(), it.version)).collect();
    assert_eq!(versions, [("order-1", 0), ("cart-1", 1), ("order-1", 1), ("order-1", 2)]);
    assert_eq!(
        events[0].metadata,
        r#"{"$correlationId":"c-1","rate":1.10,"kurrentdb_revision":0}"#
    );
    assert_eq!((events[0].correlation_id(), events[0].epoch_us), ("c-1", 1_700_000_001_123_456));
    assert_eq!(events[2].data, [0xff_u8, 0].as_slice());
}
